"""Commands that wait out a failover do not wait for a disabled zone, on a real server."""

import subprocess
import sys
import time
from pathlib import Path

import pyone
import pytest

from tests.oned.processes.local_zone import LocalZone
from tests.oned.processes.simulated_cloud import DATASTORE, Shell, until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(120)]

AT_ONCE_SECONDS = 20
"""Generous for a busy machine, and far below the two minutes for which commands retry."""


@pytest.fixture
def sh(capsys, monkeypatch, tmp_path):
    zone = LocalZone(tmp_path / "zone", servers=1)
    zone.up()
    try:
        one = zone.client(zone.leader())
        host = one.host.allocate("node", "dummy", "dummy", -1)
        one.datastore.allocate(DATASTORE.format("store"), -1)
        until(lambda: one.host.info(host).STATE, pyone.HOST_STATES.MONITORED)
        vm = one.vm.allocate("NAME=web CPU=1 MEMORY=64", False)
        until(lambda: one.vm.info(vm).LCM_STATE, pyone.LCM_STATE.RUNNING)
        monkeypatch.chdir(tmp_path)
        monkeypatch.setenv("HOME", str(tmp_path))
        monkeypatch.setenv("ONE_AUTH", str(zone.directory / "one_auth"))
        monkeypatch.setenv("ONE_XMLRPC", zone.leader()["endpoint"])
        yield Shell(capsys, monkeypatch)
    finally:
        zone.down()


def test_commands_print_the_refusal_at_once(sh):
    Path("disk.img").write_bytes(bytes(2**20))
    sh("onezone disable 0")

    def run(line):
        started = time.monotonic()
        code, out, error = sh.run(line)
        assert time.monotonic() - started < AT_ONCE_SECONDS, line
        assert "Retrying" not in out + error, line
        return code, error

    for line in (
        "onehost check node",
        "onehost flush node",
        "onehost create other -i dummy -v dummy",
        "oneimage create --name os --path disk.img -d store",
        "oneimage create --name os --path disk.img -d store --upload",
        "onevm exec web true",
    ):
        code, error = run(line)
        assert code == 255, line
        assert "Cannot process request, zone disabled" in error, line
    for line, wanted in (
        ("onezone federation promote", 255),
        ("onezone handover 0", 255),
        ("onezone promote 0", 255),
        ("onezone activate 0", 0),
    ):
        assert run(line)[0] == wanted, line
    for words in (["purge-done"], ["fsck", "--repair"]):
        onedb = Path(sys.executable).with_name("onedb")
        done = subprocess.run(
            [onedb, *words], capture_output=True, text=True, timeout=60, check=False
        )
        assert (done.returncode, "Retrying" in done.stderr) == (0, False), done.stderr
