"""A federation has its master restored, and then loses the master's site."""

import shutil
import urllib.request
from contextlib import ExitStack

import pytest

from oned.base.errors import OnedError
from onezone_operator.zone.codec import parse_report
from tests.oned.processes.backups import managed
from tests.oned.processes.federated import Zone, until
from tests.oned.processes.machines import run
from tests.oned.processes.mixed_zone import PRESENT, MixedZone
from tests.oned.processes.sites import Site

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1200)]

SECONDS = 120


class Place(Zone):
    """A zone of one server, of any release."""

    start = MixedZone.start_missing

    def __init__(self, directory):
        super().__init__(directory, 1)

    def report(self):
        return self.status(self.leader()) or {}

    def federation(self):
        return self.report().get("federation") or {}

    def onedb(self, *words, code=0):
        inside = managed(self)
        server = inside.servers["server-0"]
        variables = server.environment(
            auth_file=inside.auth_file, zone_endpoint=server.endpoint, bootstrap=""
        )
        return run("onedb", *words, "-c", server.config.path, environment=variables, code=code)

    def back_up(self, path):
        self.onedb("backup", path)
        return path

    def restore(self, path, *options):
        self.down()
        said = self.onedb("restore", path, "-f", "--first-server", *options)
        self.up()
        return said

    def configure(self, settings):
        with (self.directory / "server-0" / "oned.conf").open("a") as file:
            file.write(f"\n{settings}\n")

    def accounts(self):
        """What decides who can log in."""
        fields = "self::ID or self::NAME or self::PASSWORD or self::ENABLED"
        return self.texts(f"USER/*[{fields}]", "userpool.info")

    def is_waiting(self):
        with urllib.request.urlopen(f"{self.leader()['admin_endpoint']}/metrics") as answer:
            return b"oned_federation_waiting 1.0" in answer.read()


@pytest.fixture
def place(tmp_path):
    def stop(zone):
        if (zone.directory / "zone.json").exists():
            zone.down()
        for log in zone.directory.glob("*/oned.log"):
            assert "Traceback" not in log.read_text(), log.read_text()

    with ExitStack() as stack:

        def make(name):
            stack.callback(stop, zone := Place(tmp_path / name))
            return zone

        yield make


def settle(master, *slaves):
    """Wait until the slaves follow the master, and have its accounts."""

    def is_settled():
        places = [zone.federation() for zone in (master, *slaves)]
        positions = {(it["epoch"], it["sequence"], it["is_copying"]) for it in places}
        return len(positions) == 1 and all(it.get("is_in_step") for it in places[1:])

    until(is_settled, SECONDS)
    assert [zone.accounts() for zone in slaves] == [master.accounts()] * len(slaves)


def add_users(zones, occasion):
    """Create a user through each zone, the master being the first."""
    settle(*zones)
    ids = [
        it.call("user.allocate", f"{occasion}-{it.directory.name}", "a-secret", "") for it in zones
    ]
    settle(*zones)
    return ids


def federate(zones):
    master, *slaves = zones
    for zone in zones:
        zone.start(PRESENT)
    for slave in slaves:
        name, auth = slave.directory.name, master.directory / "one_auth"
        token = master.run("onezone", "federation", "invite", name).strip()
        slave.run("onezone", "federation", "join", token, "--master-auth", auth)


def restore_without_loss(zones, backup, occasion):
    master, slave, _ = zones
    leaver, *_, last = add_users(zones, occasion)
    slave.call("user.enable", leaver, False)
    settle(*zones)
    before, epoch = slave.accounts(), master.federation()["epoch"]
    assert "takes newer users" in master.restore(backup)
    until(lambda: master.federation()["epoch"] > epoch, SECONDS)
    settle(*zones)
    assert master.accounts() == before
    assert [it.federation()["lost_writes"] for it in zones] == [0, 0, 0]
    assert min(add_users(zones, f"after-{occasion}")) > last


def test_a_master_is_restored_and_replaced_by_a_standby(tmp_path, place):
    master, *_ = zones = [place(name) for name in ("west", "east", "north")]
    federate(zones)
    add_users(zones, "first")
    old = master.back_up(tmp_path / "old.bck")
    restore_without_loss(zones, master.back_up(tmp_path / "new.bck"), "new")
    restore_without_loss(zones, old, "old")
    lose_the_masters_site(tmp_path, place, zones)


def lose_the_masters_site(tmp_path, place, zones):
    master, *slaves = zones
    (archive := tmp_path / "archive").mkdir()
    master.down()
    master.configure(f'ARCHIVE=[LOCATION="{archive}",INTERVAL=1]')
    master.up()
    until(lambda: list(archive.glob("*/base/*.bck")))
    standby = place("standby")
    # The standby reads a copy that gets no more changes, so it lags behind the slaves.
    site = Site(standby.directory, f'STANDBY=[LOCATION="{tmp_path / "stale"}",INTERVAL=1]')
    for name in ("one_auth", "one_key"):
        shutil.copy(master.directory / name, standby.directory)
    shutil.copytree(archive, tmp_path / "stale", ignore=shutil.ignore_patterns(".*"))
    site.run("onedb", "restore", tmp_path / "stale", "--latest", "--first-server", "--standby")
    standby.up()
    add_users(zones, "unarchived")
    before = master.accounts()
    assert standby.accounts() != before

    master.kill(master.leader())
    standby.run("onezone", "promote", 0, "--disaster")
    zones = [standby, *slaves]
    until(lambda: not standby.federation()["is_recovering"], SECONDS)
    settle(*zones)
    assert standby.accounts() == before
    add_users(zones, "promoted")
    endpoint = [standby.leader()["endpoint"]]
    until(lambda: all(it.texts("TEMPLATE/ENDPOINT", "zone.info", 0) == endpoint for it in zones))

    master.up()
    until(lambda: "was replaced" in master.federation().get("error", ""), SECONDS)
    assert parse_report(master.report()).federation.is_out
    until(lambda: "takeover" in [it["name"] for it in master.report()["problems"]], SECONDS)
    with pytest.raises(OnedError, match="replaced"):
        master.call("user.allocate", "stray", "a-secret", "")
    add_users(zones, "returned")
    assert master.accounts() == before


def test_accounts_are_rolled_back_only_on_request(tmp_path, place):
    master, slave = zones = [place(name) for name in ("west", "east")]
    slave.up()
    alone = slave.back_up(tmp_path / "alone.bck")
    federate(zones)
    add_users(zones, "kept")
    backups, before = [it.back_up(it.directory / "bck") for it in zones], master.accounts()
    add_users(zones, "unwanted")

    slave.down()
    refused = ("restore", backups[1], "-f", "--first-server", "--roll-back-accounts")
    assert "is a slave" in slave.onedb(*refused, code=255)
    assert not list(slave.directory.rglob("one.db.replaced*"))
    assert "was the slave 100" in slave.onedb("restore", alone, "--dry-run")
    slave.up()

    assert "resume --roll-back" in master.restore(backups[0], "--roll-back-accounts")
    until(master.is_waiting, SECONDS)
    assert "roll the accounts back" in parse_report(master.report()).federation.waiting
    assert "unwanted-east" in slave.users()
    said = master.run("onezone", "federation", "resume", "--roll-back", "--yes")
    assert "unwanted-east" in said
    settle(*zones)
    assert (slave.accounts(), master.is_waiting()) == (before, False)
