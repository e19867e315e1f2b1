"""Zones and the servers registered in them."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from typing import ClassVar
from urllib.parse import urlsplit

from oned.base.constants import PEER_PORT
from oned.config.kinds import Endpoint, HostPort
from oned.model.access.acl import ObjectType
from oned.model.pools import xml
from oned.model.pools.elements import ID, NAME, TEMPLATE, Element, number
from oned.model.pools.objects import Kind, PoolObject
from oned.model.pools.paths import BodyPath
from oned.model.tables.entry import Reader
from oned.raft.types import Member, ServerId

LOCAL_ZONE = 0

ENABLED = 0
DISABLED = 1
NO_ENDPOINT = "-"
"""Stored when an update leaves a zone without ENDPOINT."""


def _write_servers(
    servers: Mapping[int, Mapping[str, str]],
    names: Callable[[Mapping[str, str]], list[str]] = sorted,
) -> str:
    """Render the SERVER_POOL element. ``names`` gives the order of each server's items."""
    vectors = [
        "".join([f"<{name}>{xml.cdata(server[name])}</{name}>" for name in names(server)])
        for _, server in sorted(servers.items())
    ]
    inner = "".join([f"<SERVER>{vector}</SERVER>" for vector in vectors])
    return f"<SERVER_POOL>{inner}</SERVER_POOL>"


def _read_servers(body: xml.Body) -> dict[int, dict[str, str]]:
    """Return the attributes of each server in SERVER_POOL, by server ID."""
    return {int(server["ID"]): server for server in body.nested("SERVER_POOL")}


KIND = Kind(
    type=ObjectType.ZONE,
    root="ZONE",
    elements=(
        *(ID, NAME, number("state"), TEMPLATE),
        Element("servers", "SERVER_POOL", _write_servers, _read_servers),
    ),
    taken_by="Zone",
    last_id=99,
    shared=True,
)
_SERVERS = BodyPath(KIND, "SERVER_POOL")


@dataclass(slots=True, kw_only=True)
class Zone(PoolObject):
    """A zone. ``servers`` maps server ids to the attributes given, ID among them."""

    KIND: ClassVar[Kind] = KIND

    state: int = ENABLED
    servers: dict[int, dict[str, str]] = field(default_factory=dict)

    def add_server(self, server_id: int, attributes: Mapping[str, str]) -> None:
        """Add a server to ``servers``.

        ENDPOINT_GRPC defaults to empty: clients look for it, although no server offers gRPC.
        """
        self.servers[server_id] = {"ENDPOINT_GRPC": "", **attributes, "ID": str(server_id)}

    def normalize_template(self) -> None:
        """Remove SERVER from the template, and set a missing or empty ENDPOINT to "-"."""
        self.template.remove("SERVER")
        if not self.template.get("ENDPOINT"):
            self.template.set("ENDPOINT", NO_ENDPOINT)


@lru_cache(maxsize=8)  # Clients poll their zone.
def shown(body: str) -> str:
    """Return a zone's XML for clients, with each server's items in OpenNebula's schema order."""

    def names(server: Mapping[str, str]) -> list[str]:
        """Return a server's item names: ENDPOINT, ID and NAME first, then the others sorted."""
        ordered = dict.fromkeys(("ENDPOINT", "ID", "NAME", *sorted(server)))
        return [name for name in ordered if name in server]

    return _SERVERS.replace(body, _write_servers(Zone.parse(body).servers, names))


def server_fault(attributes: Mapping[str, str], zone: Zone) -> str | None:
    """Return an error message if a new server's attributes are unacceptable, or else None.

    NAME and ENDPOINT are required, and no server of ``zone`` may have the same. ENDPOINT and the
    optional ENDPOINT_PEER must be well-formed. The name's syntax is not checked.
    """
    for name in ("NAME", "ENDPOINT"):
        if not attributes.get(name):
            return f"Missing {name} in SERVER"
    for name, value, kind in (
        ("ENDPOINT", attributes["ENDPOINT"], Endpoint()),
        ("ENDPOINT_PEER", attributes.get("ENDPOINT_PEER"), HostPort()),
    ):
        try:
            if value:
                kind.parse(value)
        except ValueError as error:
            return f"{name} {value} must be {error}"
    for server in zone.servers.values():
        for name in ("NAME", "ENDPOINT"):
            if server.get(name) == attributes[name]:
                return f"{name} {attributes[name]} is already taken by server {server['ID']}"
    return None


def with_scheme(endpoint: str, scheme: str) -> str:
    """Return the URL ``endpoint`` with another ``scheme``. An implied port is made explicit."""
    url = urlsplit(endpoint)
    implied = "" if url.port else f":{443 if url.scheme == 'https' else 80}"
    return url._replace(scheme=scheme, netloc=url.netloc + implied).geturl()


def peer_endpoint(attributes: Mapping[str, str]) -> str:
    """Return a server's ``host:port`` for peers: ENDPOINT_PEER, or else derived from ENDPOINT."""
    explicit = attributes.get("ENDPOINT_PEER")
    if explicit:
        return explicit
    host = urlsplit(attributes["ENDPOINT"]).hostname or ""
    return f"[{host}]:{PEER_PORT}" if ":" in host else f"{host}:{PEER_PORT}"


def member(server_id: int, attributes: Mapping[str, str], *, voter: bool = False) -> Member:
    """Build a member of the Raft configuration from a server's attributes."""
    return Member(
        ServerId(server_id),
        attributes["NAME"],
        attributes["ENDPOINT"],
        peer_endpoint(attributes),
        voter=voter,
    )


def is_disabled(reader: Reader, zone_id: int) -> bool:
    zone = Zone.load(reader, zone_id)
    return zone is not None and zone.state == DISABLED
