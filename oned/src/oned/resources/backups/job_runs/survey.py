"""Reads the owner, state and job of up to 1,024 VMs for a backup job, without parsing XML."""

from collections.abc import Collection
from functools import partial
from typing import Any, NamedTuple

from oned.model.access.callers import Caller
from oned.model.access.permissions import Permissions, Right
from oned.model.calls import access
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure, unauthorized
from oned.model.calls.slices import UNPARSED, Steps
from oned.model.pools import objects
from oned.model.pools.objects import Header
from oned.model.pools.paths import BodyFields, BodyPath
from oned.model.tables import rows
from oned.model.vm_states import State
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms.model import Vm

# This query ignores uncommitted changes, or a job would have to wait until none of its VMs is
# changing. Each backup checks its rights again.
_MEMBERS = rows.loose(
    Vm.KIND.table,
    """SELECT oid, uid, gid, state, m.job, body FROM vm_pool
    LEFT JOIN backupjob_moves m ON m.vm = oid
    WHERE oid IN (SELECT value FROM json_each(?))""",
)
_VMS_A_QUERY = 16
_DONE = State.DONE.value[0]
_WITHOUT_DISKS = tuple(
    state.value[0] for state in (State.PENDING, State.HOLD, State.CLONING, State.CLONING_FAILURE)
)
_DEPLOYED = rows.loose(
    Vm.KIND.table,
    f"""SELECT oid, uid, gid, group_u, other_u FROM {Vm.KIND.live_rows}
    AND oid >= ? AND state NOT IN {_WITHOUT_DISKS} ORDER BY oid LIMIT ?""",  # noqa: S608
)
_HEADS_A_QUERY = 256
_PERMISSIONS = BodyFields(Vm.KIND, "PERMISSIONS")
_JOB = BodyPath(Vm.KIND, "BACKUPS/BACKUP_CONFIG/BACKUP_JOB_ID")


class Member(NamedTuple):
    """A VM that a job names.

    Attributes:
        job: the job that it is in or is joining, or -1.
        size: of its body.
    """

    header: Header
    has_ended: bool
    job: int
    size: int

    def refusal(self, call: Call, caller: Caller) -> Failure | None:
        """Return the failure if ``caller`` may not manage this VM, or None."""
        wanted = access.needs(Right.MANAGE, self.header, Vm.KIND)
        reason = access.refusal(caller, wanted, call.rules)
        return unauthorized(caller.uid, reason) if reason else None


def following(call: Call, owner: Caller, first: int, limit: int) -> tuple[list[int], int]:
    """Return up to ``limit`` deployed VMs from the ID ``first`` on that ``owner`` might manage.

    Also return the ID with which to continue, or -1 after the last VM. No body is read, so those
    who may use a VM are assumed to have all rights: check each with ``Member.refusal``.
    """
    heads: list[Any] = call.reader.rows(*_DEPLOYED(first, _HEADS_A_QUERY))
    found = []
    for oid, uid, gid, group_u, other_u in heads:
        header = Header(oid, uid, gid, Permissions(0o700 | 0o70 * group_u | 0o7 * other_u))
        if not access.refusal(owner, access.needs(Right.MANAGE, header, Vm.KIND), call.rules):
            found.append(oid)
            if len(found) == limit:
                return found, oid + 1
    return found, heads[-1][0] + 1 if len(heads) == _HEADS_A_QUERY else -1


def members(call: Call, job: BackupJob, oids: Collection[int]) -> dict[int, Member]:
    """Return a ``Member`` for each of the VMs ``oids`` that exists, by ID.

    The reading may pause, and starts over if the job has changed meanwhile.
    """
    if not oids:
        return {}
    wanted = tuple(sorted(oids))
    stored = objects.read_body(call.reader, job.KIND, job.oid)
    return call.sliced((wanted, stored and stored[1]), partial(_read, wanted))


def _read(oids: tuple[int, ...], call: Call) -> Steps[dict[int, Member]]:
    """Return a ``Member`` for each of the VMs ``oids`` that exists, by ID.

    Yields a cost estimate after each VM, so that the server can pause the work.
    """
    described = {}
    for start in range(0, len(oids), _VMS_A_QUERY):
        vm_rows: list[Any] = call.reader.rows(*_MEMBERS(str([*oids[start : start + _VMS_A_QUERY]])))
        for oid, uid, gid, state, moved, body in vm_rows:
            (mode,), size = _PERMISSIONS.read(body), len(body)
            job = _JOB.number(body) if moved is None else moved
            described[oid] = Member(Header(oid, uid, gid, mode), state == _DONE, job, size)
            yield size // UNPARSED
    return described
