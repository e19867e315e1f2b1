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


RULES = f"""
    ROLE=[NAME=web, POLICY=ANTI_AFFINED] ROLE=[NAME=pair, POLICY=AFFINED]
    ROLE=[NAME=app] ROLE=[NAME=db, HOST_ANTI_AFFINED={B}] ROLE=[NAME=log, HOST_AFFINED="{A},{B}"]
    AFFINED="app, db" ANTI_AFFINED="log, pair"
"""
SETS = ({"pair"}, {"app", "db"})


def populate(zone, chance):
    """Fill the first host with VMs under all kinds of rules. Return the IDs of each affined set."""
    zone.group(RULES)
    for host in (B, C):
        leave_room(zone, host, chance.randrange(60, 300))
    roles = chance.choices(["", "web", "pair", "pair", "app", "db", "log"], k=chance.randint(3, 8))
    for name in roles:
        rule = chance.choice(["", "", "", "", f'SCHED_REQUIREMENTS="ID != {B}"'])
        deploy(zone, chance.randrange(10, 100), f"HA_POLICY=RESTART {rule} {name and role(name)}")
    return [[vm for vm, name in enumerate(roles) if name in names] for names in SETS]


def forecast(zone):
    """Return the VMs that would not restart after a failure, and how many fit nowhere."""
    hosts = Host.load_all(zone.known, (A, B, C))
    failure = HostFailure(new_call(zone.known, ONEADMIN), hosts[0], hosts, zone.offers())
    outlooks = at_once(failure.predict(hosts[0].vms))
    return {vm for vm, it in outlooks.items() if it.obstacles}, failure.without_room


def are_together(zone, sets):
    return all(len(set(zone.hosts(vms))) <= 1 for vms in sets)


@pytest.mark.parametrize("seed", range(40))
def test_the_preview_and_the_forecast_of_a_failure_are_what_a_flush_does(zone, seed):
    chance = random.Random(seed)
    sets = populate(zone, chance)
    stranded, without_room = forecast(zone)
    if is_locked := seed % 4 == 0:
        zone.call("vm.lock", chance.choice(max(sets, key=len) or [0]), 1, False)
    planned = {vm: A if isinstance(it, str) else it for vm, it in preview(zone).items()}

    zone.call("host.flush", A)
    zone.maintain()
    assert dict(enumerate(zone.hosts())) == planned
    assert are_together(zone, sets)
    if not is_locked:
        assert bool(without_room) == (A in zone.hosts())
        if all(stranded.isdisjoint(vms) or stranded.issuperset(vms) for vms in sets):
            assert stranded == Host.load(zone.known, A).vms

    leave_room(zone, A, chance.randrange(50, 400))
    zone.call("vm.lock", chance.randrange(len(planned)), 1, False)
    zone.call("host.status", A, 0, True)
    assert {standing for standing, _ in zone.maintain().values()} <= {"MOVED", "BLOCKED"}
    assert are_together(zone, sets)


@pytest.mark.parametrize("seed", range(40))
def test_the_forecast_is_what_a_failure_does(zone, seed):
    chance = random.Random(seed)
    sets = populate(zone, chance)
    if seed % 2:
        zone.set("vm", chance.randrange(3), "HA_POLICY=NONE")
    stranded, _ = forecast(zone)
    zone.declare()
    zone.restart()
    assert {vm for vm, host in enumerate(zone.hosts()) if host == A} == stranded
    assert are_together(zone, [set(vms) - stranded for vms in sets])


@pytest.mark.parametrize("cause", ["flush", "failure"])
def test_affined_vms_pass_over_a_host_that_has_room_for_only_one(zone, cause):
    zone.group(RULES)
    leave_room(zone, B, 80)
    leave_room(zone, C, 200)
    zone.deploy(host=C)
    for _ in range(2):
        deploy(zone, 50, role("pair"))
    assert forecast(zone) == (set(), 0)
    if cause == "flush":
        assert flush(zone) == {}
    else:
        zone.declare()
        zone.restart()
    assert zone.hosts() == [C, C, C]


def test_only_a_failure_moves_a_part_of_an_affined_set(zone):
    zone.group(RULES)
    for host in (B, C):
        leave_room(zone, host, 80)
        deploy(zone, 50, role("pair"))
    assert flush(zone) == {
        0: "Not enough MEMORY for all affined VMs on hosts: 1,2",
        1: "It must stay with VM 0, to which it is affined",
    }
    zone.call("host.status", A, 0)
    assert forecast(zone) == ({1}, 1)
    zone.declare()
    zone.restart()
    assert zone.hosts() == [B, A]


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
