"""The prediction of a flush agrees with what the scheduler then does."""

import random

import pytest

from oned.model.calls.failures import Failure
from oned.model.calls.slices import at_once
from oned.resources.hosts.model import Host
from oned.resources.reactions.fencing.forecast import HostFailure
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import flushing
from oned.resources.vms.scheduler.departures import Departures, in_order
from oned.template import Vector
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call
from tests.oned.resources.support.fencing_zone import LOCAL, SHARED, A, B, C
from tests.oned.resources.support.scheduling_zone import Zone, parse, role


@pytest.fixture
def zone(known):
    return Zone(known)


def preview(zone, caller=ONEADMIN):
    """Return each VM's next host, or the reason why it stays."""
    call = flushing.as_if_flushed(new_call(zone.known, caller), A)
    departures = Departures(zone.offers(), A)
    outcomes = {}
    for vm in at_once(in_order(call, Host.load(zone.known, A).vms)):
        try:
            outcomes[vm] = at_once(flushing.preview(call, vm, departures))
        except Failure as failure:
            outcomes[vm] = failure.reason
    return outcomes


def predict(zone, caller=ONEADMIN):
    return {vm: it for vm, it in preview(zone, caller).items() if isinstance(it, str)}


def flush(zone):
    """Flush the host, check the prediction, and return the reasons of the VMs that stay."""
    predicted = predict(zone)
    zone.call("host.flush", A)
    reasons = {vm: text for vm, (standing, text) in zone.maintain().items() if standing != "MOVED"}
    assert predicted == reasons
    return reasons


def leave_room(zone, host, megabytes):
    total = Host.load(zone.known, host).share["TOTAL_MEM"]
    zone.set("host", host, f"RESERVED_MEM={total - megabytes * 1024}")


def deploy(zone, megabytes, text=""):
    vm = zone.call("vm.allocate", parse(f"CPU=0.1 MEMORY={megabytes} {text}"), True, caller=ALICE)
    zone.call("vm.deploy", vm, A, False, SHARED, "")
    zone.run()
    return vm


@pytest.mark.parametrize("is_busy", [False, True])
def test_the_largest_vm_gets_room_first_even_while_it_is_busy(zone, is_busy):
    leave_room(zone, B, 90)
    leave_room(zone, C, 50)
    vms = [deploy(zone, size) for size in (20, 20, 80)]
    if is_busy:
        zone.call("vm.action", "poweroff", vms[-1])
    assert (flush(zone), zone.hosts()) == ({}, [C, C, B])


@pytest.mark.parametrize("seed", range(30))
def test_the_preview_and_the_forecast_of_a_failure_are_what_a_flush_does(zone, seed):
    chance = random.Random(seed)
    zone.group("ROLE=[NAME=web, POLICY=ANTI_AFFINED]")
    for host in (B, C):
        leave_room(zone, host, chance.randrange(40, 200))
    for _ in range(chance.randint(2, 6)):
        rule = chance.choice(["", "", role("web"), f'SCHED_REQUIREMENTS="ID != {B}"'])
        deploy(zone, chance.randrange(10, 100), f"HA_POLICY=RESTART {rule}")
    planned = {vm: A if isinstance(it, str) else it for vm, it in preview(zone).items()}
    hosts = Host.load_all(zone.known, (A, B, C))
    failure = HostFailure(new_call(zone.known, ONEADMIN), hosts[0], hosts, zone.offers())
    at_once(failure.predict(hosts[0].vms))

    zone.call("host.flush", A)
    zone.maintain()
    assert dict(enumerate(zone.hosts())) == planned
    assert failure.without_room == zone.hosts().count(A)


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
