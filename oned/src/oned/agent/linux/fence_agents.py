"""Runs a fence agent. It reads its options from standard input, since they include a password."""

from __future__ import annotations

import re

from oned.agent.errors import Failed
from oned.agent.facets.fence_agents import FenceAgents
from oned.agent.linux import programs
from oned.agent.system import Lock

_LOG_TIME = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d+ ")


class _FenceAgents:
    async def power_off(
        self, agent: str, options: dict[str, str], seconds: int, lock: Lock
    ) -> None:
        try:
            path = programs.find(agent)
        except Failed:
            command = programs.install_command("fence-agents ipmitool", "fence-agents-all")
            raise Failed(f"{agent} is not installed. Run on each host: {command}") from None
        # Agents strip one pair of quotes, which keeps a value's own quotes and blanks.
        lines = [f'{name}="{value}"\n' for name, value in options.items() if value]
        try:
            await programs.run(
                *("timeout", "--signal=KILL", str(seconds), "env", "PYTHONWARNINGS=ignore", path),
                text="".join(lines) + "action=off\n",
                lock=lock,
                outlives_agent=True,
            )
        except programs.ProgramFailed as error:
            message = _LOG_TIME.sub("", str(error)) if error.status > 0 else "It did not finish"
            for secret in filter(None, map(options.get, ("password", "ip"))):
                message = message.replace(secret, "***")
            raise Failed(f"{agent}: {message}") from None


def facet() -> FenceAgents:
    return _FenceAgents()
