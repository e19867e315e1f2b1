"""Network templates, and what tenants may add to them."""

import pytest
from pyone import bindings

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.network_calls import shown, vn

RANGE = "AR=[TYPE=IP4, IP=10.0.0.10, SIZE=4]"


def offer(zone, text):
    oid = zone(ONEADMIN, "one.vntemplate.allocate", TemplateArgument.parse(f"NAME=t {text}"))
    zone(ONEADMIN, "one.vntemplate.chown", oid, ALICE.uid, -1)


def instantiate(zone, extra=""):
    return zone(ALICE, "one.vntemplate.instantiate", 0, "", TemplateArgument.parse(extra))


def test_a_tenant_creates_a_network_and_manages_its_ranges(inventory):
    inventory(ONEADMIN, "one.cluster.allocate", "rack")
    offer(inventory, f'VN_MAD=vxlan PHYDEV=eth0 VLAN_ID=7 CLUSTER_IDS="0,100" DNS=1.1.1.1 {RANGE}')
    oid = instantiate(inventory, "DNS=9.9.9.9 AR=[TYPE=IP6, SIZE=1]")
    paths = "(UID | NAME | CLUSTERS/ID | TEMPLATE_ID | VLAN_ID | TEMPLATE/DNS)"
    assert shown(inventory, oid, paths) == [str(ALICE.uid), "t-1", "0", "100", "0", "7", "9.9.9.9"]
    vn(inventory, "add_ar", oid, "AR=[TYPE=ETHER, SIZE=1]", caller=ALICE)
    with pytest.raises(Failure, match="ADMIN NET"):
        inventory(ALICE, "one.vn.rm_ar", oid, 0, True)
    inventory(ALICE, "one.vn.rm_ar", oid, 0, False)
    assert shown(inventory, oid, "//AR/TYPE") == ["IP6", "ETHER"]


def test_instances_in_different_vlans_may_have_the_same_addresses(inventory):
    offer(inventory, f"VN_MAD=ovswitch BRIDGE=ovs0 AUTOMATIC_VLAN_ID=YES {RANGE}")
    first, second = (shown(inventory, instantiate(inventory), "VLAN_ID") for _ in range(2))
    assert first != second


@pytest.mark.parametrize(
    ("extra", "reason"),
    [
        ("BRIDGE=br1", "restricted attribute BRIDGE"),
        ("CLUSTER_IDS=100", "restricted attribute CLUSTER_IDS"),
        ("AR=[TYPE=ETHER, SIZE=1, BRIDGE=br1]", "restricted attribute AR/BRIDGE"),
        ("VLAN_ID=7", "requested VLAN_ID"),
        ("AS_UID=1", "MANAGE USER"),
        (RANGE, "would overlap virtual network 0"),
    ],
)
def test_extra_attributes_open_no_other_network(inventory, extra, reason):
    offer(inventory, "VN_MAD=bridge BRIDGE=br0")
    with pytest.raises(Failure, match=reason):
        instantiate(inventory, extra)


def test_the_owner_of_a_template_cannot_choose_its_link(inventory):
    offer(inventory, "VN_MAD=ovswitch AUTOMATIC_VLAN_ID=YES")
    for text in ("VLAN_ID=7", "AUTOMATIC_VLAN_ID=NO", "AR=[VLAN_ID=7]", "BRIDGE=br0"):
        with pytest.raises(Failure, match=r"VLAN IDs|restricted attribute"):
            inventory(ALICE, "one.vntemplate.update", 0, TemplateArgument.parse(text), 1)


def test_a_tenant_cannot_raise_the_mtu_of_a_shared_bridge(inventory):
    offer(inventory, "VN_MAD=bridge BRIDGE=br0 MTU=4000")
    oid = instantiate(inventory, "MTU=3000")
    for refused in (
        lambda: instantiate(inventory, "MTU=9000"),
        lambda: vn(inventory, "update", oid, "MTU=9000", 1, caller=ALICE),
        lambda: vn(inventory, "add_ar", oid, "AR=[TYPE=ETHER, SIZE=1, MTU=9000]", caller=ALICE),
        lambda: inventory(ALICE, "one.vntemplate.update", 0, TemplateArgument.parse("MTU=9000"), 1),
    ):
        with pytest.raises(Failure, match="may raise the MTU"):
            refused()
    vn(inventory, "update", oid, "MTU=9000", 1)
    vn(inventory, "update", oid, "DNS=9.9.9.9", 1, caller=ALICE)
    assert shown(inventory, oid, "TEMPLATE/MTU") == ["9000"]


def test_a_template_needs_a_driver_and_can_be_cloned(inventory):
    with pytest.raises(Failure, match="VN_MAD is mandatory"):
        offer(inventory, "")
    offer(inventory, "VN_MAD=bridge")
    oid = inventory(ONEADMIN, "one.vntemplate.clone", 0, "copy")
    copy = bindings.parseString(inventory(ONEADMIN, "one.vntemplate.info", oid, False).encode())
    assert (copy.NAME, copy.UID) == ("copy", 0)


def test_a_tenant_needs_a_rule_to_replace_a_fixed_vlan_with_an_automatic_one(inventory):
    offer(inventory, "VN_MAD=802.1Q PHYDEV=eth0 VLAN_ID=7")
    automatic = 'VLAN_ID="" AUTOMATIC_VLAN_ID=YES'
    with pytest.raises(Failure, match="needs a VLAN rule"):
        instantiate(inventory, automatic)
    oid = instantiate(inventory)
    with pytest.raises(Failure, match="needs a VLAN rule"):
        vn(inventory, "update", oid, automatic, 1, caller=ALICE)


def test_a_tenant_gets_no_trunk_port_from_a_range_without_a_vlan(inventory):
    tagged, untagged = "AR=[TYPE=ETHER, SIZE=1, VLAN_ID=7]", "AR=[TYPE=ETHER, SIZE=1]"
    offer(inventory, f"VN_MAD=ovswitch BRIDGE=ovs0 {tagged}")
    oid, both = instantiate(inventory), TemplateArgument.parse(f"{tagged} {untagged}")
    for change in (
        lambda: instantiate(inventory, untagged),
        lambda: vn(inventory, "add_ar", oid, untagged, caller=ALICE),
        lambda: inventory(ALICE, "one.vn.rm_ar", oid, 0, False),
        lambda: inventory(ALICE, "one.vntemplate.update", 0, both, 1),
    ):
        with pytest.raises(Failure, match=r"needs a VLAN_ID|may set the VLAN IDs"):
            change()
    vn(inventory, "add_ar", oid, tagged, caller=ALICE)
    assert shown(inventory, oid, "//AR/VLAN_ID") == ["7", "7"]
