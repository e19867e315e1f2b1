"""Adds one DISK, NIC or PCI device to a deployed VM's TEMPLATE (``vm.spec``), or removes one.

No host is contacted here. A device's spellings record how the client wrote values that are stored
in canonical form.
"""

from collections.abc import Mapping
from typing import Literal

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.common import checks, sealing
from oned.model.tables.orders import DUMMY
from oned.resources import images
from oned.resources.datastores import Datastore
from oned.resources.hosts import Host
from oned.resources.networks import leases
from oned.resources.vms import attributes, bus_addresses, domain
from oned.resources.vms.attributes.dedicated import PCI_MAX
from oned.resources.vms.attributes.interfaces import ALIASES_MAX
from oned.resources.vms.capacity.dedicated import pci
from oned.resources.vms.contextualization import context
from oned.resources.vms.definition import reused_ids, spec, spellings
from oned.resources.vms.lifecycle import work
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nics, routers
from oned.resources.vms.origin import Origin
from oned.resources.vms.storage import disks, volumes
from oned.template import Template, Vector

type Name = Literal["DISK", "NIC", "NIC_ALIAS", "PCI"]


def find(vm: Vm, name: Name, number: int) -> Vector | None:
    """Return the VM's device of kind ``name`` with the ID ``number``, or None."""
    return next((it for it in vm.spec.vectors(name) if it[_id_key(name)] == str(number)), None)


def require_disk(vm: Vm, disk_id: int) -> Vector:
    """Return the disk that a user names, or raise a ``Failure`` that lists the VM's disks."""
    if (disk := find(vm, "DISK", disk_id)) is None:
        cause = "VM disk does not exist"
        ids = ", ".join(other["DISK_ID"] for other in vm.spec.vectors("DISK"))
        advice = f"The IDs of its disks are: {ids}" if ids else "The VM has no disks"
        raise action_error(f"{cause}. {advice}", attribute="DISK_ID", reason=cause)
    return disk


def get(vm: Vm, name: Name, number: int) -> Vector:
    """Return the VM's device of kind ``name`` with the ID ``number``, which must exist."""
    device = find(vm, name, number)
    assert device is not None, f"VM {vm.oid} has no {name} {number}"
    return device


def add_disk(draft: Draft, vm: Vm, given: Vector, origin: Origin) -> int:
    """Add a validated DISK to the VM, acquire its image and space, and return its DISK_ID.

    The current boot disks are recorded, so that the new one does not replace them. References to a
    former disk with the same ID, such as scheduled actions, are deleted. Warnings go into
    ``origin``. Raises ``Failure`` if the disk cannot be used or does not fit.
    """
    call = draft.call
    _check_count(vm, "DISK", attributes.DISKS_MAX)
    disk = disks.resolve_another(draft, vm, given, origin)
    domain.check_disk(vm, disk)
    if "IMAGE_ID" in disk:
        _check_cluster(vm, disk, f"Image [{disk['IMAGE_ID']}]")
    datastore = call.load(Datastore, vm.current_history.ds_id)
    volumes.bind_disk(draft, vm, disk, datastore)
    check_space(call, vm, disk, datastore)
    drives = [work.drive(call, present) for present in vm.spec.vectors("DISK")]
    hardware.set_item(vm, "OS", hardware.BOOT_DISKS, " ".join(domain.boot_disks(vm, drives)))
    reused_ids.forget_disk(draft, vm, int(disk["DISK_ID"]), is_new=True)
    disk[disks.ATTACHED] = str(vm.current_history.seq)
    _add(draft, vm, "DISK", disk, given)
    return int(disk["DISK_ID"])


def add_nic(draft: Draft, vm: Vm, name: Name, given: Vector) -> int:
    """Add a validated NIC or NIC_ALIAS and its context, take its lease, and return its ID."""
    _check_count(vm, name, attributes.NICS_MAX if name == "NIC" else ALIASES_MAX)
    nic = nics.resolve_another(draft, vm, name, given)
    _check_cluster(vm, nic, "Virtual network")
    reused_ids.forget_nic(draft, vm, int(nic["NIC_ID"]))
    _add(draft, vm, name, nic, given)
    if name == "NIC_ALIAS":
        _list_aliases(vm, nic["PARENT_ID"])
    return int(nic["NIC_ID"])


def add_pci(draft: Draft, vm: Vm, given: Vector) -> None:
    """Add a validated PCI device. One with TYPE=NIC takes a lease."""
    _check_count(vm, "PCI", PCI_MAX)
    device = nics.resolve_another(draft, vm, "PCI", given)
    if pci.is_nic(device):
        _check_cluster(vm, device, "Virtual network")
    _add(draft, vm, "PCI", device, given)
    domain.check(draft.call, vm)


def remove_pci(draft: Draft, vm: Vm, number: int) -> None:
    """Remove a PCI device and its context variables from the VM, and release a PCI NIC's lease."""
    device = _remove(draft.call, vm, "PCI", number)
    context.remove_pci(vm, number)
    if pci.is_nic(device):
        leases.release(draft, vm.oid, device)
        routers.disconnect(draft, vm, device)


def update_nic(vm: Vm, number: int, items: Mapping[str, str]) -> None:
    """Set items of a NIC. Empty ones are removed."""
    vectors = vm.spec.vectors("NIC")
    device = get(vm, "NIC", number)
    vm.spec.remove("NIC")
    for nic in vectors:
        vm.spec.add("NIC", Vector(checks.given({**nic, **items})) if nic == device else nic)


def remove_disk(draft: Draft, vm: Vm, number: int) -> None:
    """Remove a DISK, and release its image unless another disk has the same one.

    Also delete the VM's record of its snapshots, its pending scheduled actions and its entry in
    OS/BOOT and in the backups' DISK_IDS.
    """
    vm.snapshots.pop(number, None)
    reused_ids.forget_disk(draft, vm, number)
    image = _remove(draft.call, vm, "DISK", number).get("IMAGE_ID")
    if image and all(disk.get("IMAGE_ID") != image for disk in vm.spec.vectors("DISK")):
        images.release(draft, int(image), vm.oid)


def remove_nic(draft: Draft, vm: Vm, number: int) -> None:
    """Remove an alias, or a NIC with its aliases, from the VM.

    Their leases and router ports are released, and their context variables and OS/BOOT entry are
    removed.
    """
    if find(vm, "NIC_ALIAS", number):
        nic = _remove(draft.call, vm, "NIC_ALIAS", number)
        _list_aliases(vm, nic["PARENT_ID"])
    else:
        for alias in vm.spec.vectors("NIC_ALIAS"):
            if alias["PARENT_ID"] == str(number):
                remove_nic(draft, vm, int(alias["NIC_ID"]))
        nic = _remove(draft.call, vm, "NIC", number)
        reused_ids.forget_nic(draft, vm, number)
    context.remove_nic(vm, nic)
    leases.release(draft, vm.oid, nic)
    routers.disconnect(draft, vm, nic)


def mark(vm: Vm, name: Name, number: int | None) -> None:
    """Set ATTACH=YES on the device of kind ``name`` with the ID ``number``, and clear it on the
    others.

    A ``number`` of None clears it on all devices of that kind. Clients show the marked device as
    being attached or detached.
    """
    vectors = vm.spec.vectors(name)
    vm.spec.remove(name)
    for device in vectors:
        items = {key: value for key, value in device.items() if key != "ATTACH"}
        is_marked = device[_id_key(name)] == str(number)
        vm.spec.add(name, Vector(items | {"ATTACH": "YES"} if is_marked else items))


def check_hotpluggable(vm: Vm, disk: Mapping[str, str]) -> None:
    """Refuse a disk on a bus that QEMU cannot change while it runs."""
    bus = disks.bus(vm, disk)
    if bus in {"ide", "sata"} and vm.current_history.vm_mad != DUMMY:
        raise action_error(
            f"{disk['TARGET']} is on {bus.upper()}, and only virtio and SCSI disks can be attached"
            " or detached while the VM runs. Power it off first",
            attribute="DISK/TARGET",
        )


def _id_key(name: Name) -> str:
    """Return the name of the item that holds a device's ID, such as DISK_ID. Aliases use NIC_ID."""
    return f"{name.removesuffix('_ALIAS')}_ID"


def _list_aliases(vm: Vm, parent_id: str) -> None:
    """Update the ALIAS_IDS of the NIC ``parent_id``."""
    update_nic(vm, int(parent_id), nics.alias_ids(parent_id, vm.spec.vectors("NIC_ALIAS")))


def _add(draft: Draft, vm: Vm, name: Name, device: dict[str, str], given: Vector) -> None:
    """Append a resolved device to ``vm.spec``, and update the attributes that depend on it.

    These are the context, bus addresses, automatic requirements, and the spellings of ``given``,
    the device as written. Secrets are encrypted. Raises ``Failure`` if the VM has no room.
    """
    call = draft.call
    layout = bus_addresses.current(vm)
    old = Template.stored(vm.spec)
    vm.spec.add(name, Vector(device))
    if name != "DISK" and "NIC_ID" in device:
        context.add_nic(draft, vm, device)
    bus_addresses.store(vm, layout)
    spellings.record_last(vm, name, given, sealing.encrypted_paths(call, Vm.KIND))
    sealing.check_own(call, Vm.KIND, vm.spec, old=old)
    sealing.seal(draft, Vm.KIND, vm.spec, old=old)
    _update_requirements(call, vm)
    spec.check_size(vm)


def _remove(call: Call, vm: Vm, name: Name, number: int) -> Vector:
    """Remove a device from ``vm.spec``, with its bus address, spellings and warnings. Return it.

    The VM's automatic requirements are updated. The caller releases its image or lease.
    """
    device = get(vm, name, number)
    vectors = vm.spec.vectors(name)
    layout = bus_addresses.current(vm)
    vm.spec.remove(name)
    for other in vectors:
        if other != device:
            vm.spec.add(name, other)
    layout.pop(bus_addresses.name(name.removesuffix("_ALIAS"), device), None)
    bus_addresses.store(vm, layout)
    spellings.forget(vm, name, vectors.index(device))
    if "NIC_ID" in device:
        checks.drop_warnings(vm.template, rf"(^NIC| of alias) {device['NIC_ID']} ")
    _update_requirements(call, vm)
    return device


def _update_requirements(call: Call, vm: Vm) -> None:
    """Recompute the VM's AUTOMATIC_*REQUIREMENTS from its current datastores and networks."""
    spec.set_automatic_requirements(vm, sorted(spec.clusters(call, vm) or ()))


def _check_count(vm: Vm, name: Name, limit: int) -> None:
    """Raise ``Failure`` if the VM already has ``limit`` devices of this kind."""
    if len(vm.spec.vectors(name)) >= limit:
        raise action_error(f"A VM can have at most {limit} {name} attributes")


def _check_cluster(vm: Vm, device: Mapping[str, str], subject: str) -> None:
    """Raise ``Failure`` unless a device's image or network (``subject``) is in the VM's cluster."""
    cluster = vm.current_history.cid
    if str(cluster) not in device.get("CLUSTER_ID", "").split(","):
        raise action_error(
            f"{subject} is not part of cluster [{cluster}]",
            attribute="IMAGE_ID" if "IMAGE_ID" in device else "NETWORK_ID",
        )


def check_space(call: Call, vm: Vm, disk: Mapping[str, str], datastore: Datastore) -> None:
    """Raise ``Failure`` if the system datastore or the VM's host has no room for a disk."""
    if reason := volumes.lack_of_space([disk], datastore):
        raise action_error(reason, attribute="DISK/SIZE")
    host = call.load(Host, vm.current_history.hid)
    needed = volumes.host_mb([disk], datastore)
    if host.share["MAX_DISK"] and needed > host.free.disk_mb:
        raise action_error(
            f"Not enough space on host [{host.oid}]: the disk needs {needed} MB,"
            f" and {host.free.disk_mb} MB are free",
            attribute="DISK/SIZE",
        )
