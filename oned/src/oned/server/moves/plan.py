"""Validates and stores *address moves*: new addresses that an administrator has given to servers.

A move is pending in a file of the state directory until the zone has committed it.
"""

import ipaddress
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from urllib.parse import urlsplit

import msgspec

from oned.base.errors import ConfigError
from oned.config import Environment, kinds
from oned.net.pki.files import PRIVATE, write
from oned.raft.types import Configuration, Member

FILE = "move.json"
"""In the state directory."""


@dataclass(frozen=True, slots=True)
class Move:
    """A member's new endpoints.

    Attributes:
        former: the results of ``place`` that it replaces. So it cannot undo a later move.
    """

    server_id: int
    name: str
    endpoint: str
    peer_endpoint: str
    former: tuple[str, ...]


def place(endpoint: str, peer_endpoint: str) -> str:
    """Return a server's API and peer ``host:port`` as one lower-case string, for comparisons.

    The scheme is left out, because it follows API_TLS automatically.
    """
    return f"{urlsplit(endpoint).netloc} {peer_endpoint}".lower()


def applied(configuration: Configuration, moves: Iterable[Move]) -> Configuration:
    """Return the configuration with its members at the new addresses in ``moves``.

    A move is skipped unless its member is still at an address that the move replaces.
    """
    for move in moves:
        member = configuration.named(move.name)
        if member is None or member.server_id != move.server_id:
            continue
        if place(member.endpoint, member.peer_endpoint) in move.former:
            moved = replace(member, endpoint=move.endpoint, peer_endpoint=move.peer_endpoint)
            configuration = configuration.with_member(moved)
    return configuration


def plan(
    registered: Configuration,
    pending: Sequence[Move],
    addresses: Mapping[str, str],
    peers: Mapping[str, str],
) -> tuple[Move, ...]:
    """Return the ``pending`` moves, merged with new ones to ``addresses`` and ``peers``.

    Args:
        registered: the newest configuration in this server's log.
        pending: the moves in the file.
        addresses: a host or a URL for each server's name.
        peers: ``host:port`` of peer ports. Others follow the API's host, if they shared it.

    Raises:
        ConfigError: a server is unknown, an address is invalid, or two servers would share one.
    """
    current = applied(registered, pending)
    moves = {move.name: move for move in pending}
    for name in {**addresses, **peers}:
        member = current.named(name)
        stored = registered.named(name)
        if member is None or stored is None:
            names = ", ".join(member.name for member in current.members)
            raise ConfigError(f'"{name}" is no server of this zone, which has {names}')
        endpoint, peer = _endpoints(member, addresses.get(name), peers.get(name))
        former = {place(old.endpoint, old.peer_endpoint) for old in (member, stored)}
        former.update(moves[name].former if name in moves else ())
        if former := former - {place(endpoint, peer)}:
            moves[name] = Move(member.server_id, name, endpoint, peer, tuple(sorted(former)))
        elif endpoint.lower() != member.endpoint.lower():
            raise ConfigError(f"{name}: a move needs another host or port than {member.endpoint}")
    owners: dict[str, str] = {}
    for member in applied(registered, moves.values()).members:
        for address in (member.endpoint.lower(), member.peer_endpoint.lower()):
            if (owner := owners.setdefault(address, member.name)) != member.name:
                raise ConfigError(f"{owner} and {member.name} cannot both be at {address}")
    return tuple(moves.values())


def _endpoints(member: Member, address: str | None, peer: str | None) -> tuple[str, str]:
    """Return a member's new API URL and peer ``host:port``, or raise ``ConfigError``.

    ``address`` is a host or a URL; None keeps the URL. Without ``peer``, the peer port moves to the
    API's new host, if both shared a host.
    """
    old = urlsplit(member.endpoint)
    old_peer = urlsplit(f"//{member.peer_endpoint}")
    endpoint = member.endpoint if address is None else address
    try:
        if "://" not in endpoint:
            netloc = _netloc(endpoint.strip("[]"), old.port)
            endpoint = old._replace(netloc=netloc).geturl()
        kinds.Endpoint().parse(endpoint)
        following = _netloc(urlsplit(endpoint).hostname or "", old_peer.port)
    except ValueError:
        raise ConfigError(
            f'{member.name}="{address}": must be a host name, an IP address, or a URL such as'
            " http://192.0.2.1:2633/RPC2"
        ) from None
    if peer is None:
        return endpoint, following if old.hostname == old_peer.hostname else member.peer_endpoint
    try:
        return endpoint, str(kinds.HostPort().parse(peer))
    except ValueError as error:
        raise ConfigError(f'--peer {member.name}="{peer}": must be {error}') from None


def _netloc(host: str, port: int | None) -> str:
    """Join a host and a port. Raises ``ValueError`` if no machine can have that host."""
    is_name = re.fullmatch(r"(?![0-9.]*$)([\w-]{1,63}\.)*[\w-]{1,63}\.?", host, re.ASCII)
    if not is_name and ipaddress.ip_address(host).is_unspecified:
        raise ValueError(host)
    return (f"[{host}]" if ":" in host else host) + (f":{port}" if port else "")


def contradiction(configuration: Configuration, environment: Environment) -> str:
    """Return how ONED_SERVER_ENDPOINT or ONED_SERVER_PEER differs from the registered address.

    The result is a phrase that follows the server's name, or "" if they agree.
    """
    member = configuration.named(environment.server_name)
    if member is None or not environment.is_located:
        return ""
    stated = urlsplit(environment.server_endpoint)
    own = urlsplit(member.endpoint)
    if stated.hostname != own.hostname or stated.port not in (own.port, None):
        return f"is at {member.endpoint} in its zone, but ONED_SERVER_ENDPOINT is {stated.geturl()}"
    peer = environment.server_peer
    is_derived = urlsplit(f"//{peer}").hostname == stated.hostname
    if not is_derived and peer.lower() != member.peer_endpoint.lower():
        return f"is at {member.peer_endpoint} in its zone, but ONED_SERVER_PEER is {peer}"
    return ""


def read(var: Path) -> tuple[Move, ...]:
    """Read the pending moves in a state directory.

    Raises:
        ConfigError: the file is unreadable or damaged.
    """
    try:
        return msgspec.json.decode((var / FILE).read_bytes(), type=tuple[Move, ...])
    except FileNotFoundError:
        return ()
    except (OSError, ValueError, msgspec.MsgspecError) as error:
        raise ConfigError(
            f"{var / FILE} cannot be read: {error}. Delete it, and repeat 'oned move'"
        ) from None


def save(var: Path, moves: Sequence[Move]) -> None:
    """Replace the file atomically. Raises ``OnedError`` if it cannot be written."""
    write(var / FILE, msgspec.json.encode(moves), PRIVATE)
