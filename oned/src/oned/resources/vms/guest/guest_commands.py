"""Tracks the last command that was run in a guest, and shows its result in QEMU_GA_EXEC.

No operation is open while a command runs, so the VM can be migrated or stopped meanwhile.
"""

from base64 import b64encode
from typing import NamedTuple

import msgspec

from oned.agent.protocol import CommandStatus, Result
from oned.agent.protocol.guests import OUTPUT_BYTES, Ending
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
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


RUNNING = Table("guest_commands", RunningCommand, shared=False)


class Poll(NamedTuple):
    """A query for a command's status, with the host to ask and the ID of the VM's owner."""

    target: Target
    query: CommandStatus
    uid: int


def show(vm: Vm, **items: str) -> None:
    """Merge ``items`` into the VM's QEMU_GA_EXEC, unless a change of owner has removed that."""
    if command := hardware.section(vm, NAME):
        vm.spec.set(NAME, Vector({**command, **items}))


def end(draft: Draft, vm: Vm, status: str, **items: str) -> None:
    """Delete the row of the VM's running command, and put STATUS and ``items`` in QEMU_GA_EXEC."""
    draft.delete(RUNNING, vm.oid)
    show(vm, STATUS=status, **items)


def fail(draft: Draft, vm: Vm, reason: str) -> None:
    """End the VM's command with status ERROR, and log the reason.

    The reason also goes into STDERR, where clients look for it.
    """
    end(draft, vm, "ERROR", STDERR=b64encode(reason.encode()).decode())
    transitions.log(draft, vm, "W", f"command has no result: {reason}")


def conclude(draft: Draft, vm: Vm, result: Result) -> None:
    """End the VM's command, and write the exit code and output from ``result`` into QEMU_GA_EXEC.

    If the host's ``result`` does not contain them, the command ends with status ERROR.
    """
    try:
        ending = msgspec.convert(result.get("details"), Ending)
    except msgspec.ValidationError:
        fail(draft, vm, result.get("message", "The host's answer is invalid"))
        return
    stdout, stderr = (
        "".join(chunks)[:_ENCODED_MAX] for chunks in (ending["stdout"], ending["stderr"])
    )
    end(draft, vm, "DONE", RETURN_CODE=ending["code"], STDOUT=stdout, STDERR=stderr)
    if ending["is_truncated"]:
        show(vm, TRUNCATED="YES")
    transitions.log(draft, vm, "I", f"command has ended with status {ending['code']}")


def status_query(call: Call, vm: Vm, command: RunningCommand) -> CommandStatus:
    """Build the query that asks the VM's host for the status of a command."""
    return CommandStatus(
        query="command", machine=work.machine(call, vm), token=command.token, pid=command.pid
    )


def next_poll(call: Call, command: RunningCommand) -> Poll | None:
    """Return a status query for the VM's current host, or None while the VM is not RUNNING."""
    vm = call.load(Vm, command.vm)
    if vm.lifecycle_state is not State.RUNNING:
        return None
    record = vm.current_history
    return Poll(
        Target(DRIVERS[record.vm_mad], record.hostname), status_query(call, vm, command), vm.uid
    )


def record(call: Call, command: RunningCommand, result: Result | None) -> None:
    """End a running command with the ``result`` that its host returned.

    If ``result`` is None, mark the command as failed only if its guest has stopped and cannot
    resume. Does nothing if ``command`` is no longer the VM's running command.
    """
    if RUNNING.get(call.reader, command.vm) != command:
        return
    vm = call.load(Vm, command.vm)
    with Draft(call) as draft:
        if result is not None:
            conclude(draft, draft.update(vm), result)
        elif vm.state != ACTIVE and vm.lifecycle_state not in _WITH_MEMORY:
            fail(draft, draft.update(vm), "The guest stopped before the result was read")
