"""A host's maintenance is stored: the leader empties the host, and enabling it ends that."""

import random
from contextlib import suppress

import pytest

from oned.model.calls.failures import Failure
from oned.resources.datastores import Datastore
from oned.resources.hosts import findings, maintenance, reports
from oned.resources.hosts.model import DISABLED, INIT, MONITORED, OFFLINE, Host
from oned.resources.problems import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import emptying
from tests.oned.resources.support.decisions import ALICE
from tests.oned.resources.support.fencing_zone import A, B, C
from tests.oned.resources.support.scheduling_zone import Zone, role

ONLY_HERE = 'SCHED_REQUIREMENTS="ID = 0"'


@pytest.fixture
def zone(known):
    return Zone(known)


def stage(zone, host=A):
    return "".join(zone.shown("host", host, "TEMPLATE/MAINTENANCE_STATE"))


def standings(zone, **options):
    return [standing for standing, _ in zone.maintain(**options).values()]


def problems(zone):
    found = zone.known.decide(hardware.of_maintenance, Host.load(zone.known, A).body())
    return [affected.text for affected in found]


def test_a_flush_empties_the_host_and_its_vms_come_back(zone):
    for _ in range(3):
        zone.deploy()
    zone.call("host.flush", A)
    assert (Host.load(zone.known, A).state, stage(zone)) == (DISABLED, "EMPTYING")
    assert zone.maintain(finishes=False)[0] == ("BUSY", "MIGRATE")
    assert zone.maintain()[0] == ("MOVED", "moved to kvm-b")
    assert (stage(zone), zone.hosts()) == ("EMPTIED", [B, C, B])

    zone.call("vm.action", "terminate-hard", 2)
    zone.call("host.status", A, 0, True)
    assert stage(zone) == "RETURNING"
    assert (zone.maintain(), stage(zone), zone.hosts([0, 1])) == ({}, "", [A, A])
    assert not maintenance.MOVERS.find(zone.known)


def test_a_blocked_vm_leaves_once_it_can(zone):
    zone.deploy(ONLY_HERE)
    zone.call("host.flush", A)
    assert zone.maintain() == {0: ("BLOCKED", "No host meets SCHED_REQUIREMENTS")}
    assert problems(zone) == ["is in maintenance, but 1 of its VMs cannot leave it"]
    zone.set("vm", 0, 'SCHED_REQUIREMENTS=""')
    assert (standings(zone), problems(zone)) == (["MOVED"], [])


def test_enabling_the_host_ends_a_blocked_flush(zone):
    zone.deploy(ONLY_HERE)
    zone.call("host.flush", A)
    zone.maintain()
    (row,) = zone.known.decide(emptying.in_progress)
    zone.call("host.status", A, 0)
    zone.set("vm", 0, 'SCHED_REQUIREMENTS=""')
    zone.known.decide(emptying.carry_out, row, 0, B)  # It was planned just before.
    assert (zone.maintain(), stage(zone), zone.hosts(), problems(zone)) == ({}, "", [A], [])


@pytest.mark.parametrize("status", [1, 2])
def test_disabling_keeps_a_maintenance_and_interrupts_a_return(zone, status):
    zone.deploy()
    zone.call("host.flush", A)
    zone.maintain()
    zone.call("host.status", A, status)
    zone.set("host", A, "MAINTENANCE_STATE=NO")
    assert stage(zone) == "EMPTIED"
    zone.call("host.status", A, 0, True)
    zone.call("host.status", A, 0)  # as `onehost forceupdate` does
    assert stage(zone) == "RETURNING"
    zone.call("host.status", A, status)
    assert (standings(zone), stage(zone), zone.hosts()) == (["MOVED"], "EMPTIED", [B])


COMMANDS = {
    "flush": ("host.flush", A),
    "enable": ("host.status", A, 0),
    "disable": ("host.status", A, 1),
    "offline": ("host.status", A, 2),
    "return": ("host.status", A, 0, True),
}


@pytest.mark.parametrize("seed", range(25))
def test_the_vms_come_back_after_any_order_of_commands(zone, seed):
    def send(name):
        with suppress(Failure):  # After a full return, there is nothing to bring back.
            zone.call(*COMMANDS[name])
        with zone.known.draft() as draft:  # The monitor reports.
            if (host := draft.edit(Host, A)).state == INIT:
                host.state, host.share = MONITORED, host.share | measured

    chance = random.Random(seed)
    for _ in range(3):
        zone.deploy()
    share = Host.load(zone.known, A).share
    measured = {name: share[name] for name in ("TOTAL_MEM", "TOTAL_CPU", "MAX_MEM", "MAX_CPU")}
    for name in ["flush", *chance.choices(list(COMMANDS), k=5)]:
        send(name)
        if chance.random() < 0.8:
            zone.maintain(finishes=chance.random() < 0.4)
    send("return")
    assert (zone.maintain(), stage(zone), zone.hosts()) == ({}, "", [A, A, A])
    assert not maintenance.MAINTENANCES.find(zone.known) + maintenance.MOVERS.find(zone.known)


def test_a_much_later_flush_begins_a_new_list(zone, monkeypatch):
    monkeypatch.setattr(maintenance, "MERGE_SECONDS", -1)
    for _ in range(2):
        zone.deploy()
        zone.call("host.flush", A)
        zone.maintain()
        zone.call("host.status", A, 0)
    zone.call("host.status", A, 1)
    zone.call("host.status", A, 0, True)
    zone.maintain()
    assert zone.hosts() == [B, A]


def test_a_vm_that_was_left_on_its_new_host_returns_there(zone):
    zone.deploy()
    for host in (A, B):
        zone.call("host.flush", host)
        zone.maintain()
        zone.call("host.status", host, 0, host == B)
    zone.maintain()
    assert zone.hosts() == [B]


def test_only_the_vms_that_a_request_has_moved_are_counted(zone):
    zone.deploy(ONLY_HERE)
    zone.deploy()
    for command, moved, total in (("flush", 1, 2), ("flush", 0, 1), ("return", 0, 1)):
        zone.call(*COMMANDS[command])
        if command == "flush":
            zone.maintain()
        assert f"<MOVED>{moved}</MOVED><TOTAL>{total}</TOTAL>" in zone.call("host.maintenance", A)


def test_a_failed_migration_is_repeated_only_by_another_flush(zone):
    zone.deploy()
    zone.call("host.flush", A)
    zone.maintain(finishes=False)
    zone.answer(min(zone.sent()), "failed", message="No luck")
    ((standing, text),) = zone.maintain().values()
    assert (standing, zone.hosts()) == ("FAILED", [A])
    assert "No luck" in text
    zone.call("host.flush", A)
    assert standings(zone) == ["MOVED"]


def test_a_busy_vm_moves_afterwards_and_unresched_holds_one_back(zone):
    zone.deploy()
    zone.deploy()
    zone.call("vm.action", "poweroff", 0)
    zone.call("host.flush", A)
    zone.call("vm.action", "unresched", 1)
    assert standings(zone, finishes=False) == ["BUSY", "FAILED"]
    assert (standings(zone), zone.hosts()) == (["MOVED", "FAILED"], [B, A])


def test_a_vm_that_is_put_on_an_emptied_host_stays(zone):
    zone.call("host.flush", A)
    zone.deploy()
    assert (stage(zone), zone.hosts()) == ("EMPTIED", [A])
    assert "<MOVED>0</MOVED><TOTAL>1</TOTAL>" in zone.call("host.maintenance", A)


def test_no_vm_returns_to_a_silent_host(zone):
    zone.deploy()
    zone.call("host.flush", A)
    zone.maintain()
    zone.known.decide(reports.record_error, A, "Lost the connection")
    zone.call("host.status", A, 0, True)
    assert zone.maintain() == {0: ("BUSY", "waiting for the host to answer")}
    assert zone.hosts() == [B]


def test_a_host_without_the_mount_gets_no_vm(zone):
    def check(host, *unmounted):
        found = findings.Findings(lines=unmounted, unmounted=unmounted)
        zone.known.decide(findings.record, host, found, [])

    zone.deploy()
    store = Datastore.load(zone.known, Vm.load(zone.known, 0).current_history.ds_id)
    for host in (B, C):
        check(host, store.base_path)
    zone.call("host.flush", A)
    assert zone.maintain()[0][1].endswith(f"Datastore {store.oid} is not mounted on hosts: 1,2")
    check(C)
    assert zone.maintain()[0] == ("MOVED", "moved to kvm-c")


def test_the_vms_of_a_fenced_host_restart_elsewhere(zone):
    zone.deploy("HA_POLICY=NONE")
    zone.call("host.status", A, 2)
    zone.declare()
    zone.call("host.flush", A)
    zone.maintain()
    assert (Host.load(zone.known, A).state, zone.where()) == (OFFLINE, ("RUNNING", "b"))


def test_affined_vms_leave_and_return_together(zone):
    zone.group("ROLE=[NAME=web, POLICY=AFFINED]")
    for _ in range(2):
        zone.deploy(role("web"))
    zone.call("host.flush", A)
    zone.maintain()
    assert zone.hosts() == [B, B]
    zone.call("host.status", A, 0, True)
    zone.maintain()
    assert zone.hosts() == [A, A]


def deploy_pair(zone):
    zone.group("ROLE=[NAME=web, POLICY=AFFINED]")
    for _ in range(2):
        zone.deploy(role("web"))


@pytest.mark.parametrize(
    ("obstacle", "culprit"), [("room", 0), ("lock", 1), ("requirement", 0), ("newcomer", 2)]
)
def test_affined_vms_return_together_or_not_at_all(zone, obstacle, culprit):
    deploy_pair(zone)
    zone.call("host.flush", A)
    zone.maintain()
    if obstacle == "room":
        zone.deploy(cpu=3)
    elif obstacle == "lock":
        zone.call("vm.lock", 1, 1, False)
    elif obstacle == "requirement":
        zone.set("vm", 1, 'SCHED_REQUIREMENTS="ID != 0"')
    else:
        zone.deploy(role("web"), host=B)
    zone.call("host.status", A, 0, True)
    held = "BLOCKED", f"It must stay with VM {culprit}, to which it is affined"
    assert held in zone.maintain().values()
    assert zone.hosts([0, 1]) == [B, B]
    assert problems(zone) == ["is back in service, but 2 of its VMs cannot return to it"]

    if obstacle == "lock":
        zone.call("vm.unlock", 1)
    elif obstacle == "requirement":
        zone.set("vm", 1, 'SCHED_REQUIREMENTS=""')
    else:
        zone.call("vm.action", "terminate-hard", 2)
    zone.maintain()
    assert (zone.hosts([0, 1]), problems(zone)) == ([A, A], [])


@pytest.mark.parametrize("busy", [0, 1])
def test_affined_vms_wait_for_one_that_is_busy(zone, busy):
    deploy_pair(zone)
    zone.call("vm.action", "poweroff", busy)
    zone.call("host.flush", A)
    assert standings(zone, finishes=False)[1 - busy] == "WAITING"
    assert (standings(zone), zone.hosts()) == (["MOVED", "MOVED"], [B, B])


def test_a_vm_that_is_held_back_keeps_its_affined_vms(zone):
    deploy_pair(zone)
    zone.call("host.flush", A)
    zone.call("vm.action", "unresched", 1)
    assert (standings(zone), zone.hosts()) == (["BLOCKED", "FAILED"], [A, A])


def test_one_of_two_anti_affined_vms_returns(zone):
    zone.group("ROLE=[NAME=web, POLICY=ANTI_AFFINED]")
    for _ in range(2):
        zone.deploy(role("web"))
    zone.call("host.flush", A)
    zone.maintain()
    zone.call("host.status", A, 0, True)
    assert (standings(zone), zone.hosts()) == (["MOVED", "BLOCKED"], [A, C])


def test_a_vm_returns_only_to_the_first_host_that_it_left(zone):
    zone.deploy()
    for host in (A, B):
        zone.call("host.flush", host)
        zone.maintain()
    assert zone.hosts() == [C]
    for host in (A, B):
        zone.call("host.status", host, 0, True)
        zone.maintain()
    assert (zone.hosts(), stage(zone, A), stage(zone, B)) == ([A], "", "")


def test_a_return_that_is_blocked_says_why_and_ends_after_an_hour(zone, monkeypatch):
    zone.deploy(cpu=3)
    zone.call("host.flush", A)
    zone.maintain()
    zone.deploy(cpu=3)
    zone.call("host.status", A, 0, True)
    assert zone.maintain() == {0: ("BLOCKED", "The host cannot take it back. Not enough CPU")}
    monkeypatch.setattr(emptying, "RETURN_SECONDS", -1)
    assert (zone.maintain(), stage(zone), zone.hosts()) == ({}, "", [B, A])


def test_vms_move_with_the_rights_of_who_asked_and_hidden_ones_stay_hidden(zone):
    zone.call("vm.chown", zone.deploy("NAME=secret"), 0, 0)
    zone.call("acl.addrule", f"{1 << 32 | ALICE.uid:x}", f"{1 << 37 | 1 << 32 | A:x}", "7", "")
    zone.call("host.flush", A, caller=ALICE)
    ((standing, text),) = zone.maintain().values()
    assert (standing, zone.hosts()) == ("BLOCKED", [A])
    assert "secret" not in zone.call("host.maintenance", A, caller=ALICE)
    assert text not in zone.call("host.maintenance", A, caller=ALICE)


def test_bringing_back_needs_a_maintenance_and_deleting_the_host_ends_one(zone):
    with pytest.raises(Failure, match="kvm-a is not in maintenance"):
        zone.call("host.status", A, 0, True)
    zone.deploy()
    zone.call("host.flush", A)
    zone.maintain()
    with pytest.raises(Failure, match="is not being enabled"):
        zone.call("host.status", A, 1, True)
    zone.call("host.delete", A)
    assert not maintenance.MAINTENANCES.find(zone.known) + maintenance.MOVERS.find(zone.known)
