"""Which networks on Open vSwitch are filtered, who decides that, and what their hosts get."""

from contextlib import closing

import pytest
from lxml import etree

from oned.agent.formats import openflow
from oned.config import parse_config
from oned.model.calls.failures import Failure
from oned.model.calls.slices import at_once
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.networks import Network
from oned.resources.secgroups import enforcement, shares
from oned.resources.secgroups.compiled import Compiler
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.network_zone import NIC, Networks

parse = TemplateArgument.parse

OVS = "VN_MAD=ovswitch BRIDGE=ovs0"
RANGE = "AR=[TYPE=IP4, IP=192.0.2.1, SIZE=200]"
ON, OFF = "OVS_FILTERING=YES", "OVS_FILTERING=NO"
TAP = "one-0-0"


class Switches(Networks):
    def setting(self, oid=1):
        return "".join(self.shown("TEMPLATE/OVS_FILTERING", "vn", oid))

    def ruleset(self):
        return self.decide(lambda call: at_once(enforcement.build(call, 0, Compiler(call)))).ruleset

    def ordered(self):
        (nic,) = self.order().order["work"]["nics"]
        return nic.get("is_filtered", False)


@pytest.fixture
def zone():
    with closing(Switches()) as made:
        yield made


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (OVS, "YES"),
        ("VN_MAD=ovswitch_vxlan PHYDEV=eth0 OUTER_VLAN_ID=5", "YES"),
        ("VN_MAD=bridge AR=[TYPE=ETHER, SIZE=1, VN_MAD=ovswitch, BRIDGE=ovs0]", "YES"),
        (f"{OVS} {OFF}", "NO"),
        ("VN_MAD=fw", ""),
    ],
)
def test_a_new_network_is_filtered_and_updates_keep_that(zone, text, expected):
    zone.add(text)
    assert zone.setting() == expected
    zone.admin("vn.update", 1, parse(text.replace(OFF, "")), 0)
    zone.update('OVS_FILTERING=""')
    assert zone.setting() == expected


def test_a_stored_network_without_the_setting_stays_as_it_is(known):
    def shown(path):
        return etree.fromstring(known(ONEADMIN, "one.vn.info", 0, False)).findtext(path, "")

    known(ONEADMIN, "one.vn.allocate", parse(f"NAME=a {OVS} FILTER_IP_SPOOFING=YES"), -1)
    with known.draft() as draft:
        draft.edit(Network, 0).template.remove("OVS_FILTERING")
        draft.edit(Network, 0).template.set("FORMER_DEFAULTS", "UNFILTERED")
    known(ONEADMIN, "one.vn.update", 0, parse("DNS=192.0.2.1"), 1)
    known(ONEADMIN, "one.vn.add_ar", 0, parse(RANGE))
    assert not shown("TEMPLATE/OVS_FILTERING")
    assert "without OVS_FILTERING = YES applies no" in shown("TEMPLATE/TEMPLATE_WARNING")
    known(ONEADMIN, "one.vn.update", 0, parse(ON), 1)
    assert not shown("TEMPLATE/TEMPLATE_WARNING")


@pytest.mark.parametrize("settings", ["", "VNET_RESTRICTED_ATTR = PHYDEV"])
@pytest.mark.parametrize(("now", "wanted"), [(ON, OFF), (OFF, ON)])
def test_only_administrators_decide(zone, settings, now, wanted):
    zone.config = parse_config(settings)
    zone.add(f"{OVS} VLAN_ID=5 {now}", ALICE.uid)
    reservation = zone(ALICE, "one.vn.reserve", 1, parse("NAME=r SIZE=1"))
    for oid in (1, reservation):
        with pytest.raises(Failure, match="OVS_FILTERING"):
            zone.update(wanted, oid, ALICE)
        zone(ALICE, "one.vn.update", oid, parse(f"{OVS} VLAN_ID=5"), 0)
        assert zone.setting(oid) == now.partition("=")[2]
    with pytest.raises(Failure, match="OVS_FILTERING"):
        zone.admin("vn.add_ar", 1, parse(f"AR=[TYPE=ETHER, SIZE=1, {wanted}]"))
    zone.vm(f"NIC=[NETWORK_ID=1, {wanted}] NIC_DEFAULT=[{wanted}]", ALICE)
    assert zone.shown("TEMPLATE/NIC/OVS_FILTERING") == [zone.setting()]


@pytest.mark.parametrize(("preset", "expected"), [("", "YES"), (OFF, "NO")])
def test_a_tenants_network_follows_its_template(zone, preset, expected):
    template = zone.admin("vntemplate.allocate", parse(f"NAME=t {OVS} {preset}"))
    zone.admin("vntemplate.chown", template, ALICE.uid, -1)
    other = parse(ON if preset else OFF)
    for call in (("instantiate", template, "n", other), ("update", template, other, 1)):
        with pytest.raises(Failure, match="OVS_FILTERING"):
            zone(ALICE, f"one.vntemplate.{call[0]}", *call[1:])
    oid = zone(ALICE, "one.vntemplate.instantiate", template, "n", parse(""))
    assert zone.setting(oid) == expected


@pytest.mark.parametrize("vector", ["NIC=[NETWORK_ID=1, {}]", f"{NIC} NIC_DEFAULT=[{{}}]"])
@pytest.mark.parametrize(("setting", "wanted", "expected"), [(ON, OFF, True), (OFF, ON, False)])
def test_a_nic_cannot_override_its_network(vector, setting, wanted, expected):
    with closing(Switches()) as zone:
        zone.add(f"{OVS} {setting}", ALICE.uid)
        zone.start(vector.format(wanted))
        assert bool(zone.ruleset()["ports"]) == expected


def test_running_vms_follow_even_on_a_former_bridge(zone):
    zone.add(f"{OVS} VLAN_ID=5 FILTER_MAC_SPOOFING=YES {OFF}", ALICE.uid)
    zone.start(NIC)
    zone.update("BRIDGE=ovs1")
    assert not enforcement.hosts(zone)
    assert "not filtered: driver ovswitch without" in zone.admin("vm.firewall", 0)
    assert zone.domain().xpath(".//vlan/tag/@id") == ["5"]

    zone.update(ON)
    zone.visit()
    assert zone.ordered()
    port = {"bridge": "ovs0", "groups": ["0"], "macs": zone.shown("TEMPLATE/NIC/MAC"), "ips": []}
    port["peers"] = "1_1"
    assert zone.ruleset()["ports"] == {TAP: port | {"is_on_switch": True, "has_vlans": False}}
    assert zone.domain().xpath(".//vlan[@trunk='yes']/tag/@id") == ["4095"]
    zone.finish()

    zone.update(OFF)
    zone.visit()
    assert not zone.ordered()
    assert not zone.ruleset()["ports"]


def test_reservations_are_turned_on_one_by_one(zone):
    reservation = zone.admin("vn.reserve", zone.add(f"{OVS} {OFF}"), parse("NAME=r SIZE=1"))
    zone.update(ON)
    assert "keep their former OVS_FILTERING" in zone.shown(".//TEMPLATE_WARNING", "vn", 1)[0]
    assert zone.setting(reservation) == "NO"
    zone.update(ON, reservation)
    assert zone.setting(reservation) == "YES"


def test_a_lease_in_another_vlan_is_no_allowed_source(zone):
    for number, vlan in enumerate((5, 6), 1):
        text = f"NAME=v{vlan} {OVS} VLAN_ID={vlan} FILTER_IP_SPOOFING=YES {RANGE}"
        zone.admin("vn.chown", zone.network(text), ALICE.uid, -1)
        assert zone.setting(number) == "YES"
    alias = "NIC_ALIAS=[NETWORK_ID={}, PARENT=NIC0, IP=192.0.2.{}]"
    zone.start(f"{NIC} {alias.format(1, 7)} {alias.format(2, 8)}")
    assert zone.ruleset()["ports"][TAP]["ips"][:-1] == ["192.0.2.1", "192.0.2.7"]


@pytest.mark.parametrize(
    "rule",
    [
        'PROTOCOL=TCP, RANGE="1:65534,3:65533"',
        f"PROTOCOL=UDP, RANGE=1:65534, IP=fd00::1, SIZE={2**100 - 2}",
        "PROTOCOL=ALL, IP=10.0.0.1, SIZE=16777214",
        "PROTOCOL=TCP, RANGE=1:65534, NETWORK_ID=1",
    ],
)
def test_the_budget_counts_the_flows_of_a_group(zone, monkeypatch, rule):
    def flows():
        return len(openflow.render(zone.ruleset(), {TAP: 40_000}, []))

    zone.admin("vn.chown", zone.network(f"NAME=a {OVS} {RANGE}"), ALICE.uid, -1)
    rules = "".join(f"RULE=[RULE_TYPE={it}, {rule}]" for it in ("INBOUND", "OUTBOUND"))
    zone.admin("secgroup.update", 0, parse(rules), 0)
    zone.start(NIC)
    whole = flows()
    monkeypatch.setattr(shares, "BUDGET", 0)
    own = whole - flows()
    for budget, groups in ((own, []), (2 * own + 40, ["0"])):
        monkeypatch.setattr(shares, "BUDGET", budget)
        port = zone.ruleset()["ports"][TAP]
        assert (port["groups"], port["is_on_switch"]) == (groups, True)
