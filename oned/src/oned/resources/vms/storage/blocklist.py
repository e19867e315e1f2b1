"""Decides whether Ceph's blocklist can fence a VM, and in which clusters."""

from __future__ import annotations

from oned.agent.protocol import Ceph
from oned.model.calls.call import Call
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import disks, rbd, volumes


def covers(call: Call, vm: Vm) -> bool:
    """Whether a guest on a blocklisted host could write to none of its disks."""
    others = volumes.files(vm.spec.vectors("DISK"))
    return bool(clusters(call, vm)) and all(map(disks.is_cdrom, others))


def clusters(call: Call, vm: Vm) -> list[Ceph]:
    """The connection of each datastore in which a deployed VM has a writable RBD disk."""
    found = {
        disk["DATASTORE_ID"]: rbd.location(call, disk)["ceph"]
        for disk in vm.spec.vectors("DISK")
        if rbd.is_pooled(disk) and not disks.is_cdrom(disk)
    }
    return list(found.values())
