"""Which security groups a NIC has, whom default lets in, and what an upgrade keeps."""

from contextlib import closing

import pytest

from oned.model.calls.failures import Failure
from oned.model.calls.slices import at_once
from oned.model.tables.levels import FLOOR
from oned.resources.networks import updates
from oned.resources.secgroups import enforcement
from oned.resources.secgroups.compiled import Compiler
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.network_zone import NIC, Networks, parse
from tests.oned.resources.support.storage_zone import BOB

WEB, STRICT, OTHER = 100, 101, 102
OWN = f"NIC=[NETWORK_ID=1, SECURITY_GROUPS={WEB}]"
OPEN = "RULE=[PROTOCOL=ALL, RULE_TYPE=OUTBOUND] RULE=[PROTOCOL=ALL, RULE_TYPE=INBOUND]"
END = 'FORMER_DEFAULTS=""'


class Grouped(Networks):
    def prepare(self):
        """Network 1 and the group WEB are Alice's. The other groups are oneadmin's alone."""
        self.add("VN_MAD=bridge", ALICE.uid)
        for caller, name in ((ALICE, "web"), (ONEADMIN, "strict"), (ONEADMIN, "other")):
            self(caller, "one.secgroup.allocate", parse(f"NAME={name}"))

    def run(self, text, caller=ALICE):
        oid = self.vm(text, caller).oid
        self.admin("vm.deploy", oid, 0, False, -1, "")
        self.finish()
        return oid

    def groups(self, oid=0):
        return "".join(self.shown("TEMPLATE/NIC/SECURITY_GROUPS", oid=oid))

    def ruleset(self):
        return self.decide(lambda call: at_once(enforcement.build(call, 0, Compiler(call)))).ruleset

    def peers(self, oid):
        ruleset = self.ruleset()
        macs = ruleset.get("peers", {}).get(ruleset["ports"][f"one-{oid}-0"].get("peers"), [])
        return [vm for vm in range(3) if self.shown("TEMPLATE/NIC/MAC", oid=vm)[0] in macs]

    def settle(self):
        self.visit()
        self.finish()

    def upgrade(self):
        self.release_level()
        self.migrate()

    def kept(self, noun, oid):
        return "".join(self.shown("TEMPLATE/FORMER_DEFAULTS", noun, oid))


@pytest.fixture
def zone():
    with closing(Grouped()) as made:
        made.prepare()
        yield made


@pytest.fixture
def old():
    """A zone at the level of release 0.7, with its open default."""
    with closing(Grouped(level=FLOOR)) as made:
        made.admin("secgroup.update", 0, parse(OPEN), 0)
        made.prepare()
        yield made


@pytest.mark.parametrize(
    ("network", "of_range", "nic", "groups"),
    [
        ("", "", "", "0"),
        ("", "", "100", "100"),
        ("", "", "0,100", "0,100"),
        ("", "101", "", "101"),
        ("101", "", "", "101"),
        ("101", "102", "100", "100,101,102"),
        ("0,101", "", "", "0,101"),
    ],
)
def test_default_applies_only_where_no_group_is_named(zone, network, of_range, nic, groups):
    ranges = f'AR=[TYPE=ETHER, SIZE=1, SECURITY_GROUPS="{of_range}"]'
    oid = zone.network(f'NAME=b VN_MAD=fw SECURITY_GROUPS="{network}" {ranges}')
    zone.admin("vn.chown", oid, ALICE.uid, -1)
    zone.vm(f'NIC=[NETWORK_ID={oid}, SECURITY_GROUPS="{nic}"]')
    assert zone.groups() == groups


def test_a_network_names_only_groups_that_its_editor_may_use(zone):
    for oid, error in ((STRICT, "Not authorized"), (999, "999")):
        with pytest.raises(Failure, match=error):
            zone.update(f"SECURITY_GROUPS={oid}", caller=ALICE)
    zone.update(f"SECURITY_GROUPS={STRICT}")
    zone.update(f'SECURITY_GROUPS="{STRICT},{WEB}"', caller=ALICE)


@pytest.mark.parametrize("item", ["TARGET=DROP", "TARGET=192.0.2.1", "RANGE_TYPE=EXCEPT"])
def test_a_rule_takes_only_sunstones_values_for_its_selectors(zone, item):
    rule = "RULE=[RULE_TYPE=INBOUND, PROTOCOL=TCP, RANGE=22, {}]"
    with pytest.raises(Failure, match=item.partition("=")[0]):
        zone.admin("secgroup.allocate", parse(f"NAME=a {rule.format(item)}"))
    selectors = 'TARGET="Any Network", RANGE_TYPE="Port Range"'
    oid = zone.admin("secgroup.allocate", parse(f"NAME=a {rule.format(selectors)}"))
    assert zone.shown("TEMPLATE/RULE/RANGE", "secgroup", oid) == ["22"]


def test_a_range_keeps_its_groups_until_an_update_names_them(zone):
    zone.admin("vn.update_ar", 1, parse(f"AR=[AR_ID=0, SECURITY_GROUPS={STRICT}]"))
    zone.run(NIC)
    for items, expected in (("SIZE=60", "101"), ('SECURITY_GROUPS=""', "0")):
        zone.admin("vn.update_ar", 1, parse(f"AR=[AR_ID=0, {items}]"))
        zone.settle()
        assert zone.groups() == expected


@pytest.mark.parametrize(
    "text", ["SECURITY_GROUPS={}", "AR=[TYPE=IP4, IP=192.0.2.1, SIZE=1, SECURITY_GROUPS={}]"]
)
def test_a_network_template_names_only_groups_that_its_editor_may_use(zone, text):
    oid = zone.admin("vntemplate.allocate", parse(f"NAME=t VN_MAD=fw {text.format(STRICT)}"))
    zone.admin("vntemplate.chown", oid, ALICE.uid, -1)
    zone(ALICE, "one.vntemplate.update", oid, parse("DNS=192.0.2.53"), 1)
    network = zone(ALICE, "one.vntemplate.instantiate", oid, "own", parse(""))
    assert str(STRICT) in zone.shown(".//SECURITY_GROUPS", "vn", network)
    for group, error in ((OTHER, "Not authorized"), (999, "999")):
        with pytest.raises(Failure, match=error):
            zone(ALICE, "one.vntemplate.update", oid, parse(text.format(group)), 1)
    zone(ALICE, "one.vntemplate.update", oid, parse(text.format(WEB)), 1)


def test_a_change_reaches_the_nics_that_inherit_without_an_operation(zone):
    for nic in (NIC, OWN, "NIC=[NETWORK_ID=1, INHERITED_SECURITY_GROUPS=0]"):
        zone.run(nic)
    for listed, expected in (
        (STRICT, ["101", "100,101", "0"]),
        (OTHER, ["102", "100,102", "0"]),
        (0, ["0", "100", "0"]),
    ):
        zone.update(f"SECURITY_GROUPS={listed}")
        assert zone.progress() == "1 OUTDATED OUTDATED OUTDATED"
        zone.visit()
        assert zone.progress() == "1 UPDATED UPDATED UPDATED"
        assert [",".join(it["groups"]) for it in zone.ruleset()["ports"].values()] == expected


def test_a_change_of_groups_loses_no_other_change(zone, monkeypatch):
    monkeypatch.setattr(updates, "BATCH", 1)
    for _ in range(2):
        zone.run(NIC)
    zone.update("MTU=1400")
    zone.update(f"SECURITY_GROUPS={STRICT}")
    zone.decide(updates.advance, 1)
    zone.settle()
    for oid in range(2):
        assert (zone.groups(oid), zone.shown("TEMPLATE/NIC/MTU", oid=oid)) == ("101", ["1400"])


def test_a_detached_group_stays_away_until_it_is_attached_again(zone):
    zone.update(f'SECURITY_GROUPS="{STRICT},{OTHER}"')
    zone.run(NIC)
    zone(ALICE, "one.vm.detachsg", 0, 0, OTHER)
    zone.update("MTU=1400")
    zone.settle()
    assert zone.groups() == "101"
    zone(ALICE, "one.vm.attachsg", 0, 0, OTHER)
    zone.update(f"SECURITY_GROUPS={OTHER}")
    zone.settle()
    assert zone.groups() == "102"


def test_clients_may_detach_the_default_that_a_group_has_replaced(zone):
    zone.run(NIC)
    zone(ALICE, "one.vm.attachsg", 0, 0, WEB)
    zone(ALICE, "one.vm.detachsg", 0, 0, 0)
    assert zone.groups() == "100"


def test_default_lets_in_the_own_group_and_follows_chown(zone):
    zone.admin("vn.chmod", 1, 1, 1, 0, 1, 0, 0, 1, 0, 0)
    reserved = zone(BOB, "one.vn.reserve", 1, parse("NAME=mine SIZE=1"))
    zone.run(NIC)
    zone.run(f"NIC=[NETWORK_ID={reserved}]", BOB)
    zone.run(OWN)
    for vm, gid in enumerate((1, 1, 1)):
        zone.admin("vm.chown", vm, -1, gid)
    assert [zone.peers(vm) for vm in range(3)] == [[0, 1, 2], [0, 1, 2], []]
    zone.admin("vm.chown", 1, -1, 0)
    assert [zone.peers(vm) for vm in range(3)] == [[0, 2], [1], []]


def test_an_upgrade_changes_no_nic_until_the_former_defaults_end(old):
    old.run(NIC)
    old.run(OWN)
    unused = old.add(f"VN_MAD=bridge SECURITY_GROUPS={STRICT}")
    old.upgrade()
    old.update("MTU=1400")
    old.settle()
    assert (old.groups(0), old.groups(1), old.ruleset()["ports"]) == ("0", "0,100", {})
    assert old.shown("OUTDATED_VMS/ID", "secgroup", WEB) == ["1"]
    assert {"DEFAULT_JOINS", "UNFILTERED"} <= set(old.kept("vn", 1).split(","))
    assert old.shown("TEMPLATE/BRIDGE_FILTERING", "vn", unused) == ["YES"]
    assert old.shown("TEMPLATE/SECURITY_GROUPS", "vn", unused) == ["101"]

    old.update(END)
    old.settle()
    assert [it["groups"] for it in old.ruleset()["ports"].values()] == [["0"], ["100"]]


@pytest.mark.parametrize("text", ["SECURITY_GROUPS={} AR=[{}]", "AR=[SECURITY_GROUPS={}, {}]"])
def test_a_group_that_an_earlier_release_deleted_does_not_replace_default(old, text):
    oid = old.network(f"NAME=lost VN_MAD=fw {text.format(OTHER, 'TYPE=ETHER, SIZE=9')}")
    old.write((("DELETE FROM secgroup_pool WHERE oid = ?", (OTHER,)),))
    old.run(f"NIC=[NETWORK_ID={oid}]", ONEADMIN)
    old.upgrade()
    old.update("MTU=1400", oid)
    old.settle()
    old.run(f"NIC=[NETWORK_ID={oid}]", ONEADMIN)
    assert (old.groups(0), old.groups(1)) == ("0", "0")


def test_a_nic_with_a_shared_address_keeps_the_joined_default(old):
    oid = old.network("NAME=shared VN_MAD=fw AR=[TYPE=IP4, IP=192.0.2.1, SIZE=1, SHARED=YES]")
    old.run(f"NIC=[NETWORK_ID={oid}, IP=192.0.2.1, SECURITY_GROUPS={WEB}]", ONEADMIN)
    old.upgrade()
    old.update("MTU=1400", oid)
    old.settle()
    assert old.groups() == "0,100"


def test_a_new_nic_that_names_a_group_is_filtered_on_a_former_bridge(old):
    old.run(NIC)
    old.upgrade()
    old.run(OWN)
    old.update("MTU=1400")
    old.settle()
    assert list(old.ruleset()["ports"]) == ["one-1-0"]
    old.update("BRIDGE_FILTERING=NO")
    assert "UNFILTERED" not in old.kept("vn", 1)


def test_an_open_default_stays_open_until_that_is_ended(old):
    old.update("VN_MAD=fw")
    for _ in range(3):
        old.run(NIC)
    before = old.ruleset()
    old.upgrade()
    assert (old.ruleset(), old.kept("secgroup", 0)) == (before, "OPEN")
    old.admin("secgroup.update", 0, parse(END), 1)
    inbound = old.shown("TEMPLATE/RULE[RULE_TYPE='INBOUND']/PROTOCOL", "secgroup", 0)
    assert inbound == ["TCP", "ICMP", "ICMPV6"]
    assert old.peers(0) == [0, 1, 2]


def test_an_unused_default_is_restricted_by_the_upgrade(old):
    old.upgrade()
    assert (old.shown("TEMPLATE/RULE/RANGE", "secgroup", 0), old.kept("secgroup", 0)) == (
        ["22"],
        "",
    )
