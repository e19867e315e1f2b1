"""A guest is held to its addresses and its VLAN, unless somebody who may says otherwise."""

from contextlib import closing

import pytest

from oned.agent.formats import openflow
from oned.model.calls.failures import Failure
from oned.model.calls.slices import at_once
from oned.resources.secgroups import enforcement
from oned.resources.secgroups.compiled import Compiler
from oned.resources.vms.model import Vm
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.network_zone import NIC, Networks, parse

IP4 = "AR=[TYPE=IP4, IP=192.0.2.1, SIZE=9]"
ETHER = "AR=[TYPE=ETHER, SIZE=9]"
SHARED = "VN_MAD=fw BRIDGE=br1"
OWN = "VN_MAD=vxlan PHYDEV=eth0 AUTOMATIC_VLAN_ID=YES"
OFF = "FILTER_IP_SPOOFING=NO"


class Filtered(Networks):
    def offer(self, text, extra=IP4):
        """Let alice instantiate a network template."""
        template = self.admin("vntemplate.allocate", parse(f"NAME=t {text}"))
        self.admin("vntemplate.chown", template, ALICE.uid, -1)
        return self(ALICE, "one.vntemplate.instantiate", template, "own", parse(extra))

    def shared(self, text):
        oid = self.network(f"NAME=n {text}")
        self.admin("vn.chmod", oid, -1, -1, -1, 1, -1, -1, 1, -1, -1)
        return oid

    def filters(self, vm=0):
        (nic,) = Vm.load(self, vm).spec.vectors("NIC")
        return " ".join(it for it in ("IP", "MAC") if nic.get(f"FILTER_{it}_SPOOFING") == "YES")

    def ruleset(self):
        return self.decide(lambda call: at_once(enforcement.build(call, 0, Compiler(call)))).ruleset

    def settle(self):
        self.visit()
        self.finish()


@pytest.fixture
def zone():
    with closing(Filtered()) as made:
        made.admin("acl.addrule", "200000001", "4000400000000", "8", "400000000")  # CREATE VROUTER
        yield made


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (IP4, "IP MAC"),
        ("AR=[TYPE=IP6, SIZE=9, GLOBAL_PREFIX=2001:db8::] IP6_METHOD=auto", "IP MAC"),
        ("AR=[TYPE=IP6_STATIC, IP6=2001:db8::1, PREFIX_LENGTH=64, SIZE=9]", "IP MAC"),
        ("AR=[TYPE=IP6, SIZE=9]", "MAC"),
        (ETHER, "MAC"),
        (f"{ETHER} FILTER_IP_SPOOFING=YES", "MAC"),
        (f"{IP4} METHOD=dhcp", "MAC"),
        (f"{IP4} IP6_METHOD=auto", "MAC"),
        (f"{IP4} METHOD=dhcp FILTER_IP_SPOOFING=YES", "IP MAC"),
        (f"{IP4} {OFF} FILTER_MAC_SPOOFING=NO", ""),
        (f"AR=[TYPE=IP4, IP=192.0.2.1, SIZE=9, {OFF}]", "MAC"),
    ],
)
def test_ip_addresses_are_filtered_where_the_zone_leases_them(zone, text, expected):
    zone.shared(f"{SHARED} {text}")
    zone.vm(NIC)
    assert zone.filters() == expected


@pytest.mark.parametrize(
    "text",
    [
        "NIC=[NETWORK_ID=1, METHOD=dhcp]",
        f"{NIC} NIC_DEFAULT=[{OFF}]",
        'NIC=[NETWORK_ID=1, INHERITED_FILTERS=""]',
    ],
)
def test_a_tenants_vm_cannot_lift_a_filter(zone, text):
    zone.shared(f"{SHARED} {IP4}")
    zone.start(text)
    zone.update("MTU=1400")
    zone.settle()
    assert zone.filters() == "IP MAC"


def test_running_nics_follow_their_network_unless_they_have_their_own_value(zone):
    zone.offer(OWN)
    zone.start(NIC)
    for text in (OFF, "FILTER_IP_SPOOFING=YES"):
        zone.vm(f"NIC=[NETWORK_ID=1, {text}]", ONEADMIN)
    for value, expected in (("NO", "MAC"), ('""', "IP MAC")):
        zone.update(f"FILTER_IP_SPOOFING={value}", caller=ALICE)
        zone.settle()
        assert list(map(zone.filters, range(3))) == [expected, "MAC", "IP MAC"]
        assert bool(zone.ruleset()["ports"]["one-0-0"]["ips"]) == ("IP" in expected)


@pytest.mark.parametrize("text", [OFF, "FILTER_MAC_SPOOFING=NO", "METHOD=dhcp", "IP6_METHOD=auto"])
def test_a_tenant_lifts_no_filter_on_a_shared_link(zone, text):
    instance = zone.offer(SHARED)
    parent = zone.shared(f"{OWN} {IP4}")
    reservation = zone(ALICE, "one.vn.reserve", parent, parse("NAME=r SIZE=1"))
    for oid in (instance, reservation):
        with pytest.raises(Failure, match="Only group oneadmin may turn FILTER_"):
            zone.update(text, oid, ALICE)
    with pytest.raises(Failure, match="Only group oneadmin may turn FILTER_"):
        zone(ALICE, "one.vntemplate.instantiate", 0, "other", parse(f"{text} {IP4}"))
    with pytest.raises(Failure, match="spoofing filters of a network template"):
        zone(ALICE, "one.vntemplate.update", 0, parse(text), 1)


@pytest.mark.parametrize(
    ("preset", "is_allowed"), [(SHARED, False), (f"{SHARED} METHOD=dhcp", True), (OWN, True)]
)
def test_a_range_without_ip_addresses_lifts_the_ip_filter_too(zone, preset, is_allowed):
    oid = zone.offer(preset)
    if is_allowed:
        assert zone(ALICE, "one.vn.add_ar", oid, parse(ETHER)) == oid
    else:
        with pytest.raises(Failure, match="FILTER_IP_SPOOFING off, even by an ETHER range"):
            zone(ALICE, "one.vn.add_ar", oid, parse(ETHER))


def test_a_vlan_that_another_user_has_too_is_shared(zone):
    fixed = "VN_MAD=802.1Q PHYDEV=eth0 VLAN_ID=5"
    zone.network(f"NAME=office {fixed}")
    with pytest.raises(Failure, match="Only group oneadmin may turn FILTER_"):
        zone.update(OFF, zone.offer(fixed), ALICE)


@pytest.mark.parametrize(
    ("caller", "is_own", "expected"),
    [(ALICE, True, "MAC"), (ALICE, False, "IP MAC"), (ONEADMIN, False, "MAC")],
)
def test_a_router_forwards_where_it_harms_no_other_tenant(zone, caller, is_own, expected):
    assert (zone.offer(OWN) if is_own else zone.shared(f"{OWN} {IP4}")) == 1
    router = zone(caller, "one.vrouter.allocate", parse(f"NAME=r {NIC}"))
    template = zone(caller, "one.template.allocate", parse("NAME=t CPU=1 MEMORY=64 VROUTER=YES"))
    zone(caller, "one.vrouter.instantiate", router, 1, template, "", True, parse(""))
    assert zone.filters() == expected


@pytest.mark.parametrize(
    ("text", "trunks", "first"),
    [
        ("", "0", "0"),
        ("VLAN_ID=5", "", "5"),
        ("VLAN_TAGGED_ID=7-9", "7-9", "7"),
        ("VLAN_TAGGED_ID=0-4094", "0-4094", "0"),
    ],
)
def test_a_port_is_a_trunk_only_when_asked(zone, text, trunks, first):
    zone.shared(f"VN_MAD=ovswitch BRIDGE=ovs0 {ETHER} {text}")
    zone.start(NIC)
    flows = openflow.render(zone.ruleset(), {"one-0-0": 40_000}, [])
    assert any("vlan_tci=0x1000/0x1000" in flow for flow in flows) == (not text)
    zone.update("OVS_FILTERING=NO")
    zone.visit()
    (nic,) = zone.order().order["work"]["nics"]
    assert nic["tags"]["trunks"] == trunks
    assert zone.domain().xpath(".//vlan/tag/@id") == [first]


@pytest.mark.parametrize(
    ("link", "is_untagged"),
    [
        (SHARED, True),
        ("VN_MAD=bridge PHYDEV=eth1", True),
        (f"{SHARED} FILTER_MAC_SPOOFING=NO", True),
        (f"{SHARED} FORMER_DEFAULTS=SPOOFING", False),
        ("VN_MAD=dummy BRIDGE=br1 VLAN_TAGGED_ID=5-9", False),
        ("VN_MAD=bridge", False),
        (OWN, False),
    ],
)
def test_a_linux_bridge_passes_tags_only_if_asked_or_if_they_stay_inside(zone, link, is_untagged):
    zone.shared(f"{link} {ETHER}")
    zone.start(NIC)
    assert zone.ruleset()["ports"]["one-0-0"].get("is_untagged", False) == is_untagged


def test_a_running_guest_loses_its_tags_with_the_former_default(zone):
    zone.shared(f"{SHARED} {ETHER} FORMER_DEFAULTS=SPOOFING")
    zone.start(NIC)
    zone.update('FORMER_DEFAULTS=""')
    zone.settle()
    assert zone.ruleset()["ports"]["one-0-0"]["is_untagged"]
