"""A whole zone of real servers on this machine, in one directory.

    D/zone.json    the zone: uuid and servers (name, id, endpoint, admin endpoint, process id)
    D/one_auth     oneadmin's credentials
    D/one_key      key of the attributes that are stored encrypted
    D/recovery.key opens sealed backups, see ``local_sealing``
    D/ssh/         SSH key and known hosts of all servers, unless ONED_SSH_DIR is set
    D/authority/   certificate and key of the zone's CA
    D/trusted/     ca.crt, for clients of a zone that speaks https
    D/<name>/      one server, see ``local_server``

The first server creates the zone's database, once. The others are added one at a time, each after
the previous one has become a voter. A second ``up`` starts the stopped servers.
"""

import json
import os
import secrets
from collections.abc import Callable
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

import msgspec

from oned.agent.trust import client_context
from oned.base import textfiles
from oned.base.errors import OnedError
from oned.cli.client import ApiError, Client, load_authorities
from oned.cli.polling import attempts
from oned.cli.server.local_server import (
    LocalServer,
    ServerFailed,
    choose_ports,
    choose_shared_port,
    create_server,
    load_server,
    ssh_directory,
)
from oned.cli.terminal import echo
from oned.cli.toolkit.outages import is_outage
from oned.cli.toolkit.resource import CommandError
from oned.model.calls.failures import FailureKind
from oned.net import pki
from oned.net.pki import ssh
from oned.template import Template, Vector

WAIT_SECONDS = 60.0
"""The timeout of each step of a server: answering, finding a leader, and becoming a voter."""

POLL_SECONDS = 0.1
GRACE_SECONDS = 10.0
ZONE_ID = 0
"""The ID of a zone that has not joined a federation."""

Status = dict[str, Any]


def leads(status: Status) -> bool:
    """Return True if a server's ``/status`` says that it serves calls, as leader or
    unreplicated.
    """
    is_open = bool(status.get("serving")) and not status.get("closed")
    return is_open and status.get("state") in {"leader", "solo"}


def follows(status: Status) -> bool:
    """Return True if a server's status says that its database is initialised and it has a
    leader.
    """
    return bool(status.get("initialised")) and int(status.get("leader_id", -1)) >= 0


def zone_id(status: Status) -> int:
    return int(status.get("zone_id") or ZONE_ID)


def members(status: Status) -> dict[str, Status]:
    """Return the members in a server's status, by name."""
    return {member["name"]: member for member in status.get("members", ())}


@dataclass(frozen=True, slots=True)
class Entry:
    """One server in zone.json; ``id`` and ``pid`` are -1 while unknown."""

    name: str
    id: int
    endpoint: str
    admin_endpoint: str
    pid: int


class LocalZone:
    """The zone in one directory. ``local_commands`` locks the directory while it changes the zone.

    Attributes:
        founded: the first server has created the zone's database.
    """

    def __init__(self, directory: Path) -> None:
        self.directory = directory.absolute()
        self.zone_uuid = ""
        self.servers: dict[str, LocalServer] = {}
        self.entries: dict[str, Entry] = {}
        self.founded = False

    @property
    def auth_file(self) -> Path:
        """The path of the file with oneadmin's credentials."""
        return self.directory / "one_auth"

    @property
    def trusted(self) -> Path:
        """The directory with the CA that clients trust for HTTPS."""
        return self.directory / "trusted"

    def client(self, endpoint: str) -> Client:
        """Return a client that calls the server at ``endpoint`` as oneadmin."""
        context = None
        if endpoint.startswith("https:"):
            context = client_context()
            load_authorities(context, self.trusted)
        try:
            session = textfiles.read_text(self.auth_file).strip()
        except OSError as error:
            raise CommandError(f"{self.auth_file}: {error.strerror}") from None
        return Client(endpoint, session, WAIT_SECONDS, context)

    def load(self) -> bool:
        """Load zone.json and the servers' settings into ``self``. Return False without that file.

        Raises:
            CommandError: zone.json is not what this command writes.
        """
        path = self.directory / "zone.json"
        try:
            content = json.loads(textfiles.read_text(path))
            self.zone_uuid = str(content["zone_uuid"])
            entries = msgspec.convert(content["servers"], list[Entry])
            self.entries = {entry.name: entry for entry in entries}
        except FileNotFoundError:
            return False
        except (OSError, ValueError, KeyError, TypeError, msgspec.ValidationError) as error:
            raise CommandError(f"{path} is not readable as a zone: {error}") from None
        self.servers = {name: load_server(self.directory / name) for name in self.entries}
        self.founded = True
        return True

    def save(self) -> None:
        """Write zone.json atomically."""
        content = {
            "zone_uuid": self.zone_uuid,
            "servers": [asdict(entry) for entry in self.entries.values()],
        }
        temporary = self.directory / ".zone.json"
        temporary.write_text(json.dumps(content, indent=2) + "\n", encoding="utf-8")
        temporary.replace(self.directory / "zone.json")

    # Files

    def prepare(
        self,
        count: int,
        *,
        base_port: int | None,
        election_timeout_ms: int | None,
        tls: bool = False,
    ) -> None:
        """Create the zone's missing files, and fill ``self.servers`` with at least ``count``
        servers.

        The files are the CA, one_auth, one_key, the SSH key, and each server's directory with its
        oned.conf and certificates. The other arguments apply only to new servers. No process is
        started.
        """
        authority_directory = self.directory / "authority"
        if (authority_directory / pki.AUTHORITY_KEY).exists():
            authority = pki.load_authority(authority_directory)
        else:
            authority = pki.create_authority(authority_directory)
        self.zone_uuid = authority.zone_uuid
        for path, text in (
            (self.auth_file, f"oneadmin:{secrets.token_urlsafe(18)}\n"),
            (self.auth_file.with_name("one_key"), f"{secrets.token_hex(32)}\n"),
        ):
            if not path.exists():
                descriptor = os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o600)
                with os.fdopen(descriptor, "w") as file:
                    file.write(text)
        ssh.create_key(ssh_directory(self.directory))
        for number in range(count):
            name = f"server-{number}"
            if name in self.servers:
                continue
            directory = self.directory / name
            if (directory / "oned.conf").exists():
                self.servers[name] = load_server(directory)
                continue
            # An existing zone may have no shared port.
            first = next((server.config for server in self.servers.values()), None)
            taken = {
                port
                for server in self.servers.values()
                for port in (server.config.port, server.config.peer.port, server.config.admin.port)
            }
            self.servers[name] = create_server(
                directory,
                authority,
                choose_ports(
                    number,
                    base=base_port,
                    taken=taken,
                    shared=first.shared_port if first else choose_shared_port(base=base_port),
                    federation=first.federation.port if first else None,
                ),
                election_timeout_ms=election_timeout_ms,
                tls=tls,
            )
        self.trusted.mkdir(exist_ok=True)
        if not (certificate := self.trusted / pki.AUTHORITY_CERTIFICATE).exists():
            certificate.write_bytes(authority.certificate_pem)

    # Processes

    def start(self, name: str, *, bootstrap: bool = False) -> None:
        """Start the server unless it is running, and record its process in ``self.entries``.

        With ``bootstrap``, it creates the zone's database. The caller must ``save`` the entry.
        """
        server = self.servers[name]
        entry = self.entries.get(name)
        if entry and server.is_running(entry.pid):
            return
        seed = next(iter(self.servers.values()))
        pid = server.start(
            server.environment(
                auth_file=self.auth_file,
                zone_endpoint=seed.shared_endpoint,
                bootstrap=name if bootstrap else "",
            )
        )
        known = entry.id if entry else -1
        self.entries[name] = Entry(name, known, server.endpoint, server.admin_endpoint, pid)
        echo(f"{name}: started, process {pid}, {server.endpoint}")

    def wait(self, name: str, awaited: str, condition: Callable[[Status], bool]) -> Status:
        """Poll a server's ``/status`` until ``condition`` holds, and return that status.

        The server's ID is stored in its entry. ``awaited`` describes the condition in the error.

        Raises:
            ServerFailed: its process ended, or the time is up.
        """
        server = self.servers[name]
        pid = self.entries[name].pid
        for _ in attempts(WAIT_SECONDS, POLL_SECONDS):
            status = server.status()
            if status is not None and status.get("name") == name and condition(status):
                self.entries[name] = replace(self.entries[name], id=status["server_id"])
                return status
            if not server.is_running(pid):
                raise ServerFailed(server, "its process ended")
        raise ServerFailed(server, f"not {awaited} after {WAIT_SECONDS:g} seconds")

    def leader(self) -> tuple[str, Status] | None:
        """Ask each server, and return the serving leader's name and status, or None."""
        for name, server in self.servers.items():
            status = server.status()
            if status and status.get("name") == name and leads(status):
                return name, status
        return None

    def wait_for_leader(self) -> tuple[str, Status]:
        """Wait until a server serves as leader, and return its name and status.

        Raises:
            ServerFailed: a server's process has ended, or there is no leader in time. After a
                timeout, the error quotes the first server's log.
            OnedError: the zone is still closed after that time.
        """
        for _ in attempts(WAIT_SECONDS, POLL_SECONDS):
            leader = self.leader()
            if leader:
                return leader
            for name, entry in self.entries.items():
                if not self.servers[name].is_running(entry.pid):
                    raise ServerFailed(self.servers[name], "its process ended")
        for name, server in self.servers.items():
            if reason := (server.status() or {}).get("closed"):
                raise OnedError(f"{name} runs, but still refuses calls, because {reason}")
        first = next(iter(self.servers.values()))
        raise ServerFailed(first, f"no leader after {WAIT_SECONDS:g} seconds")

    # Membership

    def register(self, name: str) -> None:
        """Add a server to the zone's members through the leader, unless it is one already.

        Raises:
            ClientError: the zone refuses it, does not answer, or could not add it in time.
            ServerFailed: there is no leader.
        """
        server = self.servers[name]
        template = Template()
        template.set(
            "SERVER",
            Vector(
                {
                    "NAME": name,
                    "ENDPOINT": server.endpoint,
                    "ENDPOINT_PEER": server.peer_endpoint,
                }
            ),
        )
        is_unsure = False
        for _ in attempts(WAIT_SECONDS, POLL_SECONDS):
            leader, status = self.wait_for_leader()
            if name in members(status):
                return
            client = self.client(self.servers[leader].endpoint)
            try:
                client.call("one.zone.addserver", zone_id(status), template.to_text())
            except ApiError as error:
                # Another change may be under way, or the leader just left; the member list
                # above tells whether it was done after all.
                is_unsure = is_unsure or error.kind is FailureKind.UNKNOWN
                if not (is_outage(error) or is_unsure):
                    raise
                failure = error
            else:
                return
        raise failure

    def wait_until_voter(self, name: str) -> None:
        """Wait until the server ``name`` is a voter, and either leads or follows. Record its ID.

        Raises:
            ServerFailed: a server's process ended, or the time is up.
        """
        server = self.servers[name]
        pid = self.entries[name].pid
        for _ in attempts(WAIT_SECONDS, POLL_SECONDS):
            _, status = self.wait_for_leader()
            # Until the promotion is committed, adding the next server fails and uses up an ID.
            if members(status).get(name, {}).get("voter") and status["configuration_committed"]:
                break
            if not server.is_running(pid):
                raise ServerFailed(server, "its process ended")
        else:
            raise ServerFailed(server, f"no voter after {WAIT_SECONDS:g} seconds")
        self.wait(name, "ready", follows)
