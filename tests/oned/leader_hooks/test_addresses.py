"""What the vip hook decides, from arguments and from what the system says."""

import struct
from ipaddress import ip_address, ip_interface

import pytest

from oned.base.errors import ConfigError
from oned.leader_hooks import addresses, neighbours
from oned.leader_hooks.addresses import (
    Floating,
    Present,
    Put,
    Request,
    dependents,
    named_addresses,
    parse_arguments,
    plan_puts,
    plan_removals,
)
from oned.leader_hooks.resident import Side


def request(side, *pairs):
    return Request(side, tuple(Floating(name, ip_interface(text)) for name, text in pairs))


def test_arguments_are_those_of_vip_sh():
    assert parse_arguments(["leader", "eth0", "10.0.0.99/24", "eth1", "fd00::9/64"]) == request(
        Side.LEADER, ("eth0", "10.0.0.99/24"), ("eth1", "fd00::9/64")
    )
    assert parse_arguments(["follower"]) == Request(Side.FOLLOWER, ())


@pytest.mark.parametrize(
    ("arguments", "text"),
    [
        ("", "leader|follower"),
        ("boss eth0 10.0.0.1/24", "boss"),
        ("leader eth0", "no partner"),
        ("leader eth0 10.0.0.999/24", "no ip/cidr"),
        ("leader eth0 10.0.0.1/99", "no ip/cidr"),
        ("leader 10.0.0.1/24 eth0", "no interface"),
        ("leader an-interface-too-long 10.0.0.1/24", "no interface"),
    ],
)
def test_wrong_arguments_are_named(arguments, text):
    with pytest.raises(ConfigError) as caught:
        parse_arguments(arguments.split())
    assert text in str(caught.value)


def present(text, *, permanent=True, secondary=False):
    return Present(ip_interface(text), permanent, secondary)


OWN = present("10.0.0.10/24")
ADDRESS = "10.0.0.99/24"


@pytest.mark.parametrize(
    ("there", "leads", "puts"),
    [
        ([OWN], True, [ADDRESS]),
        ([OWN], False, []),
        ([OWN, present(ADDRESS, permanent=False)], True, [ADDRESS]),
        ([OWN, present(ADDRESS, permanent=False)], False, []),
        ([OWN, present(ADDRESS)], True, [ADDRESS]),
        ([OWN, present(ADDRESS)], False, [ADDRESS]),
        # An older configuration had another prefix.
        ([OWN, present("10.0.0.99/32")], True, ["10.0.0.99/32", ADDRESS]),
        ([OWN, present("10.0.0.99/32")], False, ["10.0.0.99/32"]),
        ([OWN, present("10.0.0.99/32", permanent=False)], True, [ADDRESS]),
    ],
)
def test_leaders_addresses_and_permanent_ones_get_a_lifetime(there, leads, puts):
    planned = plan_puts(Floating("eth0", ip_interface(ADDRESS)), there, leads=leads)
    assert planned == [Put(ip_interface(each)) for each in puts]


@pytest.mark.parametrize(
    ("there", "route"),
    [
        ([], True),
        ([present("fd00::9/64", permanent=False)], True),
        ([present("fd01::1/64"), present("fe80::1/64")], True),
        ([present("fd00::1/64")], False),
    ],
)
def test_ipv6_address_brings_a_route_where_no_other_address_does(there, route):
    address = ip_interface("fd00::9/64")
    planned = plan_puts(Floating("eth0", address), there, leads=True)
    assert planned == [Put(address, route=route)]


def test_follower_removes_the_address_with_any_prefix():
    floating = Floating("eth0", ip_interface(ADDRESS))
    assert plan_removals(floating, [OWN, present("10.0.0.99/32")]) == [ip_interface("10.0.0.99/32")]
    assert plan_removals(floating, [OWN]) == []


def test_secondary_addresses_depend_on_the_first_of_their_subnet():
    first, second = present(ADDRESS), present("10.0.0.10/24", secondary=True)
    elsewhere = present("10.0.1.10/24", secondary=True)
    assert dependents(first.address, [first, second, elsewhere]) == [second.address]
    assert dependents(second.address, [first, second]) == []
    assert dependents(first.address, [first, elsewhere]) == []


def test_arguments_of_any_program():
    floating = Floating("eth0", ip_interface(ADDRESS))
    assert named_addresses(["leader", "eth0", ADDRESS]) == (floating,)
    assert named_addresses(["--promote", "eth0"]) == ()


SHOWN = """
Id=opennebula-flow.service
ActiveState=inactive
UnitFileState=enabled

Id=opennebula-gate.service
ActiveState=active
UnitFileState=disabled

Id=opennebula-form.service
ActiveState=inactive
UnitFileState=disabled

Id=opennebula-hem.service
ActiveState=inactive
UnitFileState=disabled

Id=opennebula-showback.timer
ActiveState=inactive
UnitFileState=
"""


def test_leader_starts_services_that_may_be_started():
    """Here flow is enabled, hem as shipped, form disabled by somebody, and showback absent."""
    units = addresses.parse_units(SHOWN)
    assert addresses.plan_services(Side.LEADER, units) == [("start", "opennebula-flow.service")]


@pytest.mark.parametrize("state", ["enabled", "enabled-runtime", "linked", "disabled"])
def test_leader_starts_the_showback_timer_but_never_a_second_runner_of_hooks(state):
    hem, timer = "opennebula-hem.service", "opennebula-showback.timer"
    stopped = dict.fromkeys((hem, timer), (state, "inactive"))
    assert addresses.plan_services(Side.LEADER, stopped) == [("start", timer)]
    assert addresses.plan_services(Side.FOLLOWER, {hem: (state, "active")}) == [("stop", hem)]


def test_follower_stops_services_that_run():
    assert addresses.plan_services(Side.FOLLOWER, addresses.parse_units(SHOWN)) == [
        ("stop", "opennebula-gate.service")
    ]


def test_no_services_at_all():
    assert addresses.parse_units("") == {}
    assert addresses.plan_services(Side.LEADER, {}) == []
    assert addresses.plan_services(Side.FOLLOWER, {}) == []


MAC = bytes.fromhex("02000000000a")


def test_gratuitous_arp_in_both_forms():
    request_frame, reply_frame = neighbours.announcements(MAC, ip_address("10.0.0.99"))
    mac, address = MAC, bytes([10, 0, 0, 99])
    for frame, operation, target in ((request_frame, 1, bytes(6)), (reply_frame, 2, b"\xff" * 6)):
        assert frame[:14] == b"\xff" * 6 + mac + b"\x08\x06"
        assert struct.unpack("!HHBBH", frame[14:22]) == (1, 0x0800, 6, 4, operation)
        assert frame[22:] == mac + address + target + address


def test_neighbour_advertisement_has_a_valid_checksum():
    (frame,) = neighbours.announcements(MAC, ip_address("fd00::9"))
    header, message = frame[14:54], frame[54:]
    assert frame[:6] == bytes.fromhex("333300000001")
    assert header[7] == 255
    pseudo = header[8:40] + struct.pack("!II", len(message), 58)
    words = struct.unpack(f"!{len(pseudo + message) // 2}H", pseudo + message)
    total = sum(words)
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    assert total == 0xFFFF
    assert message[0] == 136
