"""Sends requests to other members over the peer connection, and answers theirs.

Requests and replies are bytes here: ``oned.api.peer_calls`` gives them types. A call belongs to one
connection, and is never sent again, so it runs at most once. If its caller leaves or the connection
closes, a read is cancelled, and a write runs to its end.
"""

import asyncio
import itertools
from collections.abc import Awaitable, Callable

from oned.base.background import Supervisor
from oned.base.errors import OnedError
from oned.node.connections import Connections, is_bound
from oned.node.replica import Replica
from oned.node.transport.call_streams import CALLS_MAX, MESSAGE_BYTES, CallStream, MessageId
from oned.node.transport.codec import CallAck, CallCancel, CallChunk
from oned.node.transport.links import Link

DATA_BYTES = MESSAGE_BYTES - 1
"""The most data in a request or a reply."""

_READ = b"r"
_WRITE = b"w"
"""A request begins with one of these two bytes."""

_DECLINED = b""
"""The reply to a request that was not run."""

_POLL_SECONDS = 0.05
_UNACKNOWLEDGED_SECONDS = 0.25
"""Added to the round trip, this is enough for TCP to repeat a lost packet."""

_GRACE_SECONDS = 0.5


class NotRun(OnedError):
    """The peer has not run the call, and never will. The message completes "the peer ..."."""


class NoReply(OnedError):
    """The peer may have run the call. The message completes "the peer ..."."""


class _LinkCalls:
    """The calls in progress on one connection, by number.

    Attributes:
        replies: of this server's calls. The result is None if the connection closes.
        running: the peer's calls that run here, and whether each is a write.
        abandoned: those of ``running`` whose caller no longer waits for a reply.
    """

    def __init__(self, link: Link) -> None:
        self.stream = CallStream(link.send_reliably)
        self.replies: dict[int, asyncio.Future[bytes | None]] = {}
        self.running: dict[int, bool] = {}
        self.abandoned: set[int] = set()


class CallChannel:
    """Makes and serves the calls of one server.

    Attributes:
        answer: returns the reply to a request, of 1 to ``DATA_BYTES`` bytes. While it is None,
            requests are declined.
    """

    def __init__(self, replica: Replica, connections: Connections) -> None:
        self._replica = replica
        self._connections = connections
        self._by_link: dict[Link, _LinkCalls] = {}
        self._numbers = itertools.count()
        self._tasks = Supervisor()
        self.answer: Callable[[bytes], Awaitable[bytes]] | None = None

    async def call(
        self,
        name: str,
        request: bytes,
        *,
        writes: bool,
        seconds: float,
        is_replaced: Callable[[], bool],
    ) -> bytes:
        """Send a request to a member, and return its reply.

        Args:
            name: the member's name.
            request: at most ``DATA_BYTES``.
            writes: whether the peer must finish the call even if this caller leaves.
            seconds: the timeout.
            is_replaced: returns True once another server has taken over the peer's role. The wait
                then ends early if the request is still unsent, or the peer's machine is dead.

        Raises:
            NotRun, NoReply: there is no reply.
        """
        link = self._connections.link(name)
        if link is None or not self._is_member(link):
            raise NotRun("cannot be reached")
        calls = self._calls_of(link)
        if len(calls.replies) >= CALLS_MAX:
            raise NotRun("has too many calls in progress")
        number = next(self._numbers)
        request_id = MessageId(number, is_reply=False)
        message = (_WRITE if writes else _READ) + request
        reply: asyncio.Future[bytes | None] = asyncio.get_running_loop().create_future()
        calls.replies[number] = reply
        calls.stream.send(request_id, message)
        try:
            await _wait_for_reply(link, calls, request_id, seconds, is_replaced)
        finally:
            unsent_bytes = calls.stream.unsent_bytes(request_id)
            del calls.replies[number]
            calls.stream.discard(number, is_caller=True)
            if not reply.done() and unsent_bytes < len(message):
                link.send_reliably(CallCancel(number))
        if unsent_bytes:
            raise NotRun("cannot be reached")
        if not reply.done():
            raise NoReply("did not answer in time")
        if (data := reply.result()) is None:
            raise NoReply("was disconnected before it answered")
        if data == _DECLINED:
            raise NotRun("takes no calls from this server now")
        return data

    def received(self, link: Link, frame: CallChunk | CallAck | CallCancel) -> None:
        """Handle a frame: start or cancel a call of the peer, or deliver a reply.

        Raises:
            PeerError: the peer exceeds a limit.
        """
        calls = self._calls_of(link)
        if isinstance(frame, CallAck):
            calls.stream.receive_ack(frame)
        elif isinstance(frame, CallCancel):
            self._abandon(calls, frame.number)
        else:
            message = calls.stream.receive_chunk(frame)
            if not frame.is_reply:
                if message is not None:
                    self._start_answer(link, frame.number, message)
            elif (reply := calls.replies.get(frame.number)) is None or reply.done():
                calls.stream.discard(frame.number, is_caller=True)
            elif message is not None:
                reply.set_result(message)

    def link_closed(self, link: Link) -> None:
        """Fail this server's calls on a closed connection, and cancel the peer's reads."""
        if (calls := self._by_link.pop(link, None)) is None:
            return
        for reply in calls.replies.values():
            if not reply.done():
                reply.set_result(None)
        for number in list(calls.running):
            self._abandon(calls, number)

    async def stop_serving(self) -> None:
        """Decline further requests, wait briefly for the running ones, and cancel the rest."""
        self.answer = None
        await self._tasks.wait(_GRACE_SECONDS)
        await self._tasks.stop()

    def _calls_of(self, link: Link) -> _LinkCalls:
        """Return the state of a connection's calls, creating it on first use."""
        if link not in self._by_link:
            self._by_link[link] = _LinkCalls(link)
        return self._by_link[link]

    def _is_member(self, link: Link) -> bool:
        """Return True if the peer is a listed member, with its registered ID and disk."""
        member = self._replica.core.configuration.named(link.name)
        return member is not None and is_bound(link, member)

    def _start_answer(self, link: Link, number: int, message: bytes) -> None:
        """Start a task that answers a request, or decline the request."""
        calls = self._by_link[link]
        reply_id = MessageId(number, is_reply=True)
        answer = self.answer
        if answer is None or len(calls.running) >= CALLS_MAX or not self._is_member(link):
            calls.stream.send(reply_id, _DECLINED)
            return

        async def answer_and_reply() -> None:
            """Run the request, reply if the caller still waits, and unregister the call."""
            try:
                reply = await answer(message[1:])
                if number in calls.running and number not in calls.abandoned:
                    calls.stream.send(reply_id, reply)
            finally:
                calls.running.pop(number, None)
                calls.abandoned.discard(number)

        calls.running[number] = message.startswith(_WRITE)
        self._tasks.spawn("answer a peer", answer_and_reply(), key=(calls, number), peer=link.name)

    def _abandon(self, calls: _LinkCalls, number: int) -> None:
        """Drop the reply to a call whose caller has left, and cancel the call if it is a read."""
        calls.stream.discard(number, is_caller=False)
        is_running_write = calls.running.get(number, False)
        if is_running_write:
            calls.abandoned.add(number)
        else:
            calls.running.pop(number, None)
            self._tasks.cancel((calls, number))


async def _wait_for_reply(
    link: Link,
    calls: _LinkCalls,
    request_id: MessageId,
    seconds: float,
    is_replaced: Callable[[], bool],
) -> None:
    """Wait until a call's reply arrives, its connection closes, or ``seconds`` have passed.

    ``is_replaced`` returns True once another server has taken over the peer's role. From then on,
    the wait also ends if the request is not fully sent, or the peer's machine stops acknowledging
    TCP packets. A former leader that is alive still answers the calls that it has.
    """
    now = asyncio.get_running_loop().time
    deadline = now() + seconds
    reply = calls.replies[request_id.number]
    unanswered_probes = 0
    segments_received = 0
    while not reply.done() and now() < deadline:
        if is_replaced():
            if calls.stream.unsent_bytes(request_id):
                return
            if tcp := link.observe():
                # Count probes, not seconds: this server's own delay must not look like silence.
                is_unanswered = tcp.is_owed and tcp.received == segments_received
                unanswered_probes = unanswered_probes + 1 if is_unanswered else 0
                segments_received = tcp.received
                silence = min(tcp.silence, unanswered_probes * _POLL_SECONDS)
                if silence > _UNACKNOWLEDGED_SECONDS + tcp.answer_seconds:
                    return
            link.knock()
        await asyncio.wait([reply], timeout=min(_POLL_SECONDS, deadline - now()))
