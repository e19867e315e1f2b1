"""What a job must know about up to 1,024 VMs, read without parsing their bodies."""

from __future__ import annotations

import re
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
from oned.model.tables import rows
from oned.model.vm_states import State
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms.model import Vm

# Untracked, or a job would wait for all its VMs to rest. Each backup checks its rights again.
_MEMBERS = rows.loose(
    Vm.KIND.table,
    """SELECT oid, uid, gid, state, length(text), m.job,
        substr(text, instr(text, CAST('<PERMISSIONS>' AS BLOB)), 200),
        substr(text, nullif(instr(text, CAST('<BACKUPS><BACKUP_CONFIG>' AS BLOB)), 0), 200)
    FROM (SELECT oid, uid, gid, state, CAST(body AS BLOB) AS text FROM vm_pool)
    LEFT JOIN backupjob_moves m ON m.vm = oid
    WHERE oid IN (SELECT value FROM json_each(?))""",
)
_VMS_A_QUERY = 16
_DONE = State.DONE.value[0]
_BIT = re.compile(r"<(\w+)>([01])<")
_JOB = re.compile(rb"<BACKUP_JOB_ID>(?:<!\[CDATA\[)?([0-9]{1,10})")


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
        """Return why a user may not manage it."""
        wanted = access.needs(Right.MANAGE, self.header, Vm.KIND)
        reason = access.refusal(caller, wanted, call.rules)
        return unauthorized(caller.uid, reason) if reason else None


def members(call: Call, job: BackupJob, oids: Collection[int]) -> dict[int, Member]:
    """Describe those that exist. After a pause, this begins again if the job has changed."""
    if not oids:
        return {}
    wanted, stored = tuple(sorted(oids)), objects.read_body(call.reader, job.KIND, job.oid)
    return call.sliced((wanted, stored and stored[1]), partial(_read, wanted))


def _read(oids: tuple[int, ...], call: Call) -> Steps[dict[int, Member]]:
    described = {}
    for start in range(0, len(oids), _VMS_A_QUERY):
        found: list[Any] = call.reader.rows(*_MEMBERS(str([*oids[start : start + _VMS_A_QUERY]])))
        for oid, uid, gid, state, size, moved, bits, config in found:
            mode = Permissions.from_fields(dict(_BIT.findall(bits.decode(errors="replace"))))
            stored = int(match[1]) if (match := _JOB.search(config or b"")) else -1
            job = stored if moved is None else moved
            described[oid] = Member(Header(oid, uid, gid, mode), state == _DONE, job, size)
            yield size // UNPARSED
    return described
