"""A gateway's address goes to a router, to a NIC that names it, or last and with a warning."""

import pytest

from oned.model.calls.failures import Failure
from tests.oned.resources.support.scheduling_zone import Zone, parse

RANGE = "AR=[TYPE=IP4, IP=10.0.0.1, SIZE=3]"
SLAAC = "AR=[TYPE=IP6, MAC=02:00:00:00:00:01, SIZE=3, GLOBAL_PREFIX=2001:db8::]"
NIC = "NIC=[NETWORK_ID=0]"


@pytest.fixture
def zone(known):
    return Zone(known)


def network(zone, text):
    zone.call("vn.allocate", parse(f"NAME=n VN_MAD=bridge {text}"), -1)


def vm(zone, nics=NIC, key="IP"):
    """Create a VM, and return its addresses and whether it has the warning."""
    oid = zone.call("vm.allocate", parse(f"CPU=1 MEMORY=64 {nics}"), True)
    warnings = "".join(zone.shown("vm", oid, "USER_TEMPLATE/TEMPLATE_WARNING"))
    return *zone.shown("vm", oid, f"TEMPLATE/NIC/{key}"), "address of a gateway" in warnings


@pytest.mark.parametrize(
    ("text", "key", "order"),
    [
        (f"GATEWAY=10.0.0.1 {RANGE}", "IP", "231"),
        (f'GATEWAY=" 10.0.0.2 " {RANGE}', "IP", "132"),
        ("AR=[TYPE=IP4, IP=10.0.0.1, SIZE=3, GATEWAY=10.0.0.1]", "IP", "231"),
        (
            "AR=[TYPE=IP4,IP=10.0.0.1,SIZE=2] AR=[TYPE=IP4,IP=10.0.0.3,SIZE=1,GATEWAY=10.0.0.1]",
            *("IP", "231"),
        ),
        (
            "GATEWAY6=FD00::1 AR=[TYPE=IP6_STATIC,IP6=fd00::1,SIZE=3,PREFIX_LENGTH=64]",
            "IP6",
            "231",
        ),
        (f"GATEWAY6=fe80::ff:fe00:1 {SLAAC}", "IP6_GLOBAL", "231"),
        (f"GATEWAY6=2001:db8::ff:fe00:2 {SLAAC}", "IP6_GLOBAL", "132"),
    ],
)
def test_the_gateways_address_is_leased_last_and_with_a_warning(zone, text, key, order):
    network(zone, text)
    found = [vm(zone, key=key) for _ in order]
    assert "".join(address[-1] for address, _ in found) == order
    assert [is_warned for _, is_warned in found] == [False, False, True]
    with pytest.raises(Failure, match="Cannot get IP/MAC lease"):
        vm(zone)


@pytest.mark.parametrize("gateway", ["10.0.0.9", "router.example", "::a00:1"])
def test_other_gateways_change_nothing(zone, gateway):
    network(zone, f"GATEWAY={gateway} {RANGE}")
    assert vm(zone, NIC * 3) == ("10.0.0.1", "10.0.0.2", "10.0.0.3", False)


def test_the_nics_of_one_vm_and_their_own_gateways_count(zone):
    network(zone, RANGE)
    nics = "NIC=[NETWORK_ID=0, GATEWAY=10.0.0.1]" * 3
    assert vm(zone, nics) == ("10.0.0.2", "10.0.0.3", "10.0.0.1", True)


@pytest.mark.parametrize(("item", "is_warned"), [("IP=10.0.0.1", 0), ("MAC=02:00:0a:00:00:01", 1)])
def test_a_nic_can_ask_for_it(zone, item, is_warned):
    network(zone, f"GATEWAY=10.0.0.1 {RANGE}")
    assert vm(zone, f"NIC=[NETWORK_ID=0, {item}]") == ("10.0.0.1", is_warned)


@pytest.mark.parametrize(("items", "key"), [("", "IP"), (", FLOATING_IP=YES", "VROUTER_IP")])
def test_a_virtual_router_gets_it_first(zone, items, key):
    network(zone, f"GATEWAY=10.0.0.1 {RANGE}")
    zone.call("template.allocate", parse("NAME=t VROUTER=yes CPU=1 MEMORY=64"))
    zone.call("vrouter.allocate", parse(f"NAME=r NIC=[NETWORK_ID=0{items}]"))
    zone.call("vrouter.instantiate", 0, 1, 0, "", True, parse(""))
    assert zone.shown("vm", 0, f"TEMPLATE/NIC/{key}") == ["10.0.0.1"]
    assert not any(zone.shown("vm", 0, "USER_TEMPLATE/TEMPLATE_WARNING"))


@pytest.mark.parametrize(("size", "first"), [(2, "10.0.0.2"), (3, "10.0.0.1")])
def test_a_reservation_includes_it_only_if_it_must(zone, size, first):
    network(zone, f"GATEWAY=10.0.0.1 {RANGE}")
    oid = zone.call("vn.reserve", 0, parse(f"NAME=r SIZE={size}"))
    assert zone.shown("vn", oid, "AR_POOL/AR/IP") == [first]
    assert vm(zone, f"NIC=[NETWORK_ID={oid}]") == ("10.0.0.2", False)
