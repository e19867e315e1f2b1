"""A Linux guest sees its size and its context change, while leaders die."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.cloudlab.cloud import MIGRATABLE, NAME, Cloud, vm_template, with_start_script
from lab.cloudlab.gates import Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from lab.hostlab.lab import Host
from oned.cli.client import ClientError
from oned.model.vm_states import State

pytestmark = [pytest.mark.integration, pytest.mark.timeout(500)]

KVM = False  # A test expects the emulator's limits.

MEMORY_MB = 192
START_SCRIPT = b"""#!/bin/sh
echo online_movable >/sys/devices/system/memory/auto_online_blocks
"""
REDUCED_TC = """#!/bin/sh
case "$*" in *" sfq "* | *" fw "*) /sbin/tc "$@"; exit 0 ;; esac
exec /sbin/tc "$@"
"""
"""Tolerates what a kernel lacks. HTB alone limits inbound traffic, through its default class."""


def boot(cloud: Cloud, zone: Servers, extra: str) -> Guest:
    template = vm_template(cloud.import_image("linux", guests.linux()), MEMORY_MB)
    template = with_start_script(template, START_SCRIPT)
    return Guest.boot(cloud, zone, template + extra)


def memory_mb(details: dict[str, int]) -> int:
    return details["memory_kib"] // 1024


def test_size_and_context_change_without_a_reboot(cloud: Cloud, zone: Servers) -> None:
    guest = boot(cloud, zone, "VCPU_MAX = 2 MEMORY_MAX = 320")
    guest.shows(lambda it: it["cpus"] == 1 and memory_mb(it) < MEMORY_MB)
    with guest.leader_killed("resize", Moment.AFTER):
        guest.call("resize", "CPU = 0.5 VCPU = 2 MEMORY = 320")
    guest.shows(lambda it: it["cpus"] == 2 and memory_mb(it) > MEMORY_MB)

    with guest.leader_killed("context", Moment.BEFORE):
        guest.call("updateconf", 'CONTEXT = [PASSWORD = "for $VMID"]', 1)
    guest.shows(lambda it: it["context"].get("PASSWORD") == f"for {guest.vm}")
    with guest.leader_killed("context", Moment.AFTER):
        guest.call("attachnic", f"NIC_ALIAS = [NETWORK = {NAME}, PARENT = NIC0]")
    address = cloud.info("vm", guest.vm).findtext("TEMPLATE/NIC_ALIAS/IP", "")
    guest.shows(lambda it: it["context"].get("ETH0_ALIAS0_IP") == address and len(it["nics"]) == 1)
    with guest.leader_killed("context", Moment.AFTER):
        guest.call("detachnic", 1)
    guest.shows(lambda it: it["context"] and "ETH0_ALIAS0_IP" not in it["context"])

    with pytest.raises(ClientError, match="qemu driver cannot remove vCPUs"):
        guest.call("resize", "VCPU = 1")
    guest.change("snapshotrevert", guest.change("snapshotcreate", ""))
    guest.change("resize", f"MEMORY = {MEMORY_MB}")
    guest.shows(lambda it: it["cpus"] == 2 and memory_mb(it) < MEMORY_MB)
    assert guest.page()["boots"] == 1


def test_memory_modules_are_added_and_removed_once(cloud: Cloud, zone: Servers) -> None:
    sizes = "VCPU = 2 VCPU_MAX = 4 MEMORY_MAX = 1024 MEMORY_RESIZE_MODE = HOTPLUG"
    guest = boot(cloud, zone, MIGRATABLE + sizes)
    before = memory_mb(guest.shows(lambda it: it["cpus"] == 2))
    with guest.leader_killed("resize", Moment.AFTER):
        guest.call("resize", f"MEMORY = {MEMORY_MB + 128}")
    guest.change("resize", f"MEMORY = {MEMORY_MB + 256}")
    guest.act("suspend", State.SUSPENDED)
    guest.act("resume", State.RUNNING)
    guest.shows(lambda it: memory_mb(it) == before + 256)
    with guest.leader_killed("resize", Moment.AFTER):
        guest.call("resize", f"MEMORY = {MEMORY_MB + 128}")
    guest.shows(lambda it: memory_mb(it) == before + 128)

    guest.call("resize", f"MEMORY = {MEMORY_MB - 128}")
    cloud.wait_for_vm(guest.vm, State.RUNNING)
    shown = cloud.info("vm", guest.vm)
    assert "added since the boot" in shown.findtext(".//ERROR", "")
    assert shown.findtext("TEMPLATE/MEMORY") == str(MEMORY_MB + 128)


def test_a_guest_without_modules_keeps_its_memory_booked(cloud: Cloud, zone: Servers) -> None:
    template = vm_template(cloud.import_image("tiny", guests.tiny()), 256)
    guest = Guest.boot(cloud, zone, f"{template} MEMORY_MAX = 256 MEMORY_RESIZE_MODE = HOTPLUG")
    guest.error = "added since the boot"
    guest.change("resize", "MEMORY = 128")
    assert cloud.info("vm", guest.vm).findtext("TEMPLATE/MEMORY") == "256"


@pytest.fixture
def tc_scripts(cloud: Cloud) -> Iterator[list[Path]]:
    """On each host, the script that libvirt finds as tc."""
    scripts = [host.path("/usr/local/bin/tc") for host in cloud.lab.hosts]
    for script in scripts:
        script.write_text(REDUCED_TC)
        script.chmod(0o755)
    yield scripts
    for script in scripts:
        script.unlink()


def rates(guest: Guest, host: Host) -> list[str]:
    """The limits that the host's kernel has on traffic to the guest."""
    classes = host.run("/sbin/tc", "class", "show", "dev", f"one-{guest.vm}-0")
    return re.findall(r"rate (\S+)", classes)


@pytest.mark.usefixtures("tc_scripts")
def test_a_limit_follows_its_guest(cloud: Cloud, zone: Servers) -> None:
    guest = Guest.boot(cloud, zone, vm_template(cloud.import_image("tiny", guests.tiny())))
    first, second = cloud.lab.hosts
    with guest.leader_killed("limit-nic", Moment.AFTER):
        guest.call("updatenic", 0, "NIC = [INBOUND_AVG_BW = 1000]")
    assert rates(guest, second) == ["8Mbit"]
    guest.change("migrate", cloud.host_id(first), True)
    assert rates(guest, first) == ["8Mbit"]

    for action, state, limit, expected in (
        ("suspend", State.SUSPENDED, 2000, ["16Mbit"]),
        ("suspend", State.SUSPENDED, 0, []),
        ("poweroff-hard", State.POWEROFF, 3000, ["24Mbit"]),
    ):
        guest.act(action, state)
        guest.change("updatenic", 0, f"NIC = [INBOUND_AVG_BW = {limit}]")
        guest.act("resume", State.RUNNING)
        assert rates(guest, first) == expected
    guest.change("updatenic", 0, "NIC = [INBOUND_AVG_BW = 0]")
    assert rates(guest, first) == []


def test_a_limit_that_the_host_cannot_set_is_undone(
    cloud: Cloud, zone: Servers, tc_scripts: list[Path]
) -> None:
    tc_scripts[1].write_text(REDUCED_TC.replace("exit 0", "exit 2"))
    guest = Guest.boot(cloud, zone, vm_template(cloud.import_image("tiny", guests.tiny())))
    guest.error = "tc qdisc add"
    with guest.leader_killed("limit-nic", Moment.AFTER):
        guest.call("updatenic", 0, "NIC = [INBOUND_AVG_BW = 1000]")
    assert cloud.info("vm", guest.vm).find("TEMPLATE/NIC/INBOUND_AVG_BW") is None
    assert rates(guest, cloud.lab.hosts[1]) == []
