"""Computes the settings and keys that FireEdge and OneFlow need beside a server. No I/O.

FireEdge is OpenNebula's web interface, and OneFlow its service orchestrator. Both log in to the API
as the user serveradmin.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Protocol
from urllib.parse import urlsplit

from oned.base.addresses import is_loopback
from oned.config import Config
from oned.leader_hooks.addresses import named_addresses
from oned.model.accounts import services

EVERYWHERE = "0.0.0.0"  # noqa: S104
FIREEDGE_EVENT_PORT = 2101
"""FireEdge subscribes at this port of the zone's ENDPOINT, whatever its settings say."""

ONEFLOW_PORT = 2474

Settings = Mapping[str, object]


@dataclass(frozen=True, slots=True)
class Zone:
    """The facts about the zone from which the programs' settings are computed.

    Attributes:
        config: oned.conf of the server on this machine.
        endpoint: the zone's ENDPOINT.
        servers: the endpoints of its servers.
        password: that of serveradmin.
        settings: what the programs' files contain now, by file name.
    """

    config: Config
    zone_id: int
    name: str
    endpoint: str
    servers: tuple[str, ...]
    password: str
    settings: Mapping[str, Settings]

    @property
    def host(self) -> str:
        """The host name in the zone's ENDPOINT."""
        return urlsplit(self.endpoint).hostname or ""

    @property
    def api(self) -> str:
        """The API's URL for the programs: this machine's server, which needs no TLS."""
        return f"http://{_reached_at(self.config.listen_address)}:{self.config.port}/RPC2"

    @property
    def events(self) -> str:
        """The ``tcp://`` URL at which the server on this machine publishes events."""
        options = self.config.events.options
        return f"tcp://{_reached_at(options.address)}:{options.port}"

    @property
    def leader_host(self) -> str:
        """The floating IP, or else the host of the zone's ENDPOINT."""
        hook = self.config.leader_hook
        floating = named_addresses(hook.arguments.split()) if hook else ()
        return str(floating[0].address.ip) if floating else self.host

    @property
    def credentials(self) -> bytes:
        """The content of an auth file: the line ``serveradmin:PASSWORD``."""
        return f"{services.NAME}:{self.password}\n".encode()


class Program(Protocol):
    """One of OpenNebula's services.

    Attributes:
        stem: the name of its files in /etc/one, without ``.conf`` and ``.env``.
        authority_variable: the variable that names the CA of the API's certificate.
        reads_forecasts: whether it needs the settings of forecasts in the state directory.
    """

    stem: str
    authority_variable: str
    reads_forecasts: bool

    def defaults(self) -> Settings:
        """Return the settings that the program needs to start. A user's values take precedence."""

    def settings(self, zone: Zone) -> Settings:
        """Return the settings that are derived from the zone. They override the file's values."""

    def keys(self, zone: Zone, present: Mapping[str, bytes]) -> Mapping[str, bytes]:
        """Return the contents of the key files that the program needs, by file name.

        ``present`` holds the files that are now in /var/lib/one/.one.
        """

    def warnings(self, zone: Zone) -> Iterator[str]:
        """Yield a message for each setting of the zone that keeps the program from working."""


class FireEdge:
    """OpenNebula's web interface, which runs beside every server."""

    stem = "fireedge-server"
    authority_variable = "NODE_EXTRA_CA_CERTS"
    reads_forecasts = True

    def defaults(self) -> Settings:
        """Return the default listen address, login method and guacd address."""
        guacd = {"host": "localhost", "port": 4822}
        return {"host": EVERYWHERE, "port": 2616, "auth": "opennebula", "guacd": guacd}

    def settings(self, zone: Zone) -> Settings:
        """Return the addresses of the API, the event port and OneFlow, and the default zone."""
        port = zone.settings[OneFlow.stem].get(":port", ONEFLOW_PORT)
        return {
            "one_xmlrpc": zone.api,
            "subscriber_endpoint": zone.events,
            "oneflow_server": f"http://{_reached_at(zone.leader_host)}:{port}",
            "default_zone": {"id": zone.zone_id, "name": zone.name, "endpoint": zone.api},
        }

    def keys(self, zone: Zone, present: Mapping[str, bytes]) -> Mapping[str, bytes]:
        """Return the contents of the files sunstone_auth and fireedge_key, by name.

        A valid fireedge_key in ``present``, the existing files, is reused. Otherwise the key is
        derived from serveradmin's password.
        """
        key = present.get("fireedge_key", b"").strip()
        if len(key) != services.FIREEDGE_KEY_LENGTH or not key.isascii():
            key = services.fireedge_key(zone.password).encode()
        return {"sunstone_auth": zone.credentials, "fireedge_key": key}

    def warnings(self, zone: Zone) -> Iterator[str]:
        """Yield warnings if the zone's ENDPOINT or its event port does not suit FireEdge."""
        options = zone.config.events.options
        change = f"Change it with 'onezone update {zone.zone_id}'"
        if len(zone.servers) > 1 and zone.endpoint in zone.servers:
            yield (
                f"FireEdge calls the zone's ENDPOINT {zone.endpoint}, and fails when that server"
                f" does. {change} to the floating IP or localhost"
            )
        if options.port != FIREEDGE_EVENT_PORT or (
            is_loopback(options.address) and not is_loopback(zone.host)
        ):
            yield (
                f"FireEdge gets no live updates: it subscribes at {zone.host}, port"
                f" {FIREEDGE_EVENT_PORT}, where HM_MAD in oned.conf does not listen. See"
                " --open-events"
            )


class OneFlow:
    """OpenNebula's service orchestrator, which runs beside the leader only."""

    stem = "oneflow-server"
    authority_variable = "SSL_CERT_FILE"
    reads_forecasts = False

    def defaults(self) -> Settings:
        """Return the default listen address and port."""
        return {":host": "127.0.0.1", ":port": ONEFLOW_PORT}

    def settings(self, zone: Zone) -> Settings:
        """Return OneFlow's settings for the addresses of the API and the event port.

        If OneFlow listens on loopback but the leader is reached at another address, they also make
        it listen on all addresses.
        """
        wanted = {":one_xmlrpc": zone.api, ":subscriber_endpoint": zone.events}
        host = zone.settings[self.stem].get(":host", "localhost")
        if is_loopback(str(host)) and not is_loopback(zone.leader_host):
            # The FireEdges of the other servers must reach it.
            wanted[":host"] = "::" if ":" in zone.leader_host else EVERYWHERE
        return wanted

    def keys(self, zone: Zone, present: Mapping[str, bytes]) -> Mapping[str, bytes]:  # noqa: ARG002
        """Return the content of oneflow_auth, by file name."""
        return {"oneflow_auth": zone.credentials}

    def warnings(self, zone: Zone) -> Iterator[str]:
        """Yield warnings if events are off, or if other servers cannot reach OneFlow."""
        if not zone.config.events.options.port:
            yield "OneFlow gets no events: HM_MAD in oned.conf turns them off with '-p 0'"
        if len(zone.servers) > 1 and is_loopback(zone.leader_host):
            yield (
                "OneFlow runs on the leader, and the zone has no floating IP: only the FireEdge on"
                " the leader shows services"
            )


PROGRAMS: Mapping[str, Program] = {"fireedge": FireEdge(), "oneflow": OneFlow()}


def _reached_at(address: str) -> str:
    """Convert a listen address to the host part of a URL that connects to it.

    A wildcard address becomes loopback, and an IPv6 address gets brackets.
    """
    host = {EVERYWHERE: "127.0.0.1", "::": "::1"}.get(address, address)
    return f"[{host}]" if ":" in host else host
