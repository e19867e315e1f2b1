"""``oned zone up``, ``down`` and ``status``: a zone of real servers on this machine."""

import contextlib
import fcntl
import shlex
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

from oned.cli.declare.program import Column
from oned.cli.server import local_sealing
from oned.cli.server.local_server import stop
from oned.cli.server.local_zone import (
    GRACE_SECONDS,
    Entry,
    LocalZone,
    Status,
    leads,
    members,
    zone_id,
)
from oned.cli.terminal import echo
from oned.cli.toolkit.resource import CommandError
from oned.cli.toolkit.tables import Table

DEFAULT_SERVERS = 3


def up(
    directory: Path,
    *,
    servers: int | None,
    base_port: int | None,
    election_timeout_ms: int | None,
    tls: bool = False,
) -> None:
    """Create or enlarge the zone in ``directory``, start its servers, and print how to connect.

    ``servers`` is the wanted number: by default the current one, or three for a new zone.

    Raises:
        CommandError: the zone already has more servers, a port is in use, or another command has
            locked the directory.
        ServerFailed: a server did not come up.
    """
    with opened(directory) as zone:
        count = servers or len(zone.servers) or DEFAULT_SERVERS
        if count < len(zone.servers):
            raise CommandError(
                f"The zone in {directory} has {len(zone.servers)} servers; remove one "
                "with onezone server-del"
            )
        zone.prepare(count, base_port=base_port, election_timeout_ms=election_timeout_ms, tls=tls)
        local_sealing.inherit(zone)
        start_all(zone)
        _report(zone)


@contextlib.contextmanager
def opened(directory: Path) -> Iterator[LocalZone]:
    """Lock and load the zone in a directory, which is created if it is missing."""
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    with _locked(directory):
        zone = LocalZone(directory)
        zone.load()
        yield zone


def start_all(zone: LocalZone) -> None:
    """Start the zone's servers, register new ones as members, and wait until all are voters.

    ``zone.prepare`` must have created their directories. A new zone's database is created first,
    and zone.json is updated.

    Raises:
        CommandError: the zone's directory has moved, or a server's port is in use.
        ServerFailed: a server did not come up.
    """
    _check_directory(zone)
    _check_ports(zone)
    try:
        if zone.founded:
            for name in list(zone.entries):
                zone.start(name)
                zone.save()  # A signal may end this command during the waits.
        else:
            _bootstrap(zone)
        _join_all(zone)
    finally:
        if zone.founded:
            zone.save()


def _check_directory(zone: LocalZone) -> None:
    """Raise ``CommandError`` if an oned.conf looks for its certificates where the zone once was."""
    for name, server in zone.servers.items():
        peers = server.config.peer.directory
        if peers.parts[-2:] == (name, "peers") and not peers.parent.parent.exists():
            raise CommandError(
                f"This zone was created in {peers.parent.parent}, and its servers' settings name"
                " that directory. Move it back, or put a symbolic link to it there"
            )


def _check_ports(zone: LocalZone) -> None:
    """Raise ``CommandError`` if another program uses a port of a stopped server.

    The servers' endpoints are fixed, so no other port can be chosen.
    """
    for name, server in zone.servers.items():
        entry = zone.entries.get(name)
        if not (entry and server.is_running(entry.pid)) and (port := server.busy_port()):
            raise CommandError(
                f"{name} cannot start: another program uses its port {port}. Stop that program"
                f" (see: ss -ltnp sport = :{port}), or start a new zone on free ports: give"
                f" another --dir, or stop this zone and remove {zone.directory}"
            )


def _bootstrap(zone: LocalZone) -> None:
    """Start the first server to create the database, wait until it leads, and write zone.json.

    Doing this twice would create another zone.
    """
    seed = next(iter(zone.servers))
    zone.start(seed, bootstrap=True)
    try:
        status = zone.wait(seed, "serving as leader", leads)
    except BaseException:
        # zone.json is not written yet, so nothing else would find this process.
        stop([(zone.servers[seed], zone.entries[seed].pid)], grace_seconds=GRACE_SECONDS)
        raise
    zone.founded = True
    zone.save()
    echo(f"{seed}: leads the zone in term {status['term']}")


def _join_all(zone: LocalZone) -> None:
    """Register and start each server in turn, wait until it is a voter, and update zone.json."""
    for name in zone.servers:
        zone.register(name)
        zone.start(name)
        zone.save()
        zone.wait_until_voter(name)
        zone.save()
        echo(f"{name}: voter, server id {zone.entries[name].id}")


def export_line(zone: LocalZone) -> str:
    """Wait for a leader, and return the shell's ``export`` line that points clients at the zone."""
    endpoint = zone.servers[zone.wait_for_leader()[0]].shared_endpoint
    line = f"export ONE_XMLRPC={endpoint} ONE_AUTH={shlex.quote(str(zone.auth_file))}"
    if endpoint.startswith("https:"):
        line += f" ONE_CERT_DIR={shlex.quote(str(zone.trusted))}"
    return line


def _report(zone: LocalZone) -> None:
    """Wait for a leader, and print the zone's size, its leader, and how to connect."""
    leader, status = zone.wait_for_leader()
    echo(
        f"The zone has {len(members(status))} servers; {leader} leads in term {status['term']}. "
        "To use it:\n"
        f"    {export_line(zone)}\n"
        f"    onezone show {zone_id(status)}"
    )


def down(directory: Path) -> None:
    """Stop every server of a local zone, and of a demo's further zones; the data stays.

    Raises:
        CommandError: there is no zone.
    """
    with _locked(directory):
        zone = _existing(directory)
        running = [
            (zone.servers[name], entry.pid)
            for name, entry in zone.entries.items()
            if zone.servers[name].is_running(entry.pid)
        ]
        killed = stop(running, grace_seconds=GRACE_SECONDS)
        for server, _ in running:
            echo(f"{server.name}: {'killed' if server.name in killed else 'stopped'}")
        zone.entries = {name: replace(entry, pid=-1) for name, entry in zone.entries.items()}
        zone.save()
    for other in further_zones(directory):
        echo(f"{other.name}:")
        down(other)


def further_zones(directory: Path) -> list[Path]:
    """Return the directories of the additional zones that ``oned demo --zones`` has created."""
    return sorted(path.parent for path in directory.glob("zone-*/zone.json"))


def show(directory: Path) -> bool:
    """Print each server's status. Return True if all servers answer and one is the leader.

    Raises:
        CommandError: there is no zone.
    """
    zone = _existing(directory)
    rows = []
    for name, entry in zone.entries.items():
        running = zone.servers[name].is_running(entry.pid)
        status = (zone.servers[name].status() if running else None) or {}
        state = status.get("state", "starting" if running else "down")
        rows.append((entry, state, status))
    echo(_TABLE.render(rows))
    states = [state for _, state, _ in rows]
    return "leader" in states and not {"down", "starting"} & set(states)


_Row = tuple[Entry, str, Status]


def _said(name: str) -> Callable[[_Row], str]:
    """Return a cell formatter for the field ``name`` of a server's status, with "-" if missing."""
    return lambda row: str(row[2].get(name, "-"))


_TABLE = Table(
    [
        Column("ID", "Server id", 3, lambda row: str(row[0].id)),
        Column("NAME", "Server name", 12, lambda row: row[0].name, left=True),
        Column("STATE", "Raft state", 10, lambda row: row[1], left=True),
        Column("TERM", "Raft term", 8, _said("term"), left=True),
        Column("COMMIT", "Commit index", 10, _said("commit"), left=True),
        Column("APPLIED", "Applied index", 10, _said("applied"), left=True),
        Column("PID", "Process", 8, lambda row: str(row[0].pid), left=True),
        Column("ENDPOINT", "XML-RPC", 30, lambda row: row[0].endpoint, left=True, adjusts=True),
    ]
)


def _existing(directory: Path) -> LocalZone:
    """Load the zone in ``directory``, or raise ``CommandError`` if there is none."""
    zone = LocalZone(directory)
    if not zone.load():
        raise CommandError(f"There is no zone in {directory}; make one with: oned zone up")
    return zone


@contextlib.contextmanager
def _locked(directory: Path) -> Iterator[None]:
    """Hold an exclusive lock on a zone's directory. Raise ``CommandError`` if it is taken."""
    try:
        file = (directory / ".lock").open("w")
    except FileNotFoundError:
        raise CommandError(f"There is no zone in {directory}: no such directory") from None
    except OSError as error:
        raise CommandError(f"{directory}: {error.strerror}") from None
    with file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise CommandError(f"Another oned zone command is at work in {directory}") from None
        yield
