"""A zone of level 8 seals and protects itself at level 9, whenever its leader dies."""

import gzip
import shutil

import pytest

from oned.storage.sealed.envelope import is_sealed
from tests.oned.processes.machines import until
from tests.oned.processes.mixed_zone import MixedZone
from tests.oned.processes.sites import Site

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

PASSWORD = "password-of-ann"
TOKEN = "0123456789abcdef" * 4
STEPS = ("trying a sealed backup", "a sealed backup has opened", "are protected from now on")


def state(zone):
    return (zone.status(zone.leader()) or {}).get("credentials")


def assert_logins_work(zone):
    for server in zone.listed():
        for secret in (PASSWORD, TOKEN):
            assert zone.client(server, f"ann:{secret}").user.info(-1).NAME == "ann"


def start(site):
    zone = MixedZone(site.directory, site.servers)
    zone.found_unprotected()
    zone.call("one.user.allocate", "ann", PASSWORD, "core")
    zone.call("one.user.login", "ann", TOKEN, -1, 1)
    return zone


def test_each_step_outlasts_its_leader(tmp_path):
    (archive := tmp_path / "archive").mkdir()
    site = Site(tmp_path / "zone", f'ARCHIVE=[LOCATION="{archive}",INTERVAL=1]', 3)

    def logs():
        return {
            it["name"]: (site.directory / it["name"] / "oned.log").read_text()
            for it in site.listed()
        }

    try:
        zone = start(site)
        until(lambda: list(archive.glob("*/base/*.bck")), "a base")
        site.run("onedb", "backup", tmp_path / "before.bck")
        assert TOKEN.encode() in gzip.decompress((tmp_path / "before.bck").read_bytes())
        assert not any(map(is_sealed, archive.glob("*/base/*.bck"))), "0.7 could not read it"

        zone.call("one.zone.holdlevel", 0, False)
        for step in STEPS:
            zone.until(lambda step=step: step in "".join(logs().values()) or is_on(zone), step)
            zone.kill(zone.leader())
            zone.up()
            assert_logins_work(zone)
        zone.until(lambda: state(zone) == "protected", "it is protected")
        assert_logins_work(zone)
        assert any(STEPS[1] in log for log in logs().values())
        assert TOKEN not in str(site.rows(zone.leader()["name"]))
        until(lambda: list(archive.glob("*/base/*.protected.bck")), "a protected base")
        assert all(map(is_sealed, archive.glob("*/base/*.protected.bck")))
    finally:
        site.down()


def is_on(zone):
    """Return True after the last step, whose line a leader that is killed may not have logged."""
    return state(zone) in ("converting", "protected")


def test_it_waits_for_a_backup_that_works_and_protects_a_restored_zone_again(tmp_path):
    site = Site(tmp_path / "zone", "")
    sealing = site.directory / "server-0/sealing"
    try:
        zone = start(site)
        site.run("onedb", "backup", tmp_path / "before.bck")
        sealing.mkdir()
        (sealing / "sealing_key").write_text("damaged\n")
        zone.call("one.zone.holdlevel", 0, False)
        until(lambda: "a sealed backup failed" in str(site.report()["problems"]), "it says why")
        assert state(zone) == "plain"
        shutil.rmtree(sealing)
        zone.until(lambda: state(zone) == "protected", "it is protected")
        assert "Warning" not in site.run("onedb", "backup", tmp_path / "after.bck")
        assert is_sealed(tmp_path / "after.bck")

        for name in ("before.bck", "after.bck"):
            zone.down()
            site.run("onedb", "restore", tmp_path / name, "--force", "--first-server")
            zone.up()
            zone.call("one.zone.holdlevel", 0, False)
            zone.until(lambda: state(zone) == "protected", "it is protected again")
            assert_logins_work(zone)
    finally:
        site.down()
