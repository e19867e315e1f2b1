"""Runs the side effects of calls, such as leadership transfers and restart permits."""

import asyncio
from collections.abc import Awaitable, Callable

from oned.model.calls.effects import (
    AcceptClock,
    AllowRestart,
    Effect,
    JoinFederation,
    SendSnapshot,
    StepDown,
    TransferLeadership,
)
from oned.model.calls.failures import Code, action_error, lost, transient
from oned.raft.types import NO_SERVER, ServerId
from oned.transactions.database import ReplicatedDatabase
from oned.transactions.restart_permits import Restarts

LEADER_KNOWN_SECONDS = 3.0
"""How long to wait to hear from the new leader after stepping down."""

_POLL_SECONDS = 0.01


class PassToNewLeader(Exception):
    """This server stepped down without running the call. Forward it to the next leader."""


async def _join_without_port(_effect: JoinFederation) -> int:
    """Refuse to join a federation. This is the default of ``Effects.join``."""
    raise action_error("This server has no port for federation")


class Effects:
    """Runs side effects on this server.

    Attributes:
        join: joins a federation, and returns the zone's new ID. The federation's port sets it.
    """

    def __init__(self, database: ReplicatedDatabase, now: Callable[[], float]) -> None:
        self.join: Callable[[JoinFederation], Awaitable[int]] = _join_without_port
        self._now = now
        self._database = database
        self._restarts = Restarts()

    async def carry_out(self, effect: Effect) -> int | None:
        """Run a side effect that a call has requested.

        Returns:
            A value that replaces the call's answer: the new leader's ID after a transfer, or the
            zone's new ID after joining a federation. None for other effects.

        Raises:
            Failure: the effect failed, or its outcome is unknown.
            PassToNewLeader: this server has stepped down, and the next leader must answer the call.
        """
        match effect:
            case TransferLeadership(to, any_will_do):
                if not await self._database.transfer_leadership(to):
                    raise lost(f"server {to} did not take over in time", writes=True)
                return await self._new_leader(to, any_will_do=any_will_do)
            case StepDown(otherwise):
                if not await self._database.transfer_leadership():
                    raise transient(otherwise)
                raise PassToNewLeader
            case SendSnapshot(to):
                await self._database.reset_server(to)
            case AcceptClock():
                if not self._database.accept_clock():
                    raise action_error(
                        "Most servers have another time than the leader, and the zone goes by"
                        " theirs. Correct the leader's clock: see 'onezone check'"
                    )
            case JoinFederation():
                return await self.join(effect)
            case AllowRestart(server, unwell):
                reason = self._restarts.refusal(server, unwell, self._database.reign, self._now())
                if reason:
                    raise transient(
                        f"Server {server} has to wait with its restart: {reason}", Code.ACTION
                    )
        return None

    async def _new_leader(self, target: ServerId, *, any_will_do: bool) -> int:
        """Wait for the new leader after a transfer, and return its ID.

        Raises:
            Failure: no leader is known in time, or it is not ``target`` and ``any_will_do`` is
                False.
        """
        deadline = self._now() + LEADER_KNOWN_SECONDS + self._database.status().disk_delay
        while (leader := self._database.status().leader_id) == NO_SERVER:
            if self._now() >= deadline:
                text = "this server no longer leads, and does not know the new leader"
                raise lost(text, writes=True)
            # The database has no event for this; it happens once in a transfer.
            await asyncio.sleep(_POLL_SECONDS)
        if leader != target and not any_will_do:
            raise transient(
                f"Server {leader} leads now: it was elected before server {target} was", Code.ACTION
            )
        return leader
