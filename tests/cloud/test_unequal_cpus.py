"""Guests stay away from the lab's second host if they need AES, which its CPU lacks."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from lab.cloudlab.cloud import Cloud, vm_template
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from lab.hostlab.lab import Host
from oned.cli.client import ClientError

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

KVM = False  # Only emulated CPUs differ between hosts.

SAVE, POWEROFF_HARD = 0, 2


def boot(cloud: Cloud, zone: Servers, host: Host, cpu: str) -> Guest:
    template = vm_template(cloud.import_image("tiny", guests.tiny()))
    return Guest(cloud, zone, cloud.deploy(f"{template} CPU_MODEL = [{cpu}]", host))


def move(guest: Guest, host: Host, *, live: bool = False, mode: int = SAVE) -> None:
    guest.change("migrate", guest.cloud.host_id(host), live, False, -1, mode)
    assert host.domains() == [f"one-{guest.vm}"]


@pytest.mark.parametrize(
    ("cpu", "lack"),
    [
        ("MODEL = Westmere", "No CPU model Westmere"),
        ("FEATURES = aes", "No CPU feature aes"),
        ("MODEL = Haswell", "No CPU feature aes"),  # No emulator lists it, but each boots it.
    ],
)
def test_a_guest_is_not_stopped_for_a_host_without_its_cpu(
    cloud: Cloud, zone: Servers, cpu: str, lack: str
) -> None:
    new, old = cloud.lab.hosts
    guest = boot(cloud, zone, new, cpu)
    for live in (True, False):
        with pytest.raises(ClientError, match=lack):
            move(guest, old, live=live)
    assert [run.is_running for run in cloud.lab.runs(f"one-{guest.vm}")] == [True]


def test_a_guest_with_its_hosts_cpu_must_reboot_once(cloud: Cloud, zone: Servers) -> None:
    new, old = cloud.lab.hosts
    guest = boot(cloud, zone, new, "MODEL = host-model")
    with pytest.raises(ClientError, match="No CPU feature aes"):
        move(guest, old)
    move(guest, old, mode=POWEROFF_HARD)
    move(guest, new)
    move(guest, old)


def test_a_revert_needs_the_snapshots_cpu(cloud: Cloud, zone: Servers, tmp_path: Path) -> None:
    new, old = cloud.lab.hosts
    disk = tmp_path / "tiny.qcow2"
    subprocess.run(["qemu-img", "convert", "-O", "qcow2", guests.tiny(), disk], check=True)
    template = vm_template(cloud.import_image("qcow2", disk))
    guest = Guest(cloud, zone, cloud.deploy(f"{template} CPU_MODEL = [MODEL = host-model]", new))
    guest.change("snapshotcreate", "with AES")
    move(guest, old, mode=POWEROFF_HARD)
    guest.error = "cannot run the snapshot"
    guest.change("snapshotrevert", 0)
    assert old.domains() == [f"one-{guest.vm}"]
    move(guest, new)
    guest.error = ""  # The next revert succeeds, which removes it.
    guest.change("snapshotrevert", 0)
    with pytest.raises(ClientError, match="No CPU feature aes"):
        move(guest, old)


def test_a_guest_with_the_best_common_model_moves(
    cloud: Cloud, zone: Servers, tmp_path: Path
) -> None:
    new, old = cloud.lab.hosts
    (auth := tmp_path / "auth").write_text(cloud.client.session)
    shown = subprocess.check_output(
        [Path(sys.executable).with_name("onecluster"), "show", "0"],
        env=os.environ | {"ONE_XMLRPC": cloud.client.endpoint, "ONE_AUTH": str(auth)},
        text=True,
        timeout=60,
    )
    assert "BEST CPU MODEL: Nehalem" in shown
    move(boot(cloud, zone, new, "MODEL = Nehalem"), old)
