"""A Linux guest sees its size and its context change, while leaders die."""

from __future__ import annotations

import pytest

from lab.cloudlab.cloud import NAME, Cloud, vm_template
from lab.cloudlab.gates import Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from oned.model.vm_states import State

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(500)]

MEMORY_MB = 192


def boot(cloud: Cloud, zone: Servers, extra: str) -> Guest:
    template = vm_template(cloud.import_image("linux", guests.linux()), MEMORY_MB)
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
    guest.change("detachnic", 1)
    guest.shows(lambda it: it["context"] and "ETH0_ALIAS0_IP" not in it["context"])

    guest.change("resize", f"MEMORY = {MEMORY_MB}")  # the lab's guest cannot eject a vCPU
    guest.shows(lambda it: memory_mb(it) < MEMORY_MB)
    assert guest.page()["boots"] == 1


def test_memory_modules_are_added_once(cloud: Cloud, zone: Servers) -> None:
    guest = boot(
        cloud, zone, "VCPU = 2 VCPU_MAX = 4 MEMORY_MAX = 1024 MEMORY_RESIZE_MODE = HOTPLUG"
    )
    before = memory_mb(guest.shows(lambda it: it["cpus"] == 2))
    with guest.leader_killed("resize", Moment.AFTER):
        guest.call("resize", f"MEMORY = {MEMORY_MB + 128}")
    guest.act("suspend", State.SUSPENDED)
    guest.act("resume", State.RUNNING)
    guest.shows(lambda it: memory_mb(it) == before + 128)

    guest.call("resize", f"MEMORY = {MEMORY_MB - 128}")
    cloud.wait_for_vm(guest.vm, State.RUNNING)
    shown = cloud.info("vm", guest.vm)
    assert "added since the boot" in shown.findtext(".//ERROR", "")
    assert shown.findtext("TEMPLATE/MEMORY") == str(MEMORY_MB + 128)


def test_a_nic_has_the_limits_that_its_host_could_set(cloud: Cloud, zone: Servers) -> None:
    guest = Guest.boot(cloud, zone, vm_template(cloud.import_image("tiny", guests.tiny())))
    host = cloud.lab.hosts[1]
    probe = "tc qdisc add dev lo root sfq && tc qdisc del dev lo root && echo yes; true"
    can_shape = "yes" in host.run("sh", "-c", probe, user="root")
    guest.error = "" if can_shape else "tc qdisc add"
    with guest.leader_killed("limit-nic", Moment.AFTER):
        guest.call("updatenic", 0, "NIC = [INBOUND_AVG_BW = 1000]")
    shown = cloud.info("vm", guest.vm).findtext("TEMPLATE/NIC/INBOUND_AVG_BW")
    assert shown == ("1000" if can_shape else None)
    assert (
        "8Mbit" in host.run("/sbin/tc", "class", "show", "dev", f"one-{guest.vm}-0")
    ) == can_shape
