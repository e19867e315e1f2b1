"""Three real servers and two real hypervisors, while leaders, guests and hosts fail."""

import time

import pytest

from lab.cloudlab import gates
from lab.cloudlab.cloud import Cloud, settle
from lab.cloudlab.servers import Fault, Servers
from lab.hostlab import guests
from lab.hostlab.lab import Host, Lab
from oned.model.vm_states import State
from proof.cloud import rounds
from proof.cloud.operations import OPERATIONS

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(400)]

STOP_SEEN_SECONDS = 5
SILENCE_SEEN_SECONDS = 20
"""The promise is the monitoring interval plus 15 s. Pings keep it even for an interval of 5 s."""


@pytest.fixture
def vm(cloud: Cloud) -> int:
    vm = cloud.create_vm(cloud.import_image("tiny", guests.tiny()))
    cloud.wait_for_boot(vm)
    return vm


def host_of(lab: Lab, vm: int) -> Host:
    return lab.host(lab.runs(f"one-{vm}")[0].host)


@pytest.mark.parametrize("seed", range(len(Fault)), ids=[fault.value for fault in Fault])
def test_each_operation_survives_a_fault(cloud: Cloud, zone: Servers, seed: int) -> None:
    rounds.play(cloud, zone, *rounds.plan(seed, OPERATIONS[seed :: len(Fault)]))


def test_the_log_is_the_same_after_a_failover(cloud: Cloud, zone: Servers, vm: int) -> None:
    leader, term = zone.leader()
    cloud.client = zone.client(avoiding=leader)
    log = cloud.call("vm.log", vm)
    assert "RUNNING" in log
    zone.inject(Fault.KILL, leader)
    settle(lambda: gates.lowest_term(cloud.lab) == term)
    assert cloud.call("vm.log", vm) == log


def test_a_guest_that_stops_by_itself_is_seen(cloud: Cloud, lab: Lab, vm: int) -> None:
    host_of(lab, vm).virsh("shutdown", f"one-{vm}")
    cloud.wait_for_vm(vm, State.POWEROFF)
    seen = time.time()
    settle(lambda: lab.runs(f"one-{vm}")[0].is_running)
    assert seen - lab.runs(f"one-{vm}")[0].stop <= STOP_SEEN_SECONDS


def test_the_vm_of_a_silent_host_starts_nowhere_else(cloud: Cloud, lab: Lab, vm: int) -> None:
    host = host_of(lab, vm)
    host.cut()
    try:
        cloud.wait_for_vm(vm, State.UNKNOWN, SILENCE_SEEN_SECONDS)
        assert [one.findtext("NAME") for one in cloud.pool("host") if one.findtext(".//ERROR")] == [
            host.address
        ]
    finally:
        host.heal()
    cloud.wait_for_vm(vm, State.RUNNING)
    assert len(lab.runs(f"one-{vm}")) == 1


def test_a_vm_keeps_its_disk_through_a_power_failure(cloud: Cloud, lab: Lab, vm: int) -> None:
    host = host_of(lab, vm)
    host.kill()
    host.heal()
    cloud.wait_for_vm(vm, State.POWEROFF)
    cloud.call("vm.action", "resume", vm)
    cloud.wait_for_boot(vm, 2)
