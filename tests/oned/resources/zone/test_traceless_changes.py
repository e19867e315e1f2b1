"""After the restored point, a VM has changed, and no host has a record of that."""

import pytest

from oned.model.calls.failures import Failure
from tests.oned.resources.support.fencing_zone import LOCAL, A, B, parse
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
