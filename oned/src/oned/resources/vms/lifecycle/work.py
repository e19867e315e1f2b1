"""Builds the work of orders for the host and datastore in a VM's history record."""

from __future__ import annotations

from collections.abc import Mapping

from oned.agent.protocol import Boot, Bridge, Machine, Nic, Prepare, Save
from oned.agent.protocol.placements import TakeOver
from oned.model.calls.call import Call
from oned.model.tables.levels import Level
from oned.resources import images
from oned.resources.datastores import Datastore
from oned.resources.networks import bandwidth, filtering
from oned.resources.vms import domain
from oned.resources.vms.capacity.dedicated import pci
from oned.resources.vms.contextualization import context_paths
from oned.resources.vms.domain.device_xml import Drive
from oned.resources.vms.machine import firmware, hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nic_links
from oned.resources.vms.storage import disks, file_images, volumes


def machine(call: Call, vm: Vm) -> Machine:
    datastore = call.view(Datastore, vm.current_history.ds_id)
    found = Machine(
        directory=f"{datastore.base_path}/{vm.oid}",
        domain=f"one-{vm.oid}",
        uuid=hardware.section(vm, "OS")["UUID"],
        storage=datastore.backend.name,
        nics=[nic(each) for each in vm.spec.vectors("NIC")],
    )
    if outside := [it for it in vm.spec.vectors("DISK") if not volumes.is_in_directory(it)]:
        found["volumes"] = [volumes.reference(call, disk) for disk in outside]
    links = list(filter(volumes.is_in_place, volumes.files(vm.spec.vectors("DISK"))))
    if links and call.has(Level.SAFEGUARDS):
        found["links"] = list(map(disks.file_name, links))
    if state_files := firmware.state_files(vm):
        found["state_files"] = state_files
    if files := file_images.for_host(call, vm):
        found["files"] = files
    if paths := context_paths.for_host(call, vm):
        found["context_paths"] = paths
    return found


def nic(given: Mapping[str, str]) -> Nic:
    found = Nic(
        backend=given["VN_MAD"],
        bridge=given["BRIDGE"],
        phydev=given.get("PHYDEV", ""),
        tap=given["TARGET"],
        mac=given["MAC"],
    )
    if link := nic_links.link(given):
        found["link"] = link
    if filtering.is_filtered(given):
        found["is_filtered"] = True
    if tags := nic_links.tags(given):
        found["tags"] = tags
    if nic_links.VERSION in given or nic_links.OWN_LIMITS in given:
        found["limits"] = bandwidth.limits(given)
    return found


def prepare(call: Call, vm: Vm) -> Prepare:
    files = [volumes.reference(call, disk) for disk in vm.spec.vectors("DISK")]
    return Prepare(action="prepare", machine=machine(call, vm), disks=files)


def take_over(call: Call, vm: Vm, port: int = 0, former_epoch: int = 0) -> TakeOver:
    """Build the work that takes over a VM on shared storage from its fenced host."""
    is_shared = call.view(Datastore, vm.current_history.ds_id).backend.shares_directories
    cdroms = filter(disks.is_cdrom, volumes.files(vm.spec.vectors("DISK")))
    copies = None if is_shared else [volumes.reference(call, disk) for disk in cdroms]
    return TakeOver(
        action="take-over",
        machine=machine(call, vm),
        disks=copies,
        port=port,
        former_epoch=former_epoch,
    )


def boot(call: Call, vm: Vm) -> Boot:
    """Secrets of the context stay encrypted: an order is stored."""
    where = machine(call, vm)
    context = hardware.section(vm, "CONTEXT")
    # Only the agent of a level 3 server reads these.
    bridges = {
        nic["BRIDGE"]: Bridge(name=nic["BRIDGE"], phydev=nic.get("PHYDEV", ""))
        for nic in vm.spec.vectors("NIC")
        if nic["VN_MAD"] == "bridge"
    }
    drives = [drive(call, disk) for disk in vm.spec.vectors("DISK")]
    order = Boot(
        action="boot",
        machine=where,
        xml=domain.build_xml(call, vm, where, drives),
        bridges=list(bridges.values()),
        context_disk=disks.file_name(context) if context else "",
        context=dict(context.items()),
    )
    if domain.needs_validation(call, vm):
        order["validate"] = True
    if devices := pci.ids_by_address(vm):
        order["pci_devices"] = devices
    return order


def save(call: Call, vm: Vm) -> Save | None:
    """None when the VM has no disk to copy back."""
    targets = {
        disks.file_name(disk): target
        for disk in vm.spec.vectors("DISK")
        if (target := volumes.save_target(call, disk))
    }
    if not targets:
        return None
    order = Save(action="save", machine=machine(call, vm), disks=targets)
    if call.has(Level.SAFEGUARDS):
        found = (volumes.reference(call, disk) for disk in vm.spec.vectors("DISK"))
        order["formats"] = {it["name"]: it["format"] for it in found if it["name"] in targets}
    return order


def drive(call: Call, disk: Mapping[str, str]) -> Drive:
    return Drive(disk, volumes.reference(call, disk), is_system(call, disk))


def is_system(call: Call, disk: Mapping[str, str]) -> bool:
    image = volumes.image_of(call, disk)
    return image is not None and image.type == images.Type.OS
