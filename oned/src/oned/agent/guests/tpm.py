"""Runs the emulator of a VM's TPM, with its state in the VM's directory.

libvirt's own emulator keeps the state on the host, and deletes it when a transient domain stops.
"""

from __future__ import annotations

from base64 import b64decode
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

from oned.agent.errors import Failed
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.ciphers import CIPHERS
from oned.agent.facets.tpms import TPMS
from oned.agent.protocol import Boot, Machine
from oned.agent.protocol.devices import TPM_STATE, tpm_socket
from oned.agent.protocol.firmware import UNREADABLE_TPM, TpmKeys
from oned.agent.storage import disks
from oned.agent.system import System


async def start(attempt: Attempt, machine: Machine) -> None:
    """Start the emulator, replacing any old one, if the VM has a TPM and no domain here.

    Call this before a domain is started, restored or received.
    """
    if await _is_unused(attempt, machine):
        await attempt.check()
        emulators = attempt.system.facet(TPMS)
        await emulators.start(tpm_socket(machine), machine["directory"], machine["domain"])


async def stop(attempt: Attempt, machine: Machine) -> None:
    """Stop the VM's emulator, if it has one, unless its domain exists on this host."""
    if await _is_unused(attempt, machine):
        await attempt.system.facet(TPMS).stop(tpm_socket(machine))


@asynccontextmanager
async def started(attempt: Attempt, machine: Machine) -> AsyncIterator[None]:
    """Start the emulator if the VM needs one, for a block that starts the VM's domain.

    If the block raises ``Failed`` and leaves no domain, the emulator is stopped again.
    """
    await start(attempt, machine)
    try:
        yield
    except Failed:
        await stop(attempt, machine)
        raise


async def provide_state(attempt: Attempt, work: Boot) -> None:
    """Create the TPM's state file from the order's ``initial_tpm``, unless the VM has one.

    Raises ``Failed`` if it cannot be decrypted: a boot would create another TPM for good.
    """
    system = attempt.system
    path = f"{work['machine']['directory']}/{TPM_STATE}"
    if "initial_tpm" in work and not await disks.is_published(system, path):
        content = decrypt(system, work, work["initial_tpm"])
        await disks.publish(attempt, disks.local(path), lambda part: system.write(part, content))


def decrypt(system: System, work: TpmKeys, text: str) -> bytes:
    """Return a TPM's state from its encrypted ``text``. Raise ``Failed`` if no key fits."""
    with suppress(ValueError):
        encrypted = b64decode(text, validate=True)
        for key in work.get("tpm_keys", ()):
            if content := system.facet(CIPHERS).decrypt(bytes.fromhex(key), encrypted):
                return content
    raise Failed(UNREADABLE_TPM)


async def _is_unused(attempt: Attempt, machine: Machine) -> bool:
    """Return True if the VM has a TPM and no domain on this host.

    It is always False for the stored files of a stopped or undeployed VM.
    """
    if TPM_STATE not in machine.get("state_files", ()) or machine.get("is_stored"):
        return False
    return machine["uuid"] not in (await attempt.system.domains()).values()
