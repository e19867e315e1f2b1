"""Moves the VMs of a host in maintenance away, or back, and reports how far each one is.

``oned.resources.hosts.maintenance`` has the stored state. Nothing is stored on the VMs, so the end
of a maintenance stops all further moves at once. ``offers`` has the available hosts.
"""

from collections.abc import Iterable
from enum import StrEnum
from functools import partial
from typing import NamedTuple

from oned.model import work_phrases
from oned.model.calls import access
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure, action_error
from oned.model.calls.slices import OBJECT, Steps
from oned.model.calls.tasks import Status
from oned.model.pools import xml
from oned.resources.hosts import maintenance
from oned.resources.hosts.maintenance import MAINTENANCES, MOVERS, Maintenance, Stage
from oned.resources.hosts.model import INIT, Host
from oned.resources.vms import affinity, callers, lifecycle
from oned.resources.vms.ha import evacuation
from oned.resources.vms.history import transitions
from oned.resources.vms.lifecycle import Role, Run, store
from oned.resources.vms.lifecycle.declaration import is_idle
from oned.resources.vms.model import Vm
from oned.resources.vms.operations.resched import Resched
from oned.resources.vms.scheduler import flushing, rescheduling
from oned.resources.vms.scheduler.departures import Departures, in_order
from oned.resources.vms.steps.migration.tables import ROUTES

RETURN_SECONDS = 3600
"""A return ends when no migration has begun for so long, so that no VM moves much later."""
GATEWAYS_SECONDS = 30
"""The longest that the VMs of a flushed host wait for its gateways."""


class Standing(StrEnum):
    """How far one VM is."""

    WAITING = "WAITING"
    """For its turn."""
    BUSY = "BUSY"
    """With its migration, or with another operation that must end first."""
    BLOCKED = "BLOCKED"
    """It cannot move now, and will once it can."""
    FAILED = "FAILED"
    """It stays until a user acts."""
    MOVED = "MOVED"
    GONE = "GONE"
    """It has ended, or was undeployed."""


STUCK = (Standing.BLOCKED, Standing.FAILED)
_SETTLED = (Standing.MOVED, Standing.GONE)
_DUE = (Standing.WAITING, Standing.BLOCKED)


class Progress(NamedTuple):
    """A VM's standing, and a phrase that says what it does or why it stays.

    Attributes:
        is_counted: False if it has ended, or was where it should be before this round.
    """

    standing: Standing
    text: str
    is_counted: bool = True


_GONE = Progress(Standing.GONE, "gone", is_counted=False)


def subjects(call: Call, row: Maintenance) -> list[int]:
    """Return the IDs of the VMs that a maintenance has to move, or has moved."""
    movers = MOVERS.find(call.reader, host_id=row.host_id)
    if row.stage == Stage.RETURNING:
        return [mover.vm for mover in movers if not mover.is_visitor]
    present = call.load(Host, row.host_id).vms
    known = {mover.vm for mover in movers}
    return sorted(known | present)


def report(call: Call, row: Maintenance) -> Steps[dict[int, Progress]]:
    """Return the progress of each of a maintenance's VMs by ID. Yield the cost of each step."""
    progresses = {}
    for oid in subjects(call, row):
        progresses[oid] = progress(call.again(), row, oid)
        yield 2 * OBJECT
    return progresses


def progress(call: Call, row: Maintenance, oid: int) -> Progress:
    """Return how far the VM ``oid`` is in this maintenance."""
    vm = Vm.load(call.reader, oid)
    if vm is None:
        return _GONE
    run = store.load(Draft(call), vm)
    is_there = any(placement.host_id == row.host_id for placement in run.placements)
    is_on_host = run.state.is_on_host
    is_home = is_on_host and vm.current_history.hid == row.host_id
    is_returning = row.stage == Stage.RETURNING
    if not is_on_host and (is_returning or not is_there):
        return _GONE
    if (is_home and not run.spans_hosts) if is_returning else not is_there:
        host = vm.current_history.hostname
        stored = MOVERS.get(call.reader, row.host_id, oid)
        is_new = stored is not None and stored.round == row.round
        verb = "moved to" if is_new and not is_returning else "is on"
        return Progress(Standing.MOVED, f"{verb} {host}", is_new)
    if row.stage == Stage.EMPTIED:
        return Progress(Standing.FAILED, "it has come since. To move it, flush the host again")
    if is_returning and call.view(Host, row.host_id).template.get("ERROR"):
        # A migration to a silent host would get that host fenced.
        return Progress(Standing.BUSY, "waiting for the host to answer")
    error = work_phrases.readable(vm.template.get("ERROR")) or f"see: onevm log {oid}"
    if _has_failed(run, row.host_id):
        return Progress(Standing.FAILED, f"{run.state.name}: {error}")
    if _is_busy(call, run, row, is_home=is_home):
        return Progress(Standing.BUSY, _activity(run, is_home=is_home))
    mover = maintenance.mover(call, row, oid)
    if mover.is_tried:
        reason = mover.reason or f"its migration failed or was cancelled: {error}"
        return Progress(Standing.FAILED, reason)
    if mover.reason:
        return Progress(Standing.BLOCKED, mover.reason)
    return Progress(Standing.WAITING, "waiting for the scheduler")


def _has_failed(run: Run, host_id: int) -> bool:
    """Return True if the VM's operation, or its clean-up on this host, waits for a recovery."""
    is_retired = any(it.host_id == host_id and it.role == Role.RETIRED for it in run.placements)
    return (
        run.state.is_failure
        or (not is_idle(run) and run.awaited is None)
        or (is_retired and host_id not in run.orders)
    )


def _is_busy(call: Call, run: Run, row: Maintenance, *, is_home: bool) -> bool:
    """Return True if the VM cannot begin its move before something that is in progress ends."""
    if not is_idle(run) or run.state not in Resched.KIND.begins_in:
        return True
    if row.stage == Stage.RETURNING:
        return row.host_id in run.orders or call.view(Host, row.host_id).state == INIT
    return not is_home


def _activity(run: Run, *, is_home: bool) -> str:
    """Describe a busy VM by its state, any other host that it is on, and its order's output."""
    text = run.state.name
    if not is_home and run.state.is_on_host:
        text += f" on {run.vm.current_history.hostname}"
    orders = (run.call.reader.observed.orders.get(it.order["id"]) for it in run.orders.values())
    output = next((order.output for order in orders if order and order.output), "")
    return xml.printable(f"{text} {output}".strip())


def in_progress(call: Call) -> list[Maintenance]:
    """Return the maintenances that still have VMs to move."""
    return [row for row in MAINTENANCES.find(call.reader) if row.stage in maintenance.MOVING]


def awaits_gateways(call: Call, row: Maintenance) -> bool:
    """Return True while a host's VMs wait for its gateways to leave first."""
    if row.stage != Stage.EMPTYING or abs(call.now - row.since) > GATEWAYS_SECONDS:
        return False
    if all(it.is_stuck for it in maintenance.gateways(call, call.view(Host, row.host_id))):
        return False
    movers = MOVERS.find(call.reader, host_id=row.host_id)
    return not any(it.is_tried and it.round == row.round for it in movers)


def is_due(call: Call, row: Maintenance, oid: int) -> bool:
    """Return True if the VM should be given a host now."""
    return progress(call, row, oid).standing in _DUE


def queue(call: Call, row: Maintenance) -> Steps[list[int]]:
    """Return a maintenance's VMs in the order in which they get room."""
    return in_order(call, subjects(call, row))


def plan(call: Call, row: Maintenance, oid: int, departures: Departures) -> Steps[int | None]:
    """Return the ID of the host to which the VM should begin to move now, or None.

    A VM that must wait, for its own operation, an affined VM or a host's other migrations, books
    its room in ``departures`` all the same, so that no smaller VM takes it.

    Raises:
        Failure: the VM or another of its party may not move, or they do not fit.
    """
    standing = progress(call, row, oid).standing
    is_returning = row.stage == Stage.RETURNING
    if standing not in _DUE and standing is not Standing.BUSY:
        return None
    vm = call.load(Vm, oid)
    _check_may_move(call, row, vm)
    if is_returning:
        target = yield from _plan_return(call, row, vm, departures)
    else:
        target = yield from flushing.plan(call, vm, departures, partial(_check_may_go, call, row))
    if target is None or standing not in _DUE:
        return None
    if not (yield from _is_party_ready(call, row, vm, departures.party(oid))):
        return None
    other = vm.current_history.hid if is_returning else target
    return None if other in rescheduling.busy_hosts(call) else target


def _plan_return(call: Call, row: Maintenance, vm: Vm, departures: Departures) -> Steps[int | None]:
    """Book a VM on the host that it has left, and return that host's ID. Return None to wait.

    Raises ``Failure`` unless the scheduler's rules allow the VM and its party there.
    """
    home = vm.current_history.hid
    if home == row.host_id or ROUTES.get(call.reader, vm.oid):
        return None
    terms = flushing.terms(call, vm, departures.offers, partial(_check_may_go, call, row))
    terms = terms._replace(target=row.host_id, assumed=_companions(call, row, vm))
    try:
        return (yield from departures.place(call, vm, terms))
    except Failure:
        # The host may only have to remove its earlier copy of an affined VM.
        mates = (it.vm for it in affinity.mates(call, vm) if it.destination == home)
        if (yield from _is_any_busy(call, row, (it for it in mates if it in terms.assumed))):
            return None
        raise


def _is_party_ready(call: Call, row: Maintenance, vm: Vm, party: list[int]) -> Steps[bool]:
    """Return True unless the VM's move would now part it from the affined VMs in ``party``.

    The first of them begins once none is busy, and the others once it has begun. Raises ``Failure``
    if its move was refused.
    """
    if not party[1:] or evacuation.has_fenced_home(call, vm):
        return True
    if vm.oid == party[0]:
        return not (yield from _is_any_busy(call, row, party[1:]))
    first = maintenance.mover(call, row, party[0])
    if first.reason:
        raise affinity.held_by(first.vm)
    return bool(first.is_tried)


def _is_any_busy(call: Call, row: Maintenance, vm_ids: Iterable[int]) -> Steps[bool]:
    for oid in vm_ids:
        if progress(call, row, oid).standing is Standing.BUSY:
            return True
        yield 2 * OBJECT
    return False


def _check_may_go(call: Call, row: Maintenance, vm: Vm) -> None:
    """Raise ``Failure`` unless this round may still move the VM."""
    _check_may_move(call, row, vm)
    if row.stage == Stage.RETURNING and not _returns(call, row, vm.oid):
        raise action_error("It has not come from the host")
    if (now := progress(call, row, vm.oid)).standing is Standing.FAILED:
        raise action_error(now.text)


def _returns(call: Call, row: Maintenance, oid: int) -> bool:
    """Return True if the VM is on the maintenance's list of VMs to bring back."""
    mover = MOVERS.get(call.reader, row.host_id, oid)
    return mover is not None and not mover.is_visitor


def _check_may_move(call: Call, row: Maintenance, vm: Vm) -> None:
    """Raise ``Failure`` if the VM is locked, or the requesting user may not reschedule it."""
    if vm.lock:
        raise action_error("It is locked")
    as_user = call.again()
    as_user.caller = callers.caller(call, row.uid, row.egid)
    as_user.authorize(access.needs(lifecycle.right(as_user, "resched"), vm, Vm.KIND))


def _companions(call: Call, row: Maintenance, vm: Vm) -> dict[int, int]:
    """Map ``vm`` and the affined VMs that return with it to their host, so none holds another."""
    if row.stage != Stage.RETURNING:
        return {}
    ids = [vm.oid, *(it.vm for it in affinity.mates(call, vm) if _returns(call, row, it.vm))]
    return dict.fromkeys(ids, row.host_id)


def carry_out(call: Call, row: Maintenance, oid: int, host_id: int) -> None:
    """Begin the VM's one move of this round, to ``host_id``. Raise ``Failure`` if that is refused.

    Does nothing if the round has ended, or the VM or that host is no longer ready.
    """
    if not (current := _current(call, row)) or not is_due(call, current, oid):
        return
    vm = call.load(Vm, oid)
    _check_may_move(call, current, vm)
    by = f"the maintenance of host {call.view(Host, row.host_id).name}"
    with Draft(call) as draft:
        if rescheduling.begin_move(draft, vm, host_id, by, _companions(call, current, vm)):
            draft.put(MOVERS, maintenance.mover(call, row, oid)._replace(is_tried=1, reason=""))
            draft.put(MAINTENANCES, current._replace(since=call.now))


def explain(call: Call, row: Maintenance, oid: int, refusal: str) -> None:
    """Store and log why a VM stays, if that has changed. Does nothing if the round has ended.

    ``refusal`` is why its move was just refused, or "". Only a VM that is still due gets that.
    """
    if not _current(call, row):
        return
    standing, text, _ = progress(call, row, oid)
    reason = refusal if standing in _DUE else text if standing is Standing.FAILED else ""
    reason = xml.printable(reason)[: maintenance.REASON_LENGTH_MAX]
    mover = maintenance.mover(call, row, oid)
    # A migration that an earlier round began counts for the round in which it ends.
    is_inherited = ROUTES.get(call.reader, oid) and MOVERS.get(call.reader, *mover[:2]) != mover
    if mover.reason != reason or is_inherited:
        with Draft(call) as draft:
            draft.put(MOVERS, mover._replace(reason=reason))
            if reason:
                verb = "return to" if row.stage == Stage.RETURNING else "leave"
                host = call.view(Host, row.host_id).name
                transitions.log(draft, call.load(Vm, oid), "W", f"Cannot {verb} {host}: {reason}")


def settle(call: Call, row: Maintenance, progresses: dict[int, Progress]) -> None:
    """End the round if the host is empty, if all VMs are back, or if the return has timed out.

    ``progresses`` is a recent ``report``.
    """
    if not (current := _current(call, row)):
        return
    left = [oid for oid, it in progresses.items() if it.standing not in _SETTLED]
    if current.stage == Stage.RETURNING:
        is_over = not left or abs(call.now - current.since) > RETURN_SECONDS
    else:
        is_over = not (
            left or (host := call.load(Host, row.host_id)).vms or maintenance.gateways(call, host)
        )
    if is_over:
        with Draft(call) as draft:
            status = Status.FAILED if left else Status.DONE
            maintenance.finish(draft, current, status, summary(progresses))


def summary(progresses: dict[int, Progress]) -> str:
    """Return a sentence that counts the VMs that have moved."""
    moved, total = counts(progresses)
    return f"{moved} of {total} VMs moved."


def counts(progresses: dict[int, Progress]) -> tuple[int, int]:
    """Return how many VMs have moved in this round, and how many it has to move in all."""
    standings = [it.standing for it in progresses.values() if it.is_counted]
    return standings.count(Standing.MOVED), len(standings)


def _current(call: Call, row: Maintenance) -> Maintenance | None:
    """Return the stored maintenance if it is still in the round and stage of ``row``."""
    stored = maintenance.load(call, row.host_id)
    return stored if stored and (stored.round, stored.stage) == (row.round, row.stage) else None
