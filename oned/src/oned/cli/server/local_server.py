"""Manages the directory, ports and process of one server in a zone that runs on this machine.

D is the zone's directory:

D/<name>/oned.conf   written once; edit it and start the server again
D/<name>/peers/      its certificate and key
D/<name>/tls/        certificate and key of its API, if that speaks https
D/<name>/sealing/    its sealing key, if it seals backups
D/<name>/var/        its database
D/<name>/oned.log    its log, appended to by each start
"""

import contextlib
import http.client
import json
import os
import random
import signal
import socket
import subprocess
import sys
from collections import deque
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from oned.base.constants import FEDERATION_PORT
from oned.base.errors import OnedError
from oned.cli.polling import attempts
from oned.cli.toolkit.resource import CommandError
from oned.config import Config, load_config
from oned.net.pki import (
    API_CERTIFICATE,
    API_KEY,
    AUTHORITY_CERTIFICATE,
    Authority,
    issue_api,
    issue_server,
)
from oned.template import Template, Vector

ADDRESS = "127.0.0.1"
HOSTS = (ADDRESS, "localhost")
STATUS_TIMEOUT_SECONDS = 2.0
MAXIMUM_STATUS = 2**20
LOG_LINES = 20
"""Lines of a server's log that are shown when it fails."""

PORTS_PER_SERVER = 10
_FREE_PORTS = (20_000, 32_000)
"""Below the kernel's ephemeral ports, so that no outgoing connection takes a stopped server's."""
_SHARED_PORT = 4
"""The offset of the shared port from the zone's first port."""
_FEDERATION_PORT = 5

_ATTEMPTS = 200
_ENDED = (b"Z", b"X")
"""The states in /proc of a zombie or dead process."""

_KERNEL_THREAD = 0x00200000
"""PF_KTHREAD. After a reboot, a kernel thread may have the process ID that a server had."""

_INHERITED_NOT = ("ONED_", "ONE_")


@dataclass(frozen=True, slots=True)
class Ports:
    """Ports of one server, and those that it shares with the others.

    Attributes:
        shared: for clients; 0 for none.
        federation: only the leader listens there, so a zone needs only one.
    """

    api: int
    peer: int
    admin: int
    shared: int = 0
    federation: int = FEDERATION_PORT


@dataclass(frozen=True, slots=True)
class LocalServer:
    """One server of a local zone.

    Attributes:
        name: its name in the zone and of its directory.
        directory: see the module.
        config: its oned.conf.
    """

    name: str
    directory: Path
    config: Config

    @property
    def scheme(self) -> str:
        """The scheme of its URLs: "https" if it was made with ``--tls``. It serves both."""
        return "http" if self.config.keeps_plain_http else "https"

    @property
    def endpoint(self) -> str:
        """The server's XML-RPC URL."""
        return f"{self.scheme}://{ADDRESS}:{self.config.port}/RPC2"

    @property
    def shared_endpoint(self) -> str:
        """The XML-RPC URL of the port that all the zone's servers share, or else this server's
        own.
        """
        port = self.config.shared_port or self.config.port
        return f"{self.scheme}://{ADDRESS}:{port}/RPC2"

    @property
    def peer_endpoint(self) -> str:
        """The ``host:port`` at which the other servers reach this one."""
        return f"{ADDRESS}:{self.config.peer.port}"

    @property
    def admin_endpoint(self) -> str:
        """The base URL of the server's admin port."""
        return f"http://{ADDRESS}:{self.config.admin.port}"

    @property
    def log(self) -> Path:
        """The path of the server's log file."""
        return self.directory / "oned.log"

    def environment(self, *, auth_file: Path, zone_endpoint: str, bootstrap: str) -> dict[str, str]:
        """Return the environment variables for the server's process.

        Inherited ONE_* and ONED_* variables are dropped, since they are for another front-end.
        ``bootstrap`` names the server that is to create the zone, or is "".
        """
        inherited = {k: v for k, v in os.environ.items() if not k.startswith(_INHERITED_NOT)}
        own = {
            "ONED_SERVER_NAME": self.name,
            "ONED_SERVER_ENDPOINT": self.endpoint,
            "ONED_SERVER_PEER": self.peer_endpoint,
            "ONED_ZONE_ENDPOINT": zone_endpoint,
            "ONED_VAR": str(self.directory / "var"),
            "ONED_SSH_DIR": str(ssh_directory(self.directory.parent)),
            "ONE_AUTH": str(auth_file),
        }
        return inherited | own | ({"ONED_BOOTSTRAP": bootstrap} if bootstrap else {})

    def start(self, environment: Mapping[str, str]) -> int:
        """Start ``oned serve`` for this server as a detached process, and return its process ID."""
        command = [sys.executable, "-m", "oned", "serve", "-c", str(self.config.path)]
        with self.log.open("ab") as log:
            process = subprocess.Popen(  # noqa: S603
                command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=self.directory,
                env=dict(environment),
                start_new_session=True,
            )
        # The process outlives this command on purpose; nobody here waits for it.
        process.returncode = 0
        return process.pid

    def is_running(self, pid: int) -> bool:
        """Whether process ``pid`` is alive, and still this server rather than a reused ID."""
        if pid <= 0:
            return False
        process = Path(f"/proc/{pid}")
        try:
            stat = (process / "stat").read_bytes().rpartition(b")")[2].split()
            command = (process / "cmdline").read_bytes()
            # A killed process keeps its ports and files until its last thread's sync has returned.
            threads = [*(process / "task").iterdir()]
        except OSError:
            return False
        state = stat[0]
        flags = int(stat[6])
        if flags & _KERNEL_THREAD or (state in _ENDED and len(threads) <= 1):
            return False
        # Between exec and its first instruction a process has no command line yet, nor has one that
        # is about to end.
        if not command:
            return True
        # It may have been started through another path to the same directory.
        words = os.fsdecode(command).split("\0")
        paths = (word for word in words if word.startswith("/") and word.endswith("/oned.conf"))
        return os.path.realpath(self.config.path) in map(os.path.realpath, paths)

    def busy_port(self) -> int | None:
        """Return a port that this server needs but cannot bind, or None if all are free."""
        config = self.config
        if config.shared_port and not _is_free(config.shared_port, is_shared=True):
            return config.shared_port
        ports = (config.port, config.peer.port, config.admin.port)
        return next((port for port in ports if not _is_free(port)), None)

    def signal(self, pid: int, number: signal.Signals) -> None:
        """Send a signal to the server, unless ``pid`` is no longer its own."""
        if self.is_running(pid):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def status(self) -> dict[str, Any] | None:
        """Fetch ``/status`` from the server's admin port, or return None if it does not answer."""
        return read_status(self.config.admin.port)

    def log_tail(self) -> str:
        """Return the last ``LOG_LINES`` lines of the server's log, or "" if it cannot be read."""
        try:
            with self.log.open(encoding="utf-8", errors="replace") as log:
                return "".join(deque(log, LOG_LINES)).rstrip()
        except OSError:
            return ""


def read_status(port: int) -> dict[str, Any] | None:
    """Return ``/status`` of a local admin port, or None if there is no valid answer."""
    connection = http.client.HTTPConnection(ADDRESS, port, timeout=STATUS_TIMEOUT_SECONDS)
    try:
        connection.request("GET", "/status")
        response = connection.getresponse()
        body = response.read(MAXIMUM_STATUS)
        status = json.loads(body) if response.status == http.client.OK else None
    except OSError, ValueError, http.client.HTTPException:
        return None
    finally:
        connection.close()
    return status if isinstance(status, dict) else None


def ssh_directory(zone_directory: Path) -> Path:
    """Return the directory with the SSH key and known hosts that a local zone's servers share."""
    return Path(os.environ.get("ONED_SSH_DIR") or zone_directory / "ssh").absolute()


def load_server(directory: Path) -> LocalServer:
    """Load a server from its existing directory.

    Raises:
        ConfigError: its oned.conf is missing or wrong.
    """
    return LocalServer(directory.name, directory, load_config(directory / "oned.conf"))


def create_server(
    directory: Path,
    authority: Authority,
    ports: Ports,
    *,
    election_timeout_ms: int | None,
    tls: bool = False,
) -> LocalServer:
    """Create a server's directory, configuration and certificate, keeping what exists.

    Raises:
        CommandError: the directory cannot be made.
        OnedError: the configuration or the certificates are unusable.
    """
    peers = directory / "peers"
    try:
        (directory / "var").mkdir(mode=0o700, parents=True, exist_ok=True)
        path = directory / "oned.conf"
        if not path.exists():
            template = _configuration(ports, peers, election_timeout_ms)
            if tls:
                template.set("API_TLS", _api_tls(directory / "tls"))
            text = template.to_text()
            path.write_text(f"{text}\n", encoding="utf-8")
    except OSError as error:
        raise CommandError(f"{directory} cannot be made: {error.strerror}") from None
    if not (peers / f"{directory.name}.crt").exists():
        issue_server(authority, directory.name, hosts=HOSTS, directory=peers)
    if tls and not (directory / "tls" / API_CERTIFICATE).exists():
        issue_api(authority, hosts=HOSTS, directory=directory / "tls")
    return load_server(directory)


def _api_tls(directory: Path) -> Vector:
    """Return the API_TLS setting for the certificate, key and CA in ``directory``."""
    names = {"CERTIFICATE": API_CERTIFICATE, "KEY": API_KEY, "CA": AUTHORITY_CERTIFICATE}
    return Vector({item: str(directory / name) for item, name in names.items()})


def _configuration(ports: Ports, peers: Path, election_timeout_ms: int | None) -> Template:
    """Return the oned.conf of a local server whose peer certificates are in ``peers``."""
    template = Template()
    template.set("PORT", str(ports.api))
    template.set("LISTEN_ADDRESS", ADDRESS)
    template.set("SHARED_PORT", str(ports.shared))
    federation = {"MODE": "STANDALONE", "SERVER_ID": "AUTO", "PORT": str(ports.federation)}
    template.set("FEDERATION", Vector(federation))
    template.set(
        "PEER",
        Vector({"LISTEN_ADDRESS": ADDRESS, "PORT": str(ports.peer), "DIRECTORY": str(peers)}),
    )
    template.set("ADMIN", Vector({"LISTEN_ADDRESS": ADDRESS, "PORT": str(ports.admin)}))
    if election_timeout_ms is not None:
        default = Config().raft
        # Keep the ratio of the defaults, so that a lost heartbeat causes no election.
        broadcast = (
            election_timeout_ms * default.broadcast_timeout_ms // default.election_timeout_ms
        )
        raft = {
            "ELECTION_TIMEOUT_MS": str(election_timeout_ms),
            "BROADCAST_TIMEOUT_MS": str(max(1, broadcast)),
        }
        template.set("RAFT", Vector(raft))
    return template


def choose_ports(
    number: int,
    *,
    base: int | None,
    taken: Iterable[int],
    shared: int = 0,
    federation: int | None = None,
) -> Ports:
    """Choose the ports for the zone's server with the index ``number``.

    They are at fixed offsets from ``base``, or without one are random free ports that are not in
    ``taken``. ``shared`` and ``federation`` are the ports that all the zone's servers have in
    common. They are passed through, and a federation port is chosen if none is given.

    Raises:
        CommandError: a derived port is in use, or no free one was found.
    """
    if base is not None:
        first = base + number * PORTS_PER_SERVER
        api, peer, admin = map(_checked, (first, first + 2, first + 3))
        spare = base + _FEDERATION_PORT
    else:
        api, peer, admin, spare = _free_ports(4, {*taken, shared, federation or 0})
    return Ports(api, peer, admin, shared, federation or spare)


def choose_shared_port(*, base: int | None) -> int:
    """Choose the API port that all servers of a new zone share, from ``base`` or at random.

    Raises:
        CommandError: the derived port is in use, or no free one was found.
    """
    return _free_ports(1, set())[0] if base is None else _checked(base + _SHARED_PORT)


def _checked(port: int) -> int:
    """Return ``port`` if it is free, or raise ``CommandError``."""
    if not _is_free(port):
        raise CommandError(f"Port {port} is in use or out of range; give --base-port")
    return port


def _free_ports(count: int, used: set[int]) -> list[int]:
    """Return ``count`` random free ports that are not in ``used``, and add them to ``used``."""
    ports: list[int] = []
    chooser = random.SystemRandom()
    for _ in range(_ATTEMPTS):
        port = chooser.randrange(*_FREE_PORTS)
        if port not in used and _is_free(port):
            used.add(port)
            ports.append(port)
        if len(ports) == count:
            return ports
    raise CommandError("No free ports were found; give --base-port")


def _is_free(port: int, *, is_shared: bool = False) -> bool:
    """Return True if the loopback port can be bound; with SO_REUSEPORT if ``is_shared``."""
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, int(is_shared))
        try:
            probe.bind((ADDRESS, port))
        except OSError, OverflowError:
            return False
    return True


def stop(servers: Iterable[tuple[LocalServer, int]], *, grace_seconds: float) -> list[str]:
    """Stop processes with SIGTERM, and after ``grace_seconds`` with SIGKILL.

    Returns:
        Names of the servers that had to be killed.
    """
    left = list(servers)
    for server, pid in left:
        server.signal(pid, signal.SIGTERM)
    for _ in attempts(grace_seconds, pause=0.05):
        if not (left := [(server, pid) for server, pid in left if server.is_running(pid)]):
            break
    for server, pid in left:
        server.signal(pid, signal.SIGKILL)
    return [server.name for server, _ in left]


class ServerFailed(OnedError):
    """A server of the local zone did not start. The message ends with its log."""

    def __init__(self, server: LocalServer, reason: str) -> None:
        super().__init__(f"{server.name}: {reason}. The end of {server.log}:\n{server.log_tail()}")
