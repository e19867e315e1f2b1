"""EXPLICIT_ACCESS keeps rules and VDCs for all networks from covering a network."""

import pytest

from oned import fsck
from oned.model.calls.failures import Failure
from oned.resources.networks.model import CLOSED
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.network_calls import shown, vn

REPLACE, APPEND = 0, 1


def is_open(zone):
    """Whether alice lists network 0. She must be able to read and reserve it just then."""
    listing = zone(ALICE, "one.vnpool.info", -2, -1, -1)
    if is_listed := 0 in [oid for oid, _ in zone.rows(*listing.chosen.objects())]:
        assert shown(zone, 0, "NAME", ALICE) == ["lan"]
    else:
        with pytest.raises(Failure, match="Not authorized"):
            shown(zone, 0, "NAME", ALICE)
        with pytest.raises(Failure, match="Not authorized"):
            vn(zone, "reserve", 0, "NAME=r SIZE=1", caller=ALICE)
    assert [it.text for it in fsck.check(zone) if CLOSED.name in it.text] == []
    return is_listed


@pytest.mark.parametrize("value", ["YES", "yes", "perhaps"])
def test_it_stays_closed_until_an_update_says_otherwise(inventory, value):
    assert is_open(inventory)
    vn(inventory, "update", 0, f"EXPLICIT_ACCESS={value}", APPEND)
    assert not is_open(inventory)
    vn(inventory, "update", 0, "VN_MAD=bridge BRIDGE=br0", REPLACE)
    assert not is_open(inventory)
    vn(inventory, "update", 0, 'VN_MAD=bridge BRIDGE=br0 EXPLICIT_ACCESS=""', REPLACE)
    assert is_open(inventory)


def test_permissions_still_count_and_the_row_goes_with_the_network(inventory):
    vn(inventory, "update", 0, "EXPLICIT_ACCESS=YES", APPEND)
    inventory(ONEADMIN, "one.vn.chmod", 0, 1, 1, 0, 0, 0, 0, 1, 0, 0)
    assert (is_open(inventory), CLOSED.count(inventory)) == (True, 1)
    inventory(ONEADMIN, "one.vn.delete", 0)
    assert CLOSED.count(inventory) == 0
