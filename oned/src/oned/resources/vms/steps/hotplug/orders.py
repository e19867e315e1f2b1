"""Builds the work, the request to a host's agent, for hotplug steps, and reads the results."""

from typing import Literal

from oned.agent.protocol import Result
from oned.agent.protocol.devices import ChangeContext, Hotplug
from oned.agent.protocol.disks import DiskWork
from oned.resources.vms import bus_addresses
from oned.resources.vms.domain import device_xml
from oned.resources.vms.domain.device_xml import to_text
from oned.resources.vms.lifecycle import Run, work
from oned.resources.vms.lifecycle.run import Timeout
from oned.resources.vms.machine import hardware
from oned.resources.vms.machine.defaults import Defaults
from oned.resources.vms.steps.hotplug import devices
from oned.resources.vms.storage import disks, volumes

UNPLUG_SECONDS = Timeout.UNPLUG
"""How long a guest may take to release a device."""

type _Action = Literal["plug", "unplug", "find"]


def volume(
    run: Run, action: Literal["create-disk", "save-disk", "delete-disk"], disk_id: int
) -> DiskWork:
    """Build the work that creates a disk's volume, saves it to its image, or deletes it."""
    reference = volumes.reference(run.call, devices.get(run.vm, "DISK", disk_id))
    return DiskWork(action=action, machine=work.machine(run.call, run.vm), disk=reference)


def disk(run: Run, action: _Action, disk_id: int) -> Hotplug:
    """Build the work that plugs a disk into the guest, unplugs it, or asks if it is attached."""
    vm = run.vm
    machine = work.machine(run.call, run.vm)
    layout = bus_addresses.layout(run.vm)
    drive = work.drive(run.call, devices.get(vm, "DISK", disk_id))
    drive = drive._replace(disk=Defaults(run.call, vm).complete_disk(drive.disk))
    is_scsi = disks.bus(vm, drive.disk) == "scsi"
    return Hotplug(
        action=action,
        machine=machine,
        device=to_text(device_xml.build_drive(vm, drive, machine, layout)),
        controllers=[to_text(device_xml.build_scsi_controller(vm, layout))] if is_scsi else [],
        nics=[],
    )


def nic(run: Run, action: _Action, nic_id: int) -> Hotplug:
    """Build the work that plugs a NIC into the guest, unplugs it, or asks if it is attached."""
    vm = run.vm
    device = devices.get(run.vm, "NIC", nic_id)
    return Hotplug(
        action=action,
        machine=work.machine(run.call, vm),
        device=to_text(device_xml.build_nic(vm, device, bus_addresses.layout(vm))),
        controllers=[],
        nics=[work.nic(device)],
    )


def context(run: Run) -> ChangeContext:
    """Build the work that replaces a running guest's context CD.

    Secrets stay encrypted, because the work is stored.
    """
    vm = run.vm
    machine = work.machine(run.call, run.vm)
    variables = hardware.section(vm, "CONTEXT")
    drive = device_xml.context_drive(variables)
    return ChangeContext(
        action="context",
        machine=machine,
        device=to_text(device_xml.build_drive(vm, drive, machine, bus_addresses.layout(vm))),
        context_disk=drive.volume["name"],
        context=dict(variables),
    )


def is_attached(found: Result, *, default: bool) -> bool:
    """Return whether the guest has the device, according to the result ``found`` of a "find"
    request.

    Returns ``default`` if the result does not say, because the domain was not running.
    """
    return bool(found.get("details", {}).get("attached", default))
