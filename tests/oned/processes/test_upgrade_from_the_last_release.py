"""Releases 0.4 and 0.5 beside this one: in one zone, in a federation, and with a standby."""

import shutil
import time
from contextlib import ExitStack

import pytest

from lab import history
from oned.model.tables.levels import LATEST
from tests.oned.processes import federated
from tests.oned.processes import full_zone as full
from tests.oned.processes.mixed_zone import PRESENT, MixedZone, written_to
from tests.oned.processes.sites import Sites

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

LEVELS = {"0.4": 5, "0.5": 6, "0.6": 7}
ONLY_0_4 = pytest.mark.parametrize("release", ["0.4"])
"""For the tests of something that 0.4 lacks."""
TRANSFER_SECONDS = 10
"""An impaired leader hands over within this time, if it has a successor."""


@pytest.fixture(params=LEVELS)
def release(request):
    return request.param


@pytest.fixture
def former(source_of, release):
    return source_of(history.RELEASES[release])


def test_upgrade_with_a_rollback_and_restores(tmp_path, former, release):
    zone, backup, archive = full.Zone(tmp_path / "zone"), tmp_path / "old.bck", tmp_path / "archive"
    archive.mkdir()
    zone.start_missing(former)
    with written_to(zone):
        first, second, third = zone.order(0)
        with (zone.directory / third / "oned.conf").open("a") as file:
            file.write(f'\nARCHIVE = [ LOCATION = "{archive}", INTERVAL = 1 ]\n')
        zone.replace(third, former)
        zone.promote(third)
        full.fill(zone)
        vm, objects = zone.start(), zone.names()
        zone.type(former, f"onedb backup {backup} -s {zone.database(third)}")
        full.archive_until_now(zone, third)
        shutil.copytree(archive, tmp_path / "former-archive")

        zone.one("zone.holdlevel", 0, True)
        zone.replace(first, PRESENT)
        for leader in (first, third):
            full.hand_over_busy(zone, leader)
            vm = full.everyday_work(zone, vm, leader)
        for name in (second, third):
            zone.replace(name, PRESENT)
        assert zone.one("zone.level") == LEVELS[release]
        zone.replace(first, former)
        zone.one("zone.holdlevel", 0, False)
        zone.check(former)
        assert zone.one("zone.level") == LEVELS[release]
        zone.replace(first, PRESENT)
        zone.wait_until_migrated()
        full.everyday_work(zone, vm, "upgraded")
        zone.check(PRESENT)
    full.assert_equal_tables(zone)

    for source, *options in ((backup,), (tmp_path / "former-archive", "--latest")):
        restored = full.Zone(tmp_path / f"from-{source.name}", servers=1)
        full.check_restored(restored, zone, source, objects, *options)


def test_an_impaired_leader_hands_over_only_to_a_server_that_reports_fitness(
    tmp_path, former, release
):
    zone = MixedZone(tmp_path / "zone")
    zone.start_missing(former)
    with written_to(zone):
        first, second, third = zone.order(2)
        for name in (second, third):
            script = zone.directory / name / "var/remotes/hooks/register.sh"
            script.parent.mkdir(parents=True)
            script.write_text("#!/bin/sh\n")
            script.chmod(0o755)

        def fitness():
            return (zone.status(zone.named(first)) or {}).get("fitness") or {"servers": []}

        def states():
            return {it["name"]: it["state"] for it in fitness()["servers"]}

        zone.replace(first, PRESENT)
        zone.promote(first)
        zone.call("one.hook.allocate", "NAME=h TYPE=api CALL=one.vdc.allocate COMMAND=register.sh")
        if release != "0.4":
            zone.until(lambda: zone.leader()["name"] != first, "it hands over")
            expected = {first: "impaired", second: "fit", third: "fit"}
            zone.until(lambda: states() == expected, "it knows the fitness of the others")
            assert fitness()["transfers_made"] == 1
            return
        expected = {first: "impaired", second: "unknown", third: "unknown"}
        zone.until(lambda: states() == expected and fitness()["leader_stays"], "it stays")
        time.sleep(TRANSFER_SECONDS)
        assert (fitness()["transfers_made"], zone.leader()["name"]) == (0, first)

        zone.replace(second, PRESENT)
        zone.until(lambda: zone.leader()["name"] != first, "it hands over")
        assert (fitness()["transfers_made"], zone.leader()["name"]) == (1, second)
        assert states()[third] == "unknown"


def restart(zone, source):
    zone.down()
    MixedZone(zone.directory, 1).start_missing(source)


@pytest.mark.parametrize("upgraded", ["master", "slave"])
def test_zones_of_both_releases_federate(tmp_path, former, release, upgraded):
    zones = {role: federated.Zone(tmp_path / role, 1) for role in ("master", "slave")}
    master, slave = zones.values()

    def share_users(name):
        for role, zone in zones.items():
            zone.call("user.allocate", f"{name}-{role}", "secret", "")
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
        assert levels == dict.fromkeys(zones, LEVELS[release]) | {upgraded: LATEST}

        (other,) = (zone for role, zone in zones.items() if role != upgraded)
        restart(other, PRESENT)
        federated.until(lambda: other.call("zone.level") == LATEST)
        share_users("upgraded")


@ONLY_0_4
def test_a_zone_that_left_under_a_former_release_comes_back(tmp_path, former):
    master, slave = (federated.Zone(tmp_path / role, 1) for role in ("master", "slave"))

    def join(*options, code=0):
        token = master.run("onezone", "federation", "invite", "east").strip()
        auth = ("--master-auth", master.directory / "one_auth")
        return slave.run("onezone", "federation", "join", token, *auth, *options, code=code)

    def upgrade(zone):
        restart(zone, PRESENT)
        federated.until(lambda: zone.call("zone.level") == LATEST)

    with ExitStack() as stack:
        for zone in (master, slave):
            MixedZone(zone.directory, 1).start_missing(former)
            stack.callback(zone.down)
        join()
        slave.call("federation.leave")
        federated.until(lambda: master.texts("ZONE/ID", "federation.status") == ["0"])
        bob = slave.call("user.allocate", "bob", "secret", "")
        assert master.call("user.allocate", "eve", "secret", "") == bob
        vm = slave.call("vm.allocate", "NAME=kept CPU=1 MEMORY=64", True)
        slave.call("vm.chown", vm, bob, 1)

        upgrade(slave)
        assert "Upgrade the master" in join("--keep-accounts", code=255)
        upgrade(master)
        assert "user 2 (bob): the master has user 2 (eve)" in join(code=255)
        assert "Zone 100 is a slave" in join("--keep-accounts")
        assert slave.users() == master.users() == ["bob", "eve", "oneadmin", "serveradmin"]
        assert slave.texts("UID", "vm.info", vm) == master.texts(
            "USER[NAME='bob']/ID", "userpool.info"
        )


def test_a_standby_of_this_release_follows_its_primary_through_the_upgrade(
    tmp_path, former, release, monkeypatch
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
        assert standby.report()["level"]["zone"] == LEVELS[release]
        restart(primary, PRESENT)
        federated.until(lambda: standby.report()["level"]["zone"] == LATEST)
        follows("after")


@ONLY_0_4
def test_a_standby_that_stopped_at_a_federation_continues_once_upgraded(
    tmp_path, former, monkeypatch
):
    with ExitStack() as stack:
        sites = Sites(tmp_path, stack)
        with monkeypatch.context() as patch:
            patch.setenv("PYTHONPATH", former)
            primary, standby = sites.primary(), sites.standby()
        primary.run("onezone", "federation", "invite", "east")
        primary.one.document.allocate("NAME=federated", 7)
        federated.until(lambda: "has entered a federation" in standby.report()["standby"]["error"])
        restart(standby, PRESENT)
        federated.until(standby.documents)
        federated.until(lambda: "is not the standby's" in standby.report()["standby"]["warning"])
        primary.one.document.allocate("NAME=later", 7)
        federated.until(lambda: len(standby.documents()) == 2)
        assert standby.report()["standby"]["error"] == ""
