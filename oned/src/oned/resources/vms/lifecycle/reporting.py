"""Collects the *events* that tell clients when an operation starts, and how it ends.

Each function adds one event to ``run.events``. ``engine.transition`` writes them to the VM's log.
"""

from __future__ import annotations

from oned.model.tables.orders import OpenOrder
from oned.model.vm_states import State
from oned.resources.vms.history.events import Event, Stage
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
