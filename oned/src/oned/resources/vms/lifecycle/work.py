"""Builds work: the part of an order that tells a host's agent what to do with a VM.

It is built for the host and datastore in the VM's current history record.
"""

from collections.abc import Mapping

from oned.agent.protocol import Boot, Machine, Nic, Prepare, Save
from oned.agent.protocol.placements import TakeOver
from oned.model.calls.call import Call
from oned.resources import images
from oned.resources.datastores import Datastore
from oned.resources.networks import bandwidth, filtering
from oned.resources.vms import domain
from oned.resources.vms.capacity.dedicated import pci
from oned.resources.vms.contextualization import context_paths, network_settings
from oned.resources.vms.domain.device_xml import Drive
from oned.resources.vms.machine import consoles, firmware, hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nic_links
from oned.resources.vms.storage import disks, file_images, initial_tpm, initial_variables, volumes


def machine(call: Call, vm: Vm) -> Machine:
    """Describe a VM for its host: its directory, domain, NICs, volumes and further files."""
    datastore = call.view(Datastore, vm.current_history.ds_id)
    description = Machine(
        directory=f"{datastore.base_path}/{vm.oid}",
        domain=f"one-{vm.oid}",
        uuid=hardware.section(vm, "OS")["UUID"],
        storage=datastore.backend.name,
        nics=[nic(each) for each in vm.spec.vectors("NIC")],
    )
    if outside := [
        vector for vector in vm.spec.vectors("DISK") if not volumes.is_in_directory(vector)
    ]:
        description["volumes"] = [volumes.reference(call, disk) for disk in outside]
    if links := list(filter(volumes.is_in_place, volumes.files(vm.spec.vectors("DISK")))):
        description["links"] = list(map(disks.file_name, links))
    if state_files := firmware.state_files(vm):
        description["state_files"] = state_files
    if files := file_images.for_host(call, vm):
        description["files"] = files
    if paths := context_paths.for_host(call, vm):
        description["context_paths"] = paths
    return description


def nic(given: Mapping[str, str]) -> Nic:
    """Convert a VM's NIC attribute to the description that a host needs to connect it."""
    description = Nic(
        backend=given["VN_MAD"],
        bridge=given["BRIDGE"],
        phydev=given.get("PHYDEV", ""),
        tap=given["TARGET"],
        mac=given["MAC"],
    )
    if link := nic_links.link(given):
        description["link"] = link
    if filtering.is_filtered(given):
        description["is_filtered"] = True
    if tags := nic_links.tags(given):
        description["tags"] = tags
    if nic_links.VERSION in given or nic_links.OWN_LIMITS in given:
        description["limits"] = bandwidth.limits(given)
    return description


def prepare(call: Call, vm: Vm) -> Prepare:
    """Build the work that creates a VM's directory and disks."""
    files = [volumes.reference(call, disk) for disk in vm.spec.vectors("DISK")]
    return Prepare(action="prepare", machine=machine(call, vm), disks=files)


def take_over(call: Call, vm: Vm, port: int = 0, former_epoch: int = 0) -> TakeOver:
    """Build the work with which a new host takes over a VM on shared storage from a fenced host.

    ``port`` is the console's new port, or 0 to keep it. ``former_epoch`` is the sequence number of
    the VM's assignment to the fenced host.
    """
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
    """Build the work that boots a VM, with its domain XML and context variables.

    Secrets in the context stay encrypted, because the order is stored. A console that would be
    open to the network first gets a password, which is written into ``vm``. So are the changed
    guest settings of its networks.
    """
    network_settings.before_boot(call, vm)
    consoles.protect(call, vm, vm.current_history.hid)
    where = machine(call, vm)
    context = hardware.section(vm, "CONTEXT")
    drives = [drive(call, disk) for disk in vm.spec.vectors("DISK")]
    order = Boot(
        action="boot",
        machine=where,
        xml=domain.build_xml(call, vm, where, drives),
        bridges=[],
        context_disk=disks.file_name(context) if context else "",
        context=dict(context.items()),
    )
    if domain.needs_validation(call, vm):
        order["validate"] = True
    if saved := initial_tpm.held_by(call, vm):
        order["tpm_of"] = saved.saved_vm
        order["initial_tpm"] = saved.encrypted
    if devices := pci.ids_by_address(vm):
        order["pci_devices"] = devices
    if variables := initial_variables.for_host(call, vm):
        order["uefi_variables"] = variables
    return order


def save(call: Call, vm: Vm) -> Save | None:
    """Build the work that copies disks back to their persistent images; None if there are none."""
    targets = {
        disks.file_name(disk): target
        for disk in vm.spec.vectors("DISK")
        if (target := volumes.save_target(call, disk))
    }
    if not targets:
        return None
    references = (volumes.reference(call, disk) for disk in vm.spec.vectors("DISK"))
    formats = {it["name"]: it["format"] for it in references if it["name"] in targets}
    return Save(action="save", machine=machine(call, vm), disks=targets, formats=formats)


def drive(call: Call, disk: Mapping[str, str]) -> Drive:
    """Return the ``Drive`` from which a DISK's libvirt XML is built.

    It has the DISK's items, its file or volume, and whether it comes from an image of type OS.
    """
    return Drive(disk, volumes.reference(call, disk), is_system(call, disk))


def is_system(call: Call, disk: Mapping[str, str]) -> bool:
    """Return True if a DISK comes from an image of type OS."""
    image = volumes.image_of(call, disk)
    return image is not None and image.type == images.Type.OS
