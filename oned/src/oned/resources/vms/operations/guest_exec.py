"""Runs a command in a guest, for ``one.vm.exec``, ``retryexec`` and ``cancelexec``."""

import shlex
from base64 import b64decode

from oned.agent.protocol import Result, Work
from oned.agent.protocol.guests import KillCommand, StartCommand
from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.calls.registry import Parameter, Registry, Type, integer, string
from oned.model.common import verbs
from oned.model.vm_states import State
from oned.resources.vms import lifecycle
from oned.resources.vms.definition import spec
from oned.resources.vms.guest import guest_commands
from oned.resources.vms.guest.guest_commands import NAME, RUNNING, RunningCommand
from oned.resources.vms.lifecycle import ABORT, COMMIT, Kind, Next, Operation, Run, step, work
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.template import Vector

COMMAND_BYTES = 16 * 1024
STDIN_BYTES = 48 * 1024

_EXEC, _RETRY, _CANCEL = 61, 62, 63
"""ACTION in history records."""
_SECONDS = 60
_REFUSAL = "Could not execute command"
_INTERRUPTED = "The start was interrupted, so the command may or may not have run"


class Exec(Operation):
    """Start a command in the guest, at most once. Its result is collected afterwards."""

    KIND = Kind("exec", begins_in=(State.RUNNING,), checks_quota=False)

    is_retry: bool = False

    def begin(self, run: Run) -> Next:
        """Start a new history record, and continue with ``start``.

        Raises ``Failure`` if another command is running, or the guest agent is disabled.
        """
        if run.draft.get(RUNNING, run.vm.oid):
            raise action_error(f"{_REFUSAL}, a command is already being executed")
        if not hardware.has_guest_agent(run.vm):
            raise action_error(f"{_REFUSAL}, the VM has FEATURES/GUEST_AGENT = NO")
        run.split_record(_RETRY if self.is_retry else _EXEC)
        return self.start

    @step(State.HOTPLUG, seconds=_SECONDS)
    def start(self, run: Run) -> Work:
        """Give the command to the guest agent."""
        wanted = hardware.section(run.vm, NAME)
        return StartCommand(
            action="exec",
            machine=work.machine(run.call, run.vm),
            arguments=shlex.split(wanted["COMMAND"]),
            stdin=wanted["STDIN"],
        )

    @start.result
    def started(self, run: Run, result: Result) -> Next:
        """Store the started command's PID, so that its result is polled, and commit.

        If the host reports success without a PID, mark the command as failed and commit. After an
        error or ``onevm recover``, mark it as failed and abort.
        """
        draft = run.draft
        vm = run.vm
        if run.verdict is not None or result["outcome"] != "done":
            guest_commands.fail(
                draft, vm, result["message"] if run.verdict is None else _INTERRUPTED
            )
            run.problem = ""
            return ABORT
        if isinstance(pid := result.get("details", {}).get("pid"), int):
            guest_commands.show(vm, PID=str(pid))
            draft.put(RUNNING, RunningCommand(vm.oid, run.call.fresh[-12:], pid))
        else:
            guest_commands.fail(draft, vm, "The host's answer is invalid")
        return COMMIT

    def retry(self, _run: Run) -> Next:
        """Always raise ``Failure``, because the command must not run twice."""
        raise action_error("The command may have started. Use recover --failure, then exec-retry")

    def abandon(self, run: Run) -> None:
        """Mark the command as failed, with a note that it may or may not have run."""
        guest_commands.fail(run.draft, run.vm, _INTERRUPTED)


class CancelExec(Operation):
    """Kill the command that runs in the guest. One that has already ended keeps its result."""

    KIND = Kind("exec-cancel", begins_in=(State.RUNNING,), checks_quota=False)

    command: RunningCommand | None = None

    def begin(self, run: Run) -> Next:
        """Stop polling the running command, and continue with ``kill``. Refuse if there is none."""
        self.command = run.draft.get(RUNNING, run.vm.oid)
        if self.command is None:
            raise action_error("Could not cancel command, there is no command being executed")
        run.draft.delete(RUNNING, run.vm.oid)  # a poll would report the kill as a normal end
        run.split_record(_CANCEL)
        return self.kill

    @step(State.HOTPLUG, seconds=_SECONDS)
    def kill(self, run: Run) -> Work:
        """Kill the process, if the guest agent still knows it."""
        assert self.command is not None
        query = guest_commands.status_query(run.call, run.vm, self.command)
        return KillCommand(action="exec-cancel", machine=query["machine"], command=query)

    @kill.result
    def killed(self, run: Run, result: Result) -> Next:
        """Mark the command as CANCELLED and commit if the host has killed it, or else abort."""
        if not result.get("details", {}).get("killed"):
            return ABORT
        guest_commands.end(run.draft, run.vm, "CANCELLED")
        return COMMIT

    def abort(self, run: Run) -> State:
        """Resume polling the command, and return the state that the VM began in."""
        self.abandon(run)
        return run.began_in

    def abandon(self, run: Run) -> None:
        """Store the command's row again, so that its result is still collected."""
        assert self.command is not None
        run.draft.put(RUNNING, self.command)


def register(registry: Registry) -> None:
    rights = verbs.needed(Right.MANAGE, Vm.KIND)
    vm = integer("id")
    registry.write(
        "one.vm.exec",
        _exec,
        *(vm, string("command", secret=True, most=2 * COMMAND_BYTES)),
        Parameter("stdin", Type.STRING, "", secret=True, most=4 * STDIN_BYTES),
        rights=rights,
        summary="Run a command through the guest agent; stdin is in base64",
    )
    registry.write(
        "one.vm.retryexec", _retry, vm, rights=rights, summary="Run the last command again"
    )
    registry.write(
        "one.vm.cancelexec", _cancel, vm, rights=rights, summary="Kill the running command"
    )


def _exec(call: Call, oid: int, command: str, stdin: str) -> int:
    """Begin to run a command with base64-encoded ``stdin`` in the guest, and return the VM's ID."""
    return _start(call, _load(call, oid, _REFUSAL), Exec(), command, "".join(stdin.split()))


def _retry(call: Call, oid: int) -> int:
    """Begin to run the VM's last command again, and return the VM's ID."""
    vm = _load(call, oid, _REFUSAL)
    if not (last := hardware.section(vm, NAME)):
        raise action_error(f"{_REFUSAL}, there is no earlier command to retry")
    return _start(call, vm, Exec(is_retry=True), last["COMMAND"], last["STDIN"])


def _cancel(call: Call, oid: int) -> int:
    """Begin to kill the VM's running command, and return the VM's ID."""
    with Draft(call) as draft:
        lifecycle.start(
            draft, draft.update(_load(call, oid, "Could not cancel command")), CancelExec()
        )
    return oid


def _load(call: Call, oid: int, refusal: str) -> Vm:
    """Load a running VM in which the caller may run commands, or raise ``Failure``.

    ``refusal`` is the start of the error message for a VM that does not run.
    """
    vm = call.load_authorized(Vm, oid, lifecycle.right(call, "exec"))
    if vm.lifecycle_state.without_backup is not State.RUNNING:
        raise action_error(f"{refusal}, VM must be in running, but is {vm.lifecycle_state.name}")
    return vm


def _start(call: Call, vm: Vm, operation: Exec, command: str, stdin: str) -> int:
    """Validate a command, store it in QEMU_GA_EXEC, begin the operation, and return the VM's ID."""
    if fault := _fault(command, stdin):
        raise action_error(f"{_REFUSAL}, {fault}")
    vm.spec.set(NAME, Vector({"COMMAND": command, "STDIN": stdin, "STATUS": "EXECUTING"}))
    spec.check_size(vm)
    with Draft(call) as draft:
        lifecycle.start(draft, draft.update(vm), operation)
    return vm.oid


def _fault(command: str, stdin: str) -> str:
    """Return why a command line or its base64-encoded ``stdin`` is invalid, or "" if neither is."""
    if len(command.encode()) > COMMAND_BYTES:
        return f"it is longer than {COMMAND_BYTES >> 10} KiB"
    try:
        if len(b64decode(stdin, validate=True)) > STDIN_BYTES:
            return f"stdin is longer than {STDIN_BYTES >> 10} KiB"
    except ValueError:
        return "stdin must be encoded in base64"
    try:
        return "" if any(shlex.split(command)[:1]) else "it is empty"
    except ValueError as error:
        return f"it has {str(error).lower()}"
