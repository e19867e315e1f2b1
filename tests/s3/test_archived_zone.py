"""Real servers archive their log through failovers and outages, and are restored from it."""

import json
import os
import re
import signal
import subprocess
import sys
import xmlrpc.client
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta, timezone

import pytest

from lab.processes import free_ports, stop
from oned.cli.server import local_zone as shipped
from oned.cli.server.local_server import read_status
from tests.oned.processes.local_zone import Writer
from tests.s3.archiving import (
    Archiving,
    bucket,
)
from tests.s3.documents import documents, onedb, status_of, until

__all__ = ["bucket"]  # a fixture

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]


def test_a_time_between_two_writes_restores_only_the_first_through_failovers(bucket, tmp_path):
    with Archiving(tmp_path / "zone", bucket) as zone:
        writer, marks = Writer(zone, 0), []
        writer.start()
        for number in range(3):
            before = set(writer.acknowledged.values())
            marks.append((zone.write(f"first-{number}"), before))
            zone.write(f"second-{number}")
            zone.kill(zone.leader())  # before it has archived these
            zone.up()
        writer.stop()
        zone.archived()
        (window,) = zone.windows()
        assert zone.metric("oned_archive_gaps") == 0
        assert zone.metric("oned_archive_lag_seconds") < 60
        for number, (mark, before) in enumerate(marks):
            local = mark.astimezone(timezone(timedelta(hours=-5, minutes=-30))).isoformat()
            restored = set(zone.copy("--time", local))
            assert {f"first-{number}", *before} <= restored
            assert f"second-{number}" not in restored
        assert zone.copy("--latest") == documents(zone, zone.leader())
        assert "whole" in zone.onedb("server-0", "archive-list", "--verify")
        for server in zone.listed():
            zone.write("lets a follower purge")
            until(lambda s=server: status_of(zone, s)["log_base"] > 10, "the log is purged")

        zone.write("just before the stop")
        zone.down()
        assert "just before the stop" in zone.copy("--latest")
        asked = {"id": "a", "server": "server-1", "source": bucket, "time": marks[0][0].isoformat()}
        for name in ("server-0", "server-1", "server-2"):
            zone.onedb(name, "prepare", ONED_REBUILD=json.dumps(asked))
        inside = shipped.LocalZone(zone.directory)
        assert inside.load()
        inside.start("server-1")
        inside.save()
        assert [it for it in documents(zone, zone.leader()) if "writer" not in it] == ["first-0"]
        zone.write("after the restore")
        zone.archived()
        old, new = zone.windows()
        assert (old["history"], old["from"]) == (window["history"], window["from"])
        assert new["history"] != old["history"]
        assert "second-1" in zone.copy("--time", marks[2][0].isoformat())
        assert "several histories" in zone.copy("--index", new["last_index"], code=255)
        latest = zone.copy("--index", new["last_index"], "--history", new["history"])
        assert latest == documents(zone, zone.leader())


def test_a_silent_store_stalls_no_write_and_loses_nothing_within_the_backlog(bucket, s3, tmp_path):
    with Archiving(tmp_path / "zone", bucket) as zone:
        s3.process.send_signal(signal.SIGSTOP)
        try:
            mark = zone.write(*"abcdefgh")
            until(lambda: zone.metric("oned_archive_lag_seconds") > 4, "purges have been due")
            assert zone.metric("oned_archive_backlog_entries") >= 8
            zone.kill(zone.leader())
            zone.write(*"ijkl")
        finally:
            s3.process.send_signal(signal.SIGCONT)
        zone.archived()
        assert len(zone.windows()) == 1
        assert zone.copy("--time", mark.isoformat()) == list("abcdefgh")


def test_a_long_outage_leaves_a_gap_that_is_reported_and_ends(tmp_path):
    mount, away = tmp_path / "archive", tmp_path / "unmounted"
    mount.mkdir()
    with Archiving(tmp_path / "zone", str(mount), servers=1, backlog=3) as zone:
        kept = zone.write("a")
        zone.archived()
        mount.rename(away)
        until(lambda: zone.metric('oned_archive_failing{part="log"}'), "the failure shows")
        assert str(mount) in zone.archive()["errors"]["log"]
        lost = zone.write("b")
        zone.write(*"cdefg")
        until(lambda: zone.metric("oned_log_entries") == 3, "the log is purged to the backlog")
        away.rename(mount)
        zone.archived()
        assert zone.metric("oned_archive_gaps") == 1
        assert zone.metric("oned_archive_last_gap_timestamp_seconds") > lost.timestamp()
        assert [each["after_gap"] for each in zone.windows()] == [False, True]
        assert "outside" in zone.copy("--time", lost.isoformat(), code=255)
        assert zone.copy("--latest") == list("abcdefg")

        zone.down()
        restore = ("restore", mount, "--force", "--time")
        for arguments, reason in (
            ((kept.isoformat(),), "--first-server"),
            ((f"{kept:%Y-%m-%d %H:%M:%S}", "--first-server"), "no time zone"),
            ((kept.isoformat(), "--first-server", "--latest"), "only one of"),
            ((lost.isoformat(), "--first-server"), "outside"),
        ):
            assert reason in zone.onedb("server-0", *restore, *arguments, code=255)
        assert not list(zone.directory.rglob("*.replaced-*"))
        zone.onedb("server-0", *restore, kept.isoformat(), "--first-server")
        zone.up()
        assert documents(zone, zone.leader()) == ["a"]


def test_followers_archive_what_a_zone_without_a_quorum_had_acknowledged(tmp_path):
    mount, away = tmp_path / "archive", tmp_path / "unmounted"
    mount.mkdir()
    with Archiving(tmp_path / "zone", str(mount)) as zone:
        mount.rename(away)
        zone.write("last")
        leader = zone.leader()
        lost, survivor = (each for each in zone.listed() if each != leader)
        until(lambda: documents(zone, survivor) == ["last"], "the survivor has applied it")
        for server in (lost, leader):
            zone.kill(server)
        away.rename(mount)
        until(lambda: zone.copy("--latest") == ["last"], "the survivor has archived it")


def test_a_solo_server_that_goes_back_to_a_backup_does_not_overwrite_its_archive(tmp_path):
    archive, config = tmp_path / "archive", tmp_path / "oned.conf"
    archive.mkdir()
    api, admin = free_ports(2)
    config.write_text(
        f'PORT = {api}\nLISTEN_ADDRESS = "127.0.0.1"\nHM_MAD = [ ARGUMENTS = "-p 0" ]\n'
        f'ADMIN = [ LISTEN_ADDRESS = "127.0.0.1", PORT = {admin} ]\n'
        f'ARCHIVE = [ LOCATION = "{archive}", INTERVAL = 30 ]\n'
    )
    (tmp_path / "one_auth").write_text("oneadmin:secret\n")
    own = {"ONED_VAR": str(tmp_path / "var"), "ONE_AUTH": str(tmp_path / "one_auth")}
    own["ONED_SERVER_NAME"] = "solo"

    def run(*arguments, **more):
        return onedb(*arguments, "--config", config, environment=own | more)

    @contextmanager
    def serving():
        """Only its stop uploads what is written meanwhile, since the interval is long."""
        command = [sys.executable, "-m", "oned", "serve", "-c", config]
        server = subprocess.Popen(command, env=os.environ | own)
        try:
            until(lambda: ((read_status(admin) or {}).get("archive") or {}).get("base"), "a base")
            with xmlrpc.client.ServerProxy(f"http://127.0.0.1:{api}/RPC2") as proxy:
                yield proxy.one
        finally:
            stop(server, 60)

    def write(one, name):
        assert one.document.allocate("oneadmin:secret", f"NAME={name}", 7)[0]
        return datetime.now(UTC).isoformat()

    with serving() as one:
        run("backup", tmp_path / "empty.bck")
        between = write(one, "first")
        write(one, "second")
    run("restore", tmp_path / "empty.bck", "--force")
    with serving() as one:
        write(one, "other")
    old, new = json.loads(run("archive-list", "--json"))
    assert new["history"] != old["history"]
    assert re.search(r"applied, \d{4}-.*Z\nINSERT INTO document_pool", run("log"))

    asked = json.dumps({"id": "back", "server": "solo", "source": str(archive)})
    run("prepare", "--time", between, ONED_REBUILD=asked)
    assert old["history"] in (tmp_path / "var" / "restore-report.txt").read_text()
    with serving() as one:
        pool = one.documentpool.info("oneadmin:secret", -2, -1, -1, 7)[1]
    assert [name for name in ("first", "second", "other") if f">{name}<" in pool] == ["first"]
