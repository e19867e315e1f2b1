"""After the restored point, a VM has changed, and no host has a record of that."""

import pytest

from oned.model.calls.failures import Failure
from tests.oned.resources.support.fencing_zone import CEPH, LOCAL, A, B, parse
from tests.oned.resources.support.reclaiming_zone import ReclaimingZone
from tests.oned.resources.support.storage_zone import ready

NIC = "NIC=[NETWORK_ID=0, IP=10.0.0.1]"


@pytest.fixture
def zone(known):
    return ReclaimingZone(known)


@pytest.mark.parametrize("device", [NIC, "DISK=[IMAGE_ID={}]"])
def test_a_waiting_vm_has_ended_if_a_later_one_has_its_address_or_image(zone, device):
    device = device.format(ready(zone.known, "SIZE=1 PERSISTENT=YES", name="data"))
    waiting = zone.call("vm.allocate", parse(f"CPU=1 MEMORY=64 {device}"), False)
    backup = zone.back_up()
    zone.do("vm.action", "terminate", waiting)
    later = zone.deploy(device)
    zone.lose_database(backup)
    assert zone.compare() == {waiting: "ended", later: "later"}
    with pytest.raises(Failure, match="has ended"):
        zone.call("vm.deploy", waiting, A, False, LOCAL, "")
    zone.call("zone.reclaim", 0, later, False, "")
    assert zone.kinds() == {}


@pytest.mark.parametrize("is_starting", [False, True])
def test_an_undeployed_vm_without_files_has_ended_if_a_later_one_has_its_address(zone, is_starting):
    old = zone.deploy(NIC, CEPH)
    zone.do("vm.action", "undeploy", old)
    if is_starting:
        zone.call("vm.deploy", old, A, False, CEPH, "")
    backup = zone.back_up()
    zone.run()
    zone.do("vm.action", "terminate-hard", old)
    later = zone.deploy(NIC)
    zone.lose_database(backup)
    assert zone.compare() == {old: "ended", later: "later"}
    zone.call("zone.reclaim", 0, later, False, "")
    assert zone.kinds() == {}


def test_a_vm_with_an_outdated_record_does_not_start_with_anothers_address(zone):
    off = zone.deploy(NIC, LOCAL)
    zone.do("vm.action", "poweroff", off)
    zone.leave_traces()
    (outdated,) = zone.page("kvm-a")["directories"]
    backup = zone.back_up()
    zone.do("vm.detachnic", off, 0)
    later = zone.deploy(NIC, LOCAL)
    zone.lose_database(backup)
    zone.page("kvm-a")["directories"][0] = outdated
    assert zone.compare() == {later: "later"}
    with pytest.raises(Failure, match=r"has got the address 10\.0\.0\.1"):
        zone.call("vm.action", "resume", off)
    assert f"is leased to VM {off}" in zone.call("zone.reclaim", 0, later, False, "")
    zone.do("vm.detachnic", off, 0)
    zone.do("vm.action", "resume", off)
    zone.call("zone.reclaim", 0, later, False, "")
    assert zone.kinds() == {}
    assert zone.where(off) == ("RUNNING", "a")


@pytest.mark.parametrize("steps", [None, 0, 1, 2], ids=["before", "reserve", "halt", "store"])
@pytest.mark.parametrize(("action", "state"), [("stop", "STOPPED"), ("undeploy", "UNDEPLOYED")])
def test_stored_files_are_kept_although_their_record_is_of_the_first_step(
    zone, action, state, steps
):
    vm = zone.deploy("DISK=[TYPE=fs, SIZE=2]")
    backups = {None: zone.back_up()}
    zone.call("vm.action", action, vm)
    zone.leave_traces()
    (first,) = zone.page("kvm-a")["directories"]
    for step in range(3):
        backups[step] = zone.back_up()
        zone.answer(min(zone.sent()), running=False)
    zone.run()
    zone.lose_database(backups[steps])
    (stored,) = zone.page("kvm-b")["directories"]
    stored["record"] = first["record"]
    stored["files"] += ["checkpoint"] * (action == "stop")
    assert list(zone.compare()) == [vm]
    assert zone.held() == set(zone.sent())
    zone.reclaim(vm)
    assert (zone.vm().lifecycle_state.name, zone.sent()) == (state, {})
    zone.assert_manageable()


def lose_a_resume(zone, action, step, *, has_guest=False, has_stored_copy=False):
    """Lose the database while a later VM returns from kvm-b to kvm-a, and return the VM's ID."""
    backup = zone.back_up()
    vm = zone.deploy("DISK=[TYPE=fs, SIZE=2]")
    zone.leave_traces()
    (directory,), domains = zone.page("kvm-a").values()
    zone.do("vm.action", action, vm)
    zone.leave_traces()
    stored = zone.page("kvm-b")["directories"]
    zone.call("vm.deploy", vm, A, False, LOCAL, "")
    if step == "load":
        zone.answer("fetch@a")
    zone.lose_database(backup)
    (newest,) = (entry for page in zone.pages.values() for entry in page["directories"])
    directory |= {"record": newest["record"], "is_incoming": True}
    zone.pages = {
        "kvm-a": {"directories": [directory], "domains": domains * has_guest},
        "kvm-b": {"directories": stored * has_stored_copy, "domains": []},
    }
    return vm


@pytest.mark.parametrize(
    ("action", "step", "has_guest", "has_stored_copy", "state"),
    [
        ("undeploy", "fetch", False, True, "UNDEPLOYED"),
        ("undeploy", "fetch", False, False, "RUNNING"),
        ("stop", "load", False, True, "STOPPED"),
        ("stop", "load", False, False, "RUNNING"),
        ("stop", "load", True, True, "RUNNING"),
        ("stop", "load", True, False, "RUNNING"),
    ],
)
def test_an_interrupted_resume_keeps_its_guest_and_the_last_copy_of_its_files(
    zone, *, action, step, has_guest, has_stored_copy, state
):
    vm = lose_a_resume(zone, action, step, has_guest=has_guest, has_stored_copy=has_stored_copy)
    zone.compare()
    zone.reclaim(vm)
    sent = []
    while zone.sent():
        sent.append(zone.answer(min(zone.sent()), running=state == "RUNNING"))
    assert zone.vm().lifecycle_state.name == state
    assert ("discard@a" in sent) == ("release@a" in sent) == (state != "RUNNING")
    zone.assert_manageable()


def test_a_resume_with_a_complete_copy_continues_without_its_storage_host(zone):
    vm = lose_a_resume(zone, "stop", "load")
    zone.compare(silent=["kvm-b"])
    zone.call("zone.giveup", 0, "kvm-b")
    zone.reclaim(vm)
    while zone.sent():
        assert zone.answer(min(zone.sent()), running=True) != "discard@a"
    assert zone.where(vm) == ("RUNNING", "a")


def test_a_copy_that_may_be_incomplete_is_kept_while_its_storage_host_is_missing(zone):
    vm = lose_a_resume(zone, "undeploy", "fetch")
    zone.compare(silent=["kvm-b"])
    zone.call("zone.giveup", 0, "kvm-b")
    assert "Bring kvm-b back" in zone.call("zone.reclaim", 0, vm, False, "")
    assert (zone.kinds(), zone.sent()) == ({vm: "later"}, {})


def test_a_guest_that_stopped_after_its_cold_migration_is_reclaimed_as_off(zone):
    vm = zone.deploy("DISK=[TYPE=fs, SIZE=2]")
    backup = zone.back_up()
    zone.call("vm.migrate", vm, B, False, False, -1, 0)
    while zone.where(vm) != ("BOOT_MIGRATE", "b"):
        order = min(zone.sent())
        zone.answer(order, running=order == "checkpoint@b")
    zone.lose_database(backup)
    zone.page("kvm-b")["domains"].clear()
    zone.compare()
    zone.reclaim(vm)
    assert zone.sent()["checkpoint@b"].order["work"]["verb"] == "inspect"
    zone.answer("checkpoint@b", running=False, details={"saved": False})
    assert zone.where(vm) == ("POWEROFF", "b")
    assert zone.run() == "release@a vacate@a"
    zone.assert_manageable()


@pytest.mark.parametrize("first", ["kvm-a", "kvm-b"])
def test_the_directory_that_a_migration_has_left_does_not_hide_the_newer_record(zone, first):
    vm = zone.deploy("DISK=[TYPE=fs, SIZE=2]")
    zone.call("cluster.update", 0, parse("HA_POLICY=NONE"), 1)
    backup = zone.back_up()
    zone.call("vm.migrate", vm, B, False, False, -1, 0)
    zone.leave_traces()
    left = zone.page("kvm-a")["directories"]
    zone.run()
    zone.lose_database(backup)
    zone.page("kvm-a")["directories"] = left
    zone.compare(first)
    assert zone.compare() == {vm: "moved"}
    zone.reclaim(vm)
    assert zone.where(vm) == ("RUNNING", "b")
