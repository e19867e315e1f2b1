"""The state of a VM's last command, in TEMPLATE/QEMU_GA_EXEC, and the collection of its result.

No operation is open while a command runs, so the VM can be migrated or stopped meanwhile.
"""

from __future__ import annotations

from base64 import b64encode
from typing import NamedTuple

import msgspec

from oned.agent.protocol import CommandStatus, Result
from oned.agent.protocol.guests import OUTPUT_BYTES, Ending
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.tables.levels import Level
from oned.model.tables.orders import Target
from oned.model.tables.table import Table
from oned.model.vm_states import ACTIVE, State
from oned.resources.hosts.model import DRIVERS
from oned.resources.vms.history import transitions
from oned.resources.vms.lifecycle import work
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.template import Vector

NAME = "QEMU_GA_EXEC"
_ENCODED_MAX = (OUTPUT_BYTES + 2) // 3 * 4
_WITH_MEMORY = (State.SUSPENDED, State.STOPPED, State.PENDING, State.HOLD)
"""A guest may continue after these. A stopped VM is pending before it resumes."""


class RunningCommand(NamedTuple):
    """A process in a guest. ``token`` is unique, unlike its ``pid``."""

    vm: int
    token: str
    pid: int


RUNNING = Table("guest_commands", RunningCommand, level=Level.OPERATIONS, shared=False)


class Poll(NamedTuple):
    target: Target
    query: CommandStatus
    uid: int


def show(vm: Vm, **items: str) -> None:
    vm.spec.set(NAME, Vector({**hardware.section(vm, NAME), **items}))


def end(draft: Draft, vm: Vm, status: str, **items: str) -> None:
    draft.delete(RUNNING, vm.oid)
    show(vm, STATUS=status, **items)


def fail(draft: Draft, vm: Vm, reason: str) -> None:
    """End with ERROR. Clients look for the reason in STDERR."""
    end(draft, vm, "ERROR", STDERR=b64encode(reason.encode()).decode())
    transitions.log(draft, vm, "W", f"command has no result: {reason}")


def conclude(draft: Draft, vm: Vm, result: Result) -> None:
    """Record how a command has ended, as its host reports it."""
    try:
        ending = msgspec.convert(result.get("details"), Ending)
    except msgspec.ValidationError:
        fail(draft, vm, result.get("message", "The host's answer is invalid"))
        return
    stdout, stderr = ("".join(it)[:_ENCODED_MAX] for it in (ending["stdout"], ending["stderr"]))
    end(draft, vm, "DONE", RETURN_CODE=ending["code"], STDOUT=stdout, STDERR=stderr)
    if ending["is_truncated"]:
        show(vm, TRUNCATED="YES")
    transitions.log(draft, vm, "I", f"command has ended with status {ending['code']}")


def status_query(call: Call, vm: Vm, command: RunningCommand) -> CommandStatus:
    return CommandStatus(
        query="command", machine=work.machine(call, vm), token=command.token, pid=command.pid
    )


def next_poll(call: Call, command: RunningCommand) -> Poll | None:
    """Return the query for the VM's present host; None while the guest cannot answer."""
    vm = call.load(Vm, command.vm)
    if vm.lifecycle_state is not State.RUNNING:
        return None
    record = vm.current_history
    return Poll(
        Target(DRIVERS[record.vm_mad], record.hostname), status_query(call, vm, command), vm.uid
    )


def record(call: Call, command: RunningCommand, result: Result | None) -> None:
    """End a command with its host's result. Without one, end it if its guest is gone."""
    if RUNNING.get(call.reader, command.vm) != command:
        return
    vm = call.load(Vm, command.vm)
    with Draft(call) as draft:
        if result is not None:
            conclude(draft, draft.update(vm), result)
        elif vm.state != ACTIVE and vm.lifecycle_state not in _WITH_MEMORY:
            fail(draft, draft.update(vm), "The guest stopped before the result was read")
