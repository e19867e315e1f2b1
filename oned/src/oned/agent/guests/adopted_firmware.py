"""Brings the UEFI variables and TPM state of a guest of OpenNebula into its VM's directory.

Each function may be repeated, and leaves the former files where they are. ``domain`` is the XML of
the running domain, of its checkpoint, or from which it last booted.
"""

from __future__ import annotations

from xml.etree import ElementTree as ET

from oned.agent import files
from oned.agent.errors import Failed, Unavailable
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.uefi import UEFI
from oned.agent.guests import variables
from oned.agent.protocol import Location, Machine, adoption
from oned.agent.protocol.adoption import AdoptVm
from oned.agent.protocol.devices import TPM_STATE
from oned.agent.storage import disks


async def adopt_variables(attempt: Attempt, work: AdoptVm, domain: ET.Element) -> None:
    """Copy the guest's UEFI variables into the VM's directory, and have the copy follow changes.

    Raises ``Failed`` if they exist but cannot be copied, unless the directory has a copy.
    """
    system = attempt.system
    machine = work["machine"]
    path, name = adoption.former_variables(domain)
    own = f"{machine['directory']}/{name}"
    if not name or (path and await _is_same(attempt, path, own)):
        return
    try:
        fault = adoption.variables_fault(domain) or await _copy(attempt, work, path, name)
    except (Failed, Unavailable) as error:
        fault = str(error)
    if await system.exists(own):
        return
    if fault:
        raise Failed(adoption.state_refusal(own, fault))
    await attempt.warn(adoption.state_warning(name, path))


async def _copy(attempt: Attempt, work: AdoptVm, path: str, name: str) -> str:
    """Copy the variables at ``path`` to the VM's file ``name``, if they exist.

    Return the reason if they exist only in another format, and otherwise "".
    """
    system = attempt.system
    machine = work["machine"]
    own = f"{machine['directory']}/{name}"
    host = work.get("last_host", "")
    if host and not await system.exists(own):
        await _fetch(attempt, Location(host=host, path=path), own)
    elif await system.exists(path):
        await attempt.check()
        await variables.note(system, machine["domain"], path, name)
        await system.facet(UEFI).update(own, path)
    if not await system.exists(own) and await system.exists(other := adoption.as_qcow2(path), host):
        return f"{other} is not a raw file"
    return ""


async def _is_same(attempt: Attempt, path: str, own: str) -> bool:
    return await attempt.system.real_path(path) == await attempt.system.real_path(own)


async def _fetch(attempt: Attempt, source: Location, own: str) -> None:
    """Copy a file from a host to ``own``, if it exists there.

    If that host cannot be reached, it may be this one, so a local file of that path is taken.
    """
    system = attempt.system
    try:
        if await system.exists(source["path"], source["host"]):
            await disks.publish(
                attempt,
                disks.local(own),
                lambda part: system.copy(source, disks.local(part), attempt.lock),
            )
    except (Failed, Unavailable):
        if not await system.exists(source["path"]):
            raise
        await system.facet(UEFI).update(own, source["path"])


async def adopt_tpm(attempt: Attempt, machine: Machine, domain: ET.Element) -> None:
    """Copy the newest state of the guest's TPM into the VM's directory, unless that has one.

    Raises ``Failed`` if it is unreadable.
    """
    system = attempt.system
    own = f"{machine['directory']}/{TPM_STATE}"
    if await system.exists(own):
        return
    former = adoption.former_tpm(domain, machine)
    sources = [f"{machine['directory']}/{adoption.TPM_BACKUP}", *filter(None, [former])]
    try:
        source = await system.facet(UEFI).newest(sources) if former else sources[0]
        state = await system.read(source) if source else None
    except Failed as error:
        raise Failed(adoption.state_refusal(own, str(error))) from error
    if state:
        await attempt.check()
        await files.replace(system, own, state)
    elif former is not None:
        await attempt.warn(adoption.state_warning(TPM_STATE, former))
