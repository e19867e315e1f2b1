"""Samples and accounting on real servers, through a restart and a failover."""

import json
import re
import time

import pytest
from lxml import etree

from oned.cli.client import Client
from tests.oned.processes.mixed_zone import PRESENT, MixedZone
from tests.oned.processes.simulated_cloud import Shell

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]


@pytest.fixture
def zone(tmp_path):
    """A zone with one VM. Servers that are restarted take a sample every second."""
    zone = MixedZone(tmp_path / "zone")
    try:
        zone.start_missing(PRESENT)
        zone.call("one.host.allocate", "node", "dummy", "dummy", -1)
        zone.call("one.vm.allocate", "NAME=billed CPU=1 MEMORY=64 CPU_COST=3600", False)
        for path in zone.directory.rglob("oned.conf"):
            text = re.sub(r"(?m)^MONITORING_INTERVAL_HOST.*", "", path.read_text())
            path.write_text(f"{text}\nMONITORING_INTERVAL_HOST = 1\n")
        yield zone
    finally:
        zone.down()


def sampled(zone, name) -> set[int]:
    found = Client(zone.named(name)["endpoint"], zone.session).call("one.vm.monitoring", 0)
    return set(map(int, etree.fromstring(found).xpath("*/TIMESTAMP/text()")))


def wait_for_samples(zone, name) -> set[int]:
    since = time.time()
    zone.until(lambda: sum(at > since for at in sampled(zone, name)) >= 2, "new samples")
    return sampled(zone, name)


def test_usage_survives_a_restart_and_a_failover(zone, capsys, monkeypatch, tmp_path):
    first, *others = zone.order(2)
    zone.replace(first, PRESENT)
    zone.promote(first)
    early = wait_for_samples(zone, first)
    for name in others:
        zone.replace(name, PRESENT)
    zone.until(lambda: all(early <= sampled(zone, it) for it in others), "samples are copied")

    killed = zone.leader()
    zone.kill(killed)
    missed = wait_for_samples(zone, zone.leader()["name"])
    assert early < missed
    zone.start_missing(PRESENT)
    zone.until(lambda: missed <= sampled(zone, killed["name"]), "the gap is filled")

    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("ONE_AUTH", str(zone.directory / "one_auth"))
    monkeypatch.setenv("ONE_XMLRPC", killed["endpoint"])
    sh = Shell(capsys, monkeypatch)
    check_monitoring(zone.client(killed), sh)
    check_accounting(zone.client(killed), sh)


def check_monitoring(one, sh):
    """VM 0 uses 46 to 94 % of its core, and 36 to 56 of its 64 MB."""
    assert 36 * 1024 < one.vm.info(0).MONITORING.MEMORY < 56 * 1024
    assert 46 <= 800 - one.host.info(0).MONITORING.CAPACITY.FREE_CPU <= 94
    assert re.fullmatch(r"[4-9]\d\.\d+,[3-5]\d(\.\d)?M", sh.cells("onevm", "billed", "UCPU,UMEM"))
    assert re.search(r"\nCPU +[4-9]\d\.\d", sh("onevm show billed"))
    assert sh("onehost monitoring node free_memory --n 2 --csv ';'").count(";15.9") == 2
    assert re.search(r"7[0-5]\d ####", sh("onehost monitoring node FREE_CPU"))
    assert "FREE_CPU" in sh.refused("onehost monitoring node LOAD")
    for _ in range(12):  # Enough for the search to be streamed.
        one.vm.allocate(f"CPU=1\nMEMORY=1\nA={'a' * 60_000}", True)
    assert sh("onevm list --search VM.NAME=bill --csv --no-header -l NAME") == "billed\n"


def check_accounting(one, sh):
    one.vm.chown(0, one.user.allocate("ann", "a-secret", "core", []), -1)
    old, new = one.vmpool.accounting(-2, -1, -1).HISTORY
    assert (old.VM.UNAME, new.VM.UNAME, old.ETIME) == ("oneadmin", "ann", new.STIME)
    assert sh("oneacct -s 01/01/2020 -H node --csv -l UID,MEMORY") == "UID,MEMORY\n0,64M\n2,64M\n"
    assert re.match(r"# User 0\n\n VID HOSTNAME.*\n.* node +chown ", sh("oneacct --split"))
    for option in ("-u ann", "--xpath HISTORY[ETIME=0]"):
        (record,) = json.loads(sh(f"oneacct -j {option}"))["HISTORY_RECORDS"]["HISTORY"]
        assert record["SEQ"] == "1"
    assert sh("oneacct -g users") == sh("oneacct -e 2020-01-01") == ""
    for option, error in (("-e 01/01/2040", "2037"), ("-t Mars", "zone"), ("--xpath [", "invalid")):
        assert error in sh.refused(f"oneacct {option}")
    code, _, warning = sh.run("oneshowback calculate -s 01/2020")
    assert (code, "past months keep theirs" in warning) == (0, True), warning
    costs = sh("oneshowback list -s 01/2020 -u oneadmin --csv --no-header -l COST").split()
    assert sum(map(int, costs)) == old.ETIME - old.STIME
    assert one.vmpool.showback(-2, -1, -1, -1, -1).SHOWBACK[0].VMNAME == "billed"
