"""Ends the connections that clients still have to a former holder of the floating IP.

Each server reports its connections to its peers as it accepts them. A leader tickles those whose
address has appeared on its own machine, whichever hook has put it there.
"""

import asyncio
from typing import cast

import structlog

from oned.base.background import Supervisor, until_tick
from oned.leader_hooks import tickles
from oned.leader_hooks.orphans import Orphans
from oned.leader_hooks.runner import HookRunner
from oned.net.accepted import AcceptedConnections, Ends
from oned.node import Node
from oned.node.transport.codec import ClientConnections

ROUND_SECONDS = 0.1

_log = structlog.get_logger()


class ConnectionResets:
    """Reports this server's connections, and tickles those of former leaders.

    Without a leader hook, or with ``kubernetes``, no address moves between the servers' machines,
    and nothing is reported.
    """

    def __init__(self, node: Node, hooks: HookRunner, accepted: AcceptedConnections) -> None:
        self._node = node
        self._accepted = accepted
        self._orphans = Orphans()
        self._has_work = asyncio.Event()
        self._is_logged = False
        self._tasks = Supervisor()
        node.clients.deliver = self._received
        if hooks.addresses is not None and not hooks.writes_route:
            accepted.track(
                {floating.address.ip.packed for floating in hooks.addresses}, self._opened
            )

    def start(self) -> None:
        """Start reporting and tickling in the background."""
        self._tasks.keep("connection reports", self._report)

    async def stop(self) -> None:
        await self._tasks.stop()

    def leading(self) -> None:
        """Start tickling, until this server no longer leads."""
        self._orphans.begin_again()
        self._is_logged = False
        self._tasks.cancel("tickles")
        self._start_tickling()

    def _start_tickling(self) -> None:
        """Start the task that tickles, if this server leads and the task is not running."""
        if self._node.core.is_leading and "tickles" not in self._tasks:
            self._tasks.keep("tickles", self._tickle, key="tickles")

    def _opened(self, connections: list[Ends]) -> None:
        """Tell the peers of new connections at once."""
        self._node.clients.send(ClientConnections(tuple(connections)), self._accepted.listed)
        self._has_work.set()

    def _received(self, peer: str, frame: ClientConnections) -> None:
        """Record a change of a peer's connections."""
        opened, closed, answering = cast(
            "tuple[tuple[Ends, ...], ...]", (frame.opened, frame.closed, frame.answering)
        )
        self._orphans.add(peer, opened)
        self._orphans.remove(peer, closed)
        self._orphans.spare(peer, answering, asyncio.get_running_loop().time())
        self._start_tickling()

    async def _report(self) -> None:
        """Tell the peers of closed connections, and of the calls that a former leader answers."""
        accepted = self._accepted
        while True:
            if accepted.is_empty:
                self._has_work.clear()
                await self._has_work.wait()
            await asyncio.sleep(until_tick(ROUND_SECONDS))
            closed = accepted.take_closed(asyncio.get_running_loop().time())
            listed = () if self._node.leads() else accepted.listed.items()
            answering = tuple(ends for ends, is_answering in listed if is_answering())
            change = ClientConnections(closed=tuple(closed), answering=answering)
            self._node.clients.send(change, accepted.listed)

    async def _tickle(self) -> None:
        """Tickle the orphans that are due, while this server leads and any may remain."""
        while self._node.core.is_leading and (addresses := self._orphans.addresses):
            held = await asyncio.to_thread(tickles.held, addresses)
            due = self._orphans.take_due(held, asyncio.get_running_loop().time())
            if due := [ends for ends in due if ends not in self._accepted.listed]:
                await self._send(due)
            await asyncio.sleep(ROUND_SECONDS)

    async def _send(self, connections: list[Ends]) -> None:
        """Send tickles, and log the first outcome of each term."""
        try:
            await asyncio.to_thread(tickles.send, connections)
        except OSError as error:
            if not self._is_logged:
                _log.warning(
                    "the former leader's clients may hang: resetting them needs CAP_NET_RAW",
                    error=error.strerror,
                )
        else:
            if not self._is_logged:
                _log.info("resetting the former leader's connections", count=len(connections))
        self._is_logged = True
