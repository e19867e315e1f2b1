"""Gateways and their forwards, as the API shows them and as hosts are to get them."""

import re
from contextlib import closing
from dataclasses import replace

import pytest

from oned.model.calls.failures import Failure
from oned.model.calls.slices import at_once
from oned.model.tables import levels
from oned.resources.hosts import records
from oned.resources.hosts.gateway_placements import PLACEMENTS, Placement
from oned.resources.secgroups import peers
from oned.resources.vm_sets.vrouters.gateway_rows import RETIRED
from oned.resources.vrouters.gateways import lifecycle, placing
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, Known
from tests.oned.resources.support.gateway_zone import Zone
from tests.oned.resources.support.scheduling_zone import parse

BOB = replace(ALICE, uid=3, uname="bob")


@pytest.fixture
def zone(known):
    zone = Zone(known)
    zone.call("user.allocate", "bob", "password", "core", [])
    return zone


@pytest.fixture
def served(zone):
    """Alice has network 1, gateway 0 and VM 0."""
    zone.network()
    zone.guest()
    return zone


def place(zone):
    with zone.known.draft() as draft:
        for host in (0, 1):
            draft.put(PLACEMENTS, Placement(0, host, host))


def context(zone, vm, names):
    return [
        "".join(filter(None, zone.shown("vm", vm, f"//CONTEXT/ETH0_{it}"))) for it in names.split()
    ]


def test_one_call_gives_a_tenant_a_working_network(served):
    assert context(served, 0, "IP MASK GATEWAY DNS MTU SEARCH_DOMAIN") == [
        *("10.0.0.2", "255.255.255.0", "10.0.0.1", "10.0.0.1", "1450", "backend.internal")
    ]
    assert served.shown("vrouter", 0, "NAME | UNAME | //VROUTER_IP") == [
        *("alice", "backend", "10.0.0.1", "192.0.2.2")
    ]
    assert served.public() == ([2], 1)


def test_terraform_reads_back_nothing_that_it_has_not_set(served):
    names = ("GATEWAY", "DNS", "GUEST_MTU", "NETWORK_MASK", "NETWORK_ADDRESS", "SEARCH_DOMAIN")
    assert not served.shown("vn", 1, " | ".join(f"TEMPLATE/{it}" for it in names))


def test_two_tenants_have_the_same_subnet_and_names(served):
    assert served.network(caller=BOB) == 2
    assert served.shown("vrouter", 1, "NAME | //VROUTER_IP") == ["backend", "10.0.0.1", "192.0.2.3"]
    with pytest.raises(Failure, match="Not authorized"):
        served.forward("VM_ID=0 PUBLIC_PORT=80", caller=BOB)
    with pytest.raises(Failure, match="Not authorized"):
        served.call("vrouter.addforward", 1, parse("VM_ID=0 PUBLIC_PORT=80"), caller=BOB)


def test_a_host_gets_links_leases_and_forwards(served):
    served.guest("DB 1_=x")
    served.forward("VM_ID=0 PUBLIC_PORT=8000:8010 PORT=80")
    served.forward("VM_ID=1 PROTOCOL=ALL")
    place(served)
    gateway = served.wanted(host=1)
    assert (gateway["rank"], gateway["peer"], gateway["domain"]) == (1, 0, "backend.internal")
    inside, outside = gateway["inside"], gateway["outside"]
    assert (inside["addresses"], inside["mtu"]) == (["10.0.0.1/24"], 1450)
    assert inside["link"]["uplink"]["kind"] == "vxlan"
    assert outside["addresses"] == ["192.0.2.2/24", "192.0.2.3/24"]
    assert (outside["next_hops"], gateway["name_servers"]) == (["192.0.2.1"], ["192.0.2.53"])
    assert [(it["name"], *it["addresses"]) for it in gateway["leases"]] == [
        *(("web", "10.0.0.2"), ("db-1-x", "10.0.0.3"))
    ]
    assert [tuple(it.values()) for it in gateway["forwards"]] == [
        ("tcp", "192.0.2.2", 8000, 8010, "10.0.0.2", 80),
        ("all", "192.0.2.3", 0, 0, "10.0.0.3", 0),
    ]
    assert served.wanted(host=2) is None


def test_the_networks_own_name_server_is_asked_by_its_gateway(served):
    place(served)
    before = served.wanted()["generation"]
    served.set("vn", 1, "DNS=198.51.100.1 MTU=1400")
    assert served.wanted()["name_servers"] == ["198.51.100.1"]
    assert served.wanted()["generation"] != before
    assert context(served, served.guest(), "DNS MTU") == ["10.0.0.1", "1400"]


def test_a_gateway_is_no_peer_of_the_security_group_default(served):
    found = served.known.decide(lambda call: at_once(peers.find(call, 1)))
    assert list(found.macs.values()) == [served.shown("vm", 0, "TEMPLATE/NIC/MAC")]


def test_existing_vms_are_outdated_only_if_their_gateway_changes(served):
    served.call(
        "vn.update", 1, parse("VN_MAD=vxlan PHYDEV=eth1 GATEWAY_SETTINGS=[DNS=10.9.9.9]"), 0
    )
    assert served.shown("vn", 1, "OUTDATED_VMS/ID | //GATEWAY_SETTINGS/DNS") == ["10.0.0.1"]
    served.call("vrouter.delete", 0)
    assert served.shown("vn", 1, "OUTDATED_VMS/ID | //GATEWAY_SETTINGS/DNS") == ["0"]


@pytest.mark.parametrize(("ports", "closed"), [("22", None), ("80", 80), ("22:30", 23)])
def test_a_forward_to_a_closed_port_says_so(served, ports, closed):
    said = served.warned("vrouter.addforward", 0, parse(f"VM_ID=0 PUBLIC_PORT={ports}"))
    assert f"drop TCP port {closed}." in said if closed else not said


def test_the_advice_for_a_closed_port_opens_it_and_closes_nothing(served):
    served.guest()
    for vm, public, port, count in ((0, 80, 80, 2), (0, 81, 443, 3), (1, 82, 80, 2)):
        text = parse(f"VM_ID={vm} PUBLIC_PORT={public} PORT={port}")
        said = served.warned("vrouter.addforward", 0, text)
        group = re.search("echo '(.*)'", said)[1]
        assert group.partition(" ")[2] == f"RULE=[RULE_TYPE=INBOUND, PROTOCOL=TCP, RANGE={port}]"
        created = served.call("secgroup.allocate", parse(group), caller=ALICE)
        for word in re.findall(rf"sg-attach {vm} 0 (\S+)", said):
            assert not served.warned("vm.attachsg", vm, 0, int(word) if word == "0" else created)
            groups = served.shown("vm", vm, "TEMPLATE/NIC/SECURITY_GROUPS")[0].split(",")
            assert "0" in groups
        assert (len(groups), groups[-1]) == (count, str(created))


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("VM_ID=0 PUBLIC_PORT=70:80", "already has the TCP port 80"),
        ("VM_ID=0 PROTOCOL=ALL", "already gives this NIC"),
        ("VM_ID=0 PUBLIC_PORT=0", "a port from 1"),
        ("VM_ID=0 PUBLIC_PORT=9:8", "a port from 1"),
        ("VM_ID=0", "PUBLIC_PORT must be"),
        ("PUBLIC_PORT=1", "VM_ID must be"),
        ("VM_ID=0 PUBLIC_PORT=1:9 PORT=65530", "would end above"),
        ("VM_ID=0 PUBLIC_PORT=1 NIC_ID=1", "has no NIC 1"),
        ("VM_ID=0 PUBLIC_PORT=1 PUBLIC_IP=192.0.2.9", "own address"),
        ("VM_ID=0 PUBLIC_PORT=1 SOURCE=192.0.2.9", "SOURCE"),
        ("VM_ID=1 PROTOCOL=ALL PUBLIC_IP=192.0.2.1", "its own GATEWAY"),
        ("VM_ID=1 PROTOCOL=ALL PUBLIC_IP=192.0.2.3", "is in use in"),
        ("VM_ID=1 PROTOCOL=ALL PUBLIC_IP=192.0.2.222", "is in no address range"),
        ("VM_ID=1 PROTOCOL=ALL PORT=80", "without PORT"),
        ("VM_ID=2 PUBLIC_PORT=1", "has no NIC with"),
    ],
)
def test_a_bad_forward_is_refused(served, text, error):
    served.guest(), served.guest(network=0)
    served.forward("VM_ID=0 PUBLIC_PORT=80")
    served.forward("VM_ID=0 PUBLIC_PORT=80 PROTOCOL=UDP")
    served.forward("VM_ID=0 PROTOCOL=ALL PUBLIC_IP=192.0.2.4")
    with pytest.raises(Failure, match=error):
        served.forward(text)


def test_public_addresses_need_the_right_and_the_quota(served):
    served.call("user.quota", 2, parse("NETWORK=[ID=0, LEASES=1]"))
    for refused in (
        lambda: served.forward("VM_ID=0 PROTOCOL=ALL"),
        lambda: served.network(name="b"),
    ):
        with pytest.raises(Failure, match="LEASES"):
            refused()
    served.set("vn", 0, "EXPLICIT_ACCESS=YES")
    with pytest.raises(Failure, match="Not authorized"):
        served.network(caller=BOB)
    assert served.shown("vn", 0, "VROUTERS/ID") == ["0"]
    assert served.forward("VM_ID=0 PUBLIC_PORT=80")


@pytest.mark.parametrize(
    "end",
    [
        lambda zone: zone.call("vm.action", "terminate-hard", 0),
        lambda zone: zone.call("vm.detachnic", 0, 0),
        lambda zone: zone.call("vm.chown", 0, 3, -1),
        lambda zone: [zone.call("vrouter.delforward", 0, int(it)) for it in zone.forwards()],
    ],
)
def test_a_forward_ends_with_its_vm_its_nic_or_its_owner(served, end):
    served.call("vm.deploy", 0, 0, False, 0, ""), served.run()
    served.forward("VM_ID=0 PUBLIC_PORT=80"), served.forward("VM_ID=0 PROTOCOL=ALL")
    assert served.public() == ([2, 3], 2)
    end(served), served.run()
    assert (served.forwards(), served.public()) == ([], ([2], 1))


def test_forwards_survive_a_new_group_and_a_handover(served):
    served.forward("VM_ID=0 PROTOCOL=ALL")
    served.call("vm.chown", 0, -1, 0)
    served.call("user.handover", 2, 3, -1, False)
    assert (served.forwards(), served.public()) == (["1"], ([2, 3], 0))


def test_a_gateway_follows_its_networks_owner_and_permissions(served):
    served.forward("VM_ID=0 PROTOCOL=ALL")
    served.call("vn.chmod", 1, 1, 1, 0, 1, 1, 0, 0, 0, 0)
    served.call("vn.chown", 1, 3, -1)
    assert served.shown("vrouter", 0, "UNAME | PERMISSIONS/GROUP_M") == ["bob", "1"]
    assert (served.forwards(), served.public()) == ([], ([2], 0))


@pytest.mark.parametrize(("method", "oid"), [("vn.chown", 1), ("vrouter.chown", 0)])
def test_a_new_owner_gets_only_the_forwards_to_their_own_vms(served, method, oid):
    served.call("vm.chown", served.guest(), 3, -1)
    served.forward("VM_ID=0 PROTOCOL=ALL")
    served.forward("VM_ID=1 PUBLIC_PORT=22", caller=ONEADMIN)
    served.call("user.quota", 3, parse("NETWORK=[ID=0, LEASES=1]"))
    served.call(method, oid, -1, 0)
    assert "Forward 1 from 192.0.2.3 has ended" in served.warned(method, oid, 3, -1, by=ONEADMIN)
    assert (served.forwards("VM_ID"), served.public()) == (["1"], ([2], 0))


def test_an_address_stays_leased_until_both_hosts_have_removed_it(served):
    place(served)
    served.call("vrouter.delforward", 0, served.forward("VM_ID=0 PROTOCOL=ALL"))
    stale = RETIRED.find(served.known)
    # The same gateway may take it again at once, which outdates the hosts' answers.
    served.call("vrouter.delforward", 0, served.forward("VM_ID=0 PROTOCOL=ALL PUBLIC_IP=192.0.2.3"))
    served.known.decide(placing.confirm, stale)
    for row in RETIRED.find(served.known):
        assert served.public() == ([2, 3], 1)
        served.known.decide(placing.confirm, [row])
    assert served.public() == ([2], 1)


def test_deleting_a_network_deletes_its_gateway(zone):
    zone.network(), place(zone)
    with pytest.raises(Failure, match="used by 1 router"):
        zone.call("vn.delete", 0)
    zone.call("vrouter.lock", 0, 2, False)
    with pytest.raises(Failure, match="gateway 0 is locked"):
        zone.call("vn.delete", 1, caller=ALICE)
    zone.call("vrouter.unlock", 0)
    assert zone.warned("vn.delete", 1) == (
        "Its gateway, virtual router 0, is deleted too, and gives up 192.0.2.2"
    )
    assert zone.public() == ([2], 0)
    assert all(it.is_leaving for it in PLACEMENTS.find(zone.known))
    zone.call("vn.delete", 0)
    zone.known.decide(placing.confirm, [*RETIRED.find(zone.known), *PLACEMENTS.find(zone.known)])
    assert not RETIRED.find(zone.known) + PLACEMENTS.find(zone.known)


def test_an_existing_network_gets_and_loses_a_gateway(zone):
    zone.network("GATEWAY=10.1.0.254 AR=[TYPE=IP4, IP=10.1.0.1, SIZE=254]")
    text = "NAME=g TYPE=GATEWAY NIC=[NETWORK=backend] NIC=[NETWORK=public, IP=192.0.2.7]"
    zone.call("vrouter.allocate", parse(text), caller=ALICE)
    assert zone.shown("vrouter", 0, "//VROUTER_IP") == ["10.1.0.254", "192.0.2.7"]
    for method, arguments, error in (
        ("allocate", [parse(text)], "has a gateway already"),
        ("instantiate", [0, 1, 0, "", False, parse("")], "has no VMs"),
        ("attachnic", [0, parse("NIC=[NETWORK_ID=0]")], "one public network"),
        ("detachnic", [0, 0], "keeps the network"),
    ):
        with pytest.raises(Failure, match=error):
            zone.call(f"vrouter.{method}", *arguments, caller=ALICE)
    zone.call("vrouter.detachnic", 0, 1, caller=ALICE)
    assert zone.public() == ([], 0)
    zone.call("vrouter.attachnic", 0, parse("NIC=[NETWORK=public]"), caller=ALICE)
    zone.call("vrouter.delete", 0, caller=ALICE)
    assert zone.public() == ([], 0)
    assert context(zone, zone.guest(), "GATEWAY DNS") == ["10.1.0.254", ""]


def test_gateway_to_is_followed_in_updates_and_waits_for_a_range(zone):
    zone.call("vn.allocate", parse("NAME=n VN_MAD=bridge BRIDGE=br1"), -1)
    zone.set("vn", 1, "GATEWAY_TO=none")
    zone.call("vn.add_ar", 1, parse("AR=[TYPE=IP4, IP=10.0.0.1, SIZE=1000]"))
    settings = "TEMPLATE/GATEWAY_SETTINGS/*[self::GATEWAY or self::NETWORK_MASK]"
    assert zone.shown("vn", 1, settings) == ["255.255.252.0"]
    zone.set("vn", 1, "GATEWAY_TO=0")
    zone.call("vn.update", 1, parse("VN_MAD=bridge"), 0)
    assert zone.shown("vn", 1, settings) == ["10.0.0.1", "255.255.252.0"]
    zone.set("vn", 1, 'GATEWAY_TO=""')
    assert (zone.shown("vn", 1, f"{settings} | VROUTERS/ID"), zone.public()) == ([], ([], 0))


@pytest.mark.parametrize(
    ("extra", "error"),
    [
        ("GATEWAY_TO=nowhere", "Neither you nor an administrator has a network “nowhere”"),
        ("GATEWAY_TO=1", "cannot lead to the network that it serves"),
        ("GATEWAY_TO=0 AR=[TYPE=ETHER, SIZE=9]", "needs an IPv4 address range"),
        ("GATEWAY_TO=0 AR=[TYPE=IP4, IP=192.0.2.100, SIZE=9]", "overlaps 192.0.2.0/24"),
        ("GATEWAY_TO=0 AR=[TYPE=IP4, IP=10.0.0.0, SIZE=9]", "first or last address"),
        ("GATEWAY_TO=0 GUEST_MTU=10", "at least 576 for DHCP"),
        ("GATEWAY_TO=0 MTU=500", "at least 576 for DHCP"),
        (
            "GATEWAY_TO=0 MTU=1200 AR=[TYPE=IP4_6, IP=10.0.0.1, SIZE=9, ULA_PREFIX=fd00::]",
            "at least 1280 for IPv6",
        ),
        ("GATEWAY_TO=0 DNS=127.0.0.53", "not a routed address"),
        ("GATEWAY_TO=0 GATEWAY=10.9.9.9", "Add a range with that one address"),
        ("GATEWAY_TO=0 NETWORK_MASK=255.255.255.128", "serves one subnet"),
    ],
)
def test_a_network_that_no_gateway_could_serve_is_not_created(zone, extra, error):
    with pytest.raises(Failure, match=error):
        zone.network(extra)
    assert zone.public() == ([], 0)


AGAIN = "TYPE=GATEWAY NIC=[NETWORK=backend] NIC=[NETWORK=public]"


@pytest.mark.parametrize(
    "again", [("vrouter.allocate", parse(AGAIN)), ("vn.update", 1, parse("GATEWAY_TO=0"), 1)]
)
def test_the_next_gateway_has_the_same_address_which_nobody_gets_meanwhile(zone, again):
    zone.network("GATEWAY_TO=public AR=[TYPE=IP4, IP=10.0.0.1, SIZE=2]"), zone.guest()
    before = zone.shown("vrouter", 0, "NAME | //NIC[1]/VROUTER_IP | //NIC[1]/VROUTER_MAC")
    zone.call("vrouter.delete", 0)
    zone.call("vn.update", 1, parse("VN_MAD=vxlan PHYDEV=eth1"), 0)
    for refused, error in (
        (zone.guest, "Cannot get IP"),
        (lambda: zone.create("NIC=[NETWORK_ID=1, IP=10.0.0.1]"), "kept for the next gateway"),
        (lambda: zone.call("vn.reserve", 1, parse("NAME=r SIZE=1")), "free addresses"),
    ):
        with pytest.raises(Failure, match=error):
            refused()
    assert not zone.warned(*again)
    assert zone.shown("vrouter", 1, "NAME | //NIC[1]/VROUTER_IP | //NIC[1]/VROUTER_MAC") == before
    assert not zone.shown("vn", 1, "//FORMER_GATEWAY_IP")


def test_a_former_gateways_address_can_be_freed_and_a_change_is_told(served):
    served.call("vrouter.delete", 0)
    served.call("vn.hold", 1, parse("LEASES=[IP=10.0.0.1]"))
    assert "has 10.0.0.3 instead of 10.0.0.1" in served.warned("vrouter.allocate", parse(AGAIN))
    served.call("vrouter.delete", 1)
    served.set("vn", 1, 'FORMER_GATEWAY_IP=""')
    assert served.create("NIC=[NETWORK_ID=1, IP=10.0.0.3]")


def test_gateway_to_describes_a_gateway_however_it_was_created(zone):
    zone.network('GATEWAY_TO="" AR=[TYPE=IP4, IP=10.0.0.1, SIZE=9]')
    zone.call("vrouter.allocate", parse(AGAIN), caller=ALICE)
    zone.call("vn.update", 1, parse("VN_MAD=vxlan PHYDEV=eth1"), 0)
    assert zone.shown("vn", 1, "TEMPLATE/GATEWAY_TO | VROUTERS/ID") == ["0", "0"]
    zone.call("vrouter.detachnic", 0, 1)
    assert zone.shown("vn", 1, "TEMPLATE/GATEWAY_TO") == ["NONE"]
    zone.set("vn", 1, 'GATEWAY_TO=""')
    assert not zone.shown("vn", 1, "VROUTERS/ID")


def test_a_reservation_refuses_gateway_to(served):
    reservation = served.call("vn.reserve", 1, parse("NAME=r SIZE=1"))
    served.set("vn", reservation, "NOTE=1")
    with pytest.raises(Failure, match="reservation cannot have a gateway"):
        served.set("vn", reservation, "GATEWAY_TO=NONE")


@pytest.mark.parametrize(
    ("text", "warning"),
    [
        ("DNS=10.0.0.1", "it is the gateway"),
        ("DNS=192.0.2.2", "it is the gateway"),
        ('DNS="198.51.100.11 198.51.100.1"', "198.51.100.11: it is a host or server"),
        ("DNS=2001:db8::53", "no public network that leads there"),
        ("DNS=198.51.100.1 GATEWAY_TO=NONE", "no public network that leads there"),
        ("GUEST_MTU=1450 MTU=1400", "no more than its bridge carries"),
        ("DNS=10.0.0.9 GATEWAY_TO=NONE", ""),
        ("DNS=198.51.100.1 GUEST_MTU=0", ""),
    ],
)
def test_a_setting_that_is_not_in_force_is_told(served, text, warning):
    served.known.decide(records.record_addresses, 0, ["198.51.100.11"])
    said = served.warned("vn.update", 1, parse(text), 1)
    assert warning in said if warning else not said


def test_a_host_is_refused_as_the_only_new_name_server(served):
    served.set("vn", 1, "DNS=198.51.100.1")
    served.known.decide(records.record_addresses, 0, ["198.51.100.1", "198.51.100.2"])
    assert "host or server" in served.warned("vn.update", 1, parse("NOTE=1"), 1)
    with pytest.raises(Failure, match="host or server"):
        served.set("vn", 1, "DNS=198.51.100.2")
    text = parse("DNS=198.51.100.2")
    assert "host or server" in served.warned("vn.update", 0, text, 1, by=ONEADMIN)
    assert "It comes from “public”" in served.warned("vn.update", 1, parse('DNS=""'), 1)


def test_a_renamed_network_keeps_the_names_of_its_vms(served):
    place(served)
    assert "set SEARCH_DOMAIN = shop.internal" in served.warned("vn.rename", 1, "shop")
    served.set("vn", 1, "NOTE=1")
    assert served.wanted()["domain"] == "backend.internal"
    served.set("vn", 1, "SEARCH_DOMAIN=shop.internal")
    assert served.wanted()["domain"] == "shop.internal"


def test_a_public_address_that_is_not_free_has_a_cause(served):
    place(served)
    served.call("vn.hold", 0, parse("LEASES=[IP=192.0.2.9]"))
    served.call("vrouter.delforward", 0, served.forward("VM_ID=0 PROTOCOL=ALL"))
    served.network("AR=[TYPE=IP4, IP=10.0.0.1, SIZE=9]", name="other")
    for ip, caller, cause in (
        ("192.0.2.9", ALICE, "on hold"),
        ("192.0.2.3", ALICE, "ask an administrator"),
        ("192.0.2.3", ONEADMIN, "hosts 0,1 have not.*onehost fenced"),
    ):
        text = parse(f"TYPE=GATEWAY NIC=[NETWORK_ID=2] NIC=[NETWORK_ID=0, IP={ip}]")
        with pytest.raises(Failure, match=cause):
            served.call("vrouter.allocate", text, caller=caller)


def test_a_tenant_has_a_limited_number_of_gateways(served, monkeypatch):
    monkeypatch.setattr(lifecycle, "OWNED_MAX", 1)
    with pytest.raises(Failure, match="1 gateways at most"):
        served.network("GATEWAY_TO=NONE", name="more")
    assert served.network("GATEWAY_TO=NONE", caller=BOB)


def test_a_tenant_has_no_gateway_on_a_shared_bridge(zone):
    text = "NAME=n VN_MAD=bridge BRIDGE=br0 AR=[TYPE=IP4, IP=10.0.0.1, SIZE=9]"
    zone.call("vn.chown", zone.call("vn.allocate", parse(text), -1), 2, -1)
    with pytest.raises(Failure, match="VLAN or VXLAN of its own"):
        zone.call("vn.update", 1, parse("GATEWAY_TO=0"), 1, caller=ALICE)
    with pytest.raises(Failure, match="Not authorized"):
        zone.call("vrouter.allocate", parse("NAME=g TYPE=GATEWAY NIC=[NETWORK_ID=0]"), caller=ALICE)


def test_the_former_level_has_no_gateways():
    with closing(Known(levels.FLOOR)) as known:
        text = "NAME=n VN_MAD=bridge AR=[TYPE=IP4, IP=10.0.0.1, SIZE=9]"
        known(ONEADMIN, "one.vn.allocate", parse(text), -1)
        for method, arguments in (
            ("vn.update", (0, parse("GATEWAY_TO=NONE"), 1)),
            ("vrouter.allocate", (parse("NAME=g TYPE=GATEWAY NIC=[NETWORK_ID=0]"),)),
        ):
            with pytest.raises(Failure, match="works once all servers"):
                known(ONEADMIN, f"one.{method}", *arguments)
