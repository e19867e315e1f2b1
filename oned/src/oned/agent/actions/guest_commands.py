"""Starts, polls and kills a command in a guest, through the QEMU guest agent.

Nothing in a guest's reply is trusted.
"""

from __future__ import annotations

import json
from base64 import b64decode, b64encode
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from oned.agent.errors import Failed, Unavailable, Uncertain
from oned.agent.execution import journal
from oned.agent.execution.action import Action
from oned.agent.execution.attempt import Attempt
from oned.agent.execution.mounts import Mounts
from oned.agent.facets.guest_agent import GUEST_AGENT, REFUSED
from oned.agent.guests import machines
from oned.agent.protocol import CommandStatus, Result
from oned.agent.protocol.guests import OUTPUT_BYTES, Ending, KillCommand, StartCommand
from oned.agent.protocol.wire import TEXT_MAX, pieces

_RESULT_FILE = ".exec-"
_NUMBER_MAX = 2**32
_SIGNALLED = 128
_KILL = (
    'end() { kill -STOP "$1"; for pid in $(cat /proc/"$1"/task/*/children); do end "$pid"; done;'
    ' kill -KILL "$1"; }; end "$1"'
)
"""A script that kills a process and its descendants one by one.

Their process group cannot be killed, because the guest agent is in it.
"""
_INVALID = "The guest agent's reply is invalid"
_LOST = (
    "The guest agent no longer knows the command. It or the guest has restarted, or the output was"
    " too large for libvirt"
)


async def start(attempt: Attempt, work: StartCommand) -> Result:
    """Start a command in the guest at most once, and return its ``pid`` in the details.

    The stored results of earlier commands are deleted. Raises ``Uncertain`` if an interrupted
    attempt may have started the command, and ``Failed`` if no guest agent answers.
    """
    system = attempt.system
    machine = work["machine"]
    if attempt.noted("pid") is None:
        machines.require_not_issued(attempt)
        await _require_guest_agent(attempt)
        for name in await system.names(machine["directory"]):
            if name.startswith(_RESULT_FILE):
                await system.remove(f"{machine['directory']}/{name}")
        program, *arguments = work["arguments"]
        request = {"path": program, "arg": arguments, "capture-output": True}
        if work["stdin"]:
            request["input-data"] = work["stdin"]
        await machines.note_issued(attempt)
        await attempt.note("pid", _number((await _ask(attempt, "guest-exec", request)).get("pid")))
    return {"outcome": "done", "details": {"pid": attempt.noted("pid")}}


async def kill(attempt: Attempt, work: KillCommand) -> Result:
    """Ask the guest to kill a command and its descendants, if the command still runs.

    ``killed`` in the result's details says whether that was requested. This does not wait for the
    processes to end.
    """
    pid = work["command"]["pid"]
    await _require_guest_agent(attempt)
    # After the command's end, another process may have its PID.
    if await status(attempt.mounts, work["command"]) == {"outcome": "done"}:
        await attempt.note("killed", True)
        await attempt.check()
        try:
            await _ask(
                attempt, "guest-exec", {"path": "/bin/sh", "arg": ["-c", _KILL, "sh", str(pid)]}
            )
        except Failed:
            await _ask(
                attempt, "guest-exec", {"path": "taskkill", "arg": ["/F", "/T", "/PID", str(pid)]}
            )
    return {"outcome": "done", "details": {"killed": bool(attempt.noted("killed"))}}


async def status(mounts: Mounts, query: CommandStatus) -> Result:
    """Poll a command, and return a result whose details have its exit code and output once it has
    exited.

    While the command runs, there are no details. The outcome is ``unknown`` if the command's result
    is lost. The guest agent gives a result only once, so its reply is stored in the VM's directory
    for the next leader. Raises ``Unavailable`` if the guest agent does not answer, or an earlier
    poll has not ended.
    """
    system = mounts.system
    machine = query["machine"]
    path = f"{machine['directory']}/{_RESULT_FILE}{query['token']}"
    await mounts.space(machine["directory"])
    lock = await system.try_lock(f"{journal.directory(system)}/locks/{machine['domain']}.exec")
    if lock is None:
        raise Unavailable("An earlier query of the guest agent has not ended")
    try:
        with suppress(Unavailable):
            if "details" in (kept := _result(await system.read(path))):
                return kept
        request = _request("guest-exec-status", {"pid": query["pid"]})
        await system.facet(GUEST_AGENT).ask_into(machine["uuid"], request, path, lock)
        return _result(await system.read(path))
    finally:
        lock.release()


def _result(reply: bytes | None) -> Result:
    """Convert a reply to ``guest-exec-status`` into a result.

    It has the exit code and output as details once the command has exited. The outcome is
    ``unknown`` if the guest agent refused or sent invalid values. Raises ``Unavailable`` for any
    other error, or a reply that cannot be parsed.
    """
    try:
        process = _parse(reply or b"")
    except Failed:
        return {"outcome": "unknown", "message": _LOST}
    if not process.get("exited"):
        return {"outcome": "done"}
    try:
        stdout, stderr = (b64decode(process.get(key, "")) for key in ("out-data", "err-data"))
        code = (
            _SIGNALLED + _number(process["signal"])
            if "signal" in process
            else _number(process.get("exitcode"))
        )
    except (TypeError, ValueError, Uncertain):
        return {"outcome": "unknown", "message": _INVALID}
    is_truncated = max(len(stdout), len(stderr)) > OUTPUT_BYTES
    ending = Ending(
        code=str(code), stdout=_pieces(stdout), stderr=_pieces(stderr), is_truncated=is_truncated
    )
    return {"outcome": "done", "details": dict(ending)}


def _pieces(output: bytes) -> list[str]:
    """Truncate a command's output, and return it as base64 in chunks that fit a reply."""
    return pieces(b64encode(output[:OUTPUT_BYTES]).decode())


def _number(value: object) -> int:
    """Convert a PID, signal or exit code from the guest to an unsigned 32-bit integer.

    Windows has signed exit codes. Raises ``Uncertain`` if ``value`` is not an integer.
    """
    if not isinstance(value, int):
        raise Uncertain(_INVALID)
    return value % _NUMBER_MAX


async def _require_guest_agent(attempt: Attempt) -> None:
    """Raise ``Failed`` unless the guest agent answers a ping."""
    try:
        await _ask(attempt, "guest-ping", {})
    except Unavailable as error:
        raise Failed(f"{error}. Check that qemu-guest-agent runs in the guest") from None


async def _ask(attempt: Attempt, command: str, arguments: Mapping[str, object]) -> dict[str, Any]:
    """Send a command to the guest agent of the order's VM, and return the command's return
    value.
    """
    agent = attempt.system.facet(GUEST_AGENT)
    uuid = attempt.order["work"]["machine"]["uuid"]
    return _parse(await agent.ask(uuid, _request(command, arguments), attempt.lock))


def _request(command: str, arguments: Mapping[str, object]) -> str:
    """Encode a command for the guest agent as JSON."""
    return json.dumps({"execute": command, "arguments": arguments})


def _parse(reply: str | bytes) -> dict[str, Any]:
    """Return the ``return`` value of a guest agent's JSON reply.

    Raises ``Failed`` if the guest agent refused the command, and ``Unavailable`` for any other
    error.
    """
    try:
        message = json.loads(reply)
        if "return" in message:
            return dict(message["return"])
        error = str(message["error"])[:TEXT_MAX]
    except (KeyError, TypeError, ValueError, RecursionError):
        error = _INVALID
    raise Failed(error) if REFUSED in error else Unavailable(error)


def _directory(work: StartCommand | KillCommand) -> list[str]:
    """Return the VM's directory, which must be reachable before the action begins."""
    return [work["machine"]["directory"]]


ACTIONS = {"exec": Action(start, _directory), "exec-cancel": Action(kill, _directory)}
