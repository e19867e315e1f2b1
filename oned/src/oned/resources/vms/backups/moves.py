"""Writes BACKUP_JOB_ID into the VMs that join or leave a backup job, a few in each transaction.

Such an update is a *backup move*. The moves of one transaction are a *batch*, whose size is limited
because it becomes one Raft log entry. Further moves are queued in the table ``MOVES``. After a VM
has left a job, its next backup is a full one.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import NamedTuple

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.pools import objects
from oned.model.tables.table import Table
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms.model import Vm

BATCH_VMS = 32
BATCH_CHARACTERS = 128 * 1024
"""An entry is full with so many VMs, or when their bodies add up to this."""


class Move(NamedTuple):
    """A VM whose body does not show its job yet. ``job`` is -1 if it has left one."""

    vm: int
    job: int


MOVES = Table("backupjob_moves", Move, shared=False)


@dataclass
class _Batch:
    """Counts the VMs that one log entry rewrites, and the length of their XML."""

    vms: int = 0
    characters: int = 0

    def takes(self, size: int) -> bool:
        """Count a VM whose XML has ``size`` characters.

        Return False if the batch was already full.
        """
        is_full = self.vms >= BATCH_VMS or self.characters >= BATCH_CHARACTERS
        self.vms += 1
        self.characters += size
        return not is_full


def request(draft: Draft, sizes: Mapping[int, int], job: int) -> None:
    """Move VMs into the backup job ``job``, or out of their job if it is -1.

    ``sizes`` maps the ID of each VM to the length of its XML. Moves beyond one batch are queued for
    the leader to apply later.
    """
    batch = draft.row(MOVES, _Batch, lambda _: None)
    for oid, size in sorted(sizes.items()):
        if batch.takes(size):
            _move(draft, draft.edit(Vm, oid), job)
        else:
            draft.put(MOVES, Move(oid, job))


def settle(draft: Draft, vm: Vm) -> None:
    """Bring a VM's BACKUP_JOB_ID up to date, before a decision that depends on it.

    Applies the VM's queued move, or else clears a job that is gone or no longer lists the VM.
    """
    if move := draft.get(MOVES, vm.oid):
        _move(draft, draft.update(vm), move.job)
    elif vm.backups.job >= 0:
        # A stored VM may name a job that is gone, or that no longer lists it.
        job = BackupJob.load(draft.call.reader, vm.backups.job)
        if job is None or vm.oid not in job.vms:
            _move(draft, draft.update(vm), -1)


def advance(call: Call) -> None:
    """Apply the next batch of queued moves, and drop those of VMs that no longer exist."""
    batch = _Batch()
    with Draft(call) as draft:
        for move in MOVES.find(call.reader, limit=BATCH_VMS):
            if (stored := objects.read_body(call.reader, Vm.KIND, move.vm)) is None:
                draft.delete(MOVES, move.vm)
            elif batch.takes(len(stored[1])):
                _move(draft, draft.edit(Vm, move.vm), move.job)
            else:
                break


def _move(draft: Draft, vm: Vm, job: int) -> None:
    """Set a VM's BACKUP_JOB_ID, or clear it for -1, and delete its queued move.

    Leaving a job makes the VM's next backup a full one.
    """
    draft.delete(MOVES, vm.oid)
    if vm.backups.job not in (-1, job):
        vm.backups = vm.backups.without_chain()
    vm.backups = vm.backups.configured(BACKUP_JOB_ID=job if job >= 0 else "")
