"""Network drivers, VLAN IDs and updates of networks in use. The tests answer for the host."""

from contextlib import closing

import pytest

from oned.model.calls.failures import Failure
from oned.resources.networks import updates
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.network_zone import NIC, Networks, parse

VXLAN, VLAN = "VN_MAD=vxlan PHYDEV=eth0", "VN_MAD=802.1Q PHYDEV=eth0"
AUTOMATIC = "AUTOMATIC_VLAN_ID=YES"
SUCCESS, RETRY = 1, 3


@pytest.fixture
def zone():
    with closing(Networks()) as made:
        yield made


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ('VN_MAD=fw OUTER_VLAN_ID="" MTU=1500', "onebr1 linux"),
        (f"{VLAN} VLAN_ID=50 {AUTOMATIC}", "onebr.50 linux 50"),
        (f"{VXLAN} VLAN_ID=8000042 BRIDGE=vnetbr", "vnetbr linux 8000042"),
        ("VN_MAD=ovswitch BRIDGE=vswitch", "vswitch openvswitch"),
        (
            f"VN_MAD=ovswitch_vxlan PHYDEV=eth0 MTU=9000 {AUTOMATIC} AUTOMATIC_OUTER_VLAN_ID=YES",
            "onebr1 openvswitch 3 2",
        ),
    ],
)
def test_a_template_is_accepted_and_repeating_it_changes_nothing(zone, text, expected):
    shown = zone.shown("BRIDGE | BRIDGE_TYPE | VLAN_ID | OUTER_VLAN_ID", "vn", zone.add(text))
    assert " ".join(shown).strip() == expected
    zone.start(NIC)
    before = zone.admin("vn.info", 1, False)
    zone.admin("vn.update", 1, parse(text), 0)
    assert zone.admin("vn.info", 1, False) == before


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (VXLAN, "is mandatory for driver vxlan"),
        (f"{VLAN} VLAN_ID=4095", "from 1 to 4094"),
        ('VN_MAD=ovswitch OVS_BRIDGE_CONF="a=b -- c"', "name=value"),
        ("VN_MAD=fw INBOUND_PEAK_BW=5", "need INBOUND_AVG_BW"),
    ],
)
def test_a_wrong_link_is_refused(zone, text, reason):
    with pytest.raises(Failure, match=reason):
        zone.add(text)


def test_an_automatic_id_is_none_that_a_vm_may_use(zone):
    zone.add(f"{VLAN} VLAN_ID=4 AR=[TYPE=ETHER, SIZE=1, VLAN_ID=2]")
    zone.start(NIC)
    zone.update("VLAN_ID=3")
    assert [zone.vlan(zone.add(f"{it} {AUTOMATIC}")) for it in (VLAN, VXLAN)] == [5, 6]
    zone.admin("vn.delete", 2)
    assert zone.vlan(zone.add(f"{VLAN} {AUTOMATIC}")) == 5
    assert zone.shown("BRIDGE", "vn", zone.add(f"{VLAN} VLAN_ID=4")) == ["onebr5"]


def test_a_tenant_stays_within_the_groups_rules(zone):
    own, second = (zone.add(f"VN_MAD=ovswitch VLAN_ID={it}", ALICE.uid) for it in (7, 8))
    zone.add(f"{VLAN} VLAN_ID=100")
    rules = 'RULE=[ID="100-101", SCOPE=VLAN_ID] RULE=[ID=9, SCOPE=ANY, VNTEMPLATE=4]'
    zone.admin("group.vlan", 1, parse(rules))
    zone.update(f'VLAN_ID="" {AUTOMATIC}', own, ALICE)
    assert zone.vlan(own) == 101
    for text, reason in {
        "VLAN_ID=9": "requested VLAN_ID",
        "VLAN_TAGGED_ID=101": "requested VLAN_TAGGED_ID",
        "VLAN_ID=100": "another user's",
        'VLAN_ID=""': "may remove",
        f'VLAN_ID="" {AUTOMATIC}': "none is free",
    }.items():
        with pytest.raises(Failure, match=reason):
            zone.update(text, second, ALICE)


@pytest.mark.parametrize(("recovery", "orders"), [(RETRY, ["relink"]), (SUCCESS, [])])
def test_a_failed_update_is_listed_and_recovered(zone, recovery, orders):
    zone.add("VN_MAD=ovswitch VLAN_ID=5 OVS_FILTERING=NO")
    zone.start(NIC)
    zone.update("VLAN_ID=6")
    assert zone.progress() == "1 OUTDATED"
    zone.visit()
    assert zone.progress() == "1 UPDATING"
    zone.answer("failed")
    zone.visit()
    assert zone.progress() == "6 ERROR"
    zone.admin("vn.recover", 1, recovery)
    zone.visit()
    assert (zone.finish(), zone.progress()) == (orders, "1 UPDATED")
    assert zone.domain().xpath(".//interface[virtualport]/vlan/tag/@id") == ["6"]
    with pytest.raises(Failure, match="while VMs use"):
        zone.update("VN_MAD=bridge")


def test_vms_are_marked_in_batches_and_keep_their_own_limits(zone, monkeypatch):
    monkeypatch.setattr(updates, "BATCH", 2)
    zone.add("VN_MAD=bridge INBOUND_AVG_BW=5")
    for text in (
        NIC,
        f"{NIC} NIC_DEFAULT=[INBOUND_AVG_BW=9]",
        "NIC=[NETWORK_ID=1, INBOUND_AVG_BW=9]",
    ):
        zone.vm(text, ONEADMIN)
    zone.update("INBOUND_AVG_BW=6")
    zone.visit()
    assert zone.progress() == "1 UPDATED UPDATED OUTDATED"
    zone.decide(updates.advance, 1)
    zone.visit()
    assert zone.progress() == "1 UPDATED UPDATED UPDATED"
    assert [zone.shown(".//NIC/INBOUND_AVG_BW", "vm", it)[0] for it in range(3)] == ["6", "6", "9"]


def test_a_network_does_not_leave_its_reservations_on_another_vlan(zone):
    reservation = zone.admin("vn.reserve", zone.add(f"{VXLAN} {AUTOMATIC}"), parse("NAME=r SIZE=1"))
    assert zone.vlan(reservation) == zone.vlan(1)
    zone.update("MTU=1400")
    with pytest.raises(Failure, match="VLAN_ID cannot change while the network has reservations"):
        zone.update("VLAN_ID=9")


@pytest.mark.parametrize("item", ["INBOUND_AVG_BW=9, INBOUND_PEAK_KB=4000000", "PCI_ID=0"])
def test_a_tenants_defaults_do_not_lift_the_networks_limit(zone, item):
    zone.add("VN_MAD=bridge INBOUND_AVG_BW=5", ALICE.uid)
    zone.vm(f"{NIC} NIC_DEFAULT=[{item}]", ALICE)
    limits = ".//NIC/*[starts-with(name(), 'INBOUND')]"
    assert zone.shown(limits, "vm", 0) == ["5"]
    zone.update("INBOUND_AVG_BW=4")
    zone.visit()
    assert zone.shown(limits, "vm", 0) == ["4"]
