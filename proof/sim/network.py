"""The simulated network: connections between machines, and their faults.

A connection keeps its order, like TCP, unless a seed makes the network lossy. Then single Raft
messages are lost, duplicated and reordered, which Raft allows. Data that is sent over a cut
direction waits, and arrives stale once the cut heals, or is lost in a reset. A machine's kernel
acknowledges a knock even while its process is paused.
"""

import asyncio
import random
import zlib
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import aiohttp

from oned.net.tcp import TcpState
from proof.sim.loop import Agenda, Callback, Loop

CLIENTS = "clients"
"""The name of the clients' machine."""

GREETING_KINDS = frozenset((0, 1))
"""First bytes of Hello and Adopt: the frames that only a connection's own order protects."""

DEAD_SECONDS = 10.0
"""Both ends give a connection up on which one direction has been silent for so long."""


@dataclass(slots=True)
class Weather:
    """Network conditions: delays in seconds, and the probabilities of message faults."""

    delay: tuple[float, float] = (0.0002, 0.002)
    loss: float = 0.0
    double: float = 0.0
    overtake: float = 0.0


class Network:
    """All connections of a world.

    Attributes:
        local_weather: replaces ``weather`` on the links of these machines.
        dead: the machines that neither send nor answer a packet.
        is_proxied: a proxy acknowledges every knock, so only the election timeout reveals a cut.
    """

    def __init__(self, agenda: Agenda, chance: random.Random) -> None:
        self.agenda = agenda
        self.chance = chance
        self.weather = Weather()
        self.local_weather: dict[str, Weather] = {}
        self.cut: set[tuple[str, str]] = set()
        self.refused: set[tuple[str, str]] = set()
        self.dead: set[str] = set()
        self.is_proxied = False
        self.connections: list[Connection] = []
        self.messages = 0
        self.digest = 0
        self.on_frame: Callable[[str, str, bytes], None] = lambda _from, _to, _data: None
        self.on_send: Callable[[str, bytes], None] = lambda _from, _data: None

    def weather_between(self, one: str, other: str) -> Weather:
        return self.local_weather.get(one) or self.local_weather.get(other) or self.weather

    def delay(self, weather: Weather | None = None) -> float:
        low, high = (weather or self.weather).delay
        return low + (high - low) * self.chance.random()

    def passes(self, one: str, other: str) -> bool:
        """Whether a connection between the two can be made or used."""
        return not (self.drops(one, other) or self.drops(other, one))

    def drops(self, source: str, target: str) -> bool:
        return (source, target) in self.cut or source in self.dead or target in self.dead

    def revive(self, host: str) -> None:
        """Let a dead machine boot. It resets the connections that its peers still have."""
        if host in self.dead:
            self.dead.remove(host)
            self.reset(lambda c: host in (c.near.host, c.far.host))

    def connect(self, near: End, far: End) -> None:
        connection = Connection(self, near, far)
        near.connection = far.connection = connection
        near.heard_at = far.heard_at = self.agenda.now
        self.connections.append(connection)

    def set_cut(self, cut: set[tuple[str, str]]) -> None:
        """Cut exactly these directions; what waited in the others goes on its way."""
        healed, self.cut = self.cut - cut, cut
        for connection in list(self.connections):
            for end in (connection.near, connection.far):
                if (end.host, connection.other(end).host) in healed:
                    connection.release(end)

    def newest(self, one: str, other: str) -> Connection:
        """The connection between the two that was opened last."""
        return [c for c in self.connections if {c.near.host, c.far.host} == {one, other}][-1]

    def refuse(self, refused: set[tuple[str, str]]) -> None:
        """Refuse exactly these (source, target) connections, like a firewall that rejects.

        To the source, it looks as if the target's process had exited.
        """
        self.refused = refused
        self.reset(lambda c: (c.near.host, c.far.host) in refused)

    def reset(self, wanted: Callable[[Connection], bool]) -> None:
        """Break connections: what is on its way is lost, both ends notice soon."""
        for connection in list(self.connections):
            if wanted(connection):
                connection.break_off()

    def give_up_silent(self) -> None:
        """Close connections that are silent for too long, as WebSocket pings would."""
        now = self.agenda.now
        self.reset(
            lambda c: any(
                e.held_since is not None and now > e.held_since + DEAD_SECONDS
                for e in (c.near, c.far)
            )
        )


@dataclass(slots=True, eq=False)
class End:
    """One end of a connection: its host, its callbacks, and what its kernel knows.

    Attributes:
        round_trip: of the last knock that was acknowledged.
    """

    host: str
    loop: Loop
    deliver: Callable[[bytes], None]
    closed: Callable[..., None]
    connection: Connection | None = None
    arrives_at: float = 0.0
    held: deque[bytes] = field(default_factory=deque)
    held_since: float | None = None
    heard_at: float = 0.0
    received: int = 0
    is_owed: bool = False
    round_trip: float = 0.0

    def hear(self) -> None:
        self.heard_at = self.loop.agenda.now
        self.received += 1


class Connection:
    """Two ends; each direction has its own order and its own fate.

    Attributes:
        pause: seconds between two frames that had waited in a cut.
    """

    def __init__(self, network: Network, near: End, far: End) -> None:
        self.network, self.near, self.far = network, near, far
        self.open = True
        self.pause = 0.0

    def other(self, end: End) -> End:
        return self.far if end is self.near else self.near

    def send(self, end: End, data: bytes) -> None:
        """Put data on its way from ``end`` to the other."""
        network, to = self.network, self.other(end)
        if not self.open:
            return
        if network.drops(end.host, to.host):
            end.held.append(data)
            if end.held_since is None:
                end.held_since = network.agenda.now
            return
        weather, chance = network.weather_between(end.host, to.host), network.chance
        single = data[:1] and data[0] not in GREETING_KINDS
        copies = 1
        if single and (weather.loss or weather.double):
            drawn = chance.random()
            copies = 0 if drawn < weather.loss else 2 if drawn > 1 - weather.double else 1
        for _ in range(copies):
            when = network.agenda.now + network.delay(weather)
            if single and chance.random() < weather.overtake:
                when += 20 * network.delay(weather)
            else:
                when = to.arrives_at = max(when, to.arrives_at)
            network.agenda.at(when, to.loop, Callback(self._arrive, (end, data)))

    def _arrive(self, end: End, data: bytes) -> None:
        to = self.other(end)
        if not self.open:
            return
        if self.network.drops(end.host, to.host):
            end.held.append(data)
            if end.held_since is None:
                end.held_since = self.network.agenda.now
            return
        network = self.network
        network.messages += 1
        network.digest = zlib.crc32(data, network.digest)
        network.on_frame(end.host, to.host, data)
        to.hear()
        to.deliver(data)

    def knock(self, end: End) -> None:
        """Ask the other end's kernel for an acknowledgement."""
        network, to = self.network, self.other(end)
        end.is_owed = True
        if network.is_proxied:
            end.hear()
            end.is_owed = False
            return
        weather = network.weather_between(end.host, to.host)
        if network.drops(end.host, to.host) or network.chance.random() < weather.loss:
            return
        seconds = network.delay(weather) + network.delay(weather)

        def acknowledge() -> None:
            if not network.drops(to.host, end.host):
                end.hear()
                end.is_owed, end.round_trip = False, seconds

        network.agenda.at(network.agenda.now + seconds, end.loop, Callback(acknowledge))

    def release(self, end: End) -> None:
        held, end.held, end.held_since = end.held, deque(), None
        to = self.other(end)
        for data in held:
            to.arrives_at = max(to.arrives_at, self.network.agenda.now) + self.pause
            self.send(end, data)

    def refuse(self, end: End, code: int, reason: str) -> None:
        """Close with a reason, which arrives after what was sent before it."""
        network, to = self.network, self.other(end)

        def arrive() -> None:
            if self.open and not network.drops(end.host, to.host):
                to.closed(code, reason)
            self.break_off(told=(to,))

        network.agenda.at(to.arrives_at, to.loop, Callback(arrive))

    def break_off(self, *, told: tuple[End, ...] | None = None) -> None:
        """Nothing arrives any more; the ends in ``told`` (both when not given) learn of it."""
        if not self.open:
            return
        self.open = False
        self.network.connections.remove(self)
        for end in (self.near, self.far) if told is None else told:
            when = self.network.agenda.now + self.network.delay()
            self.network.agenda.at(when, end.loop, Callback(end.closed))


@dataclass(slots=True)
class _Message:
    """What a WebSocket's ``receive`` gives."""

    type: aiohttp.WSMsgType
    data: Any = b""
    extra: str = ""


class Socket:
    """One end of a peers' WebSocket, as ``oned.node.transport.links`` uses it."""

    def __init__(self, host: str, loop: Loop) -> None:
        self.end = End(host, loop, self._deliver, self._closed)
        self._arrived: deque[_Message] = deque()
        self._waiting: asyncio.Future[None] | None = None

    def _deliver(self, data: bytes) -> None:
        self._arrived.append(_Message(aiohttp.WSMsgType.BINARY, data))
        self._wake()

    def _closed(self, code: int = 0, reason: str = "") -> None:
        if code:
            self._arrived.append(_Message(aiohttp.WSMsgType.CLOSE, code, reason))
        self._arrived.append(_Message(aiohttp.WSMsgType.CLOSED))
        self._wake()

    def _wake(self) -> None:
        if self._waiting is not None and not self._waiting.done():
            self._waiting.set_result(None)

    async def receive(self) -> _Message:
        while not self._arrived:
            self._waiting = self.end.loop.create_future()
            await self._waiting
        return self._arrived.popleft()

    async def send_bytes(self, data: bytes) -> None:
        connection = self.end.connection
        assert connection is not None
        if not connection.open:
            raise ConnectionResetError("the connection is closed")
        connection.network.on_send(self.end.host, data)
        connection.send(self.end, data)

    async def pong(self) -> None:
        assert self.end.connection is not None
        self.end.connection.knock(self.end)

    def observe(self) -> TcpState | None:
        """Stands for ``oned.net.tcp.observe``."""
        end = self.end
        if end.connection is None or not end.connection.open:
            return None
        silence = (end.loop.agenda.now - end.heard_at) * end.loop.clock.rate
        return TcpState(end.received, silence, end.is_owed, end.round_trip, end.round_trip / 4)

    async def close(self, *, code: int = 0, message: bytes = b"") -> None:
        connection = self.end.connection
        if connection is not None and code:
            connection.refuse(self.end, code, message.decode())
        elif connection is not None:
            connection.break_off(told=(connection.other(self.end),))
        self._closed()  # as in aiohttp, who waits in ``receive`` at this end learns of it, too
