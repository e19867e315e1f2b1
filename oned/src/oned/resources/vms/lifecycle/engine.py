"""Starts VM operations, continues them with the results from hosts, and recovers them.

Each step of an operation stores an order for a host. A VM has at most one open (unfinished)
operation; a hidden one does not block others. A *retirement* is the background clean-up of a host
that the VM has left. A ``Run`` holds all of this for one VM, and a ``Draft`` collects the changes
of one transaction.

An *interposed* order, such as the takeover of a VM from a fenced host, must finish before the
current step is ordered again.
"""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from copy import copy
from dataclasses import replace

import msgspec

from oned.agent.protocol import Result
from oned.model.access.callers import SERVER
from oned.model.calls import wording
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Code, Failure, action_error
from oned.model.pools import xml
from oned.model.tables.orders import OpenOrder
from oned.model.vm_states import State
from oned.resources.vms.capacity import demand
from oned.resources.vms.history import notices, transitions
from oned.resources.vms.history.events import Stage
from oned.resources.vms.lifecycle import reporting, restore_guard, store
from oned.resources.vms.lifecycle.declaration import (
    KINDS,
    Next,
    Operation,
    Outcome,
    Shown,
    Step,
    create,
    is_idle,
)
from oned.resources.vms.lifecycle.placements import Role
from oned.resources.vms.lifecycle.run import COMMAND_SECONDS, INTERPOSED, RETIRE, OpenOperation, Run
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm


def accepts(draft: Draft, vm: Vm, operation: Operation) -> bool:
    """Return True if the VM's state and open operation let ``operation`` begin now.

    If not, and the open operation declares a ``refusal`` message, raise that as a ``Failure``,
    unless the caller is the server itself.
    """
    return may_begin(store.load(draft, vm), operation)


def may_begin(run: Run, operation: Operation) -> bool:
    """Return True if ``operation`` may begin, possibly by ending the open one early.

    If not, and the open one declares a ``refusal`` message, raise that as a ``Failure``, unless the
    caller is the server itself.
    """
    if _displaces(run, operation) or operation.may_begin(run):
        return True
    reason = KINDS[run.open.kind].KIND.refusal if run.open else ""
    if reason and run.call.caller is not SERVER:
        raise action_error(reason.format(vm=run.vm.oid))
    return False


def conclude(run: Run, outcome: Next, changed: Operation | None = None) -> None:
    """End the open operation now with ``outcome``, ``COMMIT`` or ``ABORT``, and drop its pending
    order.

    ``changed`` is a copy of the operation with updated fields, to use instead of the stored one. As
    after any operation, a restart of the guest or a clean-up may begin.
    """
    _continue(run, changed or operation_of(run), outcome)


def _displaces(run: Run, operation: Operation) -> bool:
    """Return True if starting ``operation`` would end the open operation early. Nothing is changed.

    The open one must allow that, and ``operation`` must be able to begin in the state in which the
    open one began.
    """
    if run.open is None or not operation_of(run).yields_to(run, operation):
        return False
    freed = copy(run)
    state, lcm_state = run.began_in.value
    freed.open = None
    freed.vm = replace(run.vm, state=state, lcm_state=lcm_state)
    return operation.may_begin(freed)


class WrongState(Failure):
    """The VM's state does not allow the action."""


def wrong_state(action: str, vm: Vm) -> Failure:
    """Build OpenNebula's failure for an action that a VM does not accept now."""
    return WrongState(
        Code.ACTION,
        f'Error performing action "{action}": This action is not available for state'
        f" {vm.lifecycle_state.name}",
        attribute="VM_ID",
        reason=wording.in_state(vm.lifecycle_state.name),
    )


def start(draft: Draft, vm: Vm, operation: Operation, *, cause: str = "") -> None:
    """Begin ``operation`` on a VM that ``draft`` is editing, and store its first order, if it has
    steps.

    An open operation is ended early or replaced, if the declarations of the two allow that. The
    first order waits for that of a hidden operation that is not replaced. Quotas are updated, and
    an operation that has steps and is not hidden clears RESCHED. ``cause`` is the text for the VM's
    log.

    Raises:
        Failure: the zone's level, the VM's state, a quota or the operation itself refuses it; the
            VM was imported read-only; or its data may be outdated after a restore of the zone.
    """
    kind = operation.KIND
    caller = draft.call.caller
    draft.call.require(kind.level, f'Action "{kind.name}"')
    if vm.read_only and kind.name != "delete-db":
        raise action_error(f"VM [{vm.oid}] was imported read-only: {vm.read_only}")
    restore_guard.check_start(draft, vm, kind.name)
    cause = cause or f"{kind.name} by {caller.uname}"
    with store.editing(draft, vm) as run, transition(run, cause, check=kind.checks_quota):
        if _displaces(run, operation):
            conclude(run, operation_of(run).give_way(run, operation))
        if not may_begin(run, operation):
            raise wrong_state(kind.name, vm)
        former = run.open
        must_wait = former is not None and is_idle(run) and former.kind not in kind.replaces
        run.open = _new_row(run, operation)._replace(
            interrupted="" if is_idle(run) else run.current.interrupted or json.dumps(former),
        )
        following = operation.begin(run)
        if isinstance(following, Step):
            run.open = run.current._replace(id=draft.new_id(store.OPERATIONS.name))
            if not kind.is_hidden:
                vm.resched = 0
        reporting.note_request(run)
        _continue(run, operation, following, must_wait=must_wait)
        if run.open is None and run.awaited:
            run.open = former


def impose(run: Run, operation: Operation) -> None:
    """Start an internal operation, such as a restart, without checking the VM's state or quotas.

    The VM must have no open operation, or a hidden one, which is replaced. RESCHED is cleared.
    """
    run.open = _new_row(run, operation)._replace(id=run.draft.new_id(store.OPERATIONS.name))
    run.vm.resched = 0
    reporting.note(run, Stage.STARTED)
    _continue(run, operation, operation.begin(run))


def restart_afterwards(run: Run, *, is_booting: bool = False) -> None:
    """Mark the open operation so that a guest that was lost with its host is booted when it ends.

    Do nothing unless ``is_booting`` is set, or the operation's ``wants_guest`` says that the guest
    should run.
    """
    if is_booting or operation_of(run).wants_guest(run):
        run.open = run.current._replace(restarts_guest=1)


def redirect(run: Run, fenced: set[Role], *, is_portable: bool, restarts: bool) -> bool:
    """Continue the open operation without its fenced hosts. Return False if it must wait for them.

    ``is_portable`` means that another host can take over the VM's files. With ``restarts``, a guest
    that was lost with its current host is booted afterwards, if it should run.
    """
    if restarts and Role.HOME in fenced:
        restart_afterwards(run)
    operation = operation_of(run)
    if following := operation.redirect(run, fenced, is_portable):
        _continue(run, operation, following)
    return following is not None


def finish(draft: Draft, sent: OpenOrder, result: Result) -> None:
    """Close the order ``sent``, and continue its operation or retirement with the host's result.

    The result is logged, and an unhandled error becomes the VM's ERROR. A success removes an
    earlier operation's error of the same action. The result is ignored if the order was finished or
    replaced meanwhile.
    """
    with store.editing(draft, draft.edit(Vm, sent.oid)) as run:
        row = next(
            (
                candidate
                for candidate in run.orders.values()
                if candidate.order["id"] == sent.order["id"]
            ),
            None,
        )
        if row is None:
            return
        del run.orders[row.host_id]
        action = row.order["work"]["action"]
        outcome = result["outcome"]
        if action != "inspect":
            restore_guard.note_action(draft, sent.oid)
        with transition(run, f"{action} on {row.target.host}: order {outcome}"):
            if outcome != "done":
                run.problem = f"{action.upper()}: {result['message']}"
            elif run.open and action != run.open.kind:  # Otherwise it waits for the commit.
                notices.remove_failure(run.vm, action, before=run.open.since)
            if warning := result.get("warning"):
                run.log("W", xml.printable(f"{action.upper()}: {warning}"))
            if row.purpose == RETIRE:
                _continue_retirement(run, row.host_id)
            elif row.purpose == INTERPOSED:
                _repeat_step(run)
            else:
                _handle(run, row, result)
            if run.problem:
                run.error(run.problem)


def recover(run: Run, *, success: bool) -> None:
    """Continue the open operation after ``onevm recover --success`` or ``--failure``."""
    operation = operation_of(run)
    reporting.note_request(run, Stage.STARTED if success else Stage.CANCELLING)
    _continue(run, operation, operation.recover(run, success=success))


def retry(run: Run) -> bool:
    """Send the VM's failed retirement orders again, and retry its open operation unless that is
    hidden.

    By default, an operation repeats its current step. Return False if there was nothing to retry.
    """
    reporting.note_retry(run)
    failed = [it for it in run.placements if it.remaining and it.host_id not in run.orders]
    for placement in failed:
        run.continue_retirement(placement, json.loads(placement.remaining))
    if is_idle(run):
        return bool(failed)
    operation = operation_of(run)
    _continue(run, operation, operation.retry(run))
    if run.awaited:
        notices.remove_failure(run.vm, run.awaited.order["work"]["action"], run.call.now + 1)
    return True


def abandon_interrupted(run: Run) -> None:
    """Undo the reservations of an earlier operation that the open one has replaced, if there is
    one.

    This calls the earlier operation's ``abandon``, and removes its record from the open one's row.
    """
    current = run.open
    if current and current.interrupted:
        run.open = OpenOperation(*json.loads(current.interrupted))
        operation_of(run).abandon(run)
        run.open = current._replace(interrupted="")


@contextmanager
def transition(run: Run, cause: str, *, check: bool = False) -> Iterator[None]:
    """Update quotas and reserved host capacity for the changes that the block makes to the VM.

    Then write ``cause`` to the VM's log, with any new state and orders. With ``check``, raise
    ``Failure`` if a quota is exceeded.
    """
    state = run.state
    orders = dict(run.orders)
    operations = reporting.in_progress(run)
    was_queued = reporting.is_queued(run)
    with demand.recounted(run.draft, run.vm, check=check):
        yield
    reporting.note_displaced(run, operations, was_queued=was_queued)
    if run.has(Role.HOME):
        run.resize_home()
    if run.state is not state:
        cause += f"; new state is {run.state.name}"
    for host_id, row in run.orders.items():
        if row is not orders.get(host_id):
            cause += f"; order {row.order['work']['action']} for {row.target.host}"
    transitions.log(run.draft, run.vm, "I", cause, *run.events)
    run.events.clear()


def operation_of(run: Run) -> Operation:
    """Return a new ``Operation`` object, decoded from the open operation's row."""
    return msgspec.json.decode(run.current.arguments, type=KINDS[run.current.kind])


def _new_row(run: Run, operation: Operation) -> OpenOperation:
    """Return the row for an operation that the caller begins now, still without ID and step."""
    caller = run.call.caller
    return OpenOperation(
        *(run.vm.oid, 0, operation.KIND.name, "", run.state.name, "", run.call.now),
        *(caller.uid, caller.gid, caller.uname),
    )


def _repeat_step(run: Run) -> None:
    """Order the current step, or a pending inspection, again after an interposed order has
    finished.

    If the interposed order failed, its error is logged as a warning, and does not become the VM's
    ERROR.
    """
    # A takeover fails if the step has yet to create the volumes, or has deleted them. The step
    # itself reports any other cause.
    if run.problem:
        run.log("W", run.problem)
        run.problem = ""
    operation = operation_of(run)
    if run.current.verdict >= 0:
        run.verdict = bool(run.current.verdict)
    _continue(run, operation, operation.STEPS[run.step] if run.verdict is None else Outcome.INSPECT)


def _handle(run: Run, row: OpenOrder, result: Result) -> None:
    """Pass the ``result`` of the order ``row`` to the current step's handler, and continue as that
    says.

    After ``onevm recover --failure``, the handler gets the result as failed.

    If ``row`` belongs to an earlier operation, the open one has been waiting for it, and its first
    step is ordered instead. But the open one is aborted if it began in POWEROFF or SUSPENDED, and
    the result shows a running guest.
    """
    operation = operation_of(run)
    step = operation.STEPS[run.step]
    if row.operation != run.current.id:  # its first step waited for this order
        reporting.note_late_result(run, row)
        if result.get("running") and run.began_in in (State.POWEROFF, State.SUSPENDED):
            _withdraw(run, operation)
        else:
            _continue(run, operation, step)
        return
    if run.current.verdict >= 0:
        run.verdict = bool(run.current.verdict)
        if not run.verdict:
            result = {**result, "outcome": "failed"}
    _continue(run, operation, getattr(operation, step.handler)(run, result))


def _withdraw(run: Run, operation: Operation) -> None:
    """Abort an operation because its guest unexpectedly runs, and set the VM RUNNING with an ERROR.

    Also release any migration target, and open a new history record. The operation has sent no
    order yet, and would copy or delete disks in use.
    """
    operation.abort(run)
    if run.has(Role.TARGET):
        run.unplace(Role.TARGET)
    run.error(f"{operation.KIND.name.upper()}: Aborted because the guest was found running")
    run.new_record()
    reporting.note(run, Stage.FAILED)
    _end(run, State.RUNNING)


def _continue_retirement(run: Run, host_id: int) -> None:
    """Order the next clean-up work on the former host ``host_id``, after its last order has
    finished.

    If none is left, free the VM's reservation there. If that order failed, only append the retry
    command to the error message in ``run.problem``.
    """
    (placement,) = (each for each in run.placements if each.host_id == host_id)
    if run.problem:
        run.problem += f". To clean up {placement.hostname}: onevm recover --retry {run.vm.oid}"
    else:
        run.continue_retirement(placement, json.loads(placement.remaining)[1:])


def _continue(run: Run, operation: Operation, following: Next, *, must_wait: bool = False) -> None:
    """Advance the operation to ``following``, and update its row, its order and the VM's state.

    A step or ``INSPECT`` replaces the pending order, unless ``must_wait`` is set or that order is
    ``INTERPOSED``. ``FAIL`` leaves the VM in the step's failure state. ``COMMIT`` and ``ABORT`` end
    the operation, and may start a restart or a clean-up.
    """
    if isinstance(following, Step) or following is Outcome.INSPECT:
        must_wait |= run.awaited is not None and run.awaited.purpose == INTERPOSED
    if not must_wait and (replaced := run.awaited):
        del run.orders[replaced.host_id]
    if following in (Outcome.COMMIT, Outcome.ABORT):
        restarts = run.current.restarts_guest
        if following is Outcome.COMMIT:
            notices.remove_failure(run.vm, run.current.kind, before=run.current.since)
        state = operation.commit(run) if following is Outcome.COMMIT else operation.abort(run)
        reporting.note_end(run, operation, state, is_committed=following is Outcome.COMMIT)
        _end(run, state)
        if restarts and (restart := create("restart")).may_begin(run):
            impose(run, restart)
        elif cleanup := operation.afterwards(following):
            impose(run, cleanup)
        return
    step = following if isinstance(following, Step) else operation.STEPS[run.step]
    verdict = int(bool(run.verdict)) if following is Outcome.INSPECT else -1
    run.open = run.current._replace(step=step.name, verdict=verdict)
    role = step.on(operation) if callable(step.on) else step.on
    kind = operation.KIND.name
    if following is Outcome.FAIL:
        _show(run, step.fails_to)
        reporting.note(run, Stage.FAILED)
    elif following is Outcome.INSPECT:
        if not must_wait:
            run.order(run.placement(role), run.control("inspect", role), COMMAND_SECONDS, kind)
    else:
        _show(run, step.state)
        if not must_wait:
            seconds = step.seconds(run.call) if callable(step.seconds) else step.seconds
            run.order(run.placement(role), step.work(operation, run), seconds, kind)
    run.open = run.current._replace(arguments=msgspec.json.encode(operation).decode())


def _show(run: Run, shown: Shown) -> None:
    """Set the VM's state to ``shown``, unless that is None.

    A mapping is looked up by the state in which the operation began.
    """
    if shown is not None:
        state = shown if isinstance(shown, State) else shown[run.began_in]
        run.vm.state, run.vm.lcm_state = state.value


def _end(run: Run, state: State) -> None:
    """Close the open operation, and put the VM into ``state``.

    For RUNNING, also set its DEPLOY_ID, and mark its history record as running.
    """
    vm = run.vm
    _show(run, state)
    run.open = None
    has_host = run.has(Role.HOME) and not run.is_stored
    assert state.is_on_host == has_host, f"VM {vm.oid} cannot be {state.name}"
    if state is State.RUNNING:
        vm.deploy_id = hardware.section(vm, "OS")["UUID"]
        record = vm.current_history
        record.action = 0
        record.retime = 0
        record.uid = -1
        record.gid = -1
        record.rstime = record.rstime or run.call.now
