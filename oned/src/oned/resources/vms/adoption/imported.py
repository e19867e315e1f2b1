"""Adopts a VM imported from OpenNebula: adds the attributes that operations rely on.

An *updated* DISK has the items that a current OpenNebula would write. ``view`` loads an image or a
datastore by its ID.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Protocol

from oned.agent.protocol.adoption import Findings
from oned.agent.protocol.guests import Booted
from oned.model.calls.draft import Draft
from oned.model.common import checks
from oned.model.pools.objects import PoolObject
from oned.model.vm_states import State
from oned.resources.clusters import Cluster
from oned.resources.datastores import Datastore, backends
from oned.resources.datastores.backends import BY_TM_MAD
from oned.resources.images import Image
from oned.resources.networks.drivers import DRIVERS, Driver
from oned.resources.vms.adoption import imported_devices, imported_disks, imported_hardware
from oned.resources.vms.machine import booted, cpu_settings, firmware, hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.steps.snapshots import records
from oned.resources.vms.storage import stored_files
from oned.template import Vector

WAITING = (State.PENDING, State.HOLD)
_WITH_MEMORY = (State.RUNNING, State.UNKNOWN, State.SUSPENDED, State.STOPPED)
_REQUIRED = {"DISK": ("TARGET",), "NIC": ("AR_ID", "MAC", "BRIDGE", "VN_MAD")}


class View(Protocol):
    """Finds an image or a datastore, as ``Call.view`` does."""

    def __call__[T: PoolObject](self, model: type[T], oid: int, /) -> T:
        """Return the object of type ``model`` with this ID, for reading only."""


def is_deployed(vm: Vm) -> bool:
    """Return True if the VM has files, on a host or kept from a stop or an undeploy."""
    state = vm.lifecycle_state
    return state.is_on_host or state in stored_files.STORED or stored_files.is_stored(vm)


def has_memory(vm: Vm) -> bool:
    """Return True if the VM's guest runs, or will continue from saved memory."""
    return vm.lifecycle_state in _WITH_MEMORY or stored_files.has_memory(vm)


def update(vm: Vm, view: View) -> None:
    """Add to ``vm.spec`` the DISK, SNAPSHOT and NIC items that old OpenNebula versions omit.

    Also correct outdated DISK items, such as TM_MAD and FORMAT, and remove PERSISTENT from clones.
    """
    _replace(vm, "DISK", [disk for disk, _, _ in _disks(vm, view)])
    _replace(
        vm,
        "SNAPSHOT",
        [{"SYSTEM_DISK_SIZE": "0", **snapshot} for snapshot in vm.spec.vectors("SNAPSHOT")],
    )
    _replace(vm, "NIC", [{"NAME": f"NIC{nic['NIC_ID']}", **nic} for nic in vm.spec.vectors("NIC")])


def _replace(vm: Vm, name: str, vectors: list[dict[str, str]]) -> None:
    """Replace all attributes ``name`` in ``vm.spec`` with ``vectors``, unless they are equal."""
    if vectors != [dict(it) for it in vm.spec.vectors(name)]:
        vm.spec.remove(name)
        for items in vectors:
            vm.spec.add(name, Vector(items))


def _disks(vm: Vm, view: View) -> Iterator[tuple[dict[str, str], Image | None, Datastore | None]]:
    """Yield an updated copy of each DISK, with its image and the image's datastore.

    Both are None for a volatile disk.
    """
    for disk in vm.spec.vectors("DISK"):
        image = view(Image, int(disk["IMAGE_ID"])) if "IMAGE_ID" in disk else None
        home = view(Datastore, image.datastore_id) if image else None
        yield imported_disks.updated(imported_disks.renamed(disk, home), image), image, home


def bound_disks(vm: Vm, view: View) -> list[dict[str, str]]:
    """Return updated copies of a deployed VM's DISKs, with the items that describe their volumes.

    The VM must have no ``obstacles``, and is not changed.
    """
    system = view(Datastore, vm.current_history.ds_id)
    bound = list[dict[str, str]]()
    for disk, image, home in _disks(vm, view):
        imported_disks.bind(disk, vm.oid, image, home, system)
        if image is None:
            backends.of_disk(disk).join(disk, bound)
        elif "PERSISTENT" in disk:  # The size to restore if the disk is not saved.
            disk["ORIGINAL_SIZE"] = str(image.size)
        bound.append(checks.given(disk))
    return bound


def obstacles(vm: Vm, view: View | None = None) -> Iterator[tuple[str, str]]:
    """Yield (problem, remedy under OpenNebula) for each reason why a VM cannot be adopted.

    Without a ``view``, its disks are not compared with their datastores.
    """
    if firmware.tpm_model(vm) and has_memory(vm):
        yield "It has a TPM, whose state only libvirt has while it runs", "Power it off."
    nics = [it for it in vm.spec.vectors("NIC") if "NETWORK_ID" in it]
    for name, vectors in (("DISK", vm.spec.vectors("DISK")), ("NIC", nics)):
        for items in vectors:
            driver = DRIVERS.get(items.get("VN_MAD", ""), Driver())
            of_uplink = ("PHYDEV", driver.uplink_id) if driver.uplink else ()
            if missing := [key for key in (*_REQUIRED[name], *of_uplink) if key not in items]:
                problem = f"{name} {items[f'{name}_ID']} has no {missing[0]}"
                yield problem, "Add it with 'onedb update-body vm'."
    if vm.lifecycle_state in _WITH_MEMORY and any("TARGET" not in it for it in nics):
        yield "A NIC has no TARGET, so the name of its tap is unknown", "Power it off."
    if "SNAPSHOT" in vm.spec and any(_has_layers(vm, it) for it in vm.spec.vectors("DISK")):
        yield "It has both disk snapshots and system snapshots", "Delete one of the two kinds."
    if view and is_deployed(vm):
        system = view(Datastore, vm.current_history.ds_id)
        for disk, _, home in _disks(vm, view):
            yield from imported_disks.obstacles(disk, home, system)
            if _would_lose_snapshots(vm, disk):
                problem = f"DISK {disk['DISK_ID']} has snapshots that its image cannot keep"
                yield problem, "Delete them."


def _would_lose_snapshots(vm: Vm, disk: Mapping[str, str]) -> bool:
    """Return True if a persistent disk has snapshots that its storage backend cannot keep."""
    if "PERSISTENT" not in disk or backends.of_disk(disk).can_snapshot_persistent:
        return False
    return bool(records.tree(vm, int(disk["DISK_ID"])).ids)


def _has_layers(vm: Vm, disk: Mapping[str, str]) -> bool:
    """Return True if a disk has snapshots in a qcow2 backing chain, which TM_MAD ssh never uses."""
    is_qcow2 = imported_disks.updated(disk, None)["FORMAT"] == "qcow2"
    has_snapshots = bool(records.tree(vm, int(disk["DISK_ID"])).ids)
    return disk.get("TM_MAD") != "ssh" and is_qcow2 and has_snapshots


def complete(draft: Draft, vm: Vm, *, is_deployed: bool) -> None:
    """Mark a VM as imported, and add the attributes that can be derived from the database.

    For a deployed VM, also update its persistent images and its history record's TM_MAD. ``apply``
    later adds the facts that only the host can find.
    """
    view = draft.call.view
    hardware.mark_imported(vm, draft.call.fresh)
    if not vm.record:
        hardware.prefer_q35(vm)
    update(vm, view)
    nics = [dict(it) for it in vm.spec.vectors("NIC")]
    for nic in (it for it in nics if "AR_ID" in it):
        nic.setdefault("TARGET", f"one-{vm.oid}-{nic['NIC_ID']}")
    _replace(vm, "NIC", nics)
    if not is_deployed:
        return
    record = vm.current_history
    disks = bound_disks(vm, view)
    system = view(Datastore, record.ds_id)
    if BY_TM_MAD.get(record.tm_mad) != system.backend:
        record.tm_mad = system.tm_mad
    _replace(vm, "DISK", disks)
    for disk in disks:
        if "PERSISTENT" in disk:
            _update_image(draft, vm, disk)


def _update_image(draft: Draft, vm: Vm, disk: dict[str, str]) -> None:
    """Copy a persistent disk's format, size and snapshots to its image.

    In OneZone these agree at all times. The DISK keeps the image's former next snapshot ID as
    ORIGINAL_NEXT_SNAPSHOT.
    """
    disk_id = int(disk["DISK_ID"])
    image = draft.edit(Image, int(disk["IMAGE_ID"]))
    if not backends.of_disk(disk).only_format:  # Otherwise it is converted on its way back.
        image.format = disk.get("FORMAT", image.format)
    records.edit(vm, "DISK", disk_id, ORIGINAL_NEXT_SNAPSHOT=str(image.snapshots.next_id or ""))
    records.set_size(draft, vm, disk_id, int(disk["SIZE"]))
    if disk_id in vm.snapshots:
        records.set_tree(draft, vm, disk_id, vm.snapshots[disk_id])


def apply(draft: Draft, vm: Vm, found: Findings) -> None:
    """Update an imported VM and its persistent images with the results of its host's inspection.

    These are the disks' formats, which disks are thin clones, the snapshot IDs in use, and the
    domain's hardware.
    """
    for disk in vm.spec.vectors("DISK"):
        disk_id = int(disk["DISK_ID"])
        device = disk["TARGET"]
        if disk_format := found.get("formats", {}).get(device):
            records.edit(vm, "DISK", disk_id, FORMAT=disk_format, DRIVER=disk_format)
            if "PERSISTENT" in disk:
                draft.edit(Image, int(disk["IMAGE_ID"])).format = disk_format
        if device not in found["thin"]:
            records.edit(vm, "DISK", disk_id, VOLUME_TYPE="")
        tree = records.tree(vm, disk_id)
        if (reserved := found["reserved"].get(device, -1)) >= tree.next_id:
            records.set_tree(draft, vm, disk_id, replace(tree, next_id=reserved + 1))
    cluster = Cluster.load(draft.call.reader, vm.current_history.cid)  # A stored VM's may be gone.
    has_evc = cluster is not None and bool(cpu_settings.cluster_model(cluster, vm))
    definition = "".join(found["definition"])
    imported_hardware.keep(vm, definition, keeps_cpu=not has_evc)
    if (former := imported_hardware.parse(definition)) is not None:
        imported_devices.keep(draft, vm, former)
        if has_memory(vm):
            booted.record(draft.call, vm, Booted.parse(definition))
