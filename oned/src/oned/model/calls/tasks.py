"""Links a call to its *call tasks*: the work that continues after the call has been answered.

A VM's tasks begin and end in its log. Those of other objects have a row in ``TASKS``. A *task
handle* points to the log line or the row. The call's audit record and its receipt store the
handles, so nothing is ever matched by time.
"""

import re
from enum import IntEnum
from typing import Any, NamedTuple

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.federation.app_jobs import JOBS
from oned.model.tables import orders, rows, series
from oned.model.tables.table import Table

KEPT = 20_000
"""The most rows of tasks. Each new one deletes the oldest."""
CAUSE_LENGTH_MAX = 1000
HANDLES_MAX = 32
"""The most tasks of one call that are followed."""

type Handle = tuple[str, int, int]
"""An object's type and ID, and the number of the log line or row with which its task begins."""

UNTRACKED: Handle = ("", 0, 0)
"""Stands for work whose end is not recorded."""


class Subject(IntEnum):
    """The types of objects whose tasks have rows."""

    IMAGE = 0
    BACKUPJOB = 1
    HOST = 2

    @property
    def noun(self) -> str:
        """The type's name in handles and audit records."""
        return self.name.lower()


class Status(IntEnum):
    RUNNING = 0
    DONE = 1
    FAILED = 2
    CANCELLED = 3


class Task(NamedTuple):
    """A task of the object ``oid``. The row outlasts the object.

    Attributes:
        method: the call that began it.
        detail: the cause of a failure, or how many of a host's VMs have moved.
    """

    id: int
    subject: int
    oid: int
    status: int
    method: str
    began: int
    ended: int = 0
    detail: str = ""


TASKS = Table(
    "object_tasks",
    Task,
    indexes=(("status", "subject", "oid"),),
    has_counter=True,
    shared=False,
)

_EXPIRED = rows.loose(
    TASKS.name, "SELECT id FROM object_tasks WHERE id <= ? ORDER BY id DESC LIMIT 2"
)
_NEW_TASK = TASKS.insert(()).sql
_NEW_LINE = series.LOG.rows.insert(()).sql
_NEW_WORK = (orders.ROWS.insert(()).sql, JOBS.insert(()).sql)
_BEGINNING = re.compile("<METHOD>[^<]|<STAGE>started<")
"""Matches a log line with the event that begins a task. Messages are escaped, so none does."""


def begin(draft: Draft, subject: Subject, oid: int) -> Task:
    """Store and return a running task of the current call."""
    call = draft.call
    number = draft.new_id(TASKS.name)
    task = Task(number, subject.value, oid, Status.RUNNING.value, call.method, call.now)
    draft.put(TASKS, task, is_new=True)
    # IDs have gaps where a change was not committed. The second deletion makes up for those.
    for (expired,) in call.reader.rows(*_EXPIRED(number - KEPT)):
        draft.clear(TASKS, expired)
    return task


def running(draft: Draft, subject: Subject, oid: int) -> list[Task]:
    """Return the object's tasks that have not ended."""
    return draft.find(TASKS, status=Status.RUNNING.value, subject=subject.value, oid=oid)


def end(draft: Draft, ending: list[Task], status: Status, cause: str = "") -> None:
    """Store that the tasks ``ending`` have ended now."""
    detail = cause[:CAUSE_LENGTH_MAX]
    for task in ending:
        draft.put(TASKS, task._replace(status=status.value, ended=draft.call.now, detail=detail))


def cancel(draft: Draft, subject: Subject, oid: int) -> None:
    """End the object's running tasks as cancelled."""
    end(draft, running(draft, subject, oid), Status.CANCELLED)


def handles(call: Call) -> list[Handle]:
    """Return a handle for each object on which ``call.changes`` begin a task.

    The list is empty if the call is complete.
    """
    begun: dict[tuple[str, int], int] = {}
    has_work = call.method == "one.cluster.planexecute"
    row: Any
    for sql, row in call.changes:
        if sql == _NEW_LINE:
            if _BEGINNING.search(row[1]):
                oid, number = divmod(row[0], series.key(1, 0))
                begun["vm", oid] = number
        elif sql == _NEW_TASK:
            task = Task(*row)
            begun[Subject(task.subject).noun, task.oid] = task.id
        elif sql in _NEW_WORK:
            has_work = True
    if not begun:
        return [UNTRACKED] if has_work else []
    listed = [(noun, oid, number) for (noun, oid), number in begun.items()]
    return listed if len(listed) <= HANDLES_MAX else [*listed[:HANDLES_MAX], UNTRACKED]
