"""A VM that has ended since the restored point is billed as far as the zone can show it ran."""

from contextlib import closing

import pytest

from oned.config import parse_config
from oned.resources.usage.accounting import months
from tests.oned.resources.support.accounting import HOUR, listed
from tests.oned.resources.support.decisions import Known
from tests.oned.resources.support.fencing_zone import parse
from tests.oned.resources.support.reclaiming_zone import ReclaimingZone


@pytest.fixture
def zone():
    with closing(Known()) as known:
        zone = ReclaimingZone(known)
        known.config = parse_config("DEFAULT_COST=[CPU_COST=1]")
        known.decide(months.record_terms)
        zone.call("vn.update", 0, parse("ADDRESS_COST=10"), 1)
        zone.deploy("NIC=[NETWORK_ID=0]")
        known.now += HOUR
        yield zone


def billed(zone):
    """Let an hour pass, and return the hours, and the costs of the CPU and the address."""
    zone.known.now += HOUR
    paths = "HOURS CPU_COST ADDRESS_COST"
    (line,) = listed(zone, paths, "vmpool.showback", -2, -1, -1, -1, -1)
    return line


def lose_termination(zone, evidence):
    """Back up after one hour, terminate the VM after three, and restore after seven."""
    backup = zone.back_up()
    zone.known.now += 2 * HOUR
    zone.do("vm.action", "terminate-hard", 0)
    zone.known.now += 4 * HOUR
    assert zone.go_back(backup, evidence) == {0: "ended"}


@pytest.mark.parametrize(("evidence", "bill"), [("records", "1 1 10"), ("later data", "3 3 30")])
@pytest.mark.parametrize("ending", ["reclaim", "terminate"])
def test_the_bill_stops_without_a_reclaim(zone, evidence, bill, ending):
    lose_termination(zone, evidence)
    assert billed(zone) == bill
    zone.call("vm.rename", 0, "gone")
    assert billed(zone) == bill
    if ending == "reclaim":
        assert "is billed until" in zone.reclaim()
    else:
        zone.do("vm.action", "terminate-hard", 0)
    assert billed(zone) == bill
    ((start, end),) = zone.known.rows("SELECT stime, etime FROM vm_accounting")
    assert end - start == int(bill[0]) * HOUR
    zone.assert_clean()


def test_a_vm_that_the_administrator_keeps_is_billed_again(zone):
    lose_termination(zone, "records")
    zone.call("zone.reclaim", 0, 0, False, "dismiss")
    assert billed(zone) == "8 8 20"
