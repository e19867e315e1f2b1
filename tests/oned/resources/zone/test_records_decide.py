"""After a restore, a VM's record outranks its absence, and every change in it is offered."""

import pytest

from oned.model import comparison
from oned.model.calls.failures import Failure
from oned.model.vm_states import State
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.vms.records.envelope import Unreadable
from oned.resources.vms.schedules.model import SCHEDULES
from oned.resources.zone.restores import progress, rosters, sources
from tests.oned.resources.support.decisions import ALICE
from tests.oned.resources.support.fencing_zone import CEPH, LOCAL, A, parse
from tests.oned.resources.support.reclaiming_zone import ReclaimingZone
from tests.oned.resources.support.restored_zone import GUEST

ACTION = "SCHED_ACTION=[ID=0, ACTION=reboot, TIME={}]"
CHANGES = {
    "its name has changed": ("vm.rename", 0, "other"),
    "its access mode has changed": ("vm.chmod", 0, 1, 1, 0, 1, 0, 0, 0, 0, 0),
    "its group has changed": ("vm.chown", 0, -1, 0),
    "its lock has changed": ("vm.lock", 0, 3, False),
    "MEMORY has changed": ("vm.resize", 0, parse("MEMORY=256"), False),
    "it has gained NOTE": ("vm.update", 0, parse("NOTE=secret"), 1),
    "it has gained FEATURES": ("vm.updateconf", 0, parse("FEATURES=[ACPI=no]"), 1),
    "BACKUP_CONFIG has changed": ("vm.updateconf", 0, parse("BACKUP_CONFIG=[KEEP_LAST=3]"), 1),
    "NIC 0 has changed": ("vm.updatenic", 0, 0, parse("NIC=[INBOUND_AVG_BW=10]"), 1),
    "scheduled action 0 has changed": ("vm.schedupdate", 0, 0, parse(ACTION.format(1950000000))),
    "it has lost scheduled action 0": ("vm.scheddelete", 0, 0),
}


@pytest.fixture
def zone(known):
    return ReclaimingZone(known)


def stored(zone):
    """Return all that is stored for VM 0. A reclaim renews the request of its lock."""
    vm = zone.vm()
    vm.lock = vm.lock and vm.lock.level
    return vm, SCHEDULES.find(zone.known)


@pytest.mark.parametrize("reason", CHANGES)
def test_any_change_of_the_definition_is_offered_and_comes_back(zone, reason):
    zone.deploy(f"{GUEST.format(1, 6001)} SCHED_ACTION=[ACTION=reboot, TIME=1900000000]")
    zone.do("vm.action", "poweroff", 0)
    backup = zone.back_up()
    zone.do(*CHANGES[reason])
    expected = stored(zone)
    assert zone.go_back(backup) == {0: "changed"}
    assert reason in zone.reasons(0).split("; ")
    zone.reclaim()
    assert stored(zone) == expected


def test_what_the_zone_or_the_restore_writes_is_no_change(zone):
    soon = zone.known.now + 50
    zone.deploy(f"SCHED_ACTION=[ACTION=reboot, TIME={soon}, REPEAT=3, DAYS=1, END_TYPE=0]")
    zone.call("vm.lock", 0, 3, False, caller=ALICE)
    backup = zone.back_up()
    zone.do("vm.action", "poweroff", 0)
    zone.do("vm.action", "resume", 0)
    zone.call("vm.update", 0, parse('ERROR="it failed"'), 1)
    zone.known.now += 100
    assert zone.go_back(backup) == {}


def add_host(zone, name="kvm-d"):
    oid = zone.call("host.allocate", name, "kvm", "kvm", -1)
    with zone.known.draft() as draft:
        draft.edit(Host, oid).state = MONITORED
    return oid


def roster(zone):
    zone.index += 1
    return zone.known.decide(rosters.build, zone.index).sealed


def read(zone, sealed):
    """Take in a host's roster, and return the names of the awaited hosts that the zone lacks."""
    zone.known.decide(sources.await_hosts, zone.known.decide(rosters.later_hosts, sealed))
    return [host.name for host in comparison.awaited(zone.known) if not host.is_registered]


def move_to_new_host(zone, name="kvm-d"):
    """Return a backup from before VM 0 has moved to a new host."""
    zone.deploy(GUEST.format(1, 6001))
    backup = zone.back_up()
    zone.do("vm.migrate", 0, add_host(zone, name), True, False, -1, 0)
    return backup


def test_a_host_of_the_roster_is_awaited_and_keeps_its_addresses(zone):
    backup = move_to_new_host(zone)
    sealed = roster(zone)
    zone.lose_database(backup)
    assert read(zone, sealed) == ["kvm-d"]
    assert not rosters.may_replace(zone.known, "kvm-a")
    assert zone.compare(silent=["kvm-d"]) == {}
    assert rosters.may_replace(zone.known, "kvm-a")
    with pytest.raises(Failure, match="waits for an answer from kvm-d"):
        zone.deploy("NIC=[NETWORK_ID=0]")
    zone.call("zone.giveup", 0, "kvm-d")
    assert zone.compare(silent=["kvm-d"]) == {0: "missing"}
    assert zone.compare() == {0: "moved"}
    assert "onehost create kvm-d" in zone.obstacles()


def test_a_storage_host_that_became_a_hypervisor_is_asked_for_its_guests(zone):
    zone.call("datastore.update", 1, parse("BRIDGE_LIST=store"), 1)
    backup = move_to_new_host(zone, "store")
    sealed = roster(zone)
    zone.lose_database(backup)
    storage = comparison.source(zone.known, "store")
    assert read(zone, sealed) == ["store"]
    zone.known.decide(progress.take_in, zone.sightings(storage), storage)
    assert zone.compare() == {0: "moved"}


def test_no_host_is_awaited_that_is_gone_or_renamed(zone):
    gone = add_host(zone)
    outdated = roster(zone)
    zone.call("host.delete", gone)
    backup = zone.back_up()
    zone.call("host.rename", A, "renamed")
    current = roster(zone)
    zone.lose_database(backup)
    assert read(zone, outdated) == read(zone, current) == read(zone, "") == []
    with pytest.raises(Unreadable):
        read(zone, current[:-8] + "AAAAAAAA")


@pytest.mark.parametrize("restored_again", ["no", "same backup", "newer backup"])
@pytest.mark.parametrize("runs", [True, False])
def test_a_record_revives_a_vm_that_only_a_reclaim_has_ended(zone, runs, restored_again):
    backup = move_to_new_host(zone)
    if not runs:
        zone.do("vm.action", "poweroff", 0)
    state = zone.vm().lifecycle_state
    assert zone.go_back(backup) == {0: "ended"}
    zone.known.now += 100
    zone.reclaim()
    assert zone.vm().lifecycle_state is State.DONE
    if restored_again != "no":
        newer = zone.back_up()
        zone.restore(*((backup, newer) if restored_again == "same backup" else [newer]))
    zone.known.now += 100
    add_host(zone)
    assert zone.compare() == {0: "moved" if restored_again == "same backup" else "later"}
    zone.reclaim()
    assert (zone.vm().lifecycle_state, zone.vm().record.hostname) == (state, "kvm-d")
    assert comparison.PRESUMED.keys(zone.known) == []
    zone.assert_manageable()


def test_a_vm_that_its_owner_has_terminated_is_not_revived(zone):
    zone.go_back(move_to_new_host(zone))
    zone.do("vm.action", "terminate-hard", 0)
    add_host(zone)
    assert zone.compare() == {0: "unknown"}


@pytest.mark.parametrize("has_ended", [False, True])
def test_a_vm_of_volumes_that_was_being_undeployed_is_listed(zone, has_ended):
    zone.call("vm.action", "undeploy-hard", zone.deploy("", CEPH))
    zone.answer("destroy@a")
    backup = zone.back_up()
    zone.run()
    if has_ended:
        zone.do("vm.action", "terminate-hard", 0)
    state = zone.vm().lifecycle_state
    assert list(zone.go_back(backup)) == [0]
    zone.reclaim()
    assert (zone.vm().lifecycle_state, zone.sent()) == (state, {})


def test_a_purged_vm_leaves_no_mark(zone):
    zone.deploy("", LOCAL)
    backup = zone.back_up()
    zone.do("vm.action", "terminate-hard", 0)
    zone.go_back(backup)
    zone.reclaim()
    assert comparison.PRESUMED.keys(zone.known) == ["0"]
    zone.known.now += 100
    zone.call("zone.purge", "done", "0", str(zone.known.now), "", -1)
    assert comparison.PRESUMED.keys(zone.known) == []
