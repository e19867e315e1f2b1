"""What a tenant may add to a bridge that has other users' networks."""

from ipaddress import IPv6Address

import pytest
from hypothesis import given
from hypothesis import strategies as st

from oned.config import parse_config
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.networks import Network, ipv6, overlaps
from oned.resources.networks.ranges import Range
from oned.resources.networks.stored_ranges import StoredRanges
from tests.oned.resources.support.decisions import ALICE, ONEADMIN

parse = TemplateArgument.parse

MAC = "02:00:00:00:00:10"
SLAAC = f"AR=[TYPE=IP6, MAC={MAC}, GLOBAL_PREFIX=2001:db8::, ULA_PREFIX=fd00::, SIZE=4]"


def static(address, size=1):
    return f"AR=[TYPE=IP6_STATIC, IP6={address}, PREFIX_LENGTH=64, SIZE={size}]"


class Bridge:
    def __init__(self, zone, link="VN_MAD=fw BRIDGE=br1"):
        self.zone, self.link = zone, link
        self.template = zone(ONEADMIN, "one.vntemplate.allocate", parse(f"NAME={link[7:9]} {link}"))
        zone(ONEADMIN, "one.vntemplate.chown", self.template, ALICE.uid, -1)

    def others(self, text):
        return self.zone.network(f"NAME=other {self.link} {text}")

    def own(self, text):
        return self.zone(ALICE, "one.vntemplate.instantiate", self.template, "", parse(text))


@pytest.fixture
def bridge(inventory):
    return Bridge(inventory)


@pytest.mark.parametrize(
    ("theirs", "taken", "free"),
    [
        (SLAAC, static("2001:db8::ff:fe00:13"), static("2001:db8::ff:fe00:14")),
        (SLAAC, static("fd00::ff:fd00:0", 2**25), static("fd00::ff:fd00:0", 2**24 + 16)),
        (static("fd00::ff:fe00:12"), SLAAC, SLAAC.replace("SIZE=4", "SIZE=2")),
        (SLAAC, static("fe80::1"), static("fe80:0:0:1::1")),
    ],
)
def test_derived_addresses_are_compared_too(bridge, theirs, taken, free):
    bridge.others(theirs)
    with pytest.raises(Failure, match="would overlap"):
        bridge.own(taken)
    assert bridge.own(free)


def test_a_new_prefix_is_compared(bridge):
    bridge.others(static("fd00:1::ff:fe00:12"))
    own = bridge.own(SLAAC)
    with pytest.raises(Failure, match="would overlap"):
        bridge.zone(ALICE, "one.vn.update_ar", own, parse("AR=[AR_ID=0, ULA_PREFIX=fd00:1::]"))


def test_a_range_is_compared_again_in_another_vlan(inventory):
    bridge = Bridge(inventory, "VN_MAD=ovswitch BRIDGE=ovs0")
    inventory.config = parse_config("VNET_RESTRICTED_ATTR = BRIDGE")
    inventory(ONEADMIN, "one.group.vlan", 1, parse("RULE=[ID=7-8, SCOPE=VLAN_ID, VNTEMPLATE=-1]"))
    bridge.own(f"VLAN_ID=7 {SLAAC}")
    own = bridge.own(f"VLAN_ID=8 {SLAAC}")
    with pytest.raises(Failure, match="would overlap"):
        inventory(ALICE, "one.vn.update", own, parse("VLAN_ID=7"), 1)


def test_reservations_are_parsed_only_if_their_range_was_removed(bridge, monkeypatch):
    zone, parent = bridge.zone, bridge.others("AR=[TYPE=IP4, IP=10.1.0.1, SIZE=9]")
    zone(ALICE, "one.vn.reserve", parent, parse("NAME=reserved SIZE=1"))
    parsed, whole = [], Network.parse
    monkeypatch.setattr(Network, "parse", lambda body: parsed.append(body) or whole(body))
    bridge.own(SLAAC)
    assert not any("reserved" in body for body in parsed)
    zone(ONEADMIN, "one.vn.rm_ar", parent, 0, True)
    with pytest.raises(Failure, match="would overlap virtual network 2"):
        bridge.own("AR=[TYPE=IP4, IP=10.1.0.1, SIZE=1]")


def test_each_user_has_a_share_of_the_ranges(bridge, monkeypatch):
    monkeypatch.setattr(overlaps, "RANGES_EACH", 2)
    ranges = [f"AR=[TYPE=IP4, IP=10.1.0.{it}, SIZE=1]" for it in range(5)]
    bridge.others(" ".join(ranges[:3]))
    bridge.own(" ".join(ranges[3:]))
    with pytest.raises(Failure, match="A user has 2 address ranges on bridge br1 at most"):
        bridge.own(SLAAC)


def test_the_document_quota_limits_networks_and_reservations(bridge):
    zone = bridge.zone
    zone.config = parse_config("DOCUMENT_QUOTA = [ DOCUMENTS = 1 ]")
    bridge.own(SLAAC)
    with pytest.raises(Failure, match="limit of 1 reached for NETS"):
        bridge.own(static("fd01::1"))
    with pytest.raises(Failure, match="limit of 1 reached for NETS"):
        zone(ALICE, "one.vn.reserve", 0, parse("NAME=more SIZE=1"))


NEAR = st.integers(0, 12)
RANGES = st.lists(
    st.builds(
        lambda mac, ip, ip6, size: Range(
            id=0,
            mac=2**24 - 6 + mac,
            ip=ip,
            size=size,
            ip6=ip6,
            has_slaac=ip6 is None,
            attributes={"ULA_PREFIX": "fd00::"},
        ),
        NEAR,
        st.none() | NEAR,
        st.none() | NEAR.map(lambda it: ipv6.from_mac(0xFD00 << 112, 2**24 - 6 + it) - 2),
        st.integers(1, 5),
    ),
    max_size=3,
)


@given(RANGES, RANGES)
def test_the_search_for_overlaps_agrees_with_comparing_every_address(own, taken):
    def addresses(ranges):
        return {
            it for each in ranges for at in range(each.size) for it in each.address(at).values()
        }

    index = overlaps._Index(overlaps._Gain(it, "") for each in own for it in overlaps._spans(each))
    found = [index.overlapping(overlaps._spans(each), "") for each in taken]
    assert (0 in found) == bool(addresses(own) & addresses(taken))


@given(st.lists(st.sampled_from([0, 0, 1, 0xAB0]), min_size=8, max_size=8))
def test_ipv6_addresses_are_written_in_their_canonical_form(groups):
    address = IPv6Address(":".join(f"{it:x}" for it in groups))
    assert ipv6.written(int(address)) == str(address)


def test_a_large_network_reads_the_same_whatever_its_text_looks_like(inventory):
    fake = '"</TEMPLATE><AR_POOL></AR><AR><AR_ID><![CDATA[1 </AR_POOL>"'
    ranges = " ".join(f"AR=[TYPE=ETHER, SIZE={it + 1}, AR={fake}, Z={fake}]" for it in range(80))
    oid = inventory.network(f"NAME=large VN_MAD=fw NOTE={fake} {ranges}")
    ((body,),) = inventory.rows("SELECT body FROM network_pool WHERE oid = ?", (oid,))
    lazy, whole = Network.parse(body), super(Network, Network).parse(body)
    assert isinstance(lazy.ranges, StoredRanges)
    assert (lazy.find_range(7), lazy.find_range(80), lazy.body()) == (whole.ranges[7], None, body)
    for network in (lazy, whole):
        network.ranges.remove(network.find_range(3))
        network.find_range(4).size = 9
    assert (lazy, lazy.body()) == (whole, whole.body())


@pytest.mark.parametrize(
    ("gateway", "taken"),
    [
        ("GATEWAY=192.0.2.1", "AR=[TYPE=IP4, IP=192.0.2.1, SIZE=2]"),
        ("GATEWAY6=2001:db8::1", static("2001:db8::1")),
    ],
)
def test_a_tenant_cannot_lease_the_gateway_of_a_neighbour(bridge, gateway, taken):
    bridge.others(f"{gateway} AR=[TYPE=IP4, IP=192.0.2.100, SIZE=9]")
    with pytest.raises(Failure, match="would overlap the gateway of virtual network"):
        bridge.own(taken)
    assert bridge.own("AR=[TYPE=IP4, IP=192.0.2.2, SIZE=2]")
