"""Guests move between a host with Debian 12 and one with 13, as while hosts are upgraded."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from lab.cloudlab import writers
from lab.cloudlab.cloud import Cloud
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from lab.hostlab.lab import Host
from oned.cli.client import ClientError

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

DEBIAN = (12, 13)
SAVE, POWEROFF_HARD = 0, 2
LACK = "No machine type pc-i440fx-10.0"


def boot(cloud: Cloud, zone: Servers, host: Host, storage: str, extra: str = "") -> Guest:
    template = writers.linux_template(cloud.import_image("linux", guests.linux()))
    datastore = cloud.system_datastore(storage, storage)
    guest = Guest(cloud, zone, cloud.deploy(template + extra, host, datastore))
    guest.page()
    return guest


def move(guest: Guest, host: Host, *, live: bool, mode: int = SAVE) -> None:
    before = guest.page()
    guest.change("migrate", guest.cloud.host_id(host), live, False, -1, mode)
    assert host.domains() == [f"one-{guest.vm}"]
    writers.check_linux(guest.cloud.address(guest.vm))
    if mode == SAVE:
        after = guest.page()
        assert (after["boots"], after["counter"] > before["counter"]) == (before["boots"], True)


@pytest.mark.parametrize(("storage", "machine"), [("ssh", "pc"), ("shared", "q35")])
def test_a_guest_of_the_older_host_moves_both_ways(
    cloud: Cloud, zone: Servers, storage: str, machine: str
) -> None:
    old, new = cloud.lab.hosts
    guest = boot(cloud, zone, old, storage, f"OS = [MACHINE = {machine}] GRAPHICS = [TYPE = VNC]")
    for live in (True, False):
        move(guest, new, live=live)
        move(guest, old, live=live)


def test_a_guest_with_the_older_machine_type_moves_back(cloud: Cloud, zone: Servers) -> None:
    old, new = cloud.lab.hosts
    move(boot(cloud, zone, new, "shared", "OS = [MACHINE = pc-i440fx-7.2]"), old, live=True)


def test_a_guest_of_the_newer_host_must_reboot(cloud: Cloud, zone: Servers, tmp_path: Path) -> None:
    old, new = cloud.lab.hosts
    guest = boot(cloud, zone, new, "shared")
    recorded = cloud.info("vm", guest.vm).findtext("TEMPLATE/OS/BOOTED_MACHINE")
    assert f"machine='{recorded}'" in new.virsh("dumpxml", f"one-{guest.vm}")
    for live in (True, False):
        with pytest.raises(ClientError, match=LACK):
            move(guest, old, live=live)

    (auth := tmp_path / "auth").write_text(cloud.client.session)
    flush = subprocess.run(
        [Path(sys.executable).with_name("onehost"), "flush", str(cloud.host_id(new))],
        env=os.environ | {"ONE_XMLRPC": cloud.client.endpoint, "ONE_AUTH": str(auth)},
        capture_output=True,
        text=True,
        timeout=200,
        check=False,
    )
    assert flush.returncode != 0
    assert LACK in flush.stderr
    assert [run.host for run in cloud.lab.runs(f"one-{guest.vm}")] == [new.name]

    move(guest, old, live=False, mode=POWEROFF_HARD)
    guest.page()
    cloud.call("host.status", cloud.host_id(new), 0)
