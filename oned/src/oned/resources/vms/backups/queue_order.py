"""The order of the backups that wait: users take turns, and each user's jobs go by priority."""

import json
from collections import Counter
from typing import Any, NamedTuple

from oned.model import comparison
from oned.model.calls.call import Call
from oned.model.pools.paths import BodyPath
from oned.model.vm_states import State
from oned.resources.datastores import unverified
from oned.resources.hosts import fences
from oned.resources.vm_sets.backupjobs.model import DEFAULT_PRIORITY, BackupJob
from oned.resources.vms.lifecycle.placements import Role

_BEGUN = """
SELECT b.vm, b.host, b.job, coalesce(j.uid, v.uid) FROM vm_backups b
LEFT JOIN vm_pool v INDEXED BY vm_pool_access ON v.oid = b.vm
LEFT JOIN backupjob_pool j INDEXED BY backupjob_pool_access ON j.oid = b.job
WHERE b.image >= 0 ORDER BY b.vm"""

# No VM's body is read. With min(), SQLite takes the other columns from the row that has it.
_HEADS = f"""
SELECT head.vm, head.job, coalesce(j.uid, head.uid, -1), head.turn, head.is_blocked,
    coalesce({BodyPath(BackupJob.KIND, "PRIORITY").number_in_sql("j.body")}, ?1)
FROM (
    SELECT vm, job, uid, turn, is_blocked, min(is_blocked << 32 | turn) FROM (
        SELECT b.vm, b.job, v.uid, b.turn, EXISTS (
            SELECT 1 FROM placements p WHERE p.vm = b.vm AND p.role = ?2
            AND p.host_id IN (SELECT value FROM json_each(?3))
        ) AS is_blocked
        FROM vm_backups b LEFT JOIN vm_pool v INDEXED BY vm_pool_access ON v.oid = b.vm
        WHERE b.image < 0 AND coalesce(v.lcm_state, 0) NOT IN (SELECT value FROM json_each(?4))
    ) GROUP BY job, CASE WHEN job < 0 THEN uid END
) head LEFT JOIN backupjob_pool j ON j.oid = head.job"""  # noqa: S608  # constants

_CHANGING = json.dumps([each.value[1] for each in State if each.is_changing])


class _Head(NamedTuple):
    """The next backup of a job, or of those that a user has outside jobs."""

    vm: int
    job: int
    uid: int
    turn: int
    is_blocked: bool
    priority: int


class Turns:
    """Remembers in memory whose backups began last. A new leader starts without that history."""

    def __init__(self) -> None:
        """Start without any record of which users' backups began last."""
        self._last: dict[int, int] = {}
        self._count = 0

    def next_vm(self, call: Call) -> int | None:
        """Return the ID of the VM whose backup to process next, or None if none can start now.

        A running backup whose host has been fenced is returned first. Otherwise choose a waiting
        one, within MAX_BACKUPS and MAX_BACKUPS_HOST, and record that its user has had a turn. No
        waiting backup is chosen while a restored zone is still being compared with its hosts and
        datastores.
        """
        begun: list[Any] = call.reader.rows(_BEGUN)
        if lost := [vm for vm, host, _, _ in begun if fences.is_off(call.reader, host)]:
            return int(lost[0])
        if any(not survey.error for survey in unverified.awaited(call.reader)):
            return None  # Before its chain is compared, an increment would become a full backup.
        if not comparison.is_at_rest(call.reader):
            return None  # The backup of a VM that is not compared yet would fail.
        limits = call.config.backups
        if 0 < limits.most <= len(begun):
            return None
        on_host, of_job, of_user = (Counter(row[at] for row in begun) for at in (1, 2, 3))
        full = [host for host, count in on_host.items() if 0 < limits.per_host <= count]
        heads: list[Any] = call.reader.rows(
            _HEADS, (DEFAULT_PRIORITY, Role.HOME.value, json.dumps(full), _CHANGING)
        )

        def place(head: _Head) -> tuple[int, ...]:
            """Return the sort key of a waiting backup. The lowest starts first."""
            # Only administrators set a priority above the default, so only that passes others.
            share = of_user[head.uid], self._last.get(head.uid, 0)
            return -max(head.priority, DEFAULT_PRIORITY), *share, -head.priority, head.turn

        # A job does not start while one of a higher priority waits.
        zone_floor = 0
        floors = Counter[int]()
        for head in sorted(map(_Head._make, heads), key=place):
            is_job = head.job >= 0
            if is_job and head.priority < max(zone_floor, floors[head.uid]):
                continue
            if not head.is_blocked and not (
                is_job and head.job in of_job and call.load(BackupJob, head.job).is_sequential
            ):
                self._last[head.uid] = self._count = self._count + 1
                return head.vm
            if is_job:
                floors[head.uid] = head.priority
                if head.priority > DEFAULT_PRIORITY:
                    zone_floor = head.priority
        return None
