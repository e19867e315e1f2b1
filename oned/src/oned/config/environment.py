"""A server's environment variables, which have the settings that differ between servers."""

import os
import re
import socket
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlsplit

from oned.base.constants import SERVER_NAME
from oned.base.errors import ConfigError
from oned.config import kinds
from oned.config.settings import Config

DEFAULT_VAR = Path("/var/lib/one")
DEFAULT_LOG = Path("/var/log/one/oned.log")
ROUTE_SECONDS_MAX = 60


@dataclass(frozen=True, slots=True)
class Environment:
    """This server's identity, and the paths of its state.

    Attributes:
        server_name: its name in the zone and in its certificate.
        server_endpoint: its XML-RPC URL, as registered in the zone.
        server_peer: its ``host:port`` for the other servers.
        zone_endpoint: the zone's floating endpoint, used when the database is created.
        bootstrap: name of the one server that may create the zone's database, or empty.
        auth_file: oneadmin's credentials, ``oneadmin:<password>``.
        var: state directory: ``one.db``, ``.one/``, ``config``.
        log_file: the log, if ``LOG/SYSTEM`` is file; ``/var/log/one/oned.log`` by default.
        fence_file: while it contains ``true``, the server stays out of the zone and only its
            admin port answers; ``fenced`` in the state directory by default.
        ssh_directory: has ``id_ed25519``, ``known_hosts`` and an optional ``config``, with which
            the server logs in to hosts; ``.ssh`` in the state directory by default.
        node_name: Kubernetes node of the pod, or empty; with the three below, for the hook.
        pod_name: name of the pod, or empty.
        pod_ip: address of the pod, or empty.
        namespace: namespace of the pod, or empty.
        route_seconds: how long the routing to this server may take to follow a change, 0 to 60.
            When it is stopped, a leader keeps leading half as long before it transfers leadership,
            and every server keeps answering that long afterwards.
        is_located: whether its endpoint is configured, rather than guessed from its name.
        pod_ips: all addresses of the pod, separated by commas. With two, the hook also writes the
            EndpointSlice of the second IP family.
    """

    server_name: str
    server_endpoint: str
    server_peer: str
    zone_endpoint: str
    bootstrap: str = ""
    auth_file: Path = field(default=DEFAULT_VAR / ".one" / "one_auth")
    var: Path = DEFAULT_VAR
    log_file: Path = DEFAULT_LOG
    fence_file: Path = field(default=DEFAULT_VAR / "fenced")
    ssh_directory: Path = field(default=DEFAULT_VAR / ".ssh")
    node_name: str = ""
    pod_name: str = ""
    pod_ip: str = ""
    namespace: str = ""
    route_seconds: float = 0.0
    is_located: bool = True
    pod_ips: tuple[str, ...] = ()

    @property
    def key_file(self) -> Path:
        """The key for encrypted attributes. Every server of a zone has a copy."""
        return self.auth_file.with_name("one_key")

    @property
    def may_bootstrap(self) -> bool:
        """Whether this server is the one that may create the zone's database."""
        return self.bootstrap == self.server_name


def load_environment(config: Config, environ: Mapping[str, str] | None = None) -> Environment:
    """Return this server's identity and paths from ``environ``, by default ``os.environ``.

    An empty variable counts as absent. ``config`` provides the ports of default
    addresses.

    Raises:
        ConfigError: a value is invalid. The message has the variable, its value and what is
            allowed.
    """
    variables = {k: v for k, v in (os.environ if environ is None else environ).items() if v}
    name = _server_name(variables, "ONED_SERVER_NAME") or _host_name()
    endpoint = _checked(
        variables,
        "ONED_SERVER_ENDPOINT",
        kinds.Endpoint(),
        default=f"https://{name}:{config.port}/RPC2",
    )
    location = variables.get("ONE_LOCATION")
    default_var = Path(location) / "var" if location else DEFAULT_VAR
    var = Path(variables.get("ONED_VAR", default_var))
    return Environment(
        server_name=name,
        server_endpoint=endpoint,
        server_peer=_checked(
            variables, "ONED_SERVER_PEER", kinds.HostPort(), default=peer_address(endpoint, config)
        ),
        zone_endpoint=_checked(
            variables,
            "ONED_ZONE_ENDPOINT",
            kinds.Endpoint(),
            default=f"http://localhost:{config.port}/RPC2",
        ),
        bootstrap=_server_name(variables, "ONED_BOOTSTRAP"),
        auth_file=Path(variables.get("ONE_AUTH", var / ".one" / "one_auth")),
        var=var,
        log_file=Path(
            variables.get(
                "ONED_LOG_FILE", default_var / DEFAULT_LOG.name if location else DEFAULT_LOG
            )
        ),
        fence_file=Path(variables.get("ONED_FENCE_FILE", var / "fenced")),
        ssh_directory=Path(variables.get("ONED_SSH_DIR", var / ".ssh")),
        node_name=variables.get("ONED_NODE_NAME", ""),
        pod_name=variables.get("ONED_POD_NAME", ""),
        pod_ip=variables.get("ONED_POD_IP", ""),
        pod_ips=tuple(filter(None, variables.get("ONED_POD_IPS", "").split(","))),
        namespace=variables.get("ONED_NAMESPACE", ""),
        route_seconds=_seconds(variables, "ONED_ROUTE_SECONDS"),
        is_located="ONED_SERVER_ENDPOINT" in variables,
    )


def peer_address(endpoint: str, config: Config) -> str:
    """Return the default ``host:port`` of a server's peer port, from its endpoint's host."""
    host = urlsplit(endpoint).hostname or ""
    return f"[{host}]:{config.peer.port}" if ":" in host else f"{host}:{config.peer.port}"


def _checked(variables: Mapping[str, str], variable: str, kind: kinds.Kind, *, default: str) -> str:
    """Return a variable's value or ``default``. Raise ``ConfigError`` if ``kind`` rejects it."""
    text = variables.get(variable, default)
    try:
        return str(kind.parse(text))
    except ValueError as error:
        raise ConfigError(f'{variable}="{text}": must be {error}') from None


def _seconds(variables: Mapping[str, str], variable: str) -> float:
    """Parse a variable as 0 to 60 seconds, with 0 as the default, or raise ``ConfigError``."""
    text = variables.get(variable, "0")
    try:
        seconds = float(text)
    except ValueError:
        seconds = -1.0
    if not 0 <= seconds <= ROUTE_SECONDS_MAX:
        raise ConfigError(f'{variable}="{text}": must be seconds, 0 to {ROUTE_SECONDS_MAX}')
    return seconds


def _server_name(variables: Mapping[str, str], variable: str) -> str:
    """Return the server name in a variable, or "" if unset. Raise ``ConfigError`` if invalid."""
    name = variables.get(variable, "")
    if name and not re.fullmatch(SERVER_NAME, name):
        raise ConfigError(
            f'{variable}="{name}": must be letters, digits, ".", "_" and "-", at most 128'
        )
    return name


def _host_name() -> str:
    """Return this machine's host name. Raise ``ConfigError`` if it is not a valid server name."""
    name = socket.gethostname()
    if not re.fullmatch(SERVER_NAME, name):
        raise ConfigError(f'the host name "{name}" cannot name a server; set ONED_SERVER_NAME')
    return name
