"""Runs a release from git, fills its zones, and packs their files."""

import json
import lzma
import shutil
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime, timedelta
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from lxml import etree

from lab import history
from lab.cloudlab import gates
from lab.cloudlab.servers import exchange_keys
from lab.hostlab import guests
from lab.hostlab.lab import Lab, temporary
from lab.processes import BenchmarkError, wait_until
from oned.net import pki
from tools import commands
from tools.releases.frozen import zones
from tools.releases.frozen.answers import Client
from tools.releases.frozen.zones import Zone
from tools.releases.xml_elements import SESSION

SCRATCH = Path("/tmp/onezone-frozen")  # noqa: S108
"""Sealed backups and messages name this path, so it is the same on every machine."""

_SINCE = {
    "hosts": (0, 2),
    "archive": (0, 3),
    "federation": (0, 4),
    "sealing": (0, 6),
    "safe defaults": (0, 8),
    "current bills": (0, 8),
    "notifications": (0, 8),
    "receipts": (0, 8),
}
_FIRST_PORT = 7000
_QUIET_SECONDS = 4
_TENANTS = ("alice:a-secret", "alice:wrong", "bob:a-secret", "carol:a-secret")
_PRICES = "DEFAULT_COST = [ SNAPSHOT_COST=30, STOPPED_DISK_COST=20, IMAGE_COST=10, BACKUP_COST=5 ]"
"""They are high enough to show in a bill after seconds. CPU, memory and disks stay free."""


class _Administrator(Client):
    """Knows the verbs ``run``, ``deploy`` and ``hold`` of the files of calls."""

    lab: Lab
    term: int
    held: list[gates.Gate]

    def _do(self, method: str, words: list[str]) -> object:
        ids = self.ids
        if method == "run":
            for name in words:
                vm = self.call("template.instantiate", ids["worker"], name, True, "", False)
                self.call("vm.chown", vm, ids["user"], ids["group"])
                self.call("vm.deploy", vm, ids["host"], False, ids["system"], "")
                ids[name] = vm
        elif method == "deploy":
            count, template, host, user, group = map(int, words)
            for _ in range(count):
                vm = self.call("template.instantiate", template, "", True, "", False)
                self.call("vm.chown", vm, user, group)
                self.call("vm.deploy", vm, host, False, ids["system"], "")
        elif method == "hold":
            vm, action, moment = words
            gate = gates.hold(self.lab, self.term, f"vm-{vm}", action, gates.Moment[moment.upper()])
            self.held.append(gate)
        else:
            return super()._do(method, words)
        return None


class _Receiver(BaseHTTPRequestHandler):
    """Accepts every notification."""

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.send_response_only(HTTPStatus.OK)
        self.end_headers()


class _Release:
    """A release's code, and the folder for its frozen files."""

    def __init__(self, name: str) -> None:
        self._number = tuple(map(int, name.split(".")))
        self._ports = _FIRST_PORT + 100 * [*history.RELEASES].index(name)
        self.receivers_port = self._ports + 98
        """It and the next one belong to no server, of this release or another."""
        self.scratch = SCRATCH / name
        self.folder = self.scratch / "frozen"
        shutil.rmtree(self.scratch, ignore_errors=True)
        self.folder.mkdir(parents=True)
        history.extract(name, self.scratch, "oned")

    def has(self, feature: str) -> bool:
        return self._number >= _SINCE[feature]

    def found(self, directory: Path, servers: int) -> Zone:
        """Create a zone with the release's own command, and leave it stopped."""
        zone = Zone(directory, self.scratch / "oned")
        directory.mkdir(parents=True)
        (directory / "one_auth").touch(0o600)
        (directory / "one_auth").write_text(f"{SESSION}\n")
        options = (f"--servers={servers}", f"--base-port={self._ports}")
        self._ports += 10 * servers
        try:
            zone.run("oned", "zone", "up", "--dir", directory, *options, at="")
        finally:
            zone.run("oned", "zone", "down", "--dir", directory, at="")
        _configure(zone, 'HM_MAD = [ ARGUMENTS = "-p 0" ]\nMONITORING_INTERVAL_DATASTORE = 5')
        return zone


def freeze(name: str) -> None:
    """Write a release's folder in tests/releases/frozen, in place of any that exists."""
    release = _Release(name)
    with temporary(release.scratch / "lab", 1, kvm=False) as lab:
        record = _freeze_zone(release, lab)
    if release.has("current bills"):
        record["closed_bills"] = _closed_bills(release)
    if release.has("federation"):
        record["federation"] = _freeze_federation(release)
    record["time"] = int(time.time()) + 1
    (release.folder / "answers.json.xz").write_bytes(lzma.compress(json.dumps(record).encode()))
    shutil.rmtree(zones.FROZEN / name, ignore_errors=True)
    shutil.copytree(release.folder, zones.FROZEN / name)
    shutil.rmtree(release.scratch)


def _configure(zone: Zone, settings: str) -> None:
    for name in zone.servers:
        with zone.conf(name).open("a") as file:
            file.write(f"\n{settings}\n")


def _freeze_zone(release: _Release, lab: Lab) -> dict[str, Any]:
    """Pack three servers with their backups and archive, and their host. Return the record."""
    zone = release.found(release.scratch / "zone", 3)
    _prepare(release, zone, lab)
    with zone.running(), _administrator(zone, lab) as client:
        leader = zone.leader()
        follower, lagging = (name for name in zone.servers if name != leader)
        if release.has("sealing") and not release.has("safe defaults"):
            protect = (SESSION, "zone.protectcredentials", [0])
            wait_until(lambda: client.ask(*protect) is not None, "protecting credentials")
        with _notified(release, client):
            refusals = client.fill() + client.fill(Path(__file__).with_name("at_rest.txt"))
        receipts = _make_receipts(zone) if release.has("receipts") else []
        zone.stop(lagging)
        zone.hold.touch()
        refusals += client.fill(Path(__file__).with_name("under_way.txt"))
        client.call("user.update", client.ids["user"], "NOTE=last", 1)
        commands.say("\n".join(f"refused: {text[:150]}" for text in refusals))
        wait_until(lambda: all(gate.is_reached() for gate in client.held), "at each gate")
        _when_quiet(client)
        tokens = (f"alice:{client.ids[name]}" for name in ("token", "lasting"))
        answers = client.record(*_TENANTS, *tokens)
        record = {"answers": answers, "ids": client.ids, "receipts": receipts}
        _back_up(release, zone, leader)
        if zone.status(leader)["term"] != client.term:
            raise BenchmarkError("the leader has changed: try again on a quieter machine")
        if release.has("hosts"):
            home = lab.hosts[0].path("/var/lib/one")
            for folder in ("journal", "datastores"):
                shutil.copytree(home / folder, release.scratch / "host" / folder, symlinks=True)
            zones.pack(release.scratch / "host", release.folder / "host.tar.xz")
        zone.stop(follower)
        zone.stop(leader)
    zones.pack(zone.directory, release.folder / "zone.tar.xz")

    shutil.rmtree(zone.directory)
    zones.unpack(release.folder / "zone.tar.xz", zone.directory)
    zone.hold.unlink()
    with zone.running(), zone.client(Client) as after:
        after.fill(Path(__file__).with_name("finished.txt"))
        return record | {"outcomes": _when_quiet(after), "lagging": lagging}


def _prepare(release: _Release, zone: Zone, lab: Lab) -> None:
    """Give a stopped zone its host's keys, prices, an archive and a sealing key."""
    if release.has("hosts"):
        gates.install(lab, in_programs=False)
        exchange_keys(zone.directory, lab)
        shutil.copy(lab.ssh_directory / "config", zone.directory / "ssh")
    if release.has("current bills"):
        _configure(zone, _PRICES)
    if release.has("archive"):
        (archive := zone.directory / "archive").mkdir()
        _configure(zone, f'ARCHIVE = [ LOCATION = "{archive}", INTERVAL = 2 ]')
    if release.has("sealing"):
        for number, name in enumerate(zone.servers):
            key = ("--recovery-key" if number else "--new-key", "recovery.key")
            zone.run("onedb", "seal", *key, "--ca", "authority", "-c", zone.conf(name), at=name)


@contextmanager
def _administrator(zone: Zone, lab: Lab) -> Iterator[_Administrator]:
    """Connect to the leader. Afterwards, open the gates that the calls have closed."""
    with zone.client(_Administrator) as client:
        wait_until(client.is_serving, "writable")
        client.lab, client.term, client.held = lab, zone.status(zone.leader())["term"], []
        client.ids["guest"] = lab.share(guests.tiny())
        client.ids["certificate"] = _public_certificate(zone.directory.parent / "public")
        try:
            yield client
        finally:
            for gate in client.held:
                gate.open()


def _public_certificate(folder: Path) -> str:
    """Return a certificate from another CA than the zone's, with that CA and its key, in PEM."""
    authority = pki.create_authority(folder / "authority")
    pki.issue_api(authority, hosts=["cloud.example.org"], directory=folder)
    files = (pki.API_CERTIFICATE, pki.AUTHORITY_CERTIFICATE, pki.API_KEY)
    return "".join((folder / name).read_text() for name in files)


@contextmanager
def _notified(release: _Release, client: Client) -> Iterator[None]:
    """Listen at the URL ``$listening``. Afterwards, wait for a message and for a failed one.

    Nothing listens from then on, so the receivers' records stay as they are, also when thawed.
    """

    def has_both() -> bool:
        found: Any = etree.fromstring(client.call("zone.receivers", 0))
        return bool(found.xpath("RECEIVER[LAST_SENT > 0] and RECEIVER[ERROR != '']"))

    port = release.receivers_port
    client.ids |= {"listening": f"http://127.0.0.1:{port}", "deaf": f"http://127.0.0.1:{port + 1}"}
    with ThreadingHTTPServer(("127.0.0.1", port), _Receiver) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield
            if release.has("notifications"):
                wait_until(has_both, "notified", zones.SECONDS)
        finally:
            server.shutdown()


def _make_receipts(zone: Zone) -> list[tuple[object, ...]]:
    """Make calls with idempotency keys. Return the key, method, arguments and answer of each.

    One key is dated, as those of the zone's own clients are. One answer is a text.
    """
    calls = {
        f"{int(time.time())}-0123456789abcdef": ("document.allocate", ["NAME=once", 7]),
        "a key of any form": ("user.login", ["carol", "", 86400, 1]),
    }
    receipts: list[tuple[object, ...]] = []
    for key, (method, arguments) in calls.items():
        with zone.client(Client, key=key) as client:
            receipts.append((key, method, arguments, client.call(method, *arguments)))
    return receipts


def _when_quiet(client: Client) -> dict[str, list[str]]:
    """Return the outcomes of operations, once they have stopped changing."""
    before = None
    while (outcomes := client.outcomes()) != before:
        before = outcomes
        time.sleep(_QUIET_SECONDS)
    return outcomes


def _back_up(release: _Release, zone: Zone, leader: str) -> None:
    """Write the backups, and wait until the archive is as new."""
    backup = ("onedb", "backup", "-c", zone.conf(leader))
    zone.run(*backup, "plain.bck", *(["--plain"] if release.has("sealing") else []), at=leader)
    if release.has("sealing"):
        zone.run(*backup, "sealed.bck", at=leader)
    if release.has("archive"):
        now = datetime.now(UTC).isoformat()
        wait_until(lambda: (zone.status(leader)["archive"]["until"] or "") > now, "archived")
    for name in ("plain.bck", "sealed.bck"):
        if (zone.directory / name).exists():
            (zone.directory / name).rename(release.folder / name)


def _closed_bills(release: _Release) -> dict[str, Any]:
    """Return the bills that the packed zone has for this month, once that is over."""
    today, folder = datetime.now(UTC), release.scratch / "later"
    later = int((today + timedelta(days=32)).timestamp())
    zones.unpack(release.folder / "zone.tar.xz", folder)
    if (clock := zones.clock_at(later, folder)) is None:
        raise BenchmarkError("moving a zone's clock needs a C compiler")
    variables = clock | {"FROZEN_STAND_IN": str(release.scratch / "host")}
    zone = Zone(folder, release.scratch / "oned", variables)
    with zone.running(), zone.client(Client) as client:
        # A zone distrusts so long a stop, and keeps its former time.
        wait_until(lambda: client.ask(SESSION, "zone.acceptclock", [0]) is not None, "accepted")
        wait_until(lambda: zone.status(zone.leader())["time"] >= later, "a month later")
        return {"answers": client.bills(today.month, today.year)}


def _freeze_federation(release: _Release) -> dict[str, Any]:
    """Pack a master, and a slave that lacks its last user. Return the answers of both."""
    directory = release.scratch / "federation"
    master, slave = (release.found(directory / role, 1) for role in ("master", "slave"))
    with master.running(), slave.running(), ExitStack() as stack:
        west, east = (stack.enter_context(zone.client(Client)) for zone in (master, slave))
        token = master.run("onezone", "federation", "invite", "east").strip()
        auth = ("--master-auth", master.directory / "one_auth")
        slave.run("onezone", "federation", "join", token, *auth)
        if refusals := east.fill(Path(__file__).with_name("in_a_slave.txt")):
            raise BenchmarkError("\n".join(refusals))
        record = {"slave": east.record("alice:a-secret", f"alice:{east.ids['token']}")}
        record["master"] = west.record("alice:a-secret")
        slave.stop("server-0")
        west.call("user.allocate", "late", "a-secret", "core")
        master.stop("server-0")
    zones.pack(directory, release.folder / "federation.tar.xz")
    return record
