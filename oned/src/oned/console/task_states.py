"""Tells whether the tasks of a call still run, or how they ended.

A task's status is "accepted" if its end is not stored, or not visible.
"""

from collections.abc import Hashable, Sequence
from typing import NamedTuple

from oned.console import messages
from oned.console import tasks as labels
from oned.console.changed_objects import Journal
from oned.console.names import Names, kinds
from oned.console.viewer import Viewer
from oned.model.calls.tasks import TASKS, Handle, Status, Subject, Task
from oned.model.pools import objects
from oned.resources.hosts import maintenance
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms.history import lines
from oned.resources.vms.history.events import FIREWALL, Stage
from oned.resources.vms.history.lines import Line
from oned.resources.vms.methods import endings
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import emptying
from oned.transactions.fair_scheduling import pause
from oned.transactions.slicing import finish

UNFINISHED = ("running", "queued")
_PRECEDENCE = (*UNFINISHED, "failed", "refused", "cancelled", "accepted", "partial", "done")
"""Several tasks together have the first of these statuses that any of them has."""


class TaskState(NamedTuple):
    """The state of a task, or of several together.

    Attributes:
        status: one of ``_PRECEDENCE``.
        reason: its progress, or the cause of its end.
        began, ended: Unix times; None if unknown, or if the call was complete at once.
        label: replaces the call's label, if it is not empty.
        busy: the type and ID of an object whose host may report progress.
        errors: the type of object, and the number of the log line or row, of each stored failure
            that ``reason`` reports.
    """

    status: str
    reason: str = ""
    began: int | None = None
    ended: int | None = None
    percent: int | None = None
    label: str = ""
    busy: tuple[str, int] | None = None
    errors: tuple[tuple[str, int], ...] = ()

    @property
    def seconds(self) -> int | None:
        """How long it took; None if that is unknown, as when a clock was set back meanwhile."""
        if self.began is None or self.ended is None or self.ended < self.began:
            return None
        return self.ended - self.began


_UNKNOWN = TaskState("accepted")


class TaskStates:
    """Reads tasks with a user's rights. A VM's log is read again only when the VM has changed."""

    def __init__(self, viewer: Viewer, journal: Journal) -> None:
        self._viewer = viewer
        self._journal = journal
        self._cache: dict[Hashable, TaskState | None] = {}
        self._former: dict[Hashable, TaskState | None] = {}
        self._rights: Hashable = None

    async def read(self, calls: Sequence[Sequence[Handle]]) -> list[TaskState]:
        """Return a state for each call's handles. Only these tasks stay in the cache."""
        rights = self._viewer.rights()
        self._former = self._cache if rights == self._rights else {}
        self._cache = {}
        self._rights = rights
        names = Names(self._viewer)
        return [_combined([await self._of(names, handle) for handle in call]) for call in calls]

    async def _of(self, names: Names, handle: Handle) -> TaskState:
        """Return the state of one task."""
        noun, oid, number = handle
        if noun == "vm":
            return await self._in_log(names, oid, number) or _UNKNOWN
        reader = self._viewer.services.database.reader
        if not noun or (task := TASKS.get(reader, number)) is None:
            return _UNKNOWN
        if task.subject == Subject.HOST and task.detail.startswith("{"):
            return TaskState("done")  # A change of status, whose row lists the host's VMs.
        if names.of(noun, oid) is None and objects.read_body(reader, kinds()[noun], oid):
            return _UNKNOWN
        state = of_row(task)
        if task.status != Status.RUNNING:
            return state
        if task.subject == Subject.HOST:
            return await self._of_maintenance(names, task)
        if task.subject == Subject.BACKUPJOB and (job := BackupJob.load(reader, oid)):
            ended = len(job.updated_vms | job.error_vms)
            total = ended + len(job.outdated_vms | job.backing_up_vms)
            progress = f"{ended} of {total} backups have ended"
            return state._replace(reason=progress, percent=100 * ended // max(total, 1))
        return state._replace(busy=(noun, oid))

    async def _in_log(self, names: Names, oid: int, number: int) -> TaskState | None:
        """Return the state of the task that begins in this line of a VM's log, or None."""
        key = oid, number, self._journal.of(Vm.KIND.table, oid)
        if key in self._former:
            return self._cache.setdefault(key, self._former[key])
        await pause()
        if names.of("vm", oid) is None:
            return None
        call = self._viewer.call()
        state = None
        line = next(lines.since(call.reader, oid, number), None)
        if line and line.number == number:
            state = of_ending(oid, line, endings.find(call, oid, line))
            if state.status != "done" and line.start and line.start.kind == FIREWALL:
                return state  # Rules come into force without a change of the VM.
        return self._cache.setdefault(key, state)

    async def _of_maintenance(self, names: Names, task: Task) -> TaskState:
        """Return the progress of a host's running round of maintenance, with one reason to wait."""
        call = self._viewer.call()
        if not (row := maintenance.load(call, task.oid)):
            return _UNKNOWN
        progresses = await finish(emptying.report(call, row))
        moved, total = emptying.counts(progresses)
        stuck = [oid for oid, it in progresses.items() if it.standing in emptying.STUCK]
        reason = emptying.summary(progresses)
        if stuck and (name := names.of("vm", stuck[0])):
            reason += f" {name}: {messages.plain(progresses[stuck[0]].text)}"
        status = "queued" if stuck and moved + len(stuck) == total else "running"
        return TaskState(status, reason, task.began, percent=100 * moved // max(total, 1))


def of_row(task: Task) -> TaskState:
    """Convert the stored task of an image, a backup job or a host."""
    return TaskState(
        Status(task.status).name.lower(),
        messages.plain(task.detail).replace(" | ", ". "),
        task.began,
        task.ended or None,
        errors=((Subject(task.subject).noun, task.id),),
    )


def of_ending(oid: int, first: Line, ending: endings.Ending) -> TaskState:
    """Convert the ending of the task that begins with the line ``first`` in a VM's log."""
    last = ending.line
    reason = messages.plain(ending.message)
    if ending.status == "cancelled" and last and not ending.errors:
        reason = ""
        if (successor := last.start) and successor.stage is Stage.STARTED:
            action = "unresched" if successor.kind == "resched" else successor.kind
            reason = f"Replaced by “{labels.of_operation(action)}”"
    return TaskState(
        {"open": "running", "unknown": "accepted"}.get(ending.status, ending.status),
        reason,
        first.time,
        last.time if last and last is not first else None,
        busy=("vm", oid) if ending.status == "open" else None,
        errors=tuple(("vm", number) for number in ending.errors),
    )


def _combined(states: list[TaskState]) -> TaskState:
    """Return the state of several tasks together, which end when the last of them does."""
    if not states:
        return TaskState("done")
    decisive = min(states, key=lambda state: (_PRECEDENCE.index(state.status), not state.errors))
    ends = [state.ended for state in states if state.ended is not None]
    has_ended = ends and not any(state.status in (*UNFINISHED, "accepted") for state in states)
    errors = tuple(error for state in states for error in state.errors)
    return decisive._replace(ended=max(ends) if has_ended else None, errors=errors)
