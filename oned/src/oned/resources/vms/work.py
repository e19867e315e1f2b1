"""Builds the work of orders for the host and datastore in a VM's history record."""

from __future__ import annotations

from collections.abc import Mapping

from oned.agent.protocol import Boot, Bridge, Machine, Nic, Prepare, Save
from oned.model.calls.call import Call
from oned.resources import images
from oned.resources.clusters import Cluster
from oned.resources.datastores import Datastore
from oned.resources.hosts import Host
from oned.resources.vms import attributes, disks, domain, hardware, volumes
from oned.resources.vms.device_xml import Drive
from oned.resources.vms.model import Vm
from oned.template import Vector


def machine(call: Call, vm: Vm) -> Machine:
    datastore = call.view(Datastore, vm.current_history.ds_id)
    return Machine(
        directory=f"{datastore.base_path}/{vm.oid}",
        domain=f"one-{vm.oid}",
        uuid=hardware.section(vm, "OS")["UUID"],
        storage=datastore.backend.name,
        nics=[nic(each) for each in vm.spec.vectors("NIC")],
    )


def nic(given: Mapping[str, str]) -> Nic:
    return Nic(
        backend=given["VN_MAD"],
        bridge=given["BRIDGE"],
        phydev=given.get("PHYDEV", ""),
        tap=given["TARGET"],
        mac=given["MAC"],
    )


def prepare(call: Call, vm: Vm) -> Prepare:
    files = [volumes.reference(call, disk) for disk in vm.spec.vectors("DISK")]
    return Prepare(action="prepare", machine=machine(call, vm), disks=files)


def boot(call: Call, vm: Vm) -> Boot:
    """Secrets of the context stay encrypted: an order is stored."""
    where, context = machine(call, vm), hardware.section(vm, "CONTEXT")
    # Only an agent of release 0.2 reads these.
    bridges = {
        nic["BRIDGE"]: Bridge(name=nic["BRIDGE"], phydev=nic.get("PHYDEV", ""))
        for nic in vm.spec.vectors("NIC")
        if nic["VN_MAD"] == "bridge"
    }
    drives = [drive(call, disk) for disk in vm.spec.vectors("DISK")]
    host = call.view(Host, vm.current_history.hid)
    return Boot(
        action="boot",
        machine=where,
        xml=domain.build_xml(vm, where, drives, host.template, _cpu_model(call, vm, host)),
        bridges=list(bridges.values()),
        context_disk=disks.file_name(context) if context else "",
        context=dict(context),
    )


def _cpu_model(call: Call, vm: Vm, host: Host) -> str:
    """The model that VM, host, cluster or oned.conf names first; empty for QEMU's default."""
    own = hardware.section(vm, "CPU_MODEL").get("MODEL", "")
    # The emulator for i686 cannot provide a 64-bit CPU.
    if own or hardware.is_legacy(vm) or hardware.section(vm, "OS").get("ARCH") == "i686":
        return own
    for holder in (host, call.view(Cluster, host.cluster_id)):
        named = (holder.template.vector("CPU_MODEL") or Vector()).get("MODEL", "")
        if model := attributes.CPU_MODEL.canonical(named):
            return model
    return attributes.CPU_MODEL.canonical(call.config.default_cpu_model)


def save(call: Call, vm: Vm) -> Save | None:
    """None when the VM has no disk to copy back."""
    targets = {
        disks.file_name(disk): target
        for disk in vm.spec.vectors("DISK")
        if (target := volumes.save_target(call, disk))
    }
    return Save(action="save", machine=machine(call, vm), disks=targets) if targets else None


def drive(call: Call, disk: Mapping[str, str]) -> Drive:
    image = volumes.image_of(call, disk)
    is_system = image is not None and image.type == images.Type.OS
    return Drive(disk, volumes.reference(call, disk), is_system)
