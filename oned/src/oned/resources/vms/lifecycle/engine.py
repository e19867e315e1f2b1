"""Starts operations, continues them with the results of their orders, and recovers them."""

from __future__ import annotations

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
from oned.resources.vms.lifecycle import restore_guard, store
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
    """Whether the operation may begin now."""
    return may_begin(store.load(draft, vm), operation)


def may_begin(run: Run, operation: Operation) -> bool:
    """As ``Operation.may_begin``; a user gets the ``refusal`` of the open one as a ``Failure``."""
    if _displaces(run, operation) or operation.may_begin(run):
        return True
    reason = KINDS[run.open.kind].KIND.refusal if run.open else ""
    if reason and run.call.caller is not SERVER:
        raise action_error(reason.format(vm=run.vm.oid))
    return False


def conclude(run: Run, outcome: Next, changed: Operation | None = None) -> None:
    """Commit or abort the open operation, or its ``changed`` copy, without awaiting its order."""
    _continue(run, changed or operation_of(run), outcome)


def _displaces(run: Run, operation: Operation) -> bool:
    if run.open is None or not operation_of(run).yields_to(run, operation):
        return False
    freed, (state, lcm_state) = copy(run), run.began_in.value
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
    """Begin an operation on a VM of the draft; ``cause`` is its text in the VM's log.

    Raises:
        Failure: the zone's level, the VM's state, a quota or the operation itself refuses it.
    """
    call = draft.call
    kind = operation.KIND
    caller = draft.call.caller
    call.require(kind.level, f'Action "{kind.name}"')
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
            if call.has(store.OPERATIONS.level):
                run.open = run.current._replace(id=draft.new_id(store.OPERATIONS.name))
            if not kind.is_hidden:
                vm.resched = 0
        _continue(run, operation, following, must_wait=must_wait)
        if run.open is None and run.awaited:
            run.open = former


def impose(run: Run, operation: Operation) -> None:
    """Begin one of the zone's own operations on an idle VM, in place of a hidden one."""
    run.open = _new_row(run, operation)._replace(id=run.draft.new_id(store.OPERATIONS.name))
    run.vm.resched = 0
    _continue(run, operation, operation.begin(run))


def restart_afterwards(run: Run, *, is_booting: bool = False) -> None:
    """Have the guest booted when the open operation ends, unless that is meant to stop it."""
    if is_booting or operation_of(run).wants_guest(run):
        run.open = run.current._replace(restarts_guest=1)


def redirect(run: Run, fenced: set[Role], *, is_portable: bool, restarts: bool) -> bool:
    """Let an operation on several hosts continue without the fenced ones, if it can."""
    if restarts and Role.HOME in fenced:
        restart_afterwards(run)
    operation = operation_of(run)
    if following := operation.redirect(run, fenced, is_portable):
        _continue(run, operation, following)
    return following is not None


def finish(draft: Draft, sent: OpenOrder, result: Result) -> None:
    """Continue with the result of an order, unless it was finished or replaced meanwhile."""
    with store.editing(draft, draft.edit(Vm, sent.oid)) as run:
        row = next((it for it in run.orders.values() if it.order["id"] == sent.order["id"]), None)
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
    """Give the open operation an administrator's verdict."""
    operation = operation_of(run)
    _continue(run, operation, operation.recover(run, success=success))


def retry(run: Run) -> bool:
    """Repeat the current step and failed retirements. Return whether there were any."""
    failed = [it for it in run.placements if it.remaining and it.host_id not in run.orders]
    for placement in failed:
        run.continue_retirement(placement, json.loads(placement.remaining))
    if is_idle(run):
        return bool(failed)
    operation = operation_of(run)
    _continue(run, operation, operation.retry(run))
    return True


def abandon_interrupted(run: Run) -> None:
    """Let the operation that the current one interrupted undo its reservations."""
    current = run.open
    if current and current.interrupted:
        run.open = OpenOperation(*json.loads(current.interrupted))
        operation_of(run).abandon(run)
        run.open = current._replace(interrupted="")


@contextmanager
def transition(run: Run, cause: str, *, check: bool = False) -> Iterator[None]:
    """Account for the changes in the block, and log them. ``check`` enforces the quotas."""
    state = run.state
    orders = dict(run.orders)
    with demand.recounted(run.draft, run.vm, check=check):
        yield
    if run.has(Role.HOME):
        run.resize_home()
    if run.state is not state:
        cause += f"; new state is {run.state.name}"
    for host_id, row in run.orders.items():
        if row is not orders.get(host_id):
            cause += f"; order {row.order['work']['action']} for {row.target.host}"
    run.log("I", cause)


def operation_of(run: Run) -> Operation:
    """Decode the open operation."""
    return msgspec.json.decode(run.current.arguments, type=KINDS[run.current.kind])


def _new_row(run: Run, operation: Operation) -> OpenOperation:
    caller = run.call.caller
    return OpenOperation(
        *(run.vm.oid, 0, operation.KIND.name, "", run.state.name, "", run.call.now),
        *(caller.uid, caller.gid, caller.uname),
    )


def _repeat_step(run: Run) -> None:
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
    operation = operation_of(run)
    step = operation.STEPS[run.step]
    if row.operation != run.current.id:  # its first step waited for this order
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
    """Abort an operation that has sent no order, and would copy or delete disks in use."""
    operation.abort(run)
    if run.has(Role.TARGET):
        run.unplace(Role.TARGET)
    run.error(f"{operation.KIND.name.upper()}: Aborted because the guest was found running")
    run.new_record()
    _end(run, State.RUNNING)


def _continue_retirement(run: Run, host_id: int) -> None:
    (placement,) = (each for each in run.placements if each.host_id == host_id)
    if run.problem:
        run.problem += f". To clean up {placement.hostname}: onevm recover --retry {run.vm.oid}"
    else:
        run.continue_retirement(placement, json.loads(placement.remaining)[1:])


def _continue(run: Run, operation: Operation, following: Next, *, must_wait: bool = False) -> None:
    if isinstance(following, Step) or following is Outcome.INSPECT:
        must_wait |= run.awaited is not None and run.awaited.purpose == INTERPOSED
    if not must_wait and (replaced := run.awaited):
        del run.orders[replaced.host_id]
    if following in (Outcome.COMMIT, Outcome.ABORT):
        restarts = run.current.restarts_guest
        _end(run, operation.commit(run) if following is Outcome.COMMIT else operation.abort(run))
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
    if shown is not None:
        state = shown if isinstance(shown, State) else shown[run.began_in]
        run.vm.state, run.vm.lcm_state = state.value


def _end(run: Run, state: State) -> None:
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
