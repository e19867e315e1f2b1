"""Reservations: their addresses, quotas and privacy."""

from contextlib import closing
from random import Random

import pytest
from lxml import etree

from oned.model.access.callers import Caller
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.networks.lease_rows import GAPS, LEASES
from oned.resources.networks.model import RESERVATIONS
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.inventory import Inventory
from tests.oned.resources.support.network_calls import shown, vn

NEIGHBOUR = Caller(50, 1, "neighbour", "users", frozenset({1}), umask=0o177)


def reserve(zone, text, oid=0):
    return vn(zone, "reserve", oid, text, caller=ALICE)


def used(zone):
    user = etree.fromstring(zone(ONEADMIN, "one.user.info", ALICE.uid, False))
    return user.xpath("sum(NETWORK_QUOTA/NETWORK[ID=0]/LEASES_USED)")


def listed(zone, caller):
    listing = zone(caller, "one.vnpool.info", -2, -1, -1)
    return sorted(oid for oid, _ in zone.rows(*listing.chosen.objects()))


def test_addresses_go_to_the_reservation_and_come_back(inventory):
    oid = reserve(inventory, "NAME=r SIZE=2")
    assert reserve(inventory, f"NETWORK_ID={oid} SIZE=1 AR_ID=0 IP=10.0.0.13") == oid
    assert (shown(inventory, 0, "//LEASE/VNET", ALICE), used(inventory)) == (["1"] * 3, 3)
    vm = inventory.vm("NIC=[NETWORK=r] NIC=[NETWORK_ID=0]")
    inner, outer = vm.spec.vectors("NIC")
    assert (inner["IP"], inner["PARENT_NETWORK_ID"], outer["IP"]) == ("10.0.0.10", "0", "10.0.0.12")
    assert (inner["BRIDGE"], inner["GATEWAY"], inner["DNS"]) == ("br0", "10.0.0.1", "10.0.0.3")
    with pytest.raises(Failure, match="leases in use"):
        inventory(ALICE, "one.vn.free_ar", oid, 0)
    inventory(ALICE, "one.vm.action", "terminate", vm.oid)
    with pytest.raises(Failure, match="leases in use"):
        inventory(ONEADMIN, "one.vn.delete", 0)
    inventory(ALICE, "one.vn.free_ar", oid, 0)
    assert (shown(inventory, 0, "//LEASE/IP"), used(inventory)) == (["10.0.0.13"], 1)
    inventory(ALICE, "one.vn.delete", oid)
    assert [used(inventory), *(it.count(inventory) for it in (LEASES, GAPS, RESERVATIONS))] == [
        0
    ] * 4


def test_the_quota_limits_a_reservation_and_follows_its_owner(inventory):
    inventory(
        ONEADMIN, "one.user.quota", ALICE.uid, TemplateArgument.parse("NETWORK=[ID=0, LEASES=2]")
    )
    oid = reserve(inventory, "NAME=r SIZE=2")
    with pytest.raises(Failure, match="limit of 2 reached"):
        vn(inventory, "reserve", 0, f"NETWORK_ID={oid} SIZE=1")
    inventory(ONEADMIN, "one.vn.chown", oid, 0, 0)
    assert used(inventory) == 0


@pytest.mark.parametrize("cluster", [-10, 0])
def test_rules_on_all_networks_or_a_cluster_do_not_reach_it(inventory, cluster):
    inventory(ONEADMIN, "one.vdc.delcluster", 0, 0, -10)
    inventory(ONEADMIN, "one.vdc.addcluster", 0, 0, cluster)
    oid = reserve(inventory, "NAME=r SIZE=1")
    assert (listed(inventory, ALICE), listed(inventory, NEIGHBOUR)) == ([0, oid], [0])
    assert shown(inventory, 0, "//LEASE/VNET", NEIGHBOUR) == []
    with pytest.raises(Failure, match="USE NET"):
        shown(inventory, oid, "ID", NEIGHBOUR)
    with pytest.raises(Failure, match="USE NET"):
        inventory.vm(f"NIC=[NETWORK_ID={oid}]", NEIGHBOUR)
    inventory(ONEADMIN, "one.vdc.addvnet", 0, 0, oid)
    assert listed(inventory, NEIGHBOUR) == [0, oid]
    assert shown(inventory, oid, "PARENT_NETWORK_ID", NEIGHBOUR) == ["0"]


def test_the_owner_changes_neither_its_addresses_nor_its_link(inventory):
    parent = inventory.network(
        "NAME=b VN_MAD=vxlan PHYDEV=eth0 AUTOMATIC_VLAN_ID=YES INBOUND_AVG_BW=9"
        " AR=[TYPE=IP6_STATIC, IP6=fd00::, PREFIX_LENGTH=127, SIZE=99,"
        " VLAN_ID=77, PORT_START=100, PORT_SIZE=10]"
    )
    oid = reserve(inventory, "NAME=r SIZE=9 AR_ID=0 IP6=fd00::4", parent)
    for verb, reason, *arguments in (
        ("update", "INBOUND_AVG_BW of a reservation", "INBOUND_AVG_BW=99", 1),
        ("update_ar", "MTU of a reservation", "AR=[AR_ID=0, MTU=9000]"),
        ("update_ar", "SIZE of a reservation", "AR=[AR_ID=0, SIZE=10]"),
        ("update_ar", "cannot change", "AR=[AR_ID=0, PARENT_NETWORK_AR_ID=1]"),
        ("update_ar", "cannot change", "AR=[AR_ID=0, PORT_START=100]"),
    ):
        with pytest.raises(Failure, match=reason):
            vn(inventory, verb, oid, *arguments, caller=ALICE)
    vn(inventory, "update", oid, "TAG=a", 0, caller=ALICE)
    vn(inventory, "update_ar", oid, "AR=[AR_ID=0, DNS=fd00::1]", caller=ALICE)
    inner, outer = inventory.vm(f"NIC=[NETWORK=r] NIC=[NETWORK_ID={parent}]").spec.vectors("NIC")
    assert (inner["IP6"], inner["EXTERNAL_PORT_RANGE"]) == ("fd00::4", "141:150")
    for key in ("BRIDGE", "VLAN_ID", "PHYDEV", "INBOUND_AVG_BW"):
        assert inner[key] == outer[key]


@pytest.mark.parametrize(
    ("oid", "text", "reason"),
    [
        (0, "NAME=s SIZE=0", "greater than 0"),
        (0, "SIZE=1", "NAME for reservation"),
        (0, "NAME=r SIZE=1", "already taken"),
        (0, "NAME=s SIZE=4", "Not enough free addresses"),
        (0, "NAME=s SIZE=2 AR_ID=0 IP=10.0.0.13", "Not enough free addresses"),
        (0, "NAME=s SIZE=1 IP=10.0.0.13", "AR_ID must be specified"),
        (0, "NAME=s SIZE=4097", "4096 addresses at most"),
        (0, "NETWORK_ID=0 SIZE=1", "from the same network"),
        (1, "NAME=s SIZE=1", "from a reserved VNET"),
    ],
)
def test_a_wrong_request_is_refused(inventory, oid, text, reason):
    reserve(inventory, "NAME=r SIZE=1")
    with pytest.raises(Failure, match=reason):
        reserve(inventory, text, oid)


def test_it_can_be_deleted_after_its_parent(inventory):
    oid = reserve(inventory, "NAME=r SIZE=2")
    inventory(ONEADMIN, "one.vn.rm_ar", 0, 0, True)
    inventory(ONEADMIN, "one.vn.delete", 0)
    inventory(ALICE, "one.vn.delete", oid)
    assert used(inventory) == 0


def test_the_first_free_block_is_found_among_overlapping_ranges():
    chance, spans = Random(1), (range(10, 14), range(20, 50), range(5, 60))
    with closing(Inventory()) as zone:
        for span in spans[1:]:
            vn(zone, "add_ar", 0, f"AR=[TYPE=IP4, IP=10.0.0.{span.start}, SIZE={len(span)}]")
        taken, blocks = {12, 25, 52}, {}
        for last in taken:
            vn(zone, "hold", 0, f"LEASES=[IP=10.0.0.{last}]")
        for number in range(100):
            size = chance.randint(1, 9)
            options = (set(span[at : at + size]) for span in spans for at in range(len(span)))
            if block := next((it for it in options if len(it - taken) == size), None):
                oid = reserve(zone, f"NAME=r{number} SIZE={size}")
                assert shown(zone, oid, "//AR/IP") == [f"10.0.0.{min(block)}"]
                blocks[oid], taken = block, taken | block
            else:
                with pytest.raises(Failure, match="Not enough"):
                    reserve(zone, f"NAME=r{number} SIZE={size}")
                taken -= blocks.pop(zone(ALICE, "one.vn.delete", chance.choice(list(blocks))))
