"""A tenant's network is closed to other tenants, and so is its VLAN."""

from contextlib import closing

import pytest

from oned.model.calls.failures import Failure
from oned.model.tables.levels import FLOOR
from oned.resources.networks import Network
from tests.oned.resources.support.decisions import ALICE
from tests.oned.resources.support.network_zone import NIC, Networks, parse
from tests.oned.resources.support.storage_zone import BOB

RANGE = "AR=[TYPE=IP4, IP=192.0.2.1, SIZE=9]"
OWN = "VN_MAD=vxlan PHYDEV=eth0 AUTOMATIC_VLAN_ID=YES"


class Tenants(Networks):
    def allow_routers(self):
        self.admin("acl.addrule", "200000001", "4000400000000", "8", "400000000")

    def offer(self, text):
        oid = self.admin("vntemplate.allocate", parse(f"NAME=t {text}"))
        self.admin("vntemplate.chmod", oid, -1, -1, -1, 1, -1, -1, 1, -1, -1)

    def instantiate(self, caller, extra=""):
        return self(caller, "one.vntemplate.instantiate", 0, "own", parse(extra))

    def admits_bob(self):
        """Return whether bob gets addresses of network 1. All ways must agree."""
        ways = (
            lambda: self.vm(NIC, BOB),
            lambda: self(BOB, "one.vn.reserve", 1, parse("NAME=r SIZE=1")),
            lambda: self(BOB, "one.vrouter.allocate", parse(f"NAME=r {NIC}")),
        )
        refusals = []
        for way in ways:
            try:
                way()
            except Failure as failure:
                refusals.append("Not authorized to perform USE NET" in failure.text)
        assert refusals in ([], [True] * len(ways))
        return not refusals


@pytest.fixture
def zone():
    with closing(Tenants()) as made:
        made.allow_routers()
        yield made


def test_an_instance_is_closed_until_its_owner_shares_it(zone):
    zone.offer(OWN)
    zone.instantiate(ALICE, RANGE)
    assert not zone.admits_bob()
    zone(ALICE, "one.vn.chmod", 1, -1, -1, -1, 1, -1, -1, -1, -1, -1)
    assert zone.admits_bob()


@pytest.mark.parametrize(
    ("text", "owner", "is_open"),
    [("", ALICE.uid, False), ("EXPLICIT_ACCESS=NO", ALICE.uid, True), ("", 1, True)],
)
def test_a_network_closes_when_a_tenant_gets_it(zone, text, owner, is_open):
    zone.admin("vn.chown", zone.network(f"NAME=n {OWN} {RANGE} {text}"), owner, -1)
    assert zone.admits_bob() == is_open


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize(
    ("text", "group", "mode", "is_open"),
    [
        ("", 100, "660", False),
        ("", 100, "600", True),
        ("", 100, "664", True),
        ("", 1, "660", True),
        ("EXPLICIT_ACCESS=NO", 100, "660", True),
    ],
)
def test_a_network_closes_when_it_is_shared_with_one_group(
    zone, order, *, text, group, mode, is_open
):
    assert zone.admin("group.allocate", "dev") == 100
    oid = zone.network(f"NAME=n {OWN} {RANGE} {text}")
    bits = map(int, f"{int(mode, 8):09b}")
    for method, *values in [("vn.chown", -1, group), ("vn.chmod", *bits)][::order]:
        zone.admin(method, oid, *values)
    assert zone.admits_bob() == is_open
    assert ("YES" in zone.shown("TEMPLATE/EXPLICIT_ACCESS", "vn", oid)) != is_open


def test_a_network_that_a_group_has_long_shared_stays_open(zone):
    group = zone.admin("group.allocate", "dev")
    oid = zone.admin("vn.allocate", parse(f"NAME=n {OWN} {RANGE}"), -1, group)
    assert not zone.admits_bob()
    with zone.draft() as draft:
        draft.edit(Network, oid).template.remove("EXPLICIT_ACCESS")
    zone.admin("vn.chmod", oid, -1, -1, -1, 1, 1, -1, -1, -1, -1)
    assert zone.admits_bob()


def test_a_stored_network_closes_at_once_and_keeps_its_nics():
    zone = Tenants(level=FLOOR)
    zone.allow_routers()
    zone.network(f"NAME=n {OWN} {RANGE}")
    zone.vm(NIC, BOB)
    with zone.draft() as draft:
        draft.edit(Network, 1).uid = ALICE.uid
    assert not zone.admits_bob()
    zone.release_level()
    zone.migrate()
    assert not zone.admits_bob()
    zone.admin("vm.deploy", 0, 0, False, -1, "")
    assert "boot" in zone.finish()


@pytest.mark.parametrize(
    ("text", "is_apart"),
    [
        (OWN, True),
        ("VN_MAD=ovswitch BRIDGE=ovs0 AUTOMATIC_VLAN_ID=YES", True),
        (f"{OWN} BRIDGE=br5", False),
        ("VN_MAD=802.1Q PHYDEV=eth0 VLAN_ID=5", False),
        ("VN_MAD=ovswitch BRIDGE=ovs0 VLAN_ID=5", False),
        ("VN_MAD=ovswitch BRIDGE=ovs0 AUTOMATIC_VLAN_ID=YES VLAN_TAGGED_ID=100-110", False),
        ("VN_MAD=ovswitch_vxlan PHYDEV=eth0 BRIDGE=ovs0 AUTOMATIC_OUTER_VLAN_ID=YES", False),
    ],
)
def test_two_tenants_never_get_the_same_vlan(zone, text, is_apart):
    zone.offer(text)
    assert zone.instantiate(ALICE) == 1
    if is_apart:
        assert zone.instantiate(BOB) == 2
    else:
        with pytest.raises(Failure, match="connected to virtual network 1 of another user"):
            zone.instantiate(BOB)
