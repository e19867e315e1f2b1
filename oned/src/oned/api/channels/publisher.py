"""Publishes OpenNebula's events over ZeroMQ.

The socket is an XPUB, which reports subscriptions. So an event that nobody wants is never built.
"""

from __future__ import annotations

import asyncio
import socket
from base64 import b64encode
from collections.abc import Sequence

import structlog
import zmq
import zmq.asyncio

from oned.config.publisher import Options
from oned.model.tables.row_changes import RowChange
from oned.resources.hooks import call_events, state_events
from oned.resources.hooks.call_events import CallEvent
from oned.resources.hooks.state_events import SOURCES, StateEvent
from oned.transactions.changes import Changes
from oned.transactions.feed import Feed

REBIND_SECONDS = 1.0
"""Servers on one machine share the default port: when its holder stops, another one takes it."""
WAITING_MAX = 64 * 2**20
"""Characters of the events that wait to be sent. Further ones are dropped."""

_SUBSCRIPTION_BYTES_MAX = 1024
_SLICE_SECONDS = 0.005
_SUBSCRIBE, _UNSUBSCRIBE = b"\x01", b"\x00"
_log = structlog.get_logger()


class Publisher:
    """The event port of one server."""

    def __init__(self, changes: Changes, feed: Feed) -> None:
        self._services, self._outbox, self._feed = changes.services, changes.outbox, feed
        self._options = changes.services.config.events.options
        self._prefixes: set[str] = set()
        self._waiting: asyncio.Queue[tuple[StateEvent | CallEvent, int]] = asyncio.Queue()
        self._waiting_size = 0
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        if self._options.port:
            self._task = asyncio.create_task(self._serve())

    async def stop(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])

    def wants(self, method: str) -> bool:
        return call_events.has_event(method) and any(
            self._is_wanted(call_events.topic(method, succeeded=each)) for each in (True, False)
        )

    def called(self, event: CallEvent) -> None:
        self._enqueue(event, len(event.info))

    def _applied(self, changes: Sequence[RowChange]) -> None:
        is_follower = not self._services.database.leads()
        for change in changes:
            source, oid = SOURCES[change.table], int(change.key or 0)
            before, after = (str(it["body"]) if it else "" for it in (change.before, change.after))
            if event := state_events.detect(source, oid, before, after):
                self._enqueue(event, len(event.body))
            may_report = is_follower and source is state_events.VM
            if may_report and (report := call_events.ready_report(oid, before, after)):
                self.called(report)

    def _enqueue(self, event: StateEvent | CallEvent, size: int) -> None:
        if self._waiting_size < WAITING_MAX:
            self._waiting_size += size
            self._waiting.put_nowait((event, size))

    def _is_wanted(self, topic: str) -> bool:
        return any(topic[:end] in self._prefixes for end in range(len(topic) + 1))

    async def _serve(self) -> None:
        with zmq.asyncio.Context() as context, context.socket(zmq.XPUB) as port:
            port.setsockopt(zmq.LINGER, 0)
            port.setsockopt(zmq.SNDHWM, self._options.high_water_mark)
            port.setsockopt(zmq.MAXMSGSIZE, _SUBSCRIPTION_BYTES_MAX)
            port.setsockopt(zmq.TCP_KEEPALIVE, 1)
            if error := await self._bind(port):
                log = _log.info if self._options == Options() else _log.warning
                log("waiting for the event port", port=self._options.port, reason=error)
                while await self._bind(port):  # noqa: ASYNC110
                    await asyncio.sleep(REBIND_SECONDS)
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._follow_subscriptions(port))
                tasks.create_task(self._send_all(port))

    async def _bind(self, port: zmq.asyncio.Socket) -> str:
        """Try to listen. Return the error, if any."""
        try:
            found = await asyncio.get_running_loop().getaddrinfo(
                self._options.address, self._options.port, type=socket.SOCK_STREAM
            )
            family, address = min((each[0], str(each[4][0])) for each in found)  # IPv4 first
            port.setsockopt(zmq.IPV6, family == socket.AF_INET6)
            port.bind(f"tcp://{f'[{address}]' if ':' in address else address}:{self._options.port}")
        except (OSError, zmq.ZMQError) as error:
            return str(error)
        return ""

    async def _follow_subscriptions(self, port: zmq.asyncio.Socket) -> None:
        while True:
            message = await port.recv()
            kind, prefix = message[:1], message[1:].decode("latin-1")
            if kind == _SUBSCRIBE:
                self._prefixes.add(prefix)
            elif kind == _UNSUBSCRIBE:  # by the last subscriber of this prefix
                self._prefixes.discard(prefix)
            self._feed.subscribe(self._applied, SOURCES if self._prefixes else ())
            self._outbox.listener = self if self._prefixes else None
            await asyncio.sleep(0)

    async def _send_all(self, port: zmq.asyncio.Socket) -> None:
        now, deadline = self._services.sources.now, 0.0
        while True:
            event, size = await self._waiting.get()
            self._waiting_size -= size
            try:
                if topics := list(filter(self._is_wanted, event.topics())):
                    message = b64encode(event.message(self._outbox.view()).encode())
                    for topic in topics:
                        await port.send_multipart([topic.encode(), message])
            except Exception:  # noqa: BLE001  # one bad event must not stop the publisher
                _log.exception("an event cannot be published")
            if now() > deadline:
                await asyncio.sleep(0)
                deadline = now() + _SLICE_SECONDS
