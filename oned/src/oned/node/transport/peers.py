"""Listens on the peer port, keeps connections to all members, and exchanges frames.

Losing a frame is normal, and raises no error in the node. A peer is identified by the name in its
certificate. The node decides which server ID that name may use.
"""

import asyncio
import contextlib
import errno
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Protocol
from urllib.parse import urlsplit

import aiohttp
import structlog
from aiohttp import web

from oned.agent.backoff import Backoff
from oned.base.background import Supervisor
from oned.base.clock_and_rng import SYSTEM, Sources
from oned.base.errors import PeerError, describe
from oned.net import pki, tls
from oned.net.listener import Listener
from oned.net.pki.validation import reissue_advice
from oned.net.resolver import SERVERS, is_address
from oned.node.transport import codec, silence, snapshot_streams
from oned.node.transport.codec import Frame, Hello, Remembered
from oned.node.transport.links import Link
from oned.node.transport.sockets import AcceptedSocket, PeerConnector, authenticate
from oned.raft.timing import Options

CONNECT_SECONDS = 2.0
REDIAL_SECONDS = (0.05, 1.0)
"""The first and the longest pause between attempts to connect to a member. It doubles each time."""

IDLE_SECONDS = 10.0
"""After this much silence, a WebSocket ping checks whether the connection is dead."""

LINKS_A_PEER = 4
"""The most connections per peer. Beyond this, the oldest is closed.

Each end opens one. Others are stale ones that the peer has lost.
"""

CONNECTIONS = 512
CONNECTIONS_BY_ADDRESS = 128
"""High, because a whole zone may share one address. Unauthenticated connections are evicted."""

REFUSALS_KNOWN = 100
REFUSED_AGAIN_SECONDS = 600.0
"""The interval before a refusal is logged again. ``REFUSALS_KNOWN`` peers are tracked."""

_SILENT = "timed out: its machine is down, or a firewall or a wrong MTU drops packets"

_log = structlog.get_logger()


class Untold(PeerError):
    """A refusal that is sent without a final handshake.

    From that handshake, the peer might wrongly conclude that its zone was rebuilt.
    """


class PeerEvents(snapshot_streams.SnapshotEvents, Protocol):
    """Callbacks of the peer port. All are called on the event loop."""

    def hello(self, name: str) -> Hello:
        """Return this server's handshake for a peer."""
        ...

    def remembers(self, name: str) -> Remembered | None:
        """Return the highest log position that a peer has acknowledged; None if unknown."""
        ...

    def is_listed(self, name: str) -> bool:
        """Whether to send this peer a handshake before it has proved its membership."""
        ...

    def link_opened(self, link: Link) -> None:
        """Handle a peer's first or updated handshake.

        Raises:
            PeerError: the peer is refused.
        """
        ...

    def link_closed(self, link: Link) -> None:
        """Handle the end of a connection, even one that never completed its handshake."""

    def peer_gone(self, name: str) -> None:
        """Handle a peer whose machine refuses connections, or acknowledges nothing."""
        ...

    def leader(self) -> str | None:
        """Return the name of the leader that this server follows, if any."""
        ...

    def timers(self) -> Options:
        """Return Raft's timing options, such as the heartbeat interval and election timeout."""

    def frame_received(self, link: Link, frame: Frame) -> None:
        """Handle a frame other than a handshake, from a peer whose handshake has arrived."""


class Peers:
    """The port and the connections of one server.

    Args:
        directory: holds ``ca.crt`` and this server's certificate and key.
        name: this server's name.
        events: the node.
        sources: the clock.
    """

    def __init__(
        self,
        *,
        directory: Path,
        name: str,
        host: str,
        port: int,
        events: PeerEvents,
        sources: Sources = SYSTEM,
    ) -> None:
        self._now = sources.now
        self._name = name
        self._host = host
        self._port = port
        self._events = events
        files = (pki.AUTHORITY_CERTIFICATE, f"{name}.crt", f"{name}.key")
        self.zone_uuid = pki.identity(directory / f"{name}.crt").zone_uuid
        self.certificates = tls.Certificates(
            "peer",
            tuple(directory / file for file in files),
            lambda: tls.load_peer(directory, name, self.zone_uuid),
        )
        self._links: dict[str, list[Link]] = {}
        self._stopping = False
        self._wanted: set[tuple[str, str]] = set()
        self._dialers = Supervisor()
        self._tasks = Supervisor()
        self._refusals: dict[str, tuple[str, float]] = {}
        self._redialed_at = float("-inf")
        self._lost: dict[str, asyncio.Event] = {}
        self._runner: web.AppRunner | None = None
        self._listener: Listener | None = None

    async def start(self) -> None:
        """Start listening.

        Raises:
            PeerError: the address cannot be listened on.
        """
        app = web.Application()
        app.router.add_get("/raft", self._accept)
        app.add_routes(snapshot_streams.routes(self._events, self._peer))
        self._runner = web.AppRunner(app, access_log=None, shutdown_timeout=0.5)
        await self._runner.setup()
        assert self._runner.server is not None
        self._listener = Listener(
            self._runner.server,
            self._host,
            self._port,
            backlog=128,
            most=CONNECTIONS,
            most_by_address=CONNECTIONS_BY_ADDRESS,
            context=self.certificates.server,
        )
        try:
            await self._listener.start()
        except OSError as error:
            raise PeerError(
                f"PEER: cannot listen on {self._host}:{self._port}: {error.strerror}"
            ) from error
        self.certificates.start()
        self._tasks.keep("watch of the leader", self._watch_leader)

    async def stop(self) -> None:
        """Close all connections and the port."""
        # Peers redial immediately, and a connection that is being accepted outlives the listener.
        # Refuse it, or a fenced server would look reachable for as long as its process runs.
        self._stopping = True
        await self._dialers.stop()
        self._wanted = set()
        for link in [link for links in self._links.values() for link in links]:
            await link.close()
        if self._runner is not None:
            await self._tasks.stop()
            if self._listener is not None:
                self._listener.stop()
            await self._runner.cleanup()
            await self.certificates.stop()

    def reach(self, members: Mapping[str, str]) -> None:
        """Keep dialling exactly these peers, given as name → ``host:port``, and no others."""
        wanted = {(name, address) for name, address in members.items() if name != self._name}
        for key in sorted(self._wanted - wanted):
            self._dialers.cancel(key)
        for key in sorted(wanted - self._wanted):
            self._dialers.keep("peer connection", partial(self._dial, *key), key=key, peer=key[0])
        self._wanted = wanted

    def link(self, name: str) -> Link | None:
        """Return the newest connection on which a peer has sent its handshake.

        An older one may lead to a dead machine, which only a missed ping reveals.
        """
        for link in reversed(self._links.get(name, ())):
            if link.hello is not None:
                return link
        return None

    def dialled(self, name: str) -> list[str]:
        """Return the addresses at which this server is connected to a peer's current process."""
        newest = self.link(name)
        links = [link for link in self._links.get(name, ()) if newest and link.run == newest.run]
        return [link.dialled_address for link in links if link.dialled_address]

    def greeted(self) -> list[Link]:
        """Return all connections on which the peer has sent its handshake."""
        return [link for links in self._links.values() for link in links if link.hello is not None]

    def greet_again(self) -> None:
        """Send an updated handshake to each connected peer that is listed, or has sent its own."""
        for name, links in self._links.items():
            hello = self._events.hello(name)
            for link in links:
                if link.hello is not None or self._events.is_listed(name):
                    link.send(hello)

    def refuse(self, link: Link, reason: str) -> None:
        """Close the connection of a peer that is no longer a member."""
        self._log_refusal(link.name, reason)
        self._close_soon(link, reason)

    async def send_snapshot(
        self, name: str, address: str, path: Path, checksum: str, headers: Mapping[str, str]
    ) -> int:
        """Stream a snapshot to a peer, resuming an interrupted stream.

        Returns:
            The index that the peer holds now.

        Raises:
            PeerError: it was refused, or the stream broke; try again later.
        """
        # During a move, the peer is dialled at a newer address than the log has.
        address = next((dialled for peer, dialled in self._wanted if peer == name), address)
        url = f"https://{address}/snapshot/{checksum}"
        try:
            async with self._session(name) as session:
                return await snapshot_streams.send(
                    session, url, path, headers, connect_seconds=CONNECT_SECONDS
                )
        except (aiohttp.ClientError, OSError, TimeoutError, ValueError, KeyError) as error:
            raise PeerError(f"the snapshot stream to {name} broke: {error!r}") from error

    # --- connecting ----------------------------------------------------------------

    async def _dial(self, name: str, address: str) -> None:
        """Keep a connection to a peer until cancelled, reconnecting with backoff.

        If the peer's machine refuses the connection and there is no other, call ``peer_gone``.
        """
        backoff = Backoff(*REDIAL_SECONDS)
        pause = backoff.first
        logged_error = ""
        lost = self._lost[name] = asyncio.Event()
        while True:
            try:
                if await self._connect(name, address):
                    pause = backoff.first
                    logged_error = ""
            except (aiohttp.ClientError, OSError, TimeoutError, PeerError) as error:
                if describe(error) != logged_error:
                    logged_error = describe(error)
                    log = _log.warning if isinstance(error, PeerError) else _log.info
                    if dates := pki.date_trouble(error):
                        log = _log.warning
                    log("peer unreachable", peer=name, address=address, error=dates or logged_error)
                refused = isinstance(error, OSError) and error.errno == errno.ECONNREFUSED
                if refused and not self._links.get(name):
                    self._events.peer_gone(name)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(pause):
                    await lost.wait()
            lost.clear()
            pause = backoff.after(pause)

    async def _connect(self, name: str, address: str) -> bool:
        """Connect, and serve the connection until it ends.

        Return whether the handshake succeeded.
        """
        remembered = self._events.remembers(name)
        host = urlsplit(f"//{address}").hostname or ""
        async with self._session(name) as session:
            try:
                async with asyncio.timeout(CONNECT_SECONDS) as limit:
                    watch = self._redial_if_moved(name, host, limit)
                    self._tasks.spawn("peer address", watch, key=limit, peer=name)
                    try:
                        socket = await session.ws_connect(
                            f"https://{address}/raft",
                            max_msg_size=codec.FRAME_BYTES,
                            heartbeat=IDLE_SECONDS,
                        )
                    finally:
                        self._tasks.cancel(limit)
            except TimeoutError:
                is_resolved = is_address(host) or SERVERS.remembered(host)
                raise TimeoutError(_SILENT if is_resolved else "DNS does not answer") from None
            except (aiohttp.ClientOSError, aiohttp.ServerDisconnectedError) as error:
                is_connected = not isinstance(error, aiohttp.ClientConnectorError)
                if is_connected and (dates := self._expiry_message()):
                    raise PeerError(dates) from None
                raise
            return await self._serve_link(Link(name, socket, remembered))

    def _expiry_message(self) -> str:
        """Return an error message if this server's certificate has expired, or else "".

        Peers then close the connection without giving a reason.
        """
        if not self.certificates.has_expired():
            return ""
        end = self.certificates.report()["not_after"]
        return f"this server's certificate expired at {end}. {reissue_advice(self._name)}"

    async def _redial_if_moved(self, name: str, host: str, limit: asyncio.Timeout) -> None:
        """Abort a connection attempt to a cached address as soon as DNS gives another one.

        This expires the attempt's timeout ``limit``, and makes the dialer retry without a pause.
        """
        with contextlib.suppress(OSError):
            tried, is_remembered = await SERVERS.resolve(host)
            while is_remembered and set(SERVERS.remembered(host)) == set(tried):
                SERVERS.refresh(host, max_age=REDIAL_SECONDS[-1] / 2)
                await asyncio.sleep(REDIAL_SECONDS[0])
            if is_remembered and not limit.expired():
                self._lost[name].set()
                limit.reschedule(0)

    def _session(self, name: str) -> aiohttp.ClientSession:
        """Create a session that connects only to this peer."""
        return aiohttp.ClientSession(
            connector=PeerConnector(name, self.zone_uuid, self.certificates)
        )

    async def _accept(self, request: web.Request) -> web.StreamResponse:
        """Authenticate an incoming request, and serve it as a WebSocket until it closes."""
        peer = self._peer(request)
        remembered = self._events.remembers(peer)
        socket = AcceptedSocket(request, max_msg_size=codec.FRAME_BYTES, heartbeat=IDLE_SECONDS)
        await socket.prepare(request)
        if not self._stopping:
            await self._serve_link(Link(peer, socket, remembered))
        return socket

    async def _serve_link(self, link: Link) -> bool:
        """Register a connection, and pass its handshakes and frames to the node until it ends.

        Return True if the peer sent a handshake, and neither end refused the other.
        """
        links = self._links.setdefault(link.name, [])
        links.append(link)
        if len(links) > LINKS_A_PEER:
            self._close_soon(links[0])
        since = self._now()
        refusal = ""
        farewell = None
        if self._events.is_listed(link.name):
            link.send(self._events.hello(link.name))
        try:
            while (frame := await link.receive()) is not None:
                if isinstance(frame, Hello):
                    self._greeted(link, frame)
                elif link.hello is not None:
                    self._events.frame_received(link, frame)
        except PeerError as error:
            refusal = str(error)
            self._log_refusal(link.name, refusal)
            if link.hello is not None and link.hello.history and not isinstance(error, Untold):
                # The handshake tells a former member what became of the zone. A peer that reports
                # no history would take it for acceptance, and redial immediately.
                farewell = self._events.hello(link.name)
        except ConnectionError:
            pass  # a broken connection is normal; the dialer reconnects
        finally:
            links.remove(link)
            if not links:
                del self._links[link.name]
            if link.name in self._lost:
                self._redial(since)
            self._events.link_closed(link)
            await link.close(refusal, farewell)
        return link.hello is not None and not refusal

    def _redial(self, opened_at: float) -> None:
        """After a connection is lost, end the pause of every task that waits to reconnect to a
        peer.

        If a process has died, an election needs those connections. Nothing happens if both the lost
        connection's start (``opened_at``) and the last such wake-up are within the longest pause,
        so that connections which fail immediately cause no busy loop.
        """
        now = self._now()
        if now - min(opened_at, self._redialed_at) > REDIAL_SECONDS[-1]:
            self._redialed_at = now
            for lost in self._lost.values():
                lost.set()

    def _log_refusal(self, name: str, refusal: str) -> None:
        """Log a peer's refusal, unless the same one was logged within ``REFUSED_AGAIN_SECONDS``."""
        now = self._now()
        logged_refusal, logged_at = self._refusals.get(name, ("", 0.0))
        if refusal != logged_refusal or now > logged_at + REFUSED_AGAIN_SECONDS:
            if len(self._refusals) >= REFUSALS_KNOWN:
                self._refusals.clear()
            self._refusals[name] = refusal, now
            _log.warning("peer refused", peer=name, error=refusal)

    def _close_soon(self, link: Link, refusal: str = "") -> None:
        """Close a connection in a background task, sending ``refusal`` as the reason, if any."""
        self._tasks.spawn("peer disconnection", link.close(refusal), peer=link.name)

    def _greeted(self, link: Link, hello: Hello) -> None:
        """Store a peer's handshake in ``link``, and have the node validate it.

        A peer that is not a listed member gets this server's handshake only after passing.

        Raises:
            PeerError: the protocol versions differ, or the node refuses the peer.
        """
        if hello.protocol != codec.PROTOCOL:
            raise PeerError(f"it speaks protocol {hello.protocol}, this server {codec.PROTOCOL}")
        is_new = link.hello is None
        link.hello = hello
        self._events.link_opened(link)
        if is_new and not self._events.is_listed(link.name):
            link.send(self._events.hello(link.name))

    # --- checking ------------------------------------------------------------------

    async def _watch_leader(self) -> None:
        """Poll the connections to the leader, and call ``peer_gone`` if its machine seems dead.

        This runs until cancelled. ``silence`` decides when to send probes, and what they show.
        """
        watched = None
        suspicion = None
        while True:
            name = self._events.leader()
            links = self._links.get(name, ()) if name else ()
            states = [state for link in links if (state := link.observe()) is not None]
            verdict = silence.judge(
                self._events.timers(), states, suspicion if name == watched else None
            )
            watched = name
            suspicion = verdict.suspicion
            if verdict.knock:
                for link in links:
                    link.knock()
            if verdict.is_gone and name:
                seconds = min(state.silence for state in states)
                _log.warning("the leader's machine is silent", peer=name, seconds=seconds)
                self._events.peer_gone(name)
            await asyncio.sleep(verdict.pause)

    def _peer(self, request: web.Request) -> str:
        """Authenticate a request by its certificate, and return the peer's name or raise
        ``HTTPForbidden``.

        On success, the connection is marked as busy, so that the listener does not evict it.
        """
        try:
            name = authenticate(request.transport, self.certificates, self.zone_uuid)
        except PeerError as error:
            _log.warning("peer refused", address=request.remote, error=str(error))
            raise web.HTTPForbidden(text=str(error)) from error
        if self._listener is not None:
            self._listener.set_busy(request.protocol, is_busy=True)
        return name
