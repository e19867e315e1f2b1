"""The lab itself: other tests rely on its records."""

import os
import re
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from lab.hostlab import guests, records
from lab.hostlab.lab import Host, temporary
from lab.processes import has_ended, wait_until
from tools import leftovers

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]

DISK = "/var/tmp/disk"
DOMAIN = f"""<domain type='qemu'>
  <name>twin</name><memory unit='MiB'>{guests.TINY_MEMORY_MB}</memory>
  <os><type machine='q35'>hvm</type></os><features><acpi/></features>
  <devices><disk type='file'><source file='{DISK}'/><target dev='vda'/></disk></devices>
</domain>"""
USES_A_LAB = """
import pathlib, sys, time
from lab.hostlab.lab import temporary
with temporary(pathlib.Path(sys.argv[1]), 1):
    print("up", flush=True)
    time.sleep(180)
"""


def boot(host: Host, image: str) -> None:
    host.run("cp", image, DISK)
    host.path("/var/tmp/domain.xml").write_text(DOMAIN)
    host.virsh("create", "/var/tmp/domain.xml")
    wait_until(lambda: guests.tiny_boots(host.path(DISK)) == 1, "booted")


def test_a_domain_that_runs_twice_is_recorded_and_nothing_is_left(tmp_path: Path) -> None:
    cards = socket.if_nameindex()
    with temporary(tmp_path / "lab") as lab:
        first, second = lab.hosts
        image = lab.share(guests.tiny())
        boot(first, image)
        assert not records.overlaps(lab.runs())
        boot(second, image)
        first.virsh("reboot", "twin")
        wait_until(lambda: guests.tiny_boots(first.path(DISK)) == 2, "rebooted")
        first.virsh("shutdown", "twin")
        second.kill()
        wait_until(lambda: not any(run.is_running for run in lab.runs()), "stopped")
        assert [(a.host, b.host) for a, b in records.overlaps(lab.runs())] == [("node1", "node2")]
        process = Path("/proc", (lab.folder / "node1.pid").read_text().strip())
        cgroup = re.findall(r"hostlab-\w+", (process / "cgroup").read_text())[0]
    assert not lab.folder.exists()
    assert has_ended(int(process.name))
    assert socket.if_nameindex() == cards
    assert not [path for path, _, _ in os.walk("/sys/fs/cgroup") if cgroup in path]


def test_an_interrupted_run_leaves_no_host(tmp_path: Path) -> None:
    folder = tmp_path / "lab"
    with leftovers.stopped_afterwards():
        run = subprocess.Popen([sys.executable, "-c", USES_A_LAB, folder], stdout=subprocess.PIPE)
        assert run.stdout.readline() == b"up\n"
        host = int((folder / "node1.pid").read_text())
    run.communicate()
    assert has_ended(host)
    assert not folder.exists()
