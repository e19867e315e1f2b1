"""A standby follows its primary's archive and takes over: real servers, and a directory."""

import json
import shutil
from contextlib import ExitStack

import pyone
import pytest

from tests.oned.processes.local_zone import Writer
from tests.oned.processes.machines import until
from tests.oned.processes.sites import Sites

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]


@pytest.fixture
def sites(tmp_path):
    with ExitStack() as stack:
        yield Sites(tmp_path, stack)


def test_a_handover_loses_and_doubles_nothing_although_leaders_are_killed(sites):
    primary = sites.primary(servers=3)
    standby = sites.standby(servers=3)
    writer = Writer(primary, 0)
    writer.start()
    for site in (standby, primary, standby):
        count = len(standby.documents())
        until(lambda count=count: len(standby.documents()) > count, "it follows")
        site.kill(site.leader())
        site.up()
    # These rewrite the rows that hold the standby's own servers and password.
    primary.one.zone.update(0, "SITE=first", 1)
    primary.one.user.update(0, "PHONE=1", 1)
    primary.one.zone.addserver(0, 'SERVER=[NAME=more,ENDPOINT="http://127.0.0.1:1/RPC2"]')
    primary.one.zone.delserver(0, 3)
    with pytest.raises(pyone.OneException, match="read-only standby"):
        standby.one.group.allocate("refused")
    assert "shows no handover" in standby.run("onezone", "promote", 0, code=255)
    assert "original answers" in standby.run("onezone", "promote", 0, "--disaster", code=255)
    assert "standby" in standby.run("onezone", "activate", 0, "--force", code=255)

    assert "fully archived" in primary.run("onezone", "handover", 0)
    with pytest.raises(pyone.OneException, match="has handed over"):
        primary.one.group.allocate("refused")
    assert not any(sites.own_archive.iterdir())
    assert "nothing is lost" in standby.run("onezone", "promote", 0)
    writer.stop()

    assert writer.failure is None
    assert writer.acknowledged.items() <= standby.documents().items()
    old, new = (it.rows(it.leader()["name"]) for it in (primary, standby))
    own = {"zone_pool", "user_pool", "pool_control", "db_versioning", "system_attributes"}
    of_promotion = {"audit_records", "audit_senders", "call_receipts"}
    assert {it for it in old if old[it] != new[it]} <= own | of_promotion
    assert old["audit_records"] < new["audit_records"]
    assert old["call_receipts"] <= new["call_receipts"]
    assert {name for name, _ in old["pool_control"] ^ new["pool_control"]} == {"zone_server"}
    zone = standby.one.zone.info(0)
    assert [it.ENDPOINT for it in zone.SERVER_POOL.SERVER] == [
        it["endpoint"] for it in standby.listed()
    ]
    assert (zone.TEMPLATE["SITE"], standby.one.user.info(0).TEMPLATE["PHONE"]) == ("first", "1")
    assert standby.one.document.allocate("NAME=next", 7) == max(primary.documents()) + 1
    assert (standby.report()["activation"], standby.report()["standby"]) == ("active", None)
    until(lambda: list(sites.own_archive.glob("*/base/*.bck")), "it archives its own history")
    assert "promoted earlier" in standby.run("onezone", "promote", 0)
    assert "Total errors found: 0" in standby.run("onedb", "fsck")


def test_a_drill_changes_nothing_and_a_disaster_takes_precautions(sites):
    primary = sites.primary()
    standby = sites.standby()
    primary.one.host.allocate("simulated", "dummy", "dummy", -1)
    vm = primary.one.vm.allocate("CPU=1 MEMORY=64 CONTEXT=[PASSWORD=secret]")
    until(lambda: primary.one.vm.info(vm).LCM_STATE == 3, "it runs")
    applied = primary.report()["applied"]
    until(lambda: standby.report()["standby"]["index"] >= applied, "it follows")
    assert "s behind its primary" in standby.run("onezone", "show", 0)
    assert 0 < standby.metrics()["oned_standby_lag_seconds"] < 60
    standby.down()
    (standby.directory / "one_key").write_text("x" * 32)
    standby.up()
    said = standby.run("onezone", "promote", 0, "--drill", code=255)
    assert "lacks the primary's one_key" in said
    standby.down()
    shutil.copy(primary.directory / "one_key", standby.directory)
    standby.up()
    assert "no problems found" in standby.run("onezone", "check")

    primary.kill(primary.leader())
    files, before = sorted(sites.archive.rglob("*")), standby.rows()
    said = standby.run("onezone", "promote", 0, "--drill")
    assert ("no sign of the primary" in said, "ready to take over" in said) == (True, True)
    assert standby.rows() == before
    assert "use --disaster" in standby.run("onezone", "promote", 0, code=255)

    assert "is active" in standby.run("onezone", "promote", 0, "--disaster")
    assert standby.one.vm.info(vm).LCM_STATE == 3
    assert standby.one.vm.allocate("CPU=1 MEMORY=64") == vm + 1001
    assert sorted(sites.archive.rglob("*")) == files


def test_a_handover_flushes_the_archive_and_can_be_cancelled(sites):
    primary = sites.primary(interval=30)
    standby = sites.standby()
    primary.one.document.allocate("NAME=last", 7)
    primary.run("onezone", "handover", 0)
    until(lambda: standby.report()["standby"]["handed_over"], "it has the handover")
    assert list(standby.documents().values()) == ["last"]
    primary.run("onezone", "activate", 0)
    primary.one.document.allocate("NAME=later", 7)
    assert standby.run("onezone", "promote", 0, code=255)
    assert standby.report()["activation"] == "inactive"


def test_a_standby_survives_an_unreadable_archive_and_starts_again_in_a_new_history(sites):
    primary = sites.primary()
    standby = sites.standby()
    away = sites.archive.rename(sites.archive.with_name("away"))
    until(lambda: standby.metrics()["oned_standby_failing"], "it reports the archive")
    assert "cannot be written" in primary.run("onezone", "handover", 0, code=255)
    away.rename(sites.archive)
    primary.one.document.allocate("NAME=followed", 7)
    until(standby.documents, "it follows again")

    primary.down()
    primary.run("onedb", "prepare", ONED_REBUILD=json.dumps({"id": "a", "server": "server-0"}))
    primary.up()
    until(lambda: "continues as history" in standby.report()["standby"]["error"], "it notices")
    primary.one.document.allocate("NAME=rebuilt", 7)
    until(lambda: len(standby.documents()) == 2, "it starts again")
    until(lambda: not standby.metrics()["oned_standby_failing"], "it follows")
    primary.run("onezone", "handover", 0)
    assert [it.metrics()["oned_zone_inactive"] for it in (primary, standby)] == [1, 0]
    assert "nothing is lost" in standby.run("onezone", "promote", 0)


def test_a_drill_finds_a_stale_standby_and_three_servers_start_again_after_a_gap(sites):
    primary = sites.primary(more=",BASE_INTERVAL=5")
    standby = sites.standby(servers=3)
    standby.down()
    (history,) = sites.archive.iterdir()
    for number in range(40):  # more than fits into one entry
        primary.one.document.allocate(f"NAME=d{number} TEXT={'x' * 50_000}", 7)
    applied = primary.report()["applied"]
    until(lambda: list(history.glob(f"base/{applied:012}-*")), "a newer base")
    for segment in history.glob("log/*"):
        segment.unlink(missing_ok=True)
    standby.up()
    until(standby.documents, "it starts again")
    standby.kill(standby.leader())
    standby.up()
    primary.one.document.allocate("NAME=later", 7)
    until(lambda: len(standby.documents()) == 41, "it follows again")
    assert "stale" not in standby.run("onezone", "promote", 0, "--drill")

    primary.down()
    config = primary.directory / "server-0/oned.conf"
    config.write_text(config.read_text().replace(str(sites.archive), str(sites.own_archive)))
    primary.up()
    primary.one.document.allocate("NAME=unseen", 7)
    said = standby.run("onezone", "promote", 0, "--drill", code=255)
    assert ("The standby is stale" in said, "Its lag is" in said) == (True, True)
