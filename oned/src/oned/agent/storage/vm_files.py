"""Keeps copies of a VM's kernel, initrd and context files in its directory.

They never change, and their images outlast the VM. So a host fetches those that it lacks, and no
operation has to move them.
"""

from __future__ import annotations

from functools import partial
from xml.etree import ElementTree as ET

from oned.agent.execution.attempt import Attempt
from oned.agent.facets.uefi import UEFI
from oned.agent.protocol import CONTEXT_FILE, Location, Machine
from oned.agent.storage import disks


async def provide(attempt: Attempt, machine: Machine) -> None:
    """Fetch the missing files. The caller has checked that the directory is the VM's."""
    for file in machine.get("files", ()):
        path = f"{machine['directory']}/{file['name']}"
        if not await disks.is_published(attempt.system, path):
            for directory in disks.mounts([file["source"]]):
                await attempt.mounts.space(directory)
            await disks.publish(attempt, disks.local(path), partial(_copy, attempt, file["source"]))


async def provide_uefi_variables(attempt: Attempt, xml: str) -> None:
    """Create a domain's missing file of UEFI variables from the firmware's template, if known.

    libvirt would do it as root, which NFS may not allow.
    """
    system = attempt.system
    path = ET.fromstring(xml).findtext("os/nvram") if "<nvram" in xml else ""  # noqa: S314
    if path and not await system.exists(path):
        template = await system.facet(UEFI).variables_template(xml)
        if template and await system.exists(template):
            copy = partial(_copy, attempt, disks.local(template))
            await disks.publish(attempt, disks.local(path), copy)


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
