"""``oned demo``: starts a local zone with a simulated cloud, and says what to try next."""

import shlex
import shutil
import sys
import sysconfig
from collections.abc import Sequence
from pathlib import Path
from urllib.parse import urljoin

from oned.cli.client import Client, ClientError
from oned.cli.polling import attempts
from oned.cli.server import local_commands, local_sealing
from oned.cli.server.local_cloud import HOSTS, NAME, DemoCloud
from oned.cli.server.local_examples import USERS, DemoExamples
from oned.cli.server.local_zone import POLL_SECONDS, WAIT_SECONDS, ZONE_ID, LocalZone, zone_id
from oned.cli.terminal import echo
from oned.cli.toolkit import outages
from oned.cli.toolkit.resource import CommandError

_HAS_EXAMPLES = "has-examples"


def run(directory: Path, zones: int = 1, *, examples: bool = False) -> None:
    """Start the demo in ``directory``, create its missing objects, and print what to try next.

    With ``zones`` above 1, further zones are started and join its federation. ``examples`` adds
    more users, networks and VMs. They are added only once, so that a later run does not undo what a
    user has tried.

    Raises:
        OnedError: a server or a VM did not start.
    """
    with local_commands.opened(directory) as zone:
        count = _start(zone)
        echo("Setting up simulated hosts, a network, an image, a template and VMs")
        mark = zone.directory / _HAS_EXAMPLES
        is_due = examples and not mark.exists()
        running = _populate(zone, DemoExamples if is_due else DemoCloud)
        if is_due:
            mark.touch()
        wanted = {directory / f"zone-{number}" for number in range(2, zones + 1)}
        slaves = sorted({*wanted, *local_commands.further_zones(directory)})
        for slave in slaves:
            _add_slave(zone, slave)
        echo(
            f"\nThe cloud is up. Servers: {count}, simulated hosts: {len(HOSTS)},"
            f" running VMs: {running}.\n"
        )
        for purpose, *commands in _next_steps(zone, slaves):
            echo("\n    ".join([f"{purpose}:", *commands]))


def _start(zone: LocalZone) -> int:
    """Create servers until the zone has at least three, start all, and return their number.

    A new zone gets a recovery key.
    """
    count = max(len(zone.servers), local_commands.DEFAULT_SERVERS)
    zone.prepare(count, base_port=None, election_timeout_ms=None)
    if not zone.founded:
        local_sealing.create_key(zone)
    local_sealing.inherit(zone)
    local_commands.start_all(zone)
    return count


def _add_slave(master: LocalZone, directory: Path) -> None:
    """Start the zone in ``directory``, join it to the master's federation, and create its cloud.

    A zone that has joined before does not join again.
    """
    echo(f"\nStarting {directory.name}")
    with local_commands.opened(directory) as zone:
        if not zone.auth_file.exists():
            shutil.copy(master.auth_file, zone.auth_file)
        _start(zone)
        if zone_id(zone.wait_for_leader()[1]) == ZONE_ID:
            echo(f"{directory.name} joins the federation")
            outages.through_outages(lambda: _join(master, zone))
        _populate(zone)


def _join(master: LocalZone, zone: LocalZone) -> None:
    """Join ``zone`` to the federation of ``master``, and wait until it has the shared objects.

    This does nothing if the zone has already joined.
    """
    if zone_id(zone.wait_for_leader()[1]) != ZONE_ID:  # The answer of the last attempt was lost.
        return
    inviter = _leader(master)
    client = _leader(zone)
    token = inviter.call("one.federation.invite", zone.directory.name, int(WAIT_SECONDS))
    client.call("one.federation.join", token, inviter.session.partition(":")[2])
    zone.wait(
        zone.wait_for_leader()[0], "a slave", lambda status: not status["federation"]["is_copying"]
    )


def _leader(zone: LocalZone) -> Client:
    """Wait for the zone's leader, and return a client for it."""
    return zone.client(zone.servers[zone.wait_for_leader()[0]].endpoint)


def _populate(zone: LocalZone, kind: type[DemoCloud] = DemoCloud) -> int:
    """Create the demo's missing objects, wait for its VMs, and return how many VMs run.

    This retries after a failover. Other API errors, and a timeout, raise ``CommandError``.
    """
    for _ in attempts(WAIT_SECONDS, POLL_SECONDS):
        leader, status = zone.wait_for_leader()
        cloud = kind(zone.client(zone.servers[leader].endpoint))
        try:
            if (awaited := cloud.advance()) is None:
                return cloud.count_running_vms()
        except ClientError as error:
            if zone.wait_for_leader()[1]["term"] == status["term"]:
                raise _incomplete(zone, str(error)) from error
            awaited = str(error)
    raise _incomplete(zone, f"after {WAIT_SECONDS:g} seconds, {awaited}")


def _incomplete(zone: LocalZone, reason: str) -> CommandError:
    """Return the error for an unfinished demo, which also says how to use or stop its servers."""
    return CommandError(
        f"The demo is incomplete: {reason}\nIts servers are running. To use or to stop them:\n"
        f"    {local_commands.export_line(zone)}\n    {_oned('zone down', zone)}"
    )


def _next_steps(zone: LocalZone, slaves: Sequence[Path] = ()) -> list[tuple[str, ...]]:
    """Return suggestions for the user: each is a purpose, followed by commands to paste."""
    leader, _ = zone.wait_for_leader()
    list_vms = f"{_program('onevm')} list"
    has_make = _is_of_checkout(zone)
    where = "" if has_make else ", from a checkout of OneZone"
    console = urljoin(zone.servers[leader].shared_endpoint, "/console/")
    password = f"cut -d: -f2- {shlex.quote(str(zone.auth_file))}"
    has_users = (zone.directory / _HAS_EXAMPLES).exists()
    users = f" (or {', '.join(USERS)})" if has_users else ""
    across_zones = [
        (
            "See the federation, create a user through a slave, and find it in the master",
            f"{_program('onezone')} federation status",
            f"{_program('oneuser')} create alice secret --zone {slave.name}",
            f"{_program('oneuser')} list",
        )
        for slave in slaves[:1]
    ]
    return [
        (f"Open {console} and log in as oneadmin{users}, with this password", password),
        ("Connect this shell", local_commands.export_line(zone)),
        (
            "List the VMs, and start another",
            list_vms,
            f"{_program('onetemplate')} instantiate {NAME}",
        ),
        *across_zones,
        (
            f"Kill the leader ({leader}); the VMs are still there",
            f"kill -9 {zone.entries[leader].pid}",
            list_vms,
        ),
        ("Restart the killed server", "make run" if has_make else _oned("demo", zone)),
        (
            f"Add real hypervisors and boot a guest{where} (needs root)",
            "make cloud" if has_make else f"make cloud ZONE={shlex.quote(str(zone.directory))}",
        ),
        (f"Run a zone on Kubernetes{where} (needs Docker or a cluster)", "make up"),
        (
            f"Stop the servers; the data stays in {zone.directory}",
            "make stop" if has_make else _oned("zone down", zone),
        ),
    ]


def _is_of_checkout(zone: LocalZone) -> bool:
    """Whether this is the zone that ``make run`` starts in the current directory."""
    here = Path.cwd()
    return zone.directory == here / "zone" and Path(__file__).is_relative_to(here / "oned" / "src")


def _oned(command: str, zone: LocalZone) -> str:
    """Return the command line ``oned COMMAND --dir DIRECTORY`` for this zone."""
    return f"{_program('oned')} {command} --dir {shlex.quote(str(zone.directory))}"


def _program(name: str) -> str:
    """Return how to type a program of this installation: its name if on PATH, else its path."""
    folders = (Path(sys.argv[0]).resolve().parent, Path(sysconfig.get_path("scripts")))
    path = next((folder / name for folder in folders if (folder / name).is_file()), None)
    on_path = shutil.which(name)
    if path is None or (on_path and path.samefile(on_path)):
        return name
    if Path.cwd() in path.parent.parents:
        path = path.relative_to(Path.cwd())
    return shlex.quote(str(path))
