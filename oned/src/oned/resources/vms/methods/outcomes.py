"""``one.vm.outcome``, which tells a client what became of a call that it made on a VM.

The client reads the log's position before its call. Its operation is the first that the same user
started with that method after this position. The answer comes from the events in the replicated
log, so older errors, later operations and failovers do not change it.
"""

from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.registry import Parameter, Registry, Type, Where, integer
from oned.model.common import verbs
from oned.model.pools import xml
from oned.model.tables import series
from oned.resources.vms.history import lines
from oned.resources.vms.history.events import CREATION, FIREWALL
from oned.resources.vms.lifecycle import Run, store
from oned.resources.vms.lifecycle.run import RETIRE
from oned.resources.vms.methods import endings
from oned.resources.vms.model import Vm

_STATUSES = {"queued": "open", "open": "open", "done": "done"}
"""The method's STATUS for each status of an ending. All others are "failed"."""


def register(registry: Registry) -> None:
    """Register the API method ``one.vm.outcome``."""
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
    outcome = {"STATUS": "none", "MESSAGE": ""}
    if method and (ending := _of_call(run, method, position)):
        message = "It was interrupted" if ending.status == "unknown" else ending.message
        outcome = {"STATUS": _STATUSES.get(ending.status, "failed"), "MESSAGE": message}
    end = series.LOG.last_number(call.reader, oid) + 1
    fields = {"POSITION": end, "STATE": run.state.name}
    return xml.record("OUTCOME", fields | outcome | {"CLEANING": int(endings.is_cleaning(run))})


def _of_call(run: Run, method: str, position: int) -> endings.Ending | None:
    """Return the ending of the caller's first call of ``method`` from ``position`` on, if any.

    A negative ``position`` stands for the VM's creation.
    """
    call = run.call
    for line in lines.since(call.reader, run.vm.oid, max(position, 0)):
        if (start := line.start) is None:
            continue
        is_own_call = (start.method, start.uid) == (method, call.caller.uid)
        if start.kind == CREATION if position < 0 else is_own_call:
            if start.kind in (RETIRE, FIREWALL):
                return endings.present_state(run, start.kind)
            return endings.find(call, run.vm.oid, line)
    return None
