"""Keeps a server out of its zone while it is not at the address that the zone has for it.

A copy of a server's disk has its certificate, ID and history, so peers would take it for the
original. Only its address differs. But one server can also have two addresses, by an alias or NAT.
A suspected copy therefore waits until a connection to its registered address arrives at its port.
That never happens to a copy.
"""

import asyncio
import re
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import aiohttp
from aiohttp import web

from oned.base.background import Supervisor
from oned.base.errors import PeerError
from oned.config import Config, Environment
from oned.config.environment import peer_address
from oned.net import pki, resolver, tls
from oned.net.listener import Listener
from oned.node.transport import peers
from oned.node.transport.sockets import PeerConnector, authenticate
from oned.raft.types import Configuration, Member

PROBE_SECONDS = 3.0
"""The timeout of a probe, and the interval between the probes that a suspected copy sends."""

_POD_ADDRESS = re.compile(r"[^.]+\.(?P<service>[^.]+)\.(?P<namespace>[^.]+)\.svc:\d+")


class CopySuspicion(NamedTuple):
    """Why a server may be a copy. If that is certain, no connection can disprove it."""

    reason: str
    is_certain: bool = False


def find_copy_suspicion(
    members: Configuration, config: Config, environment: Environment
) -> CopySuspicion | None:
    """Return why this server may be a copy, judging by its address; None if it may start."""
    if config.federation.solo:
        return None
    if is_copied_pod(members, environment):
        return CopySuspicion(
            f"its volume is a copy from the zone at {members.members[0].peer_endpoint}. To open"
            " the copy, run 'kubectl onezone recover'",
            is_certain=True,
        )
    member = members.named(environment.server_name)
    stated = environment.server_peer
    is_default = stated == peer_address(environment.server_endpoint, config)
    # A single server has no peer to mislead: see ``oned.server.copy_detection``.
    if member is None or len(members.members) == 1 or (is_default and not environment.is_located):
        return None
    if stated.lower() == member.peer_endpoint.lower():
        return None
    return CopySuspicion(
        f"it is at {stated}, and its address in the zone, {member.peer_endpoint}, does not lead to"
        " it. If it has moved, run 'oned move'. For a separate zone, restore a backup with"
        " 'onedb restore --first-server'"
    )


def is_copied_pod(members: Configuration, environment: Environment) -> bool:
    """Whether this is a pod, and the members are the pods of another namespace or OneZone."""
    own = _POD_ADDRESS.fullmatch(environment.server_peer)
    if own is None or not environment.namespace:
        return False
    matches = (_POD_ADDRESS.fullmatch(member.peer_endpoint) for member in members.members)
    homes = {match.group("service", "namespace") for match in matches if match}
    # A restored pod still has its original's ONED_SERVER_PEER. Only the namespace is its own.
    return bool(homes) and (own["service"], environment.namespace) not in homes


async def answers(member: Member, directory: Path, own_name: str) -> bool:
    """Return True if a server with ``member``'s certificate answers at its peer address.

    This sends only an HTTPS HEAD request, with the certificate of ``own_name`` in ``directory``.
    """
    zone_uuid = pki.identity(directory / f"{own_name}.crt").zone_uuid
    certificates = tls.Certificates("peer", (), lambda: tls.load_peer(directory, own_name))
    connector = PeerConnector(member.name, zone_uuid, certificates)
    try:
        async with (
            aiohttp.ClientSession(connector=connector) as session,
            asyncio.timeout(PROBE_SECONDS),
            session.head(f"https://{member.peer_endpoint}/"),
        ):
            return True
    except aiohttp.ClientError, OSError, PeerError:
        return False


async def wait_until_reached(
    config: Config, environment: Environment, read_members: Callable[[], Configuration]
) -> None:
    """Listen on the peer port until a server of the zone, or this one, sends a request to it.

    Meanwhile, probe all members, which ends their wait if they are suspected too. ``read_members``
    may block, and is called again for each round, so that ``oned move`` takes effect.

    Raises:
        OnedError: the port, the certificate or the database is unusable.
    """
    directory = config.peer.directory
    name = environment.server_name
    zone_uuid = pki.identity(directory / f"{name}.crt").zone_uuid
    certificates = tls.Certificates("peer", (), lambda: tls.load_peer(directory, name))
    reached = asyncio.Event()

    async def answer(request: web.BaseRequest) -> web.Response:
        """Set ``reached`` if the client has a certificate of this zone. Always respond with 503."""
        # A peer sends a request only after it has found the name that it expects at this address.
        with suppress(PeerError):
            authenticate(request.transport, certificates, zone_uuid)
            reached.set()
        return web.Response(status=web.HTTPServiceUnavailable.status_code)

    server = web.Server(answer, access_log=None)
    host = config.peer.listen_address
    port = config.peer.port
    listener = Listener(
        server,
        host,
        port,
        backlog=128,
        most=peers.CONNECTIONS,
        most_by_address=peers.CONNECTIONS_BY_ADDRESS,
        context=certificates.server,
    )
    try:
        await listener.start()
    except OSError as error:
        raise PeerError(f"PEER: cannot listen on {host}:{port}: {error.strerror}") from error
    resolver.SERVERS.keep_in(environment.var / "server-addresses.json")
    try:
        while not reached.is_set():
            members = (await asyncio.to_thread(read_members)).members
            async with Supervisor() as probes:
                for member in members:
                    probes.spawn("probe of a member", answers(member, directory, name))
                with suppress(TimeoutError):
                    async with asyncio.timeout(PROBE_SECONDS):
                        await reached.wait()
    finally:
        listener.stop()
        await server.shutdown(timeout=0.1)
