"""Actions that adopt a VM or an image: convert what OpenNebula left on a host for use by OneZone.

They never stop or pause a guest. ``uuid`` is that of the running domain, or None if the guest is
off.
"""

from __future__ import annotations

import re
from contextlib import suppress
from posixpath import dirname
from xml.etree import ElementTree as ET

from oned.agent import files, network, storage
from oned.agent.errors import Failed
from oned.agent.execution.action import Action
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.devices import DEVICES
from oned.agent.facets.disk_files import DISK_FILES
from oned.agent.facets.migrations import MIGRATIONS
from oned.agent.facets.opennebula import OPENNEBULA
from oned.agent.facets.snapshots import SNAPSHOTS
from oned.agent.formats import snapshot_xml
from oned.agent.guests import adopted_firmware
from oned.agent.protocol import CHECKPOINT, Machine, Result, disk_types
from oned.agent.protocol.adoption import (
    DEPLOYMENT,
    AdoptImage,
    AdoptVm,
    Findings,
    is_device,
    obstacle,
    used_formats,
)
from oned.agent.protocol.system_snapshots import description_file
from oned.agent.storage import directories
from oned.agent.storage.files.adoption import fetching, links
from oned.agent.storage.files.adoption.layers import Chain
from oned.agent.storage.files.volume import data_path
from oned.agent.storage.guest import Guest

_FREE_TEXTS = ("title", "description", "metadata")


async def adopt_vm(attempt: Attempt, work: AdoptVm) -> Result:
    """Adopt a VM's volumes, directory, firmware state and snapshots, and remove its old rules.

    The result says whether the VM runs, and has ``Findings`` about its domain and disks as
    ``details``.
    """
    machine = work["machine"]
    uuid = None
    if not machine.get("is_stored"):
        # By name: old VMs have no UUID in their template.
        uuid = (await attempt.system.domains()).get(machine["domain"])
    findings = Findings(definition=[], thin=[], reserved={})
    for disk in work["disks"].values():
        if not storage.is_file(disk):
            await storage.volume(attempt, machine, disk).adopt()
    if work["has_directory"]:
        await _claim_directory(attempt, work)
        if machine.get("is_stored"):
            await _remove_device_links(attempt, work)
        if (saved := work.get("checkpoint")) and uuid is None:
            await storage.backend(saved).adopt_checkpoint(attempt, saved, machine["directory"])
        definition = await _definition(attempt, machine, uuid)
        domain = ET.fromstring(definition or "<domain/>")  # noqa: S314
        is_saved = await attempt.system.exists(f"{machine['directory']}/{CHECKPOINT}")
        work = _with_formats(work, domain, findings, is_running=bool(uuid), is_saved=is_saved)
        findings["definition"] = re.findall("<[^<]*", definition)
        await adopted_firmware.adopt_tpm(attempt, machine, domain)
        await adopted_firmware.adopt_variables(attempt, work, domain)
        await _adopt_files(attempt, work, uuid, findings)
        await _adopt_system_snapshots(attempt, work, uuid)
    if uuid:
        await network.after(attempt, machine.get("nics", ()))  # checks that our rules are loaded
    await _remove_old_rules(attempt, machine)
    return {"outcome": "done", "running": uuid is not None, "details": {**findings}}


async def adopt_image(attempt: Attempt, work: AdoptImage) -> Result:
    await storage.backend(work["image"]).adopt_image(attempt, work)
    return {"outcome": "done"}


async def _claim_directory(attempt: Attempt, work: AdoptVm) -> None:
    """Write the owner file that names the VM into its directory, and activate the directory on this
    host.

    If ``work`` has a ``former_directory``, the files are first fetched from there. Raises
    ``Failed`` if the directory is missing or another VM's.
    """
    system = attempt.system
    machine = work["machine"]
    directory = machine["directory"]
    if work["former_directory"]:
        await fetching.vm_directory(
            attempt, directory, work["former_directory"], work["front_ends"]
        )
    elif not await system.names(directory):
        raise Failed(f"{directory} is missing. Check that its datastore is mounted")
    elif not await system.exists(f"{directory}/{directories.OWNER}"):
        await attempt.check()
        await directories.mark(attempt, directory)
    await directories.require(attempt, directory)
    await storage.of(attempt, machine).claim()


async def _remove_device_links(attempt: Attempt, work: AdoptVm) -> None:
    """Delete the links to block devices from the directory of a stopped or undeployed VM.

    A copy of the directory would follow them. The VM's next host links its volumes again.
    """
    for disk in (it for it in work["disks"].values() if not storage.is_file(it)):
        path = f"{work['machine']['directory']}/{disk['name']}"
        if is_device(await attempt.system.real_path(path)):
            await attempt.check()
            await attempt.system.remove(path)


def _with_formats(
    work: AdoptVm, domain: ET.Element, findings: Findings, *, is_running: bool, is_saved: bool
) -> AdoptVm:
    """Return a copy of ``work`` in which each disk file has the format given in ``domain``.

    The corrected formats are also stored in ``findings``. For a guest that is off, only the disks
    listed in ``work["as_defined"]`` are corrected, because its XML may be older than its disks. A
    file is never probed, because a guest can write any header into a raw disk.

    Raises:
        Failed: the domain has an ``obstacle``.
    """
    disks = dict(work["disks"])
    defined = {
        device: disk
        for device, disk in disks.items()
        if storage.is_file(disk) and (is_running or device in work.get("as_defined", ()))
    }
    machine = work["machine"]
    if problem := obstacle(domain, machine, defined, is_running=is_running, is_saved=is_saved):
        raise Failed(problem)
    formats = used_formats(domain, defined)
    for device, used in formats.items():
        disks[device] = {**disks[device], "format": used}
    findings["formats"] = formats
    return {**work, "disks": disks}


async def _adopt_files(
    attempt: Attempt, work: AdoptVm, uuid: str | None, findings: Findings
) -> None:
    """Convert the VM's qcow2 backing chains and its links to images from OpenNebula's layout to
    OneZone's.

    Records in ``findings`` which disks are overlays on their image, and the snapshot numbers that
    must not be reused. Raises ``Failed`` if a disk is missing.
    """
    system = attempt.system
    machine = work["machine"]
    drives = await system.facet(MIGRATIONS).drives(uuid) if uuid else {}
    file_disks = {device: disk for device, disk in work["disks"].items() if storage.is_file(disk)}
    for disk in file_disks.values():
        await links.check(system, machine, disk)
    for device, disk in file_disks.items():
        path = data_path(machine, disk)
        image = disk["source"]
        if disk["format"] == "qcow2" and not disk.get("is_cdrom"):
            guest = Guest(attempt, uuid, device) if uuid and device in drives else None
            source = image["path"] if image and disk.get("kind") != "link" else ""
            base = source if disk.get("kind") == "thin" else ""
            entry = f"{machine['directory']}/{disk['name']}"
            chain = Chain(attempt, path, base, guest, entry=entry, source=source)
            await chain.convert(disk.get("snapshots", ()))
            if await chain.is_thin():
                findings["thin"].append(device)
            if (number := await chain.reserved_number()) >= 0:
                findings["reserved"][device] = number
        elif not await system.exists(await system.real_path(path)):
            raise Failed(f"{path} is missing. Check that its datastore is mounted")
        if disk.get("kind") == "link":
            await links.renew(attempt, machine, disk)
    if uuid and file_disks:
        await attempt.check()
        await system.facet(MIGRATIONS).renew_access(uuid, attempt.lock)


async def _definition(attempt: Attempt, machine: Machine, uuid: str | None) -> str:
    """Return the VM's domain XML without console passwords and free text.

    It comes from the running domain, else its checkpoint, else the file from which it last booted.
    Return "" if there is none, or it cannot be parsed.
    """
    system = attempt.system
    directory = machine["directory"]
    names = await system.names(directory)
    suffixes = (it.removeprefix(DEPLOYMENT) for it in names if it.startswith(DEPLOYMENT))
    xml = ""
    if uuid:
        xml = await system.facet(DEVICES).domain_xml(uuid)
    elif CHECKPOINT in names:
        xml = await system.facet(OPENNEBULA).saved_definition(f"{directory}/{CHECKPOINT}")
    elif last := max(filter(str.isdecimal, suffixes), key=int, default=""):
        xml = (await system.read(f"{directory}/{DEPLOYMENT}{last}") or b"").decode(errors="replace")
    with suppress(ET.ParseError):
        domain = ET.fromstring(xml)  # noqa: S314 (written by libvirt or OpenNebula)
        for graphics in domain.iter("graphics"):
            graphics.attrib.pop("passwd", None)
        for text in [it for it in domain if it.tag in _FREE_TEXTS]:
            domain.remove(text)
        return ET.tostring(domain, encoding="unicode")
    return ""


async def _adopt_system_snapshots(attempt: Attempt, work: AdoptVm, uuid: str | None) -> None:
    """Rewrite the XML files of the VM's system snapshots, and drop libvirt's metadata of them.

    With that metadata, libvirt would refuse to migrate the guest.
    """
    system = attempt.system
    machine = work["machine"]
    for name in work["system_snapshots"]:
        times = [0]
        for disk in work["disks"].values():
            if disk["format"] == "qcow2" and storage.is_file(disk):
                info = await system.facet(DISK_FILES).describe(data_path(machine, disk), "qcow2")
                times.append(info.internal.get(name, 0))
        path = f"{machine['directory']}/{description_file(name)}"
        domain = snapshot_xml.domain_of((await system.read(path) or b"").decode(errors="replace"))
        xml = snapshot_xml.describe(name, max(times), domain, work["memory"])
        await attempt.check()
        await files.replace(system, path, xml.encode())
        if uuid:
            await system.facet(SNAPSHOTS).forget(uuid, name, attempt.lock)


async def _remove_old_rules(attempt: Attempt, machine: Machine) -> None:
    """Remove OpenNebula's firewall rules, which would keep enforcing outdated security groups."""
    for nic in machine.get("nics", ()):
        if nic.get("is_filtered") and "tags" not in nic:  # Open vSwitch's filter does it itself.
            await attempt.check()
            await attempt.system.facet(OPENNEBULA).remove_rules(nic["tap"], attempt.lock)


def _image_mounts(work: AdoptImage) -> list[str]:
    """Return the directory that must be reachable to adopt an image; none unless it is a file."""
    return [dirname(work["image"]["path"])] if disk_types.is_file(work["image"]) else []


ACTIONS = {
    "adopt-vm": Action(
        adopt_vm, lambda work: storage.mounts(work["machine"], work["disks"].values())
    ),
    "adopt-image": Action(adopt_image, _image_mounts),
}
