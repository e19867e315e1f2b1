"""Records the images, leases, security groups, router and VM group that an imported VM uses.

A VM that needs a read-only (unsupported) image, network or security group becomes read-only too.

Rows go to a ``Draft``, which is written with the VM. Claims on other objects go to ``Uses``, which
the caller applies afterwards.
"""

import re
from collections.abc import Mapping

from oned.importing import bodies
from oned.importing.steps import routers, vm_attributes
from oned.importing.steps.leases import Leases
from oned.importing.steps.vm_uses import Uses
from oned.importing.workspace import Workspace
from oned.model.calls.draft import Draft
from oned.model.common import checks
from oned.resources.datastores import Datastore, backends
from oned.resources.images import Image
from oned.resources.networks import filtering
from oned.resources.networks.drivers import DRIVERS
from oned.resources.networks.model import Network
from oned.resources.networks.router_ports import PORTS
from oned.resources.secgroups.model import SecurityGroup
from oned.resources.vm_sets.vrouters import interfaces
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vmgroups.model import MEMBERS, NOWHERE, VmGroup
from oned.resources.vms.lifecycle import group_membership
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nics
from oned.resources.vms.storage import file_images

_CONTEXT_FILE = re.compile(r"(\S+):'([^']*)'")


class References:
    """Collects the references of one VM that is not DONE."""

    def __init__(self, space: Workspace, draft: Draft, vm: Vm, uses: Uses) -> None:
        self._space = space
        self._draft = draft
        self._vm = vm
        self._uses = uses

    def add(self, leases: Leases, files: Mapping[str, Image]) -> None:
        """Record all the VM's references in its draft and ``Uses``, and update its template.

        ``files`` has the images of file datastores by their SOURCE.
        """
        vm = self._vm
        self._disks(vm)
        self._file_images(vm, files)
        self._router(vm)
        self._nics(vm, leases)
        self._security_groups(vm)
        self._vm_group(vm)

    def _use(self, vm: Vm, image: Image) -> None:
        """Record that the VM uses an image, and make the VM read-only if the image is."""
        self._space.depends(vm, image)
        self._uses.images.add(image.oid)

    def _disks(self, vm: Vm) -> None:
        """Record the images of the VM's disks, and report formats that differ from the image's.

        A difference is not reported if the disk's backend converts its images. Raise ``ValueError``
        if an image does not exist.
        """
        for disk in vm.spec.vectors("DISK"):
            if "IMAGE_ID" in disk:
                self._use(vm, image := self._space.view(Image, int(disk["IMAGE_ID"])))
                backend = backends.of_disk(disk)
                is_converted = backend.only_format and backend.has_image_files
                if image.format not in ("", actual := disk["FORMAT"]) and not is_converted:
                    problem = (
                        f"DISK {disk['DISK_ID']} is used as {actual}, but new disks of its image"
                        f" {image.oid} are {image.format}"
                    )
                    action = (
                        f"If qemu-img info shows that the image is {actual}, run: onedb change-body"
                        f" image --id {image.oid} /IMAGE/FORMAT {actual}"
                    )
                    self._space.note(vm, problem, action)

    def _file_images(self, vm: Vm, files: Mapping[str, Image]) -> None:
        """Look up the VM's kernel, initrd and context images by path, and add them to its template.

        Missing ones are reported, since OpenNebula does not protect them from deletion. So is any
        use of CONTEXT/FILES.
        """
        system = hardware.section(vm, "OS")
        context = hardware.section(vm, "CONTEXT")
        named = [(use, system.get(f"{use}_DS_SOURCE")) for use in ("KERNEL", "INITRD")]
        named += [("CONTEXT", it[1]) for it in _CONTEXT_FILE.finditer(context.get("FILES_DS", ""))]
        vm.spec.remove(file_images.VECTOR)
        if context.get("FILES"):
            problem = "CONTEXT/FILES names files of the old front-end; its CD keeps those it has"
            action = "Copy them to the storage host of a file datastore, and set its SAFE_DIRS."
            self._space.note(vm, problem, action)
        for use, source in named:
            if image := files.get(source or "-"):
                clusters = self._space.held(Datastore)[image.datastore_id].clusters
                vm.spec.add(file_images.VECTOR, file_images.build_record(image, use, clusters))
                self._use(vm, image)
            elif source:
                problem = f"The image of its {use} file {source} was deleted"
                self._space.note(vm, problem, "Change it with 'onevm updateconf'.")

    def _router(self, vm: Vm) -> None:
        """Link the VM and its NICs to its virtual router, if it has one.

        Report a missing router.
        """
        if not (router_id := vm.spec.get("VROUTER_ID")):
            return
        if (router := self._space.held(VirtualRouter).get(int(router_id))) is None:
            self._space.note(vm, f"Its virtual router {router_id} does not exist")
            return
        vm_nics = [dict(each) for each in vm.spec.vectors("NIC")]
        routers.link(router, vm_nics)
        bodies.replace(vm.spec, "NIC", vm_nics)
        self._uses.router = router.oid
        for nic in vm_nics:
            if interfaces.ROUTER_NIC_ID in nic:
                self._draft.put(PORTS, interfaces.port(router.oid, nic, vm.oid))

    def _nics(self, vm: Vm, leases: Leases) -> None:
        """Record the leases of the VM's NICs and aliases, and report those whose address range is
        gone. If another range has such an address, the NIC's AR_ID is changed to that range.

        The VM becomes read-only if a NIC has an unsupported driver or network. So it does if a NIC
        has no network, unless its NETWORK_MODE is auto.
        """
        space = self._space
        for nic in nics.unconnected(vm):
            if nic.get("NETWORK_MODE") != "auto":
                problem = f"NIC {nic.get('NIC_ID')} has no virtual network"
                space.unsupported(vm, problem, "Detach it, and attach one from a network.")
        for nic in nics.with_aliases(vm):
            space.depends(vm, space.held(Network).get(int(nic["NETWORK_ID"])))
            if nic.get("VN_MAD", "dummy") not in DRIVERS and not vm.read_only:
                problem = f"NIC {nic['NIC_ID']} has VN_MAD {nic['VN_MAD']}"
                space.unsupported(vm, problem, "Detach it, and attach it again.")
            if "VROUTER_AR_ID" in nic and checks.is_yes(nic, "FLOATING_ONLY"):
                continue
            if lease := leases.find(nic):
                self._uses.leases.append(lease)
                if nic.get("AR_ID") not in (None, str(lease[1])):
                    _move_to_range(vm, nic, lease[1])
            else:
                space.note(vm, f"The address range of NIC {nic['NIC_ID']} no longer exists")

    def _security_groups(self, vm: Vm) -> None:
        """Remove missing security groups from the VM's NICs, and report the first of each NIC.

        The VM becomes read-only if one of its groups is.
        """
        known = self._space.held(SecurityGroup)
        vm_nics = [dict(it) for it in vm.spec.vectors("NIC")]
        for nic in vm_nics:
            named = filtering.group_ids(nic)
            for oid in sorted(named):
                self._space.depends(vm, known.get(oid))
            if gone := sorted(named - known.keys()):
                self._space.note(vm, f"Its security group {gone[0]} does not exist, and is removed")
                nic[filtering.GROUPS] = ",".join(map(str, sorted(named & known.keys())))
                bodies.replace(vm.spec, "NIC", vm_nics)

    def _vm_group(self, vm: Vm) -> None:
        """Add the row that makes the VM a member of its VM group, if that group exists."""
        member = group_membership.of(vm)
        if member and member.group_id in self._space.held(VmGroup):
            host_id = vm.current_history.hid if vm.lifecycle_state.is_on_host else NOWHERE
            self._draft.put(MEMBERS, member._replace(host_id=host_id))


def _move_to_range(vm: Vm, nic: Mapping[str, str], range_id: int) -> None:
    """Set AR_ID in the VM's NIC, alias or PCI NIC ``nic``, so that its lease can be released."""
    moved = {**nic, "AR_ID": str(range_id)}
    for name in vm_attributes.NICS:
        devices = [moved if device == nic else dict(device) for device in vm.spec.vectors(name)]
        bodies.replace(vm.spec, name, devices)
