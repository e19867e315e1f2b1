"""Keeps the leader's last rule set loaded, so that the leader need not send it again."""

from __future__ import annotations

import asyncio
from contextlib import suppress

from oned.agent.errors import AgentError
from oned.agent.execution.leader_token import LeaderToken
from oned.agent.network import firewall
from oned.agent.protocol import Result
from oned.agent.protocol.rulesets import CHECK_SECONDS, Enforce
from oned.agent.system import System


class RuleKeeper:
    """Enforces one connection's newest rule set again every ``CHECK_SECONDS``, until that fails.

    Attributes:
        serial: of that rule set. None without one, and after a failure: the leader then sends the
            rule set again, and so learns the reason.
    """

    def __init__(self, system: System, leader: LeaderToken) -> None:
        self.serial: int | None = None
        self._system = system
        self._leader = leader
        self._newest: Enforce | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._check: asyncio.Task[None] | None = None

    async def enforce(self, query: Enforce) -> Result:
        """Load a rule set as ``firewall.enforce`` does, and keep it loaded if it is the newest."""
        if self._newest is None or self._newest["serial"] <= query["serial"]:
            self._newest = query
        is_loaded = False
        try:
            result = await firewall.enforce(self._system, self._leader, query)
            is_loaded = result["outcome"] == "done"
        finally:
            if query is self._newest:
                self._follow(query, is_loaded=is_loaded)
        return result

    def _follow(self, query: Enforce, *, is_loaded: bool) -> None:
        """Note the outcome for the newest rule set, and schedule its next check if it needs one."""
        self.serial = query["serial"] if is_loaded else None
        if self._timer:
            self._timer.cancel()
        if is_loaded and query["ruleset"]["ports"]:
            self._timer = asyncio.get_running_loop().call_later(CHECK_SECONDS, self._begin_check)

    def _begin_check(self) -> None:
        self._check = asyncio.create_task(self._enforce_again())

    async def _enforce_again(self) -> None:
        assert self._newest is not None
        with suppress(AgentError, OSError):
            await self.enforce(self._newest)
