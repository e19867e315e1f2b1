"""Records which VMs a host had when it was disabled, so that its *flush* can be followed.

The API has no method for a flush. Clients disable the host, and then reschedule each of its VMs.
"""

from __future__ import annotations

from typing import NamedTuple

import msgspec

from oned.model.calls import tasks
from oned.model.calls.draft import Draft
from oned.model.calls.tasks import TASKS, Status, Subject, Task
from oned.model.tables import series
from oned.model.tables.entry import Reader
from oned.resources.hosts.model import DISABLED, Host

MARKING_SECONDS = 600
"""How long after the host was disabled a VM's rescheduling still belongs to the flush."""

_NEXT = (
    "SELECT detail FROM object_tasks WHERE status = ? AND subject = ? AND oid = ? AND id > ?"
    " ORDER BY id LIMIT 1"
)


class StatusChange(NamedTuple):
    """The ``detail`` of a host's task.

    Attributes:
        uid: the user who changed the host's status.
        position: all later lines in the logs of VMs have higher numbers.
        vms: the host's VMs if it was disabled, and otherwise none.
    """

    uid: int
    position: int
    vms: list[int]


def record(draft: Draft, host: Host) -> None:
    """Store a finished task for the change of the host's status, if the host has VMs."""
    if host.vms and (task := tasks.begin(draft, Subject.HOST, host.oid)):
        vms = sorted(host.vms) if host.state == DISABLED else []
        change = StatusChange(draft.call.caller.uid, draft.new_id(series.LOG.table), vms)
        detail = msgspec.json.encode(change).decode()
        draft.put(TASKS, task._replace(status=Status.DONE.value, ended=task.began, detail=detail))


def read(reader: Reader, task: Task) -> tuple[StatusChange, range]:
    """Return a host's change of status, and the numbers of the log lines until its next one."""
    change = msgspec.json.decode(task.detail, type=StatusChange)
    end = series.key(1, 0)
    for (detail,) in reader.rows(_NEXT, (task.status, task.subject, task.oid, task.id)):
        end = msgspec.json.decode(str(detail), type=StatusChange).position
    return change, range(change.position, end)
