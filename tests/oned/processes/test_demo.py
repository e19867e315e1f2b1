"""``oned demo``, and the commands that it prints, as a user would paste them."""

import os
import re
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from lxml import etree

from lab.cloudlab.cloud import settle
from oned.cli.server import local_commands
from oned.cli.server.local_cloud import VMS, DemoCloud
from oned.cli.server.local_zone import LocalZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

OF_A_BUSY_MACHINE = {"cpu", "disk_speed", "disk_space", "disks_slow"}


@pytest.fixture
def zone(tmp_path):
    zone = LocalZone(tmp_path / "it's a zone")
    yield zone
    local_commands.down(zone.directory)


ONED = Path(sys.executable).with_name("oned")


def run(*command, code=0):
    done = subprocess.run(
        command, env=os.environ | {"PATH": os.defpath}, capture_output=True, text=True, check=False
    )
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


def test_vms_outlive_the_leader_and_a_second_run_only_repairs(zone):
    printed = run(ONED, "demo", "--dir", zone.directory)
    commands = re.findall(r"^    (.*)", printed, re.MULTILINE)

    def paste(*words, code=0):
        lines = [next(line for line in commands if word in line) for word in ("export ", *words)]
        return run("sh", "-ec", "\n".join(lines), code=code)

    assert zone.load()
    before = dict(zone.entries)
    for server in zone.servers.values():
        assert {problem["name"] for problem in server.status()["problems"]} <= OF_A_BUSY_MACHINE
    assert paste("instantiate").strip() == "VM ID: 3"
    listed = paste("kill -9", "onevm list")
    assert sorted(re.findall(r"(demo-vm-\d) +runn", listed)) == list(VMS)

    assert "running VMs: 4" in paste("oned demo")
    assert zone.load()
    (restarted,) = (name for name, entry in before.items() if zone.entries[name] != entry)
    assert f"Kill the leader ({restarted})" in printed
    client = zone.client(zone.servers[zone.wait_for_leader()[0]].endpoint)

    def ids(method, *parameters, path):
        return etree.fromstring(client.call(f"one.{method}", *parameters)).xpath(f"{path}/text()")

    for kind in ("vn", "image", "template"):
        assert ids(f"{kind}pool.info", -2, -1, -1, path="*/ID") == ["0"]

    def total(pool, tag):
        return sum(map(int, ids(f"{pool}pool.info", path=f"//{tag}")))

    assert (total("host", "USED_DISK"), total("datastore", "USED_MB")) == (0, 5 * 1024)
    assert sum(map(int, ids("cluster.ha", 0, path="HOST/PROTECTED"))) == 4
    settle(lambda: total("host", "USED_MEMORY") < 4 * 0.3 * 512 * 1024)

    # As `make cloud` does before it adds real hosts to the default cluster.
    DemoCloud(client).isolate()
    assert ids("cluster.info", 0, path="(HOSTS | VNETS)/ID") == []
    assert ids("cluster.info", 0, path="DATASTORES/ID") == ["0", "1", "2"]
    assert ids("cluster.info", 100, path="HOSTS/ID") == ["0", "1", "2"]
    client.call("one.host.allocate", "idle", "dummy", "dummy", 0)
    client.call("one.vm.recover", 0, 3)
    settle(lambda: ids("vm.info", 0, path="STATE") == ["6"])
    assert "running VMs: 4" in paste("oned demo")
    assert ids("vm.info", 4, path="//HISTORY/CID") == ["100"]

    assert len(paste("zone down").splitlines()) == 3
    port = zone.servers["server-2"].config.peer.port
    with socket.create_server(("127.0.0.1", port)):
        refused = paste("oned demo", code=1)
    assert refused.startswith(f"server-2 cannot start: another program uses its port {port}.")


def test_refusals_name_a_way_that_works(zone, tmp_path):
    run(ONED, "zone", "up", "--servers", "2", "--dir", zone.directory)
    run(ONED, "zone", "down", "--dir", zone.directory)
    moved = zone.directory.rename(tmp_path / "moved")
    refused = run(ONED, "zone", "up", "--dir", moved, code=1)
    zone.directory.symlink_to(moved)
    assert refused.startswith(f"This zone was created in {zone.directory}, ")
    run(ONED, "zone", "up", "--dir", moved)
    assert zone.load()
    assert zone.client(zone.servers["server-1"].endpoint).call("one.cluster.allocate", "new") == 100
