"""Collects the events that tell clients when an operation starts, and how it ends.

The ``note`` functions add to ``run.events``, which ``engine.transition`` writes to the VM's log.
"""

from oned.model.tables.orders import OpenOrder
from oned.model.vm_states import State
from oned.resources.vms.history.events import UNQUEUED, Event, Stage
from oned.resources.vms.lifecycle.declaration import Operation, is_idle
from oned.resources.vms.lifecycle.run import RETIRE, Run


def note(run: Run, stage: Stage) -> None:
    """Record that the open operation has reached ``stage``."""
    run.events.append(Event(run.current.id, run.current.kind, stage))


def note_request(run: Run, stage: Stage = Stage.STARTED) -> None:
    """Record that the current call starts or recovers the open operation."""
    run.events.append(Event(run.current.id, run.current.kind, stage).requested_by(run.call))


def note_retry(run: Run) -> None:
    """Record that the current call retries the open operation, or else former hosts' clean-ups."""
    if is_idle(run):
        run.events.append(Event(0, RETIRE, Stage.STARTED).requested_by(run.call))
    else:
        note_request(run)


def note_end(run: Run, operation: Operation, state: State, *, is_committed: bool) -> None:
    """Record how the open operation ends, which is about to leave the VM in ``state``.

    Even a committed one has failed if its last order did, or if ``state`` is not its goal.
    """
    if not is_committed or run.problem or operation.goal(run) not in (None, state):
        note(run, Stage.FAILED)
    elif (state is State.PENDING and run.began_in is not state) or (
        operation.KIND.name == "resched" and run.vm.resched
    ):
        note(run, Stage.QUEUED)
    else:
        note(run, Stage.DONE)


def note_late_result(run: Run, order: OpenOrder) -> None:
    """Add a DONE or FAILED event to ``run`` for the earlier operation that sent ``order``."""
    stage = Stage.FAILED if run.problem else Stage.DONE
    run.events.append(Event(order.operation, order.purpose, stage))


def is_queued(run: Run) -> bool:
    """Return True if the VM waits for the scheduler, or first for its images."""
    return bool(run.vm.resched) or run.state in (State.PENDING, State.CLONING)


def in_progress(run: Run) -> dict[int, str]:
    """Return the kinds of the VM's open operations by their IDs.

    A hidden operation, such as a reboot, may have only its order left.
    """
    kinds = {order.operation: order.purpose} if (order := run.awaited) else {}
    if run.open:
        kinds[run.open.id] = run.open.kind
    return kinds


def note_displaced(run: Run, former: dict[int, str], *, was_queued: bool) -> None:
    """Record the operations that a transition has dropped, and the end of a wait for a host.

    ``former`` and ``was_queued`` are the results of ``in_progress`` and ``is_queued`` before it.
    """
    ended = (Stage.DONE, Stage.QUEUED, Stage.FAILED)
    for operation in sorted(former.keys() - in_progress(run).keys()):
        if not any(event.operation == operation and event.stage in ended for event in run.events):
            run.events.append(Event(operation, former[operation], Stage.SUPERSEDED))
    # A network's update marks the VM for rescheduling again, after the transition.
    if was_queued and not is_queued(run) and not (run.open and run.open.kind == "network-update"):
        run.events.append(UNQUEUED)
