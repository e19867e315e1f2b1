"""Lists a VM's known data in the orders that delete files, so that hosts delete nothing else."""

from oned.agent.protocol import Work
from oned.agent.protocol.devices import TPM_STATE
from oned.agent.protocol.expectations import Expected
from oned.agent.protocol.system_snapshots import description_file
from oned.resources.images.snapshot_tree import EMPTY
from oned.resources.vms.machine import firmware, hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import disks

_ACTIONS = frozenset(("delete", "delete-disk", "vacate", "save", "save-disk", "store"))
"""Saving deletes snapshots of an image. Storing copies what the next order deletes."""


def added(vm: Vm, work: Work) -> Work:
    """Return ``work``, a request to a host, with the VM's known disks and files under the key
    ``expected``.

    Return it unchanged if its action cannot lead to a deletion, or if it has that key.
    """
    if work["action"] not in _ACTIONS or "expected" in work:
        return work
    next_ids = {
        disks.file_name(disk): vm.snapshots.get(int(disk["DISK_ID"]), EMPTY).next_id
        for disk in vm.spec.vectors("DISK")
    }
    snapshots = (snapshot.get("HYPERVISOR_ID", "") for snapshot in vm.spec.vectors("SNAPSHOT"))
    files = [*firmware.state_files(vm), *map(description_file, snapshots)]
    # It may be left by a TPM that was removed, or that OpenNebula took from RAW.
    if ("TPM" in vm.spec or hardware.is_imported(vm)) and TPM_STATE not in files:
        files.append(TPM_STATE)
    if context := hardware.section(vm, "CONTEXT"):
        files.append(disks.file_name(context))
    return {**work, "expected": Expected(disks=next_ids, files=files)}


def added_for_move(vm: Vm, work: Work) -> Work:
    """Return what ``added`` does, marked so that files of other tools move with the VM's."""
    work = added(vm, work)
    if "expected" not in work:
        return work
    return {**work, "expected": {**work["expected"], "is_moving": True}}
