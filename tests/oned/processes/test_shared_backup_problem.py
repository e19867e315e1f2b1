"""A failed or overdue backup shows in ``onezone check``, and in what the operator reads."""

import os
import signal
import subprocess
import sys
import time
import urllib.parse
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from oned.cli.server.onedb.freshness import STALE_SECONDS
from oned.server.probes.backups import NIGHTLY_FILE
from onezone_operator import naming
from onezone_operator.models.observed import BackupReport
from onezone_operator.zone import ApiAddress, ZoneClient
from onezone_operator.zone.codec import parse_report
from tests.oned.processes.mixed_zone import MixedZone
from tools.commands import ROOT

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

DAY = 86400


@pytest.fixture(scope="module")
def zone(tmp_path_factory):
    running = MixedZone(tmp_path_factory.mktemp("backups") / "zone")
    try:
        running.up()
        yield running
    finally:
        running.down()


def run(*command, **variables):
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    environment = os.environ | {"PATH": path} | variables
    return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)


def wait_until_listed(zone, *texts):
    def is_listed(server):
        problems = parse_report(zone.status(server)).problems
        return tuple(problem.text for problem in problems if problem.name == "backup") == texts

    zone.until(lambda: all(map(is_listed, zone.listed())), f"every server lists {texts}")


async def test_the_operators_deadline_passes_without_it(zone, monkeypatch):
    async def send(report):
        async with ZoneClient(status_seconds=10, call_seconds=60) as client:
            await client.report_backup(ApiAddress("127.0.0.1", ""), zone.session, report=report)
        assert parse_report(zone.status(zone.leader())).backup == report

    endpoint = zone.leader()["endpoint"]
    monkeypatch.setattr(naming, "API_PORT", urllib.parse.urlsplit(endpoint).port)
    await send(BackupReport(datetime.now(UTC).replace(microsecond=0) + timedelta(seconds=3)))
    wait_until_listed(zone, "The scheduled backup of the zone is overdue")
    check = run("onezone", "check", ONE_XMLRPC=endpoint, ONE_AUTH=zone.directory / "one_auth")
    assert "is overdue [backup]" in check.stdout
    await send(BackupReport())
    wait_until_listed(zone)


def test_the_nightly_job_fails_and_recovers(zone, tmp_path):
    follower = zone.order(2)[0]
    home = zone.directory / follower
    (home / "etc").mkdir(exist_ok=True)
    (home / "etc" / "oned.conf").symlink_to(home / "oned.conf")
    (home / "var" / ".one").mkdir(exist_ok=True)
    (home / "var" / ".one" / "one_key").symlink_to(zone.directory / "one_key")

    def nightly(target, days):
        return run(
            ROOT / "packaging" / "nightly-backup",
            ONE_LOCATION=home,
            ONE_BACKUPS=target,
            ONE_BACKUPS_KEPT="7",
            ONE_BACKUPS_DAYS=days,
        )

    (tmp_path / "file").touch()
    assert nightly(tmp_path / "file", "").returncode
    wait_until_listed(zone, f"The nightly backup on {follower} has failed")
    assert "must be a number of days" in nightly(tmp_path / "first", "weekly").stderr
    done = nightly(tmp_path / "second", "7")
    assert done.returncode == 0, done.stderr
    wait_until_listed(zone)
    assert 7 * DAY < int((home / "var" / NIGHTLY_FILE).read_text()) - time.time() < 8 * DAY


def test_a_server_that_is_cut_off_or_stopped_displaces_no_backup(zone, tmp_path):
    server, *others = zone.listed()
    home = zone.directory / server["name"]
    (tmp_path / "etc").symlink_to(home)
    (tmp_path / "var").symlink_to(home / "var")
    settings = {"ONE_LOCATION": tmp_path, "ONE_BACKUPS": tmp_path, "ONE_BACKUPS_KEPT": "1"}
    script = ROOT / "packaging" / "nightly-backup"
    assert "last change is from" in run(script, **settings).stdout
    (good,) = tmp_path.glob("*.bck")
    history = good.name.split("-", 2)[2]
    assert history.endswith(f"-{zone.status(server)['history']}.bck")

    def assert_fails(reason):
        done = run(script, **settings)
        assert (done.returncode, reason in done.stderr) == (1, True), done.stderr
        assert set(tmp_path.glob("*.bck")) == {good, tmp_path / f"outdated-{history}"}
        assert not (home / "var" / NIGHTLY_FILE).read_text()

    for other in others:
        os.kill(other["pid"], signal.SIGKILL)
    zone.until(lambda: zone.status(server)["staleness_seconds"] > STALE_SECONDS, "it is stale")
    assert_fails("not in contact with a leader")
    remote = ("--server", server["endpoint"], "--require-current", tmp_path / "remote.bck")
    assert run("onedb", "backup", *remote, ONE_AUTH=zone.directory / "one_auth").returncode == 3
    os.kill(server["pid"], signal.SIGKILL)
    assert_fails("does not run")
