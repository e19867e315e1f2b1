"""Security groups and spoofing filters, up to the rule set that a host gets."""

from contextlib import closing

import pytest
from lxml import etree

from oned.model.calls.failures import Code, Failure
from oned.model.calls.slices import at_once
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.secgroups import enforcement, shares, vm_rules
from oned.resources.secgroups.compiled import Compiler
from oned.resources.vms.network import closed_nics
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call
from tests.oned.resources.support.hotplug_zone import Zone
from tests.oned.resources.support.storage_zone import BOB

parse = TemplateArgument.parse

WEB = 100
SSH = "RULE=[PROTOCOL=tcp, RULE_TYPE=inbound, RANGE=22]"
NIC = "NIC=[NETWORK_ID=0, SECURITY_GROUPS=100]"


class Filtered(Zone):
    def alice(self, method, *arguments):
        given = [parse(it) if "=" in str(it) else it for it in arguments]
        return self(ALICE, f"one.{method}", *given)

    def wanted(self):
        return self.decide(lambda call: at_once(enforcement.build(call, 0, Compiler(call))))

    def port(self):
        return self.wanted().ruleset["ports"]["one-0-0"]

    def confirm(self, wanted=None):
        wanted = wanted or self.wanted()
        changed = self.decide(enforcement.unconfirmed_groups, 0, wanted.generations)
        self.decide(enforcement.confirm_generations, 0, changed)
        for row in self.decide(closed_nics.changing, wanted.unconfirmed):
            self.decide(closed_nics.confirm, row)
        self.decide(enforcement.confirm_ports, wanted.unconfirmed)

    def status(self):
        (listed,) = etree.fromstring(self.admin("secgroup.info", WEB, False)).xpath("*[ID=0]")
        status = etree.fromstring(self.alice("vm.firewall", 0)).findtext("NIC/STATUS")
        return listed.tag, status.partition(":")[0]


@pytest.fixture
def zone():
    with closing(Filtered()) as zone:
        text = "VN_MAD=fw FILTER_IP_SPOOFING=yes FILTER_MAC_SPOOFING=on"
        zone.admin("vn.update", 0, parse(text), 1)
        assert zone.alice("secgroup.allocate", f"NAME=web {SSH} {SSH}") == WEB
        yield zone


@pytest.mark.parametrize(
    ("items", "error"),
    [
        ("PROTOCOL=GRE", "Wrong PROTOCOL"),
        ("PROTOCOL=ALL, RANGE=1", "only for TCP and UDP"),
        ('PROTOCOL=TCP, RANGE="22 accept"', "Invalid RANGE"),
        ("PROTOCOL=TCP, RANGE=65536", "out of bounds"),
        ("PROTOCOL=TCP, RANGE=2:1", "greater"),
        pytest.param(f'PROTOCOL=TCP, RANGE="{"1," * 500}1"', "at most", id="many"),
        ("PROTOCOL=TCP, PORT=22", "Unknown attribute PORT"),
        ("PROTOCOL=TCP, ICMP_TYPE=8", "only for ICMP"),
        ("PROTOCOL=ICMPV6, ICMPV6_TYPE=256", "0 to 255"),
        ("PROTOCOL=ICMP, IP=fd00::1, SIZE=1", "IPv6"),
        ("PROTOCOL=ALL, IP=10.0.0.0/8", "format for IP"),
        ("PROTOCOL=ALL, IP=255.255.255.255, SIZE=2", "SIZE"),
        ("PROTOCOL=ALL, SIZE=2", "needs an IP"),
        ("PROTOCOL=ALL, NETWORK_ID=lan", "NETWORK_ID must"),
    ],
)
def test_a_bad_rule_is_refused(zone, items, error):
    rule = f"RULE=[RULE_TYPE=INBOUND, {items}]"
    for call in (("secgroup.allocate", f"NAME=new {rule}"), ("secgroup.update", WEB, rule, 1)):
        with pytest.raises(Failure, match=error):
            zone.alice(*call)


def test_rules_are_in_force_only_when_the_host_has_confirmed_them(zone):
    zone.start(NIC)
    rule = "RULE=[PROTOCOL=ALL, RULE_TYPE=INBOUND, NETWORK_ID=0]"
    for change in (
        ("secgroup.update", WEB, parse(SSH + " " + rule), 0),
        ("vn.add_ar", 0, parse("AR=[TYPE=IP6_STATIC, IP6=fd00::1, SIZE=4, PREFIX_LENGTH=64]")),
        ("vm.attachsg", 0, 0, 0),
    ):
        earlier = zone.wanted()
        zone.admin(*change)
        zone.confirm(earlier)
        assert zone.status() == ("OUTDATED_VMS", "outdated")
        zone.decide(enforcement.record_error, 0, "no nft")
        assert zone.status() == ("ERROR_VMS", "error")
        zone.confirm()
        assert zone.status() == ("UPDATED_VMS", "in force")
    assert ["fd00::1", "fd00::4"] in zone.wanted().ruleset["networks"]["0"]
    assert zone.shown("TEMPLATE/SECURITY_GROUP_RULE/SECURITY_GROUP_NAME").count("web") == 3
    zone.alice("secgroup.commit", WEB, False)
    assert zone.status() == ("OUTDATED_VMS", "outdated")


def test_a_group_can_be_deleted_once_no_vm_has_it(zone):
    zone.admin("vn.update", 0, parse("SECURITY_GROUPS=100"), 1)
    zone.start("NIC=[NETWORK_ID=0]")
    for oid, error in ((0, "cannot be deleted"), (WEB, "has VMs using it")):
        with pytest.raises(Failure, match=error):
            zone.admin("secgroup.delete", oid)
    zone.act("terminate-hard")
    assert not zone.wanted().ruleset["ports"]
    with pytest.raises(Failure, match="used by 1 network"):
        zone.alice("secgroup.delete", WEB)
    zone.admin("vn.chown", 0, BOB.uid, BOB.gid)
    zone.admin("vn.chmod", 0, *[-1] * 6, 1, -1, -1)
    zone.alice("secgroup.delete", WEB)
    zone.vm("NIC=[NETWORK_ID=0]")
    assert not zone.shown("TEMPLATE/NIC/SECURITY_GROUPS", oid=1)


def test_attach_and_detach(zone):
    zone.start("NIC=[NETWORK_ID=0]")
    assert zone.shown(
        "TEMPLATE/RULE/RANGE", "secgroup", zone.alice("secgroup.clone", WEB, "b")
    ) == ["22"]
    for verb, oid, groups in (
        ("at", WEB, ["100"]),
        ("at", 0, ["0", "100"]),
        ("de", WEB, ["0"]),
    ):
        zone.alice(f"vm.{verb}tachsg", 0, 0, oid)
        assert zone.port()["groups"] == groups
        with pytest.raises(Failure, match="in NIC 0"):
            zone.alice(f"vm.{verb}tachsg", 0, 0, oid)
    zone.complete("detachnic", 0)
    assert not zone.wanted().ruleset["ports"]


def test_nobody_uses_what_is_not_theirs(zone):
    zone.start(NIC)
    group = zone.admin("secgroup.allocate", parse("NAME=private"))
    network = zone.admin("vn.reserve", 0, parse("NAME=private SIZE=1"))
    vm = zone.admin("vm.allocate", parse(f"CPU=1 MEMORY=1 {NIC}"), True)
    for call in (
        ("vm.attachsg", 0, 0, group),
        ("vm.attachsg", vm, 0, WEB),
        ("vm.detachsg", vm, 0, WEB),
        ("vm.firewall", vm),
        ("vm.attachnic", 0, f"NIC=[NETWORK_ID=0, SECURITY_GROUPS={group}]"),
        ("vm.attachnic", 0, "NIC=[NETWORK_ID=0, FILTER_IP_SPOOFING=NO]"),
        ("secgroup.info", group, False),
        ("secgroup.clone", group, "mine"),
        ("secgroup.commit", 0, False),
        ("secgroup.update", 0, SSH, 0),
    ):
        with pytest.raises(Failure) as refusal:
            zone.alice(*call)
        assert refusal.value.code is Code.AUTHORIZATION, call
    with pytest.raises(Failure, match="Not authorized"):
        zone.alice("secgroup.update", WEB, SSH.replace("]", f", NETWORK_ID={network}]"), 0)


def test_only_leased_addresses_are_allowed_as_sources(zone):
    other = zone.admin(
        "vn.allocate", parse("NAME=b VN_MAD=fw AR=[TYPE=IP4,IP=192.0.2.1,SIZE=1]"), -1
    )
    zone.admin("vn.chown", other, ALICE.uid, -1)
    zone.start(
        "NIC_DEFAULT=[FILTER_IP_SPOOFING=NO, FILTER_MAC_SPOOFING=NO]"
        " NIC=[NETWORK_ID=0, VROUTER_IP=192.0.2.9]"
        f" NIC_ALIAS=[NETWORK_ID=0, PARENT=NIC0] NIC_ALIAS=[NETWORK_ID={other}, PARENT=NIC0]"
    )
    *ips, link_local = zone.port()["ips"]
    assert ips == zone.shown("TEMPLATE/*[NETWORK_ID=0]/IP")
    assert "ff:fe" in link_local
    assert zone.port()["macs"] == zone.shown("TEMPLATE/*[NETWORK_ID=0]/MAC")


def test_a_router_may_use_its_floating_address(zone):
    zone.admin("vrouter.allocate", parse("NAME=a NIC=[NETWORK_ID=0, FLOATING_IP=YES]"))
    template = zone.admin("template.allocate", parse("NAME=router CPU=1 MEMORY=8 VROUTER=YES"))
    zone.admin("vrouter.instantiate", 0, 1, template, "", True, parse(""))
    zone.admin("vm.deploy", 0, 0, False, -1, "")
    (floating,), (own,) = zone.shown("TEMPLATE/NIC/VROUTER_IP"), zone.shown("TEMPLATE/NIC/IP")
    assert {floating, own} < set(zone.port()["ips"])


def test_a_router_gets_vms_after_its_group_is_deleted(zone):
    zone.admin("vrouter.allocate", parse(f"NAME=a {NIC}"))
    zone.admin("secgroup.delete", WEB)
    template = zone.admin("template.allocate", parse("NAME=router CPU=1 MEMORY=8 VROUTER=YES"))
    zone.admin("vrouter.instantiate", 0, 1, template, "", True, parse(""))
    assert zone.shown("TEMPLATE/NIC/SECURITY_GROUPS") == ["0"]


@pytest.mark.parametrize("driver", ["bridge", "dummy"])
def test_a_plain_bridge_is_filtered(zone, driver):
    oid = zone.network(f"NAME=plain VN_MAD={driver} BRIDGE=br1 AR=[TYPE=ETHER, SIZE=2]")
    zone.admin("vn.chown", oid, ALICE.uid, -1)
    zone.start(f"NIC=[NETWORK_ID={oid}, SECURITY_GROUPS=100]")
    zone.confirm()
    assert zone.port()["groups"] == ["100"]
    assert zone.status() == ("UPDATED_VMS", "in force")


def test_a_network_that_is_not_filtered_refuses_groups(zone):
    zone.admin("vn.update", 0, parse("VN_MAD=bridge BRIDGE_FILTERING=NO"), 1)
    zone.start("NIC=[NETWORK_ID=0]")
    for call in (
        ("vm.attachsg", 0, 0, WEB),
        ("vm.attachnic", 0, parse(NIC)),
        ("vn.update", 0, parse("SECURITY_GROUPS=100"), 1),
        ("vn.update_ar", 0, parse("AR=[AR_ID=0, SECURITY_GROUPS=100]")),
    ):
        with pytest.raises(Failure, match="without BRIDGE_FILTERING = YES enforces no security"):
            zone.admin(*call)
    assert not enforcement.hosts(zone)


def test_an_alias_cannot_name_groups_of_its_own(zone):
    with pytest.raises(Failure, match="Attach 100 to NIC 0"):
        zone.vm("NIC=[NETWORK_ID=0] NIC_ALIAS=[NETWORK_ID=0, PARENT=NIC0, SECURITY_GROUPS=100]")


CLOSED = "FIREWALL: The NICs are closed, because the host has no room"


def ports(count):
    return f'RULE=[PROTOCOL=tcp, RULE_TYPE=inbound, RANGE="{",".join(map(str, range(count)))}"]'


def start_with_rules(zone, count, caller):
    group = zone(caller, "one.secgroup.allocate", parse(f"NAME=g{count} {ports(count)}"))
    vm = zone.vm(f"NIC=[NETWORK_ID=0, SECURITY_GROUPS={group}]", caller).oid
    zone.admin("vm.deploy", vm, 0, False, -1, "")
    zone.finish()
    return group


def test_a_full_host_closes_the_newest_vms_of_its_heaviest_user(zone, monkeypatch):
    def open_taps():
        return [tap for tap, port in zone.wanted().ruleset["ports"].items() if port["groups"]]

    monkeypatch.setattr(shares, "BUDGET", 400)
    start_with_rules(zone, 150, ALICE)
    newest = start_with_rules(zone, 151, ALICE)
    assert open_taps() == ["one-0-0", "one-1-0"]  # more than half, which nobody else needs
    start_with_rules(zone, 100, BOB)
    assert open_taps() == ["one-0-0", "one-2-0"]
    ruleset = zone.wanted().ruleset
    assert str(newest) not in ruleset["groups"]
    assert all(ruleset["ports"]["one-1-0"][key] for key in ("ips", "macs"))
    zone.confirm()
    assert "no room" in zone.alice("vm.firewall", 1)
    assert "<ERROR_VMS><ID>1</ID>" in zone.alice("secgroup.info", newest, False)
    assert "in force" in zone(BOB, "one.vm.firewall", 2)
    assert [CLOSED in zone.alice("vm.info", vm, False) for vm in (0, 1)] == [False, True]

    zone.alice("secgroup.update", newest, SSH, 0)
    zone.confirm()
    assert "in force" in zone.alice("vm.firewall", 1)
    assert CLOSED not in zone.alice("vm.info", 1, False)


def test_a_vm_that_leaves_a_full_host_loses_its_error(zone, monkeypatch):
    monkeypatch.setattr(shares, "BUDGET", 100)
    start_with_rules(zone, 150, ALICE)
    zone.confirm()
    assert CLOSED in zone.alice("vm.info", 0, False)
    zone.alice("vm.action", "undeploy", 0)
    zone.finish()
    assert CLOSED not in zone.alice("vm.info", 0, False)


def test_a_group_that_is_detached_during_a_build_opens_nothing(zone):
    zone.start('NIC=[NETWORK_ID=0, SECURITY_GROUPS="0,100"]')
    call = new_call(zone, ONEADMIN)
    steps = enforcement.build(call, 0, Compiler(call))
    next(steps)
    zone.alice("vm.detachsg", 0, 0, WEB)
    zone.alice("secgroup.update", WEB, "RULE=[PROTOCOL=ALL, RULE_TYPE=inbound]", 0)
    assert at_once(steps).ruleset["ports"]["one-0-0"]["groups"] == ["0"]


def test_a_vm_repeats_rules_for_address_ranges_only_up_to_a_limit(zone, monkeypatch):
    zone.admin("vn.add_ar", 0, parse("AR=[TYPE=ETHER, SIZE=1]"))
    rule = "RULE=[PROTOCOL=TCP, RULE_TYPE=INBOUND, NETWORK_ID=0, RANGE={}]"
    zone.alice("secgroup.update", WEB, rule.format(1) + rule.format(2), 0)
    zone.start(NIC)
    assert zone.shown("TEMPLATE/SECURITY_GROUP_RULE/RANGE") == ["1", "1", "2", "2"]
    monkeypatch.setattr(vm_rules, "REPEATED_MAX", 1000)
    assert zone.shown("TEMPLATE/SECURITY_GROUP_RULE/RANGE") == ["1", "1", "2"]


def test_the_outcome_of_a_change_of_groups_is_open_until_the_host_confirms_it(zone):
    zone.start(NIC)
    zone.confirm()
    for method in ("vm.detachsg", "vm.attachsg"):
        zone.alice(method, 0, 0, WEB)
        assert "open" in zone.alice("vm.outcome", 0, f"one.{method}", 0)
        zone.confirm()
        assert "done" in zone.alice("vm.outcome", 0, f"one.{method}", 0)
