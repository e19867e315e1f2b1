"""Publishes OpenNebula's events, about API calls and objects' state changes, over ZeroMQ.

Subscribers name the topics that they want by prefix, so a message that nobody wants is never built.
They share a budget of connections and memory, and some are *evicted* (disconnected) when it is
exceeded.
"""

import asyncio
import socket
from base64 import b64encode
from collections.abc import Sequence

import structlog

from oned.api.channels import zmtp
from oned.api.channels.event_budget import Budget, without
from oned.api.logins.guesses import network_of
from oned.base.background import Supervisor, until_tick
from oned.config.publisher import Options
from oned.model.tables.row_changes import RowChange
from oned.net.accepted import AcceptedConnections, Ends
from oned.resources.hooks import call_events, state_events
from oned.resources.hooks.call_events import CallEvent
from oned.resources.hooks.state_events import SOURCES, StateEvent
from oned.transactions.changes import Changes
from oned.transactions.feed import Feed

REBIND_SECONDS = 1.0
"""Servers on one machine share the default port: when its holder stops, another one takes it."""
WAITING_MAX = 64 * 2**20
"""Characters of the events that wait to be sent. Further ones are dropped."""
SUBSCRIBERS_MAX = 10_000
"""Connections to the port. FireEdge opens one for each page that shows live updates."""
BUDGET_BYTES = 64 * 2**20
"""The memory limit for the subscriptions and the unsent messages of all subscribers."""

_RECEIVE_BYTES, _SEND_BYTES = 2048, 32 * 1024
"""The kernel's buffers of a connection, which would otherwise grow to megabytes."""
_LOG_SECONDS = 10.0
_SLICE_SECONDS = 0.005
_log = structlog.get_logger()


class Publisher:
    """The event port of one server."""

    def __init__(self, changes: Changes, feed: Feed, accepted: AcceptedConnections) -> None:
        self._accepted = accepted
        self._services = changes.services
        self._outbox = changes.outbox
        self._feed = feed
        self._options = changes.services.config.events.options
        self._prefixes: dict[str, set[zmtp.Subscriber]] = {}
        self._connections = Supervisor()
        self._waiting: asyncio.Queue[tuple[StateEvent | CallEvent, int]] = asyncio.Queue()
        self._waiting_size = 0
        self._budget = Budget(BUDGET_BYTES, SUBSCRIBERS_MAX, self._evicted)
        self._next_log = 0.0
        self._tasks = Supervisor()

    def start(self) -> None:
        """Start serving the event port in the background, if one is configured."""
        if self._options.port:
            self._tasks.keep("event port", self._serve)

    async def stop(self) -> None:
        """Close the event port, and disconnect all subscribers. Queued events are not sent."""
        await self._tasks.stop()

    def wants(self, method: str) -> bool:
        """Return True if any subscriber wants events about calls of this API method."""
        return call_events.has_event(method) and any(
            self._audience(call_events.topic(method, succeeded=succeeded))
            for succeeded in (True, False)
        )

    def called(self, event: CallEvent) -> None:
        """Queue the event of an API call for publishing, or drop it if the queue is full."""
        self._enqueue(event, len(event.info) + len(event.extra))

    def _applied(self, changes: Sequence[RowChange]) -> None:
        """Queue an event for each state change in rows that this server has just applied.

        On a follower, also queue a call event if a VM's change shows that its guest reported ready.
        """
        is_follower = not self._services.database.leads()
        for change in changes:
            source = SOURCES[change.table]
            oid = int(change.key or 0)
            before, after = (
                str(row["body"]) if row else "" for row in (change.before, change.after)
            )
            if event := state_events.detect(source, oid, before, after):
                self._enqueue(event, len(event.body))
            may_report = is_follower and source is state_events.VM
            if may_report and (report := call_events.ready_report(oid, before, after)):
                self.called(report)

    def _enqueue(self, event: StateEvent | CallEvent, size: int) -> None:
        """Queue an event of ``size`` characters, or drop it if ``WAITING_MAX`` is reached."""
        if self._waiting_size < WAITING_MAX:
            self._waiting_size += size
            self._waiting.put_nowait((event, size))

    def _audience(self, topic: str) -> set[zmtp.Subscriber]:
        """Return the subscribers that have subscribed to any prefix of ``topic``."""
        return {
            subscriber
            for end in range(len(topic) + 1)
            for subscriber in self._prefixes.get(topic[:end], ())
        }

    async def _serve(self) -> None:
        """Bind the event port, retrying until that succeeds, and publish until cancelled."""
        if isinstance(port := await self._bind(), str):
            log = _log.info if self._options == Options() else _log.warning
            log("waiting for the event port", port=self._options.port, reason=port)
            while isinstance(port := await self._bind(), str):  # noqa: ASYNC110
                await asyncio.sleep(until_tick(REBIND_SECONDS))
        try:
            await self._send_all()
        finally:
            port.close()
            await self._connections.stop()

    async def _bind(self) -> asyncio.Server | str:
        """Listen on the event port. Return the server, or the error's text if that fails."""
        try:
            resolved = await asyncio.get_running_loop().getaddrinfo(
                self._options.address, self._options.port, type=socket.SOCK_STREAM
            )
            family, address = min((info[0], str(info[4][0])) for info in resolved)  # IPv4 first
            if address == "::" and not socket.has_dualstack_ipv6():
                family = socket.AF_INET
                address = ""
            listening = socket.create_server(
                (address, self._options.port), family=family, dualstack_ipv6=address == "::"
            )
        except OSError as error:
            return str(error)
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _RECEIVE_BYTES)
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _SEND_BYTES)
        self._accepted.prepare(listening)
        return await asyncio.start_server(self._accept, sock=listening, limit=zmtp.FRAME_BYTES_MAX)

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Add a new connection to the budget as a subscriber, and start its task.

        If the client has already disconnected, the connection is only aborted.
        """
        if not (peer := writer.get_extra_info("peername")):  # The client has disconnected.
            writer.transport.abort()
            return
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        writer.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        writer.transport.set_write_buffer_limits(0)
        waiting_max = self._options.high_water_mark
        subscriber = zmtp.Subscriber(reader, writer, waiting_max, self._follow, self._budget)
        self._budget.join(subscriber, network_of(peer[0].removeprefix("::ffff:")))
        ends = self._accepted.add(writer.get_extra_info("socket"), peer)
        self._accepted.report()
        self._connections.spawn("event subscriber", self._serve_subscriber(subscriber, ends))

    async def _serve_subscriber(self, subscriber: zmtp.Subscriber, ends: Ends | None) -> None:
        """Serve a subscriber until it disconnects, and then record that for the peers."""
        try:
            await subscriber.serve()
        finally:
            self._accepted.remove(ends)

    def _evicted(self, address: str) -> None:
        """Count an evicted subscriber, and log a warning at most every ``_LOG_SECONDS``."""
        self._services.count_rejection("event_subscribers")
        if (now := self._services.sources.now()) >= self._next_log:
            self._next_log = now + _LOG_SECONDS
            _log.warning("the event port is full, so a subscriber is disconnected", address=address)

    def _follow(self, subscriber: zmtp.Subscriber, prefix: str, is_added: bool) -> None:
        """Add or remove a subscriber's topic prefix.

        The first subscription starts listening to row changes and calls, and removing the last one
        stops it.
        """
        was_wanted = bool(self._prefixes)
        if is_added:
            self._prefixes.setdefault(prefix, set()).add(subscriber)
        else:
            self._prefixes[prefix] = without(self._prefixes[prefix], subscriber)
            if not self._prefixes[prefix]:
                del self._prefixes[prefix]
        if bool(self._prefixes) != was_wanted:
            self._feed.subscribe(self._applied, SOURCES if self._prefixes else ())
            self._outbox.listener = self if self._prefixes else None

    async def _send_all(self) -> None:
        """Encode each queued event and pass it to its subscribers, until cancelled."""
        now = self._services.sources.now
        deadline = 0.0
        while True:
            event, size = await self._waiting.get()
            self._waiting_size -= size
            try:
                if topics := list(filter(self._audience, event.topics())):
                    message = b64encode(event.message(self._outbox.view()).encode())
                    for topic in topics:
                        encoded = zmtp.encode([topic.encode(), message])
                        for subscriber in self._audience(topic):
                            subscriber.send(encoded)
            except Exception:  # noqa: BLE001  # one bad event must not stop the publisher
                _log.exception("an event cannot be published")
            if now() > deadline:
                await asyncio.sleep(0)
                deadline = now() + _SLICE_SECONDS
