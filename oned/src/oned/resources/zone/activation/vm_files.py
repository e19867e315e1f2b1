"""Checks the disks of imported VMs against their files on the hosts, before the zone is activated.

``targets`` maps each disk file that ``SCRIPT`` has found to its link target, or to "" if it is no
link.
"""

from collections.abc import Iterable, Iterator, Mapping
from posixpath import basename

from oned.agent.protocol import layer_names
from oned.agent.protocol.adoption import is_device
from oned.model.calls.call import Call
from oned.model.calls.slices import Steps
from oned.resources.images import Image
from oned.resources.vms.adoption import imported, imported_disks
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import disks, volumes

COST = 8192
"""The cost of checking one VM, for pacing: about the length of its XML."""

SCRIPT = r"""
disks() {
    base=$1; shift
    for vm; do for it in "$base/$vm"/disk.*; do
        case $([ ! -L "$it" ] || readlink "$it") in /dev/*)
            echo "disk $vm/${it##*/} $(readlink "$it")"; continue
        esac
        [ -f "$it" ] || continue
        printf 'disk %s ' "$vm/${it##*/}"
        if [ -L "$it" ]; then readlink -f "$it"; else echo; fi
    done; done
}
"""
"""Prints each file, with its target if it is a link. A link to a device may dangle."""


def check(call: Call, oids: Iterable[int], targets: Mapping[str, str]) -> Steps[list[str]]:
    """Return the reasons why these VMs cannot be taken over, yielding the cost of each step."""
    problems: list[str] = []
    for oid in oids:
        if vm := Vm.load(call.reader, oid):
            problems += _problems(call, vm, targets)
        yield COST
    return problems


def escape(vm: Vm) -> str:
    """Return the advice on how to continue the activation without this VM."""
    return f"To go on without the VM: onevm recover --delete-db {vm.oid}"


def _problems(call: Call, vm: Vm, targets: Mapping[str, str]) -> Iterator[str]:
    """Yield a message for each obstacle to taking over a VM, such as a link in place of a file."""
    if vm.read_only or not hardware.is_legacy(vm):
        return
    way_out = escape(vm)
    for problem, action in imported.obstacles(vm, call.view):
        yield f"VM {vm.oid}: {problem}. In OpenNebula: {action} Then import again. {way_out}"
    for stored_disk in volumes.files(vm.spec.vectors("DISK")):
        name = disks.file_name(stored_disk)
        target = targets.get(f"{vm.oid}/{name}")
        if target and is_device(target):
            yield (
                f"VM {vm.oid}: {name} should be a file, but is a link to {target}. Shut the guest"
                f" down, and replace the link with a copy from qemu-img convert. {way_out}"
            )
            continue
        if "IMAGE_ID" not in stored_disk or target is None:
            continue
        image = call.view(Image, int(stored_disk["IMAGE_ID"]))
        disk = imported_disks.updated(stored_disk, image)
        owner = basename(layer_names.disk_of(target))
        if imported_disks.is_plain_cdrom(disk):
            continue
        if imported_disks.was_link(disk) and owner in ("", name):
            yield (
                f"VM {vm.oid}: {name} should be a link to {image.source}, but has data of its own."
                f" Shut the guest down, move the current file to that path, and link it. {way_out}"
            )
        elif not imported_disks.was_link(disk) and owner == basename(image.source):
            yield (
                f"VM {vm.oid}: {name} should be a copy, but is a link to {image.source}. Shut the"
                f" guest down, and replace the link with a copy from qemu-img convert. {way_out}"
            )
