"""Gateways and their forwards, as the API shows them and as hosts are to get them."""

from contextlib import closing
from dataclasses import replace

import pytest

from oned.model.calls.failures import Failure
from oned.model.calls.slices import at_once
from oned.model.tables import levels
from oned.resources.hosts.gateway_placements import PLACEMENTS, Placement
from oned.resources.secgroups import peers
from oned.resources.vm_sets.vrouters.gateway_rows import RETIRED
from oned.resources.vrouters.gateways import forwards, lifecycle, placing
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, Known, new_call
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


@pytest.mark.parametrize(("port", "is_closed"), [(22, False), (80, True)])
def test_a_forward_to_a_closed_port_says_how_to_open_it(served, port, is_closed):
    call = new_call(served.known, ALICE)
    forwards.add(call, 0, parse(f"VM_ID=0 PUBLIC_PORT=2000 PORT={port}"))
    assert any("onevm sg-attach 0 0 tcp-80" in it for it in call.warnings) == is_closed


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
        ("VM_ID=1 PROTOCOL=ALL PUBLIC_IP=192.0.2.3", "Cannot get IP"),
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
    assert served.public() == ([2, 3], 0)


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
    zone.call("vn.delete", 1, caller=ALICE)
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
        ("GATEWAY_TO=nowhere", "does not own a network"),
        ("GATEWAY_TO=1", "cannot lead to the network that it serves"),
        ("GATEWAY_TO=0 AR=[TYPE=ETHER, SIZE=9]", "needs an IPv4 address range"),
        ("GATEWAY_TO=0 AR=[TYPE=IP4, IP=192.0.2.100, SIZE=9]", "overlaps 192.0.2.0/24"),
        ("GATEWAY_TO=0 AR=[TYPE=IP4, IP=10.0.0.0, SIZE=9]", "first or last address"),
        ("GATEWAY_TO=0 GATEWAY=10.9.9.9", "onevnet addar"),
        ("GATEWAY_TO=0 NETWORK_MASK=255.255.255.128", "serves one subnet"),
    ],
)
def test_a_network_that_no_gateway_could_serve_is_not_created(zone, extra, error):
    with pytest.raises(Failure, match=error):
        zone.network(extra)
    assert zone.public() == ([], 0)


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
    with closing(Known()) as known:
        known.write(levels.reached(levels.FLOOR))
        text = "NAME=n VN_MAD=bridge AR=[TYPE=IP4, IP=10.0.0.1, SIZE=9]"
        known(ONEADMIN, "one.vn.allocate", parse(text), -1)
        for method, arguments in (
            ("vn.update", (0, parse("GATEWAY_TO=NONE"), 1)),
            ("vrouter.allocate", (parse("NAME=g TYPE=GATEWAY NIC=[NETWORK_ID=0]"),)),
        ):
            with pytest.raises(Failure, match="works once all servers"):
                known(ONEADMIN, f"one.{method}", *arguments)
