"""``one.vm.outcome``, which tells a client what became of a call that it made on a VM.

The client reads the log's *position* before its call. Its operation is the first that the same
user started with that method after this position. The answer comes from the *events* in the
replicated log, so older errors, later operations and failovers do not change it.
"""

from __future__ import annotations

from typing import Literal, NamedTuple

from lxml import etree

from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.registry import Parameter, Registry, Type, Where, integer
from oned.model.common import verbs
from oned.model.pools import xml
from oned.model.tables import series
from oned.model.vm_states import State
from oned.resources.vms.backups.rows import BACKUPS
from oned.resources.vms.history.events import BACKUP, FIREWALL, LEVEL, Event, Stage
from oned.resources.vms.lifecycle import Role, Run, store
from oned.resources.vms.lifecycle.run import RETIRE
from oned.resources.vms.methods import security_methods
from oned.resources.vms.model import Vm

_PLACING = (
    *("deploy", "deploy-stopped", "deploy-undeployed"),
    *("migrate", "live-migrate", "restart", "relocate"),
)
"""The kinds of operations that give a host to a VM which waits for the scheduler."""


class _Logged(NamedTuple):
    """An event, with the text of its log entry and the errors logged since the previous event."""

    event: Event
    message: str
    errors: list[str]


class _Outcome(NamedTuple):
    """The status of a call, and why it has failed or waits. "none": it started no operation."""

    status: Literal["none", "open", "done", "failed"]
    message: str = ""


def register(registry: Registry) -> None:
    """Register the API method ``one.vm.outcome``."""
    with registry.since(LEVEL):
        registry.read(
            "one.vm.outcome",
            _outcome,
            integer("id"),
            Parameter("method", Type.STRING, default=""),
            Parameter("position", Type.INT, default=-1),
            where=Where.LEADER,
            rights=verbs.needed(Right.USE, Vm.KIND),
            summary="The POSITION of a VM's log, and the STATUS (none, open, done or failed) of the"
            " caller's first call of a method since an earlier position; -1 is the VM's creation"
            " (not in OpenNebula)",
        )


def _outcome(call: Call, oid: int, method: str, position: int) -> str:
    """Return XML with the log's position, the VM's state, and the outcome of a call of ``method``.

    CLEANING is 1 while a former host deletes its copy of the VM.
    """
    run = store.load(Draft(call), call.load_authorized(Vm, oid, Right.USE, lock=False))
    outcome = _of_call(run, method, position) if method else _Outcome("none")
    end = series.LOG.last_number(call.reader, oid) + 1
    fields = {"POSITION": end, "STATE": run.state.name}
    return xml.record("OUTCOME", fields | outcome._asdict() | {"CLEANING": int(_is_cleaning(run))})


def _is_cleaning(run: Run) -> bool:
    """Return True if a host that the VM has left has an open order to clean up."""
    return any(order.purpose == RETIRE for order in run.orders.values())


def _read_events(run: Run, position: int) -> list[_Logged]:
    """Return the events in the VM's log from ``position`` on, oldest first."""
    log = []
    errors: list[str] = []
    for body in series.LOG.since(run.call.reader, run.vm.oid, position):
        entry = etree.fromstring(body)
        message = entry.findtext("MESSAGE", "")
        if entry.findtext("SEVERITY") == "E":
            errors.append(message)
        for element in entry.iterfind("EVENT"):
            number, kind, stage, method, uid = (
                element.findtext(field.upper(), "") for field in Event._fields
            )
            event = Event(int(number), kind, Stage(stage), method, int(uid))
            log.append(_Logged(event, message, errors))
            errors = []
    return log


def _of_call(run: Run, method: str, position: int) -> _Outcome:
    """Return the outcome of the caller's first call of ``method`` from ``position`` on."""
    log = _read_events(run, max(position, 0))
    if position < 0:
        is_held = run.state is State.HOLD and not log
        return _Outcome("done") if is_held else _of_placement(run, log)
    for index, (event, _, _) in enumerate(log):
        if (event.method, event.uid) == (method, run.call.caller.uid):
            return _of_operation(run, event, log[index + 1 :])
    return _Outcome("none")


def _of_operation(run: Run, start: Event, log: list[_Logged]) -> _Outcome:
    """Return the outcome of the operation that began with ``start``, from the later events."""
    if start.kind == RETIRE:
        return _of_cleanup(run)
    if start.kind == FIREWALL:
        return _Outcome(*security_methods.filter_status(run.call, run.vm))
    errors = []
    for index, (event, message, new_errors) in enumerate(log):
        errors += new_errors
        if (event.operation, event.kind) != (start.operation, start.kind) or event.method:
            continue
        if event.stage is Stage.QUEUED:
            return _of_placement(run, log[index + 1 :])
        if event.stage is Stage.DONE or start.stage is Stage.CANCELLING:
            return _Outcome("done")
        return _Outcome("failed", "; ".join(dict.fromkeys(errors)) or message)
    if _is_open(run, start.operation):
        return _Outcome("open")
    causes = (f": {logged.message}" for logged in log if logged.event.stage is Stage.STARTED)
    return _Outcome("failed", f"It was interrupted{next(causes, '')}")


def _is_open(run: Run, operation: int) -> bool:
    """Return True if the operation with this ID is still in progress.

    A hidden operation, such as a reboot, may have only its order left.
    """
    if operation == BACKUP:
        return run.draft.get(BACKUPS, run.vm.oid) is not None
    return operation in (run.open and run.open.id, run.awaited and run.awaited.operation)


def _of_cleanup(run: Run) -> _Outcome:
    """Return the outcome of a repeated clean-up on the hosts that the VM has left."""
    if _is_cleaning(run):
        return _Outcome("open")
    if run.has(Role.RETIRED):
        return _Outcome("failed", run.vm.template.get("ERROR"))
    return _Outcome("done")


def _of_placement(run: Run, log: list[_Logged]) -> _Outcome:
    """Return the outcome of the first deployment or move in ``log``, or of the wait for one."""
    for index, (event, _, _) in enumerate(log):
        if event.stage is Stage.STARTED and event.kind in _PLACING:
            return _of_operation(run, event, log[index + 1 :])
    if run.vm.resched or run.state in (State.PENDING, State.CLONING):
        return _Outcome("open", run.vm.template.get("SCHED_MESSAGE"))
    if run.state is State.CLONING_FAILURE:
        return _Outcome("failed", "One of its images could not be copied")
    return _Outcome("failed", "It was cancelled before the scheduler chose a host")
