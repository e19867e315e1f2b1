"""The last release beside this one: in one zone, in a federation, and with a standby."""

import itertools
import threading
from contextlib import ExitStack, contextmanager

import pytest
from lxml import etree

from lab import history
from oned.model.tables.levels import FLOOR, LATEST
from tests.oned.processes import federated
from tests.oned.processes.mixed_zone import PRESENT, MixedZone
from tests.oned.processes.sites import Sites
from tests.releases import thawed
from tools.releases.frozen import zones
from tools.releases.frozen.answers import Client

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

DOCUMENT_TYPE = 8


@pytest.fixture
def former(last_release):
    return str(last_release / "src")


class Writer:
    """Creates documents, and repeats no call. It leaves a server before that is stopped."""

    def __init__(self, zone, server):
        self._zone, self._server, self._turn = zone, server, threading.Lock()
        self.written, self.failures = [], []

    def turn_to(self, server):
        with self._turn:
            self._server = server

    def wait_for_writes(self):
        count = len(self.written) + 3
        federated.until(lambda: len(self.written) >= count or self.failures)
        assert self.failures == []

    def _write(self, stopping):
        for number in itertools.takewhile(lambda _: not stopping.wait(0.02), itertools.count()):
            try:
                with self._turn, self._zone.client(Client, self._server) as client:
                    oid = client.call("document.allocate", f"NAME=n{number}", DOCUMENT_TYPE)
                self.written.append(oid)
            except Exception as error:  # noqa: BLE001 - the test shows each
                self.failures.append(error)

    @contextmanager
    def running(self):
        stopping = threading.Event()
        thread = threading.Thread(target=self._write, args=(stopping,))
        thread.start()
        try:
            yield
        finally:
            stopping.set()
            thread.join()


def test_no_call_fails_in_a_rolling_upgrade_with_open_orders(tmp_path, last_release):
    """One server goes back to the last release on the way, and leaders of both take turns."""
    release = history.LAST_RELEASE
    zone = thawed.zone_of(release, tmp_path)

    def is_whole():
        members = zone.status(zone.leader()).get("members", ())
        heard = [it for it in members if it["voter"] and (it["last_contact_seconds"] or 0) < 1]
        return len(heard) == 3 and all(zone.status(it).get("initialised") for it in zone.servers)

    def usage(name):
        with zone.client(Client, name) as client:
            federated.until(client.is_serving)
            bills = client.call("vmpool.showback", -2, -1, -1, -1, -1)
            records = etree.fromstring(client.call("vmpool.accounting", -2, -1, -1))
        return bills, records.xpath("HISTORY/*[not(*)]/text()")

    def replace(name, code):
        writer.turn_to(next(other for other in zone.servers if other != name))
        zone.stop(name)
        writer.wait_for_writes()
        zone.start(name, code=code)
        federated.until(is_whole)
        writer.wait_for_writes()
        assert usage(name) == before

    def promote(name):
        with zone.client(Client) as client:
            client.call("zone.transferleader", 0, zone.status(name)["server_id"])
        writer.wait_for_writes()

    with zone.running(code=last_release):
        federated.until(is_whole)
        leader = zone.leader()
        first, second = (name for name in zone.servers if name != leader)
        with zone.client(Client) as client:
            federated.until(client.is_serving)
            client.call("zone.holdlevel", 0, True)
        before = usage(leader)
        writer = Writer(zone, leader)
        with writer.running():
            replace(first, zones.PRESENT)
            promote(first)
            assert len({zone.status(name)["version"] for name in zone.servers}) == 2
            replace(first, last_release)
            for name in (first, second):
                replace(name, zones.PRESENT)
            promote(leader)
            replace(leader, zones.PRESENT)
        assert writer.failures == []
        with zone.client(Client) as client:
            client.call("zone.holdlevel", 0, False)
            thawed.wait_until_converted(client)
            listed = client.call("documentpool.info", -2, -1, -1, DOCUMENT_TYPE)
            assert listed.count("<DOCUMENT>") == len(writer.written)
            assert thawed.unfinished(client, release)
            zone.hold.unlink()
            thawed.eventually(lambda: thawed.unfinished(client, release))
        thawed.assert_sound(zone)


def restart(zone, source):
    zone.down()
    MixedZone(zone.directory, 1).start_missing(source)


@pytest.mark.parametrize("upgraded", ["master", "slave"])
def test_zones_of_both_releases_federate(tmp_path, former, upgraded):
    zones = {role: federated.Zone(tmp_path / role, 1) for role in ("master", "slave")}
    master, slave = zones.values()

    def share_users(name):
        for role, zone in zones.items():
            zone.call("user.allocate", f"{name}-{role}", "a-secret", "")
        federated.until(lambda: master.users() == slave.users())
        assert {f"{name}-{role}" for role in zones} <= set(slave.users())

    with ExitStack() as stack:
        for role, zone in zones.items():
            MixedZone(zone.directory, 1).start_missing(PRESENT if role == upgraded else former)
            stack.callback(zone.down)
        token = master.run("onezone", "federation", "invite", "east").strip()
        auth = master.directory / "one_auth"
        slave.run("onezone", "federation", "join", token, "--master-auth", auth)
        share_users("mixed")
        levels = {role: zone.call("zone.level") for role, zone in zones.items()}
        assert levels == dict.fromkeys(zones, FLOOR) | {upgraded: LATEST}

        (other,) = (zone for role, zone in zones.items() if role != upgraded)
        restart(other, PRESENT)
        federated.until(lambda: other.call("zone.level") == LATEST)
        share_users("upgraded")


def test_a_standby_of_this_release_follows_its_primary_through_the_upgrade(
    tmp_path, former, monkeypatch
):
    def follows(name):
        primary.one.document.allocate(f"NAME={name}", 7)
        federated.until(lambda: name in standby.documents().values())

    with ExitStack() as stack:
        sites = Sites(tmp_path, stack)
        with monkeypatch.context() as patch:
            patch.setenv("PYTHONPATH", former)
            primary = sites.primary()
        standby = sites.standby()
        follows("before")
        assert standby.report()["level"]["zone"] == FLOOR
        restart(primary, PRESENT)
        federated.until(lambda: standby.report()["level"]["zone"] == LATEST)
        follows("after")
