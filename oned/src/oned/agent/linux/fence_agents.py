"""Runs a fence agent. It reads its options from standard input, since they include a password."""

from __future__ import annotations

import re
import shlex

from oned.agent.errors import Failed, NotInstalled
from oned.agent.facets.fence_agents import FenceAgents
from oned.agent.linux import programs
from oned.agent.protocol.checks import FenceDevice
from oned.agent.system import Lock

_LOG_TIME = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d+ ")
_STATUS_SECONDS = 30
_SECRET_MIN = 5
"""Options of at least this length are hidden in errors: any may be from a Kubernetes Secret."""
_IS_OFF = 2
"""The exit status with which an agent answers that the power is off."""


class _FenceAgents:
    async def power_off(
        self, agent: str, options: dict[str, str], seconds: int, lock: Lock
    ) -> None:
        """Run a fence agent until it reports that the power is off, for ``seconds`` at most.

        Raises ``Failed`` otherwise. The program keeps the lock for as long as it may act, even if
        its caller is killed.
        """
        await _run(agent, options, "off", seconds, lock)


async def is_powered_on(device: FenceDevice) -> bool:
    try:
        await _run(device["agent"], device["options"], "status", _STATUS_SECONDS, None)
    except programs.ProgramFailed as error:
        if error.status == _IS_OFF:
            return False
        raise
    return True


def find(agent: str) -> str:
    """Return a fence agent's path. Raise ``Failed`` if its name is invalid or it is missing."""
    if not re.fullmatch(r"fence_\w+", agent):
        raise Failed("FENCE_AGENT is not the name of a fence agent")
    try:
        return programs.find(agent)
    except Failed:
        command = programs.install_command("fence-agents ipmitool", "fence-agents-all")
        raise NotInstalled(f"{agent} is not installed. Run on each host: {command}") from None


async def _run(
    agent: str, options: dict[str, str], action: str, seconds: int, lock: Lock | None
) -> None:
    """Run a fence agent's ``action``, such as ``off``, for at most ``seconds``.

    If the agent fails or times out, raise ``ProgramFailed`` with secrets masked in the message. If
    ``lock`` is given, the program inherits it, and keeps running even if this process is killed.
    """
    # Agents strip one pair of quotes, which keeps a value's own quotes and blanks.
    lines = [f'{name}="{value}"\n' for name, value in options.items() if value]
    try:
        await programs.run(
            *("timeout", "--signal=KILL", str(seconds), "env", "PYTHONWARNINGS=ignore"),
            find(agent),
            text=f"{''.join(lines)}action={action}\n",
            lock=lock,
            outlives_agent=lock is not None,
        )
    except programs.ProgramFailed as error:
        message = censored(str(error), options) if error.status > 0 else "It did not finish"
        raise programs.ProgramFailed(f"{agent}: {message}", error.status) from None


def censored(message: str, options: dict[str, str]) -> str:
    """Return an error message with secret option values masked, and timestamps removed.

    This allows for the message's whitespace being collapsed, and its start being cut off.
    """
    others = (it for it in options.values() if len(it) >= _SECRET_MIN)
    for secret in filter(None, (options.get("password"), options.get("ip"), *others)):
        words = " ".join(secret.split())
        if len(message) >= programs.MESSAGE_CHARACTERS:
            ends = (words[at:] for at in range(len(words)) if message.startswith(words[at:]))
            message = message.removeprefix(next(ends, ""))
        for form in filter(None, (shlex.quote(words), repr(words), words)):
            message = message.replace(form, "***")
    return _LOG_TIME.sub("", message)


def facet() -> FenceAgents:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _FenceAgents()
