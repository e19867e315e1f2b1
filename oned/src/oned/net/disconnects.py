"""Cancels a request's read-only work when its HTTP client has disconnected.

A client that has closed its socket looks like one that has only half-closed it and still waits for
the response: both have sent a FIN. They differ once data arrives, which a closed socket answers
with a reset. So such a client gets a *disconnect probe*: the next byte of its response, ahead of
time. Every response begins with the same bytes, so a client that waits receives exactly what it
would have.

Slow requests are polled, because the event loop does not watch a socket after its FIN, or while
reading is paused. A quick request only costs an entry in a dictionary.
"""

import asyncio
import select
from collections.abc import Callable, Iterable, Iterator
from typing import Any, Protocol, Self

_POLL_SECONDS = 0.1

_RESPONSE_START = b"HTTP/1."

_RESERVE_BYTES = 16
"""How much of a streamed body is held back for probes."""

_GATHER_BYTES = 1024
"""Shorter pieces of a body are joined, so that the reserve costs a short body no extra write."""


class Connection(Protocol):
    """An HTTP protocol object, which writes its responses to ``transport``, or has None there."""

    transport: Any


class Disconnects:
    """Polls the connections of one server's reads.

    Args:
        on_cancel: called for each request that is cancelled.
    """

    def __init__(self, on_cancel: Callable[[], None]) -> None:
        self._on_cancel = on_cancel
        self._tasks: dict[_Watch, asyncio.Task[Any] | None] = {}
        self._is_polling = False

    def watch(
        self, connection: Connection, *, is_responding: bool = False, filler: bytes = b""
    ) -> _Watch:
        """Return a context manager that cancels the current task if the client disconnects.

        The block must change nothing, since it may end at any ``await``.

        Args:
            connection: the connection of the request that the current task serves.
            is_responding: the response's headers have been sent. If not, the block must not
                send them.
            filler: bytes that the client ignores at this point of the response. They are the probe
                of a block that runs after the headers, but sends nothing itself.
        """
        if not self._is_polling:
            self._is_polling = True
            asyncio.get_running_loop().call_later(_POLL_SECONDS, self._poll)
        return _Watch(self._tasks, connection, is_responding, filler)

    def _poll(self) -> None:
        """Cancel the tasks whose clients are gone, and poll again later if any are watched."""
        self._is_polling = bool(self._tasks)
        if self._is_polling:
            asyncio.get_running_loop().call_later(_POLL_SECONDS, self._poll)
        for watch, task in list(self._tasks.items()):
            if not watch.check_client() and task is not None:
                del self._tasks[watch]
                task.cancel()
                self._on_cancel()


class _Watch:
    """Context manager that lists the current task in ``tasks``, for its client to be polled."""

    _is_slow = False
    _is_probe_due = False
    _polls_since_fin = 0

    def __init__(
        self,
        tasks: dict[_Watch, asyncio.Task[Any] | None],
        connection: Connection,
        is_responding: bool,
        filler: bytes,
    ) -> None:
        self._tasks = tasks
        self._connection = connection
        self._is_responding = is_responding
        self._filler = filler

    def __enter__(self) -> Self:
        self._tasks[self] = asyncio.current_task()
        return self

    def __exit__(self, *_: object) -> None:
        self._tasks.pop(self, None)

    def check_client(self) -> bool:
        """Return False if the client is known to be gone, and close its connection.

        Otherwise return True.

        The first call only tests whether the transport is closing; later ones poll the socket. A
        client that has sent a FIN may still be waiting, so it is probed at doubling intervals.
        """
        transport = self._connection.transport
        if transport is None or transport.is_closing():
            return False
        if not self._is_slow:
            self._is_slow = True
            return True
        events = _socket_events(transport)
        if events & ~select.POLLRDHUP:
            transport.abort()
            return False
        if events:
            # Probe at doubling intervals: a relay, such as an SSH tunnel, accepts the first bytes.
            self._polls_since_fin += 1
            if self._polls_since_fin.bit_count() == 1:
                self._probe()
        return True

    def _probe(self) -> None:
        """Send the client one byte of its response early, to find out whether it is still there.

        If the headers have been sent, this sends the filler. Without one it only requests the
        probe, and ``with_probes`` yields the byte.
        """
        connection = self._connection
        if self._filler:
            connection.transport.write(self._filler)
            return
        if self._is_responding:
            self._is_probe_due = True
            return
        if not isinstance(connection.transport, _ProbedTransport):
            connection.transport = _ProbedTransport(connection)
        connection.transport.probe()

    def with_probes(self, pieces: Iterable[bytes]) -> Iterator[bytes]:
        """Yield the same bytes as ``pieces``, but hold a few back, and yield those as probes.

        A long computation, such as a dry run, may produce only empty pieces for a long time.
        """
        held = b""
        for piece in pieces:
            held += piece
            if len(held) >= _GATHER_BYTES:
                length = len(held) - _RESERVE_BYTES
            else:
                length = 1 if self._is_probe_due else 0
            self._is_probe_due = False
            ready = held[:length]
            held = held[length:]
            yield ready
        yield held


class _ProbedTransport:
    """Replaces a connection's transport until its next write, to omit what probes have sent."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._transport = connection.transport
        self._sent = 0

    def __getattr__(self, name: str) -> Any:
        return getattr(self._transport, name)

    def probe(self) -> None:
        """Send the next byte that all responses have in common, if one is left."""
        if byte := _RESPONSE_START[self._sent : self._sent + 1]:
            self._sent += 1
            self._transport.write(byte)

    def write(self, data: bytes) -> None:
        """Send the start of a response without the probed bytes, and restore the real transport."""
        assert data[: self._sent] == _RESPONSE_START[: self._sent]
        self._connection.transport = self._transport
        self._transport.write(data[self._sent :])

    def writelines(self, pieces: Iterable[bytes]) -> None:
        self.write(b"".join(pieces))


def _socket_events(transport: asyncio.BaseTransport) -> int:
    """Return 0 for an open connection, ``POLLRDHUP`` after a FIN, and other bits once it broke."""
    socket = transport.get_extra_info("socket")
    if socket is None or socket.fileno() < 0:
        return select.POLLHUP
    poller = select.poll()
    poller.register(socket.fileno(), select.POLLRDHUP)
    return sum(events for _, events in poller.poll(0))
