"""Finds how a task on a VM ended: an operation, with any wait in a queue before or after it.

Only the events in the VM's log count, so older errors, later operations and failovers do not change
an ending. If the log no longer has the end, the status is "unknown".
"""

from collections.abc import Iterator
from functools import cached_property
from itertools import chain
from typing import Literal, NamedTuple

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.vm_states import State
from oned.resources.vms.backups.rows import BACKUPS
from oned.resources.vms.history import lines
from oned.resources.vms.history.events import BACKUP, CREATION, FIREWALL, UNQUEUED, Event, Stage
from oned.resources.vms.history.lines import Line
from oned.resources.vms.lifecycle import Role, Run, reporting, store
from oned.resources.vms.lifecycle.run import RETIRE
from oned.resources.vms.methods import security_methods
from oned.resources.vms.model import Vm

_PLACING = (
    *("deploy", "deploy-stopped", "deploy-undeployed"),
    *("migrate", "live-migrate", "restart", "relocate"),
)
"""The kinds of operations that give a host to a VM which waits for the scheduler."""


class Ending(NamedTuple):
    """What has become of a task.

    Attributes:
        message: why it has failed, was refused or cancelled, or is still queued.
        line: the line that records its end, if there is one.
        errors: the numbers of the error lines that ``message`` reports.
    """

    status: Literal["queued", "open", "done", "failed", "cancelled", "refused", "unknown"]
    message: str = ""
    line: Line | None = None
    errors: tuple[int, ...] = ()


def find(call: Call, oid: int, first: Line) -> Ending:
    """Return the ending of the task that the line ``first`` begins. No rights are checked."""
    return _Search(call, oid, first).ending()


def is_cleaning(run: Run) -> bool:
    """Return True if a host that the VM has left has an open order to clean up."""
    return any(order.purpose == RETIRE for order in run.orders.values())


class _Search:
    """Reads a VM's log once, from the first line of a task to its end."""

    def __init__(self, call: Call, oid: int, first: Line) -> None:
        self._call = call
        self._oid = oid
        self._first = first
        self._later: Iterator[Line] = lines.since(call.reader, oid, first.number + 1)

    @cached_property
    def _run(self) -> Run:
        """The VM's present state, which only a task without a logged end needs."""
        return store.load(Draft(self._call), self._call.load(Vm, self._oid))

    def ending(self) -> Ending:
        """Return the task's ending."""
        start = self._first.start
        if start is None:
            return Ending("unknown")
        if start.stage is Stage.REFUSED:
            return self._of_refusal(start)
        if start.kind in (RETIRE, FIREWALL):
            return self._of_present_state(start.kind)
        if start.kind == "backup" and start.stage is Stage.STARTED:
            start = start._replace(operation=BACKUP)  # It lasts until the data is stored.
        return self._of_operation(start, self._first)

    def _of_operation(self, start: Event, first: Line) -> Ending:
        """Return the ending of the operation that the event ``start`` in ``first`` begins."""
        errors = []
        is_cancelled = False
        for line in chain([first], self._later):
            if line.is_error and not line.events:
                errors.append(line)
            for event in line.events:
                if (event.operation, event.kind) != (start.operation, start.kind):
                    continue
                is_cancelled |= event.stage in (Stage.CANCELLING, Stage.CANCELLED)
                if event.stage in (Stage.STARTED, Stage.CANCELLING):
                    continue
                if event.stage is Stage.QUEUED:
                    return self._of_placement()
                if event.stage is Stage.DONE or start.stage is Stage.CANCELLING:
                    return Ending("done", line=line)
                if event.stage is Stage.SUPERSEDED:
                    return Ending("cancelled", f"It was interrupted: {line.message}", line)
                cause = "; ".join(dict.fromkeys(error.message for error in errors)) or line.message
                if start.operation == BACKUP:
                    errors += self._error_after(line)
                numbers = tuple(error.number for error in errors)
                return Ending("cancelled" if is_cancelled else "failed", cause, line, numbers)
        return self._of_unended(start.operation)

    def _error_after(self, end: Line) -> list[Line]:
        """Return the next line if it is an error that was logged together with ``end``, or []."""
        line = next(self._later, end)
        is_adjacent = (line.number, line.time) == (end.number + 1, end.time)
        return [line] if line.is_error and is_adjacent else []

    def _of_unended(self, operation: int) -> Ending:
        """Return the status of the operation with this ID, whose end is not in the log."""
        if operation == BACKUP and (backup := BACKUPS.get(self._call.reader, self._oid)):
            return Ending("queued" if backup.is_waiting else "open")
        return Ending("open" if operation in reporting.in_progress(self._run) else "unknown")

    def _of_placement(self) -> Ending:
        """Return the ending of the wait for the scheduler, or of the operation that ends it."""
        for line in self._later:
            stages = [event.stage for event in line.events if event.kind == CREATION]
            if Stage.FAILED in stages:
                return Ending("failed", "One of its images could not be copied", line)
            if Stage.DONE in stages:
                return Ending("done", line=line)
            if UNQUEUED not in line.events:
                continue
            for event in line.events:
                if event.stage is Stage.STARTED and event.kind in _PLACING:
                    return self._of_operation(event, line)
            return Ending("cancelled", "It was cancelled before the scheduler chose a host", line)
        if self._run.state is State.CLONING:
            return Ending("queued", "Its images are being copied")
        if reporting.is_queued(self._run):
            return Ending("queued", self._run.vm.template.get("SCHED_MESSAGE"))
        return Ending("unknown")

    def _of_refusal(self, refusal: Event) -> Ending:
        """Return why the leader could not begin a task, with the errors that repeat the cause."""
        errors = [self._first] if self._first.is_error else []
        for line in () if errors else self._later:
            if any(event[:3] == refusal[:3] for event in line.events):
                if not line.is_error:  # The action was refused again, with a record of its own.
                    break
                errors.append(line)
        cause = errors[0].message if errors else self._first.message
        return Ending("refused", cause, errors=tuple(error.number for error in errors))

    def _of_present_state(self, kind: str) -> Ending:
        """Return the status of a clean-up or a change of firewall rules, whose end is not logged.

        The VM's present state tells it only until another task of that kind begins.
        """
        if any(event.kind == kind for line in self._later for event in line.events):
            return Ending("unknown")
        return present_state(self._run, kind)


def present_state(run: Run, kind: str) -> Ending:
    """Return the status of the VM's firewall rules (``FIREWALL``) or clean-ups (``RETIRE``)."""
    if kind == FIREWALL:
        return Ending(*security_methods.filter_status(run.call, run.vm))
    if is_cleaning(run):
        return Ending("open")
    if run.has(Role.RETIRED):
        return Ending("failed", run.vm.template.get("ERROR"))
    return Ending("done")
