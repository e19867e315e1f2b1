"""After the restored point, a VM has given something up, and no host has a record of that."""

import pytest

from oned.model.calls.failures import Failure
from tests.oned.resources.support.fencing_zone import LOCAL, A, parse
from tests.oned.resources.support.restored_zone import RestoredZone
from tests.oned.resources.support.storage_zone import ready

NIC = "NIC=[NETWORK_ID=0, IP=10.0.0.1]"


@pytest.fixture
def zone(known):
    return RestoredZone(known)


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
