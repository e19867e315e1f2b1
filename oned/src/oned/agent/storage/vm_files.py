"""Keeps copies of a VM's kernel, initrd and context files in its directory.

They never change, and their images outlast the VM. So a host fetches those that it lacks, and no
operation has to move them.
"""

from __future__ import annotations

from functools import partial
from xml.etree import ElementTree as ET

from oned.agent.execution.attempt import Attempt
from oned.agent.facets.uefi import UEFI
from oned.agent.formats import variable_store
from oned.agent.protocol import CONTEXT_FILE, InitialVariables, Location, Machine, uefi_variables
from oned.agent.storage import disks


async def provide(attempt: Attempt, machine: Machine) -> None:
    """Fetch the missing files. The caller has checked that the directory is the VM's."""
    for file in machine.get("files", ()):
        path = f"{machine['directory']}/{file['name']}"
        if not await disks.is_published(attempt.system, path):
            for directory in disks.mounts([file["source"]]):
                await attempt.mounts.space(directory)
            await disks.publish(attempt, disks.local(path), partial(_copy, attempt, file["source"]))


async def provide_uefi_variables(
    attempt: Attempt, xml: str, initial: InitialVariables | None = None
) -> None:
    """Create a domain's missing UEFI variables file from ``initial`` or the firmware's template.

    Without either, it is left to libvirt, which does it as root. NFS may not allow that.
    """
    system = attempt.system
    path = ET.fromstring(xml).findtext("os/nvram") if "<nvram" in xml else ""  # noqa: S314
    if not path or await system.exists(path):
        return
    template = await system.facet(UEFI).variables_template(xml)
    if initial and (content := await _fitted(attempt, initial, template)):
        await disks.publish(attempt, disks.local(path), lambda part: system.write(part, content))
    elif template and await system.exists(template):
        copy = partial(_copy, attempt, disks.local(template))
        await disks.publish(attempt, disks.local(path), copy)


async def _fitted(attempt: Attempt, initial: InitialVariables, template: str) -> bytes:
    """Return ``initial`` as a file for the firmware whose template has this path ("" if unknown).

    If that is impossible, add a warning to the order's result, and return no bytes.
    """
    layout = await attempt.system.read(template) if template else None
    is_same = initial["is_same_firmware"]
    try:
        saved = uefi_variables.unpack([initial["packed"]])
        if layout is None and is_same:
            return saved
        return variable_store.fitted(saved, layout or b"", is_same_firmware=is_same)
    except ValueError as error:
        await attempt.warn(
            f"The image's UEFI variables are not used: {error}. If the guest does not boot, add"
            " its boot loader in the firmware's menu"
        )
        return b""


async def remove_unused(attempt: Attempt, machine: Machine) -> None:
    """Delete the context files that the VM no longer has."""
    used = {file["name"] for file in machine.get("files", ())}
    for name in await attempt.system.names(machine["directory"]):
        if name.startswith(CONTEXT_FILE) and name not in used:
            await attempt.check()
            await attempt.system.remove(f"{machine['directory']}/{name}")


async def _copy(attempt: Attempt, source: Location, temporary: str) -> None:
    """Report progress, and copy a file to the local path ``temporary``."""
    await attempt.say(f"Copying {disks.display(source)}")
    await attempt.system.copy(source, disks.local(temporary), attempt.lock)
