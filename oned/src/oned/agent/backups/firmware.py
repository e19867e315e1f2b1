"""Saves and restores a VM's *state files*: its UEFI variables and its TPM's state.

The TPM's state is in clear text only in the VM's own directory. State that cannot be encrypted
or decoded fails no order, because the disks matter more.
"""

from __future__ import annotations

import asyncio
from base64 import b64encode
from collections.abc import Mapping

from oned.agent import files
from oned.agent.errors import Failed
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.ciphers import CIPHERS
from oned.agent.facets.repositories import Archive
from oned.agent.guests import tpm
from oned.agent.protocol import uefi_variables
from oned.agent.protocol.backups import Capture, RestoreDisks
from oned.agent.protocol.devices import TPM_STATE
from oned.agent.protocol.firmware import FIRMWARE, SavedFirmware
from oned.agent.storage import disks


def state_files(work: Capture | RestoreDisks) -> list[str]:
    """Return the names of the state files that an order saves or restores."""
    return work["machine"].get("state_files", []) if "variables_kind" in work else []


async def save(attempt: Attempt, work: Capture, contents: Mapping[str, bytes]) -> str:
    """Return the text of a backup's firmware file, for the state files' ``contents`` by name.

    State that has to be left out adds a warning to the order's result.
    """
    variables = encrypted = ""
    for name, content in contents.items():
        if name != TPM_STATE:
            variables = "".join(await asyncio.to_thread(uefi_variables.pack, content))
            if not variables:
                await attempt.warn("The UEFI variables are empty or too large, and are left out")
        elif keys := work.get("tpm_keys"):
            ciphers = attempt.system.facet(CIPHERS)
            try:
                encrypted = b64encode(ciphers.encrypt(bytes.fromhex(keys[0]), content)).decode()
            except Failed as error:
                await attempt.warn(f"The TPM's state is left out: {error}")
        else:
            await attempt.warn("The TPM's state is left out: the leader lacks the zone's one_key")
    return SavedFirmware(work["variables_kind"], variables, encrypted).render()


async def write(attempt: Attempt, work: RestoreDisks, archive: Archive) -> dict[str, str]:
    """Write a backup's state files beside the VM's own, and return their temporary paths by name.

    State that the backup lacks adds a warning to the order's result. Why other state cannot be
    restored is stored in the journal, as ``unrestored``.
    """
    system = attempt.system
    directory = work["machine"]["directory"]
    source = work["chain"][-1]["source"]
    if not state_files(work):
        return {}
    is_saved = FIRMWARE in await archive.names(source)
    text = await archive.read(source, FIRMWARE) if is_saved else SavedFirmware().render()
    written = {}
    reasons = []
    for name in state_files(work):
        noun = "TPM state" if name == TPM_STATE else "UEFI variables"
        try:
            content = _content(attempt, work, text, name)
        except Failed as error:
            reasons.append(f"{error}. The VM keeps its own {noun}")
            continue
        if content:
            written[name] = f"{directory}/{name}.part-{attempt.unique_name()}"
            await system.write(written[name], content)
            await system.sync(written[name])
        else:
            await attempt.warn(f"The backup has no {noun}, so the VM keeps its own")
    await system.sync(directory)
    await attempt.note("unrestored", ". ".join(reasons))
    return written


async def commit(attempt: Attempt, work: RestoreDisks, written: Mapping[str, str]) -> None:
    """Replace the VM's state files with the temporary ones from ``write``. It is idempotent."""
    machine = work["machine"]
    for name in state_files(work):
        if name in written and await attempt.system.exists(written[name]):
            await attempt.check()
            await tpm.stop(attempt, machine)  # An emulator may write its state when it ends.
            await files.rename(attempt.system, written[name], f"{machine['directory']}/{name}")


async def settle(attempt: Attempt, work: RestoreDisks) -> None:
    """Delete the temporary files from ``write``, and make the renames of ``commit`` durable."""
    directory = work["machine"]["directory"]
    for name in state_files(work):
        await disks.remove_partial(attempt.system, disks.local(f"{directory}/{name}"))
        await attempt.system.sync(directory)


def _content(attempt: Attempt, work: RestoreDisks, text: str, name: str) -> bytes:
    """Return the state file ``name`` from a firmware file's ``text``, or b"" if it is not there.

    Raises ``Failed`` if it is damaged, cannot be decrypted, or belongs to another firmware.
    """
    try:
        saved = SavedFirmware.parse(text)
        if name == TPM_STATE:
            return tpm.decrypt(attempt.system, work, saved.tpm) if saved.tpm else b""
        if not saved.variables:
            return b""
        if saved.variables_kind != work["variables_kind"]:
            raise Failed("The backup was made with another OS/FIRMWARE or FIRMWARE_SECURE")
        return uefi_variables.unpack([saved.variables])
    except ValueError as error:
        raise Failed(f"The backup's {FIRMWARE} is damaged") from error
