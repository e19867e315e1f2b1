"""The prediction of a flush agrees with what the scheduler then does."""

import pytest

from oned.model.calls.failures import Failure
from oned.resources.hosts.model import Host
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler.flushing import Simulation
from oned.template import Vector
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call
from tests.oned.resources.support.fencing_zone import LOCAL, SHARED, A, B, C
from tests.oned.resources.support.scheduling_zone import Zone, role


@pytest.fixture
def zone(known):
    return Zone(known)


def predict(zone, caller=ONEADMIN):
    simulation = Simulation(new_call(zone.known, caller), A, zone.offers())
    reasons = {}
    for vm in sorted(Host.load(zone.known, A).vms):
        try:
            list(simulation.move(vm))
        except Failure as failure:
            reasons[vm] = failure.reason
    return reasons


def flush(zone):
    """Flush the host, check the prediction, and return the reasons of the VMs that stay."""
    predicted = predict(zone)
    zone.call("host.flush", A)
    reasons = {vm: text for vm, (standing, text) in zone.maintain().items() if standing != "MOVED"}
    assert predicted == reasons
    return reasons


def test_earlier_vms_use_up_the_capacity(zone):
    for _ in range(3):
        zone.deploy(cpu=3)
    assert flush(zone) == {2: "Not enough CPU on hosts: 1,2"}


@pytest.mark.parametrize("action", ["reboot", "suspend", "poweroff"])
def test_a_vm_stays_if_no_other_host_has_its_cpu(zone, action):
    for host, models in ((A, "Nehalem Westmere"), (B, "Nehalem"), (C, "Nehalem")):
        zone.set("host", host, f'KVM_CPU_MODELS="{models}"')
    for model in ("Westmere", "Nehalem", "Westmere"):
        zone.call("vm.action", action, zone.deploy(f"CPU_MODEL=[MODEL={model}]"))
        zone.run()
    reasons = flush(zone)
    assert list(reasons) == [0, 2]
    assert "No CPU model Westmere" in reasons[2]


def test_each_vm_has_its_own_requirements(zone):
    for host in (A, B, A, B):
        zone.deploy(f'SCHED_REQUIREMENTS="ID={host}"')
    assert list(flush(zone)) == [0, 2]


@pytest.mark.parametrize(("policy", "staying"), [("AFFINED", []), ("ANTI_AFFINED", [2])])
def test_affinity_counts_the_vms_that_have_moved(zone, policy, staying):
    zone.group(f"ROLE=[NAME=web, POLICY={policy}]")
    for _ in range(3):
        zone.deploy(role("web"))
    assert list(flush(zone)) == staying


def test_a_locked_vm_stays_and_a_busy_one_moves_afterwards(zone):
    busy = zone.deploy()
    zone.call("vm.lock", zone.deploy(), 1, False)
    zone.call("vm.action", "poweroff", busy)
    assert list(flush(zone)) == [1]


def test_the_refusals_of_a_live_migration_count(zone):
    for datastore in (SHARED, LOCAL):
        vm = zone.deploy(datastore=datastore)
        with zone.known.draft() as draft:
            draft.edit(Vm, vm).spec.add("SNAPSHOT", Vector({"HYPERVISOR_ID": "snap-0"}))
            draft.edit(Host, B).share.update(MAX_DISK=1000, FREE_DISK=1000)
    reasons = flush(zone)
    assert list(reasons) == [1]
    assert "would lose the system snapshots" in reasons[1]


def test_only_vms_on_shared_storage_leave_a_fenced_host(zone):
    for datastore in (SHARED, LOCAL):
        zone.deploy(datastore=datastore)
    with zone.known.draft() as draft:
        draft.edit(Host, B).share.update(MAX_DISK=1000, FREE_DISK=1000)
    zone.declare()
    assert predict(zone) == {1: "Its disks are on host kvm-a"}


def test_a_caller_without_the_right_learns_no_other_reason(zone):
    zone.deploy(cpu=9)
    with pytest.raises(Failure) as refusal:
        zone.call("vm.action", "resched", 0, caller=ALICE)
    assert predict(zone, ALICE) == {0: refusal.value.reason}
