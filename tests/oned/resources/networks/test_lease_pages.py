"""A page of a network's leases is a slice of what ``one.vn.info`` shows to the same user."""

from contextlib import closing

import pytest
from lxml import etree

from oned.model.calls.slices import at_once
from oned.resources.networks.model import Network
from oned.resources.networks.views import page_of_leases
from tests.oned.resources.support.backup_zone import text
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, Known, new_call

NETWORK = """NAME=net VN_MAD=dummy BRIDGE=br0
AR=[TYPE=IP4, IP=10.0.0.1, SIZE=4] AR=[TYPE=IP4, IP=10.0.1.1, SIZE=4]"""


def addresses(network):
    return etree.fromstring(network).xpath("AR_POOL/AR/LEASES/LEASE/IP/text()")


@pytest.fixture(scope="module")
def zone():
    with closing(Known()) as made:
        made(ONEADMIN, "one.user.allocate", "alice", "a-secret", "core", [])
        made(ONEADMIN, "one.vn.allocate", text(NETWORK), -1)
        made(ONEADMIN, "one.vn.chmod", 0, 1, 1, 0, 1, 0, 0, 1, 0, 0)
        made(ONEADMIN, "one.vn.hold", 0, text("LEASES=[IP=10.0.1.4]"))
        for owner in (ALICE, ONEADMIN) * 3:
            made(owner, "one.vm.allocate", text("CPU=1 MEMORY=1 NIC=[NETWORK_ID=0]"), True)
        yield made


@pytest.mark.parametrize(("caller", "visible"), [(ONEADMIN, 7), (ALICE, 4)])
def test_pages_span_ranges_and_hide_the_leases_of_others(zone, caller, visible):
    whole = addresses(zone(caller, "one.vn.info", 0, False))
    call = new_call(zone, caller)
    assert len(whole) == visible
    for offset in range(9):
        page, total = at_once(page_of_leases(call, call.load(Network, 0), offset, 3))
        assert (addresses(page), total) == (whole[offset : offset + 3], visible)
