"""Every transition of a VM: state and event → next state, order, and times in the history record.

A new operation is a few lines here, and an action that hosts know. What is not here is refused.
"""

from __future__ import annotations

from enum import Enum
from typing import Literal, NamedTuple, TypeAlias

from oned.agent.protocol import Result
from oned.model.vm_states import State

Action: TypeAlias = Literal[
    "prepare", "boot", "shutdown", "destroy", "reboot", "reset", "inspect", "save", "cleanup"
]


class Event(Enum):
    """What a user asks for, by its name in the API; then what images and hosts report."""

    HOLD = "hold"
    RELEASE = "release"
    DEPLOY = "deploy"
    POWEROFF = "poweroff"
    POWEROFF_HARD = "poweroff-hard"
    RESUME = "resume"
    REBOOT = "reboot"
    REBOOT_HARD = "reboot-hard"
    TERMINATE = "terminate"
    TERMINATE_HARD = "terminate-hard"
    RECOVER_SUCCESS = "recover --success"
    RECOVER_FAILURE = "recover --failure"
    RETRY = "recover --retry"
    DELETE = "recover --delete"
    RECREATE = "recover --recreate"
    DELETE_DB = "recover --delete-db"

    SUBMITTED = "submitted"
    SUBMITTED_ON_HOLD = "submitted on hold"
    IMAGE_LOCKED = "image not ready"
    IMAGE_FAILED = "image failed"
    DONE = "order done"
    SAVED = "disks saved"
    FAILED = "order failed"
    HOST_LOST = "host lost"
    REPORT_DIFFERS = "report differs"
    FOUND_RUNNING = "found running"
    FOUND_OFF = "found off"


class Transition(NamedTuple):
    """What an event does.

    Attributes:
        order: for the VM's host, instead of one that is open. ``save`` is skipped when the VM has
            no persistent disk.
        stamps: times of the history record that are set to now.
        reason: its ACTION from now on, by OpenNebula's numbers.
        new_record: the record is closed first, and the next one opened on the same host.
    """

    to: State
    order: Action | None = None
    stamps: tuple[str, ...] = ()
    reason: int | None = None
    new_record: bool = False


_S, _E, _T = State, Event, Transition

_NEW = (_S.INIT, _S.CLONING, _S.CLONING_FAILURE)
_UNPLACED = (_S.PENDING, _S.HOLD, _S.CLONING, _S.CLONING_FAILURE)
_PLACED = tuple(state for state in State if state.is_on_host)
_ACTIVE = tuple(state for state in _PLACED if state is not _S.POWEROFF)
_UP = (_S.RUNNING, _S.UNKNOWN)
_PROLOG = (_S.PROLOG, _S.PROLOG_FAILURE)
_BOOT = (_S.BOOT, _S.BOOT_FAILURE)
_EPILOG = (_S.EPILOG, _S.EPILOG_FAILURE)
_STARTING = (*_BOOT, _S.BOOT_POWEROFF, _S.BOOT_UNKNOWN)
_STOPPING = (_S.SHUTDOWN, _S.SHUTDOWN_POWEROFF)
_LEAVING = (*_EPILOG, _S.CLEANUP_DELETE, _S.CLEANUP_RESUBMIT)
_TERMINATE = (_E.TERMINATE, _E.TERMINATE_HARD)
_VERDICTS = (_E.RECOVER_SUCCESS, _E.RECOVER_FAILURE)

WATCHED = (*_UP, _S.POWEROFF, _S.BOOT_FAILURE)
"""The states that are compared with the reports of hosts."""

_ROWS: tuple[tuple[State | tuple[State, ...], Event | tuple[Event, ...], Transition], ...] = (
    (_NEW, _E.SUBMITTED, _T(_S.PENDING)),
    (_NEW, _E.SUBMITTED_ON_HOLD, _T(_S.HOLD)),
    ((_S.INIT, _S.CLONING_FAILURE), _E.IMAGE_LOCKED, _T(_S.CLONING)),
    ((_S.INIT, _S.CLONING), _E.IMAGE_FAILED, _T(_S.CLONING_FAILURE)),
    (_S.PENDING, _E.HOLD, _T(_S.HOLD)),
    (_S.HOLD, _E.RELEASE, _T(_S.PENDING)),
    # Deploy and resume.
    ((_S.PENDING, _S.HOLD), _E.DEPLOY, _T(_S.PROLOG, "prepare", ("pstime",))),
    (_PROLOG, _E.DONE, _T(_S.BOOT, "boot", ("petime", "rstime"))),
    (_PROLOG, _E.FAILED, _T(_S.PROLOG_FAILURE)),
    (_S.POWEROFF, _E.RESUME, _T(_S.BOOT_POWEROFF, "boot", ("rstime",), 11, new_record=True)),
    (_S.UNKNOWN, _E.RESUME, _T(_S.BOOT_UNKNOWN, "boot")),
    (_S.RUNNING, _E.RESUME, _T(_S.RUNNING, "inspect")),  # only while its domain is halted
    (_STARTING, _E.DONE, _T(_S.RUNNING)),
    (_BOOT, _E.FAILED, _T(_S.BOOT_FAILURE, None, ("retime",))),
    (_S.BOOT_POWEROFF, _E.FAILED, _T(_S.POWEROFF, None, ("retime",))),
    (_S.BOOT_UNKNOWN, _E.FAILED, _T(_S.UNKNOWN)),
    # Reboot and power off.
    (_S.RUNNING, _E.REBOOT, _T(_S.RUNNING, "reboot")),
    (_S.RUNNING, _E.REBOOT_HARD, _T(_S.RUNNING, "reset")),
    *((state, (_E.DONE, _E.FAILED), _T(state)) for state in _UP),
    (_UP, _E.POWEROFF, _T(_S.SHUTDOWN_POWEROFF, "shutdown", reason=19)),
    ((*_UP, _S.SHUTDOWN_POWEROFF), _E.POWEROFF_HARD, _T(_S.SHUTDOWN_POWEROFF, "destroy", (), 20)),
    (_S.SHUTDOWN_POWEROFF, _E.DONE, _T(_S.POWEROFF, None, ("retime",))),
    (_STOPPING, _E.FAILED, _T(_S.RUNNING)),
    # Terminate. Disks are deleted by an order of their own, once the log says that they are saved.
    (_UNPLACED, (*_TERMINATE, _E.DELETE), _T(_S.DONE)),
    (_UP, _E.TERMINATE, _T(_S.SHUTDOWN, "shutdown", reason=27)),
    ((*_UP, _S.SHUTDOWN), _E.TERMINATE_HARD, _T(_S.SHUTDOWN, "destroy", reason=28)),
    (_S.SHUTDOWN, _E.DONE, _T(_S.EPILOG, "save", ("retime", "estime"))),
    ((_S.POWEROFF, _S.BOOT_FAILURE), _TERMINATE, _T(_S.EPILOG, "save", ("estime",), 27)),
    (_S.PROLOG_FAILURE, _TERMINATE, _T(_S.CLEANUP_DELETE, "cleanup", reason=13)),
    (_S.EPILOG_FAILURE, _TERMINATE, _T(_S.EPILOG, "save")),
    (_S.EPILOG, _E.SAVED, _T(_S.EPILOG, "cleanup")),
    ((*_EPILOG, _S.CLEANUP_DELETE), _E.DONE, _T(_S.DONE)),
    ((*_EPILOG, _S.CLEANUP_DELETE), _E.FAILED, _T(_S.EPILOG_FAILURE)),
    # Monitoring. A report may be older than the last order, so it only leads to a question.
    (_S.RUNNING, _E.HOST_LOST, _T(_S.UNKNOWN)),
    *((state, _E.REPORT_DIFFERS, _T(state, "inspect")) for state in WATCHED),
    (_UP, _E.FOUND_OFF, _T(_S.POWEROFF, None, ("retime",), 44)),
    ((_S.UNKNOWN, _S.BOOT_FAILURE), _E.FOUND_RUNNING, _T(_S.RUNNING)),
    (_S.POWEROFF, _E.FOUND_RUNNING, _T(_S.RUNNING, None, ("rstime",), new_record=True)),
    # Recover. Its order cancels the open one at the host; the VM stays there until that is done.
    *((state, _VERDICTS, _T(state, "inspect")) for state in _ACTIVE),
    (_S.CLONING_FAILURE, _VERDICTS, _T(_S.CLONING)),
    (_PROLOG, _E.RETRY, _T(_S.PROLOG, "prepare")),
    (_BOOT, _E.RETRY, _T(_S.BOOT, "boot")),
    (_EPILOG, _E.RETRY, _T(_S.EPILOG, "save")),
    *((state, _E.RETRY, _T(state, "boot")) for state in (_S.BOOT_POWEROFF, _S.BOOT_UNKNOWN)),
    *((state, _E.RETRY, _T(state)) for state in (*_UP, *_STOPPING)),
    (_PLACED, _E.DELETE, _T(_S.CLEANUP_DELETE, "cleanup", reason=13)),
    (_PLACED, _E.RECREATE, _T(_S.CLEANUP_RESUBMIT, "cleanup", reason=14)),
    ((_S.PENDING, _S.HOLD), _E.RECREATE, _T(_S.PENDING)),
    (_S.CLEANUP_RESUBMIT, _E.DONE, _T(_S.PENDING)),
    (_S.CLEANUP_RESUBMIT, _E.FAILED, _T(_S.PROLOG_FAILURE)),
    ((*_UNPLACED, *_PLACED), _E.DELETE_DB, _T(_S.DONE)),
)

TRANSITIONS: dict[tuple[State, Event], Transition] = {
    (state, event): transition
    for states, events, transition in _ROWS
    for state in (states if isinstance(states, tuple) else (states,))
    for event in (events if isinstance(events, tuple) else (events,))
}


def event_of(state: State, action: str, cause: Event, result: Result) -> Event | None:
    """What the result of a VM's open order means; ``cause`` is the event that made the order.

    Whether the domain runs counts more than how the order ended, or what ``recover`` was told.
    """
    running = result.get("running")
    if cause is Event.REPORT_DIFFERS or (cause in _VERDICTS and state in _UP):
        if running is None:  # a driver that cannot tell: the host is there, and so is the VM
            return Event.FOUND_RUNNING if state is State.UNKNOWN else None
        return Event.FOUND_RUNNING if running else Event.FOUND_OFF
    is_done = result["outcome"] == "done" and cause is not Event.RECOVER_FAILURE
    if running and state in _STARTING:
        is_done = True
    elif running is not None and state in _STOPPING:
        is_done = not running
    elif running and state in _LEAVING:
        is_done = False
    if not is_done:
        return Event.FAILED
    return Event.SAVED if action == "save" else Event.DONE


def revives(state: State, event: Event) -> bool:
    """Whether the event makes a VM run again that was being deleted."""
    return event is Event.RECREATE and state in (*_EPILOG, State.CLEANUP_DELETE)


def differs(state: State, *, running: bool | None) -> bool:
    """Whether a host's report is a reason to inspect a VM; ``running`` is None if it cannot say."""
    if state is State.UNKNOWN:
        return True
    return state in WATCHED and running is not None and running != (state is State.RUNNING)
