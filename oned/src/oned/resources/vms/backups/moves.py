"""Writes BACKUP_JOB_ID into the VMs that join or leave a job, a few in each log entry."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import NamedTuple

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.pools import objects
from oned.model.tables.levels import Level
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


MOVES = Table("backupjob_moves", Move, level=Level.SAFEGUARDS, shared=False)


@dataclass
class _Batch:
    vms: int = 0
    characters: int = 0

    def takes(self, size: int) -> bool:
        is_full = self.vms >= BATCH_VMS or self.characters >= BATCH_CHARACTERS
        self.vms, self.characters = self.vms + 1, self.characters + size
        return not is_full


def request(draft: Draft, sizes: Mapping[int, int], job: int) -> None:
    """Move VMs, given with the sizes of their bodies. The leader does those that do not fit."""
    batch = draft.row(MOVES, _Batch, lambda _: None)
    for oid, size in sorted(sizes.items()):
        if batch.takes(size) or not draft.call.has(MOVES.level):
            _move(draft, draft.edit(Vm, oid), job)
        else:
            draft.put(MOVES, Move(oid, job))


def settle(draft: Draft, vm: Vm) -> None:
    """Complete a VM's move, before a decision that depends on its job."""
    if move := draft.get(MOVES, vm.oid):
        _move(draft, draft.update(vm), move.job)
    elif vm.backups.job >= 0:
        # An earlier release could leave a VM in a job that is gone, or that no longer lists it.
        job = BackupJob.load(draft.call.reader, vm.backups.job)
        if job is None or vm.oid not in job.vms:
            _move(draft, draft.update(vm), -1)


def advance(call: Call) -> None:
    """Complete the next moves."""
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
    draft.delete(MOVES, vm.oid)
    if vm.backups.job not in (-1, job):
        vm.backups = vm.backups.without_chain()
    vm.backups = vm.backups.configured(BACKUP_JOB_ID=job if job >= 0 else "")
