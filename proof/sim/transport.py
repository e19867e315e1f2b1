"""The shipped peers and calls over simulated connections.

``SimPeers`` is ``oned.node.transport.peers.Peers`` without the sockets: dialing, greeting,
links and frames are the shipped ones. ``Session`` stands where the API's forwarder has aiohttp's
client.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Protocol, override

import aiohttp
from multidict import CIMultiDict

from oned.api import attempts
from oned.api.forwarding import CONNECT_TIMEOUT_SECONDS, HOPS_HEADER, TERM_HEADER, Forwarder
from oned.api.steps.request import Envelope
from oned.base.background import Supervisor
from oned.base.errors import PeerError
from oned.model.calls import replies
from oned.net.tcp import TcpState
from oned.node import Node
from oned.node.transport.codec import Remembered
from oned.node.transport.links import Link
from oned.node.transport.peers import CONNECT_SECONDS, PeerEvents, Peers
from oned.resources.accounts import receipts
from oned.transactions.fair_scheduling import Account, Work
from proof.sim.loop import Loop
from proof.sim.network import Socket

MORE, LAST = b"\x00", b"\x01"
"""First byte of what is sent in order: more to come, or an end (of a stream, with an error)."""

BLOCK_BYTES = 512
BLOCK_SECONDS = 0.003
STREAM_SECONDS = 30.0


class Dialer(Protocol):
    """The near end of connections: a server or a client."""

    async def open(
        self,
        address: str,
        accept: Callable[[Server, Socket], Awaitable[Any]],
        connect_seconds: float,
    ) -> Socket: ...


class Server(Dialer, Protocol):
    """A machine that also accepts connections."""

    name: str
    loop: Loop
    listening: bool
    node: Node | None
    peers: SimPeers | None

    async def answer(self, envelope: Envelope) -> bytes: ...


class SimLink(Link):
    """A link whose kernel is simulated."""

    def __init__(self, name: str, socket: Socket, remembered: Remembered | None = None) -> None:
        super().__init__(name, socket, remembered)  # type: ignore[arg-type]
        self._observe = socket.observe

    @override
    def observe(self) -> TcpState | None:
        return self._observe()


class SimPeers(Peers):
    """The peers of one machine's process."""

    def __init__(self, machine: Server, events: PeerEvents, zone_uuid: str) -> None:
        self._machine = machine
        self._now = machine.loop.time
        self._name = machine.name
        self._events = events
        self.zone_uuid = zone_uuid
        self._links: dict[str, list[Link]] = {}
        self._wanted = set()
        self._dialers = Supervisor()
        self._tasks = Supervisor()
        self._refusals: dict[str, tuple[str, float]] = {}
        self._redialed_at = float("-inf")
        self._lost = {}
        self._runner = self._listener = None

    async def start(self) -> None:
        self._machine.listening = True
        self._tasks.keep("watch of the leader", self._watch_leader)

    async def stop(self) -> None:
        self._machine.listening = False
        await super().stop()

    async def _connect(self, name: str, address: str) -> bool:
        remembered = self._events.remembers(name)
        socket = await self._machine.open(address, self._accepted_by(), CONNECT_SECONDS)
        return await self._serve_link(SimLink(name, socket, remembered))

    def _accepted_by(self) -> Callable[[Server, Socket], Awaitable[Any]]:
        name = self._name

        async def accept(far: Server, socket: Socket) -> None:
            assert far.peers is not None
            link = SimLink(name, socket, far.peers._events.remembers(name))
            await far.peers._serve_link(link)

        return accept

    async def send_snapshot(
        self, name: str, address: str, path: Path, checksum: str, headers: Mapping[str, str]
    ) -> int:
        try:
            async with asyncio.timeout(STREAM_SECONDS):
                return await self._stream(address, path.read_bytes(), checksum, headers)  # noqa: ASYNC240
        except (OSError, TimeoutError, ValueError) as error:
            raise PeerError(f"the snapshot stream to {name} broke: {error!r}") from error

    async def _stream(
        self, address: str, content: bytes, checksum: str, headers: Mapping[str, str]
    ) -> int:
        sender = self._name

        async def take(far: Server, socket: Socket) -> None:
            assert far.node is not None
            try:
                offset = far.node.peer_events.snapshot_offset(sender, checksum)
                await socket.send_bytes(MORE + str(offset).encode())
                index = await far.node.peer_events.snapshot_received(
                    sender, {**headers, "checksum": checksum}, offset, _blocks(socket)
                )
                await socket.send_bytes(MORE + str(index).encode())
            except (PeerError, ValueError) as error:
                await socket.send_bytes(LAST + str(error).encode())

        socket = await self._machine.open(address, take, CONNECT_SECONDS)
        try:
            offset = int(await _said(socket))
            for start in range(offset, len(content), BLOCK_BYTES):
                await socket.send_bytes(MORE + content[start : start + BLOCK_BYTES])
                await asyncio.sleep(BLOCK_SECONDS)
            await socket.send_bytes(LAST)
            return int(await _said(socket))
        finally:
            await socket.close()


async def _blocks(socket: Socket) -> AsyncIterator[bytes]:
    while True:
        message = await socket.receive()
        if message.type is not aiohttp.WSMsgType.BINARY:
            raise ConnectionResetError("the stream broke")
        if message.data[:1] == LAST:
            return
        yield message.data[1:]


async def _said(socket: Socket) -> str:
    """Receive the other end's next message.

    Raises:
        PeerError: it is a refusal.
        ConnectionResetError: the connection was closed.
    """
    message = await socket.receive()
    if message.type is not aiohttp.WSMsgType.BINARY:
        raise ConnectionResetError("the stream broke")
    if message.data[:1] == LAST:
        raise PeerError(message.data[1:].decode())
    return str(message.data[1:].decode())


@dataclass(frozen=True, slots=True)
class Response:
    """The parts of aiohttp's response that are used."""

    status: int
    body: bytes
    headers: CIMultiDict[str] = field(default_factory=CIMultiDict)

    async def read(self) -> bytes:
        return self.body


class Session:
    """In the place of ``aiohttp.ClientSession``: calls to machines by their endpoint."""

    def __init__(self, machine: Dialer, total_seconds: float) -> None:
        self._machine = machine
        self._total_seconds = total_seconds

    @asynccontextmanager
    async def post(
        self, endpoint: str, *, data: bytes, headers: Mapping[str, str], **_: Any
    ) -> AsyncIterator[Response]:
        """One call.

        Raises:
            aiohttp.ClientConnectorError: no connection was made.
            aiohttp.ServerDisconnectedError: it ended without an answer.
            TimeoutError: there was none in time.
        """
        async with asyncio.timeout(self._total_seconds):
            yield await self._exchange(endpoint, data, headers)

    async def _exchange(self, endpoint: str, data: bytes, headers: Mapping[str, str]) -> Response:
        envelope = Envelope(
            data,
            Work(Account()),
            hops=int(headers.get(HOPS_HEADER, "0")),
            linearizable=headers.get("X-One-Consistency") == "linearizable",
            key=headers.get(receipts.HEADER),
            term=int(headers.get(TERM_HEADER, "0")),
        )
        answered = CIMultiDict[str]()

        async def serve(far: Server, socket: Socket) -> None:
            await socket.receive()
            answer = await far.answer(envelope)
            answered.extend(replies.headers_of(answer))
            await socket.send_bytes(MORE + answer)

        # As ``attempts.Connector`` does for a forwarded call.
        attempt = attempts._current.get() or attempts.Attempt(bool)
        attempt.is_unsent = True
        try:
            socket = await self._machine.open(endpoint, serve, CONNECT_TIMEOUT_SECONDS)
        except TimeoutError:
            raise aiohttp.ConnectionTimeoutError from None
        except OSError as error:
            raise aiohttp.ClientConnectorError(None, error) from None  # type: ignore[arg-type]
        attempt.is_unsent = False
        try:
            await socket.send_bytes(MORE + data)
            message = await socket.receive()
        finally:
            await socket.close()
        if message.type is not aiohttp.WSMsgType.BINARY:
            raise aiohttp.ServerDisconnectedError
        return Response(200, message.data[1:], answered)

    async def close(self) -> None:
        pass


class SimForwarder(Forwarder):
    """The shipped forwarder on a simulated session."""

    def __init__(self, machine: Server) -> None:
        super().__init__()
        total = self._timeout.total
        assert total is not None
        self._session = Session(machine, total)  # type: ignore[assignment]

    def _client(self) -> aiohttp.ClientSession:
        assert self._session is not None
        return self._session

    async def close(self) -> None:
        with contextlib.suppress(AttributeError):
            self._session = None
