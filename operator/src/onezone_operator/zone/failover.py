"""Repeats a call at a zone's next leader, for the operator and the kubectl plugin.

A write gets a random idempotency key if the leader's status report, which was read before the call,
says that the zone keeps receipts. Without a key it is repeated only if it has certainly not run.
"""

import asyncio
import secrets
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from typing import Any

from onezone_operator.background import first
from onezone_operator.errors import ZoneBusy, ZoneError, ZoneRefused
from onezone_operator.models.observed import ServerReport

REPEAT_SECONDS = 60.0
"""No attempt begins later than this after the first. A receipt is safe for twice as long."""

ELECTION_SECONDS = 10.0
"""How long a failed call waits for a new leader."""

SILENCE_SECONDS = 1.0
"""After this long without an answer, the other servers are asked whether they lead."""

_POLL_SECONDS = 0.5
_AUTHENTICATION = 0x0100
_TRANSFER = "one.zone.transferleader"
"""It changes the leader itself, and leaves no receipt."""

type Send = Callable[[str, str], Awaitable[Any]]
"""Sends the call to the named server, with a key or "". Raises ``ZoneError``."""

type Read = Callable[[str], Awaitable[ServerReport | None]]
"""Returns the named server's status report, or None."""


class Failover:
    """A zone's leader, as far as the calls of one reconciliation or command have followed it.

    Args:
        leader: its status report.
        servers: the names of the zone's servers.
    """

    def __init__(self, leader: ServerReport, servers: Iterable[str]) -> None:
        self._leader = leader
        self._servers = tuple(servers)

    async def call(self, method: str, send: Send, read: Read) -> Any:
        """Return the result of ``send`` at the leader, or at its successor after a failover.

        Raises:
            ZoneError: the call failed. After an attempt that may have run, this is ``ZoneRefused``
                only as the true answer, and never ``ZoneBusy``.
        """
        if method == _TRANSFER:
            return await send(self._leader.name, "")
        writes = not method.rpartition(".")[2].startswith("info")
        key = secrets.token_hex(16) if writes and self._leader.keeps_receipts else ""
        is_repeatable = bool(key) or not writes
        now = asyncio.get_running_loop().time
        deadline = now() + REPEAT_SECONDS
        lost: ZoneError | None = None
        while True:
            leader = self._leader
            try:
                attempt = send(leader.name, key)
                return await (self._watch(attempt, leader, read) if is_repeatable else attempt)
            except ZoneRefused as refusal:
                if lost and refusal.code == _AUTHENTICATION:  # No receipt was looked for.
                    raise lost from refusal
                raise
            except ZoneError as error:
                has_not_run = isinstance(error, ZoneBusy)
                if writes and not has_not_run:
                    lost = error
                if (is_repeatable or has_not_run) and self._leader is leader:
                    await self._await_election(leader, read)
                if self._leader is leader or now() >= deadline or (lost and not is_repeatable):
                    raise lost or error from None

    async def _watch(self, attempt: Awaitable[Any], leader: ServerReport, read: Read) -> Any:
        """Return the attempt's result, or raise ``ZoneError`` once ``leader`` has a successor."""

        async def replaced() -> None:
            await asyncio.sleep(SILENCE_SECONDS)
            await self._find_leader(read, self._others(leader), leader.term + 1)
            raise ZoneError(f"{leader.name} was replaced as the leader before it answered")

        return await (first(attempt, replaced()) if self._others(leader) else attempt)

    async def _await_election(self, leader: ServerReport, read: Read) -> None:
        """Wait until there is a new leader, ``leader`` says that it still leads, or time is up."""
        if self._others(leader):
            with suppress(TimeoutError):
                async with asyncio.timeout(ELECTION_SECONDS):
                    await self._find_leader(read, self._servers, leader.term)

    async def _find_leader(self, read: Read, names: Iterable[str], term: int) -> None:
        """Wait until one of these servers leads in ``term`` or later. Follow it if it is new."""

        async def poll(name: str) -> ServerReport:
            while True:
                report = await read(name)
                if (
                    report is not None
                    and report.state == "leader"
                    and report.serving
                    and report.term >= term
                    # Another zone's server may have got the pod's IP address.
                    and report.zone_uuid == self._leader.zone_uuid
                    and report.history == self._leader.history
                ):
                    return report
                await asyncio.sleep(_POLL_SECONDS)

        found = await first(*map(poll, names))
        if found.term > self._leader.term:
            self._leader = found

    def _others(self, leader: ServerReport) -> list[str]:
        return [name for name in self._servers if name != leader.name]
