"""What rules do to real packets, between network namespaces that stand for a host and guests."""

import socket
import struct
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from lab.hostlab import packages
from lab.hostlab.stations import connect
from tests.cloud.filtered_lans import (
    ALIAS,
    EVERYONE,
    GUEST,
    HOST,
    IN,
    OUT,
    PATIENCE,
    PEER,
    STOLEN,
    TAP,
    TWIN,
    Lan,
    OldLan,
    Switch,
    Vlan,
    check,
    datagram,
    frame,
    mac,
    octets,
    receives,
)

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(bool(packages.unsupported()), reason="needs what the host lab needs"),
]

KINDS = {"bridge": Lan, "old": OldLan, "switch": Switch}
if Path("/sys/module/8021q").exists():  # Otherwise test_full_networks runs it.
    KINDS["vlan"] = Vlan
V4, V6 = "192.0.2.", "fd00::"


@pytest.fixture(params=[V4, V6], ids=["v4", "v6"])
def prefix(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture(params=KINDS)
def lan(request: pytest.FixtureRequest, prefix: str) -> Iterator[Lan]:
    with ExitStack() as stack:
        yield KINDS[request.param](stack, prefix)


@pytest.mark.parametrize("remote", [PEER, HOST])
@pytest.mark.parametrize("direction", [IN, OUT], ids=["in", "out"])
def test_only_allowed_ports_and_their_replies_pass(lan: Lan, remote: int, direction: str) -> None:
    lan.load(f'{direction}UDP, RANGE="53,80:90"', f"{direction}TCP, RANGE=91")
    caller, callee = (remote, GUEST) if direction == IN else (GUEST, remote)
    for port, size in ((53, 1), (90, 5000)):
        client, server = lan.bind(caller), lan.bind(callee, port)
        check(client, server, passes=True, size=size)
        check(server, client, passes=True, size=size)
    check(lan.bind(caller), lan.bind(callee, 91), passes=False, size=5000)
    check(lan.bind(callee, 80), lan.bind(caller, 80), passes=False)


def test_only_peers_are_let_in_without_a_rule(lan: Lan) -> None:
    for port, (key, passes) in enumerate((("0_2", False), ("0_1", True), ("0_3", False)), 1):
        lan.ports[TAP]["peers"] = key
        lan.load()
        client, server = lan.bind(PEER), lan.bind(GUEST, port)
        check(client, server, passes=passes, size=5000)
        check(server, client, passes=passes)
        check(lan.bind(HOST), server, passes=False)


def test_the_remote_side(lan: Lan) -> None:
    lan.load(
        f"{IN}UDP, RANGE=1, NETWORK_ID=7",
        f"{IN}UDP, RANGE=2, IP={lan.ip(HOST)}, SIZE=9",
        f"{IN}ALL, NETWORK_ID=8",
        f"{OUT}ALL, IP={lan.ip(PEER)}, SIZE=1",
    )
    for remote in (PEER, HOST):
        check(lan.bind(remote), lan.bind(GUEST, 1), passes=remote == PEER)
        check(lan.bind(remote), lan.bind(GUEST, 2), passes=remote == HOST)
        check(lan.bind(GUEST), lan.bind(remote), passes=remote == PEER)


def test_icmp_types_and_ipsec(lan: Lan) -> None:
    name, number, echo = ("ICMPV6", 58, 128) if lan.is_v6 else ("ICMP", 1, 8)
    family = socket.AF_INET6 if lan.is_v6 else socket.AF_INET
    for rule, protocol, passes in (
        (f"{name}, {name}_TYPE={echo}", number, False),
        (f"{name}, {name}_TYPE=0", number, True),
        (name, 50, False),
        ("IPSEC", 50, True),
    ):
        lan.load(f"{IN}UDP", f"{IN}{rule}")
        check(lan.bind(PEER), lan.bind(GUEST), passes=True)
        source, target = (
            it.open(family, socket.SOCK_RAW, protocol) for it in (lan.peer, lan.guest)
        )
        if protocol == socket.IPPROTO_ICMPV6:  # ICMP6_FILTER: receive only type 0
            target.setsockopt(protocol, 1, b"\xfe" + b"\xff" * 31)
        target.bind((lan.ip(GUEST), 0))
        check(source, target, passes=passes, size=16)


def test_an_icmp_error_reaches_the_sender(lan: Lan) -> None:
    lan.load(f"{OUT}UDP")
    client = lan.bind(GUEST)
    client.connect((lan.ip(PEER), 9))
    client.settimeout(PATIENCE[True])
    client.send(b"?")
    with pytest.raises(ConnectionRefusedError):
        client.recv(1)


def test_a_change_cuts_only_what_it_forbids(lan: Lan) -> None:
    lan.load(f'{IN}TCP, RANGE="22,80"')
    tcp = socket.SOCK_STREAM
    kept, cut = (connect(lan.bind(PEER, 0, tcp), lan.bind(GUEST, it, tcp)) for it in (22, 80))
    with kept[1], cut[1]:
        lan.load(f"{IN}TCP, RANGE=22")
        check(kept[1], kept[0], passes=True)
        check(*kept, passes=True)
        check(*cut, passes=False)


def test_a_connection_opens_nothing_for_another_tenant(lan: Lan) -> None:
    twin, neighbour = lan.add(TWIN, 1, GUEST), lan.add("other", 1, PEER)
    neighbour.ip(f"neighbour add {lan.ip(GUEST)} lladdr {mac(GUEST)} dev eth0")
    lan.load(f"{OUT}ALL")
    check(lan.bind(GUEST, 1), lan.bind(PEER, 2), passes=True)
    check(neighbour.bind(lan.ip(PEER), 2), twin.bind(lan.ip(GUEST), 1), passes=False)
    lan.ports[TWIN]["groups"] = ["0"]
    lan.load(f"{OUT}ALL")
    check(twin.bind(lan.ip(GUEST), 3), neighbour.bind(lan.ip(PEER), 4), passes=True)
    check(lan.bind(PEER, 4), lan.bind(GUEST, 3), passes=False)


@pytest.mark.parametrize("prefix", [V4], ids=["v4"])
def test_flooded_frames_pass_the_same_rules(lan: Lan) -> None:
    lan.load(f"{IN}UDP, RANGE=1")
    source, target = lan.wire(lan.peer), lan.wire(lan.guest)
    for address in (EVERYONE, "01:00:5e:00:00:01", mac(99)):
        for port, passes in ((1, True), (2, False)):
            text = f"to {address} {port}".encode()
            packet = datagram(lan.ip(PEER), lan.ip(GUEST), port, text)
            source.send(frame(address, mac(PEER), 0x0800, packet))
            assert receives(target, text, is_expected=passes) == passes
    for rule, passes in (("UDP", False), ("ALL", True)):
        lan.load(f"{IN}{rule}")
        source.send(frame(EVERYONE, mac(PEER), 0x88B5, b"not IP"))
        assert receives(target, b"not IP", is_expected=passes) == passes


@pytest.mark.parametrize("is_filtered", [True, False])
def test_spoofing(lan: Lan, *, is_filtered: bool) -> None:
    lan.load(f"{IN}ALL", f"{OUT}ALL", checks_sources=is_filtered)
    for remote in (PEER, HOST):
        check(lan.bind(ALIAS), lan.bind(remote), passes=True)
        check(lan.bind(STOLEN), lan.bind(remote), passes=not is_filtered)
        check(lan.bind(remote), lan.bind(STOLEN), passes=not is_filtered)
    check(lan.bind(GUEST), lan.bind(HOST, 8472), passes=False)
    lan.guest.ip(f"link set eth0 address {mac(STOLEN)}")
    check(lan.bind(GUEST), lan.bind(PEER), passes=not is_filtered)


@pytest.mark.parametrize("prefix", [V4], ids=["v4"])
def test_a_guest_sends_only_its_own_arp_and_no_other_frames(lan: Lan) -> None:
    def arp(hardware: int, address: str) -> bytes:
        sender = octets(mac(hardware)) + socket.inet_aton(address)
        return struct.pack("!HHBBH10s10x", 1, 0x0800, 6, 4, 1, sender)

    lan.load(f"{OUT}ALL")
    source, target = lan.wire(lan.guest), lan.wire(lan.peer)
    own = datagram(lan.ip(GUEST), lan.ip(PEER), 1, b"own")
    for kind, payload, vlans, passes in (
        (0x0806, arp(GUEST, lan.ip(ALIAS)), (), True),
        (0x0806, arp(GUEST, "0.0.0.0"), (), True),
        (0x8035, arp(GUEST, lan.ip(0)), (), True),
        (0x0806, arp(GUEST, lan.ip(STOLEN)), (), False),
        (0x0806, arp(STOLEN, lan.ip(GUEST)), (), False),
        (0x0800, own, (), True),
        (0x0800, own, (0,), False),
        (0x88B5, b"not IP", (), False),
    ):
        source.send(frame(EVERYONE, mac(GUEST), kind, payload, *vlans))
        assert receives(target, payload, is_expected=passes) == passes, (kind, payload, vlans)


@pytest.mark.parametrize("prefix", [V4], ids=["v4"])
def test_an_untagged_guest_sends_no_tags_even_without_the_ip_filter(lan: Lan) -> None:
    lan.ports[TAP]["is_untagged"] = True
    lan.load(f"{OUT}ALL", checks_sources=False)
    source, target = lan.wire(lan.guest), lan.wire(lan.peer)
    for tags in ("", "81000000", "81000007", "88a80007", "8100000081000007"):
        payload = datagram(lan.ip(GUEST), lan.ip(PEER), 1, f"with {tags}.".encode())
        source.send(octets(EVERYONE + mac(GUEST) + tags + "0800") + payload)
        assert receives(target, payload, is_expected=not tags) == (not tags), tags


@pytest.mark.parametrize("prefix", [V4], ids=["v4"])
def test_no_tag_hides_a_packet_for_the_hosts_vxlan_port(lan: Lan) -> None:
    lan.load(f"{OUT}ALL", checks_sources=False)
    source, tunnel, other = lan.wire(lan.guest), lan.bind(HOST, 8472), lan.bind(HOST, 1)
    host = lan.host.run("ip", "-brief", "link", "show", "br0").split()[2]
    source.send(frame(host, mac(GUEST), 0x0800, datagram(lan.ip(GUEST), lan.ip(HOST), 1, b"x")))
    assert receives(other, b"x", is_expected=True)
    packet = datagram(lan.ip(GUEST), lan.ip(HOST), 8472, b"inner")
    for vlans in ((), (0,), (0, 0), (0, 0, 0)):
        source.send(frame(host, mac(GUEST), 0x0800, packet, *vlans))
        assert not receives(tunnel, b"inner", is_expected=False), vlans


@pytest.mark.parametrize("prefix", [V4], ids=["v4"])
def test_dhcp_needs_no_rule(lan: Lan) -> None:
    client = lan.guest.bind("0.0.0.0", 68)
    server = lan.peer.bind("0.0.0.0", 67)
    client.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
    client.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"eth0")
    client.sendto(b"discover", ("255.255.255.255", 67))
    assert receives(server, b"discover", is_expected=True)
    server.sendto(b"offer", (lan.ip(GUEST), 68))
    assert receives(client, b"offer", is_expected=True)


@pytest.mark.parametrize("prefix", [V6], ids=["v6"])
def test_a_guest_advertises_only_its_own_addresses(lan: Lan) -> None:
    lan.load(f"{OUT}ALL")
    source, target = (it.open(socket.AF_INET6, socket.SOCK_RAW, 58) for it in (lan.guest, lan.peer))
    source.bind((lan.ip(GUEST), 0))
    stolen, own = (socket.inet_pton(socket.AF_INET6, lan.ip(it)) for it in (STOLEN, ALIAS))
    for kind, address in ((134, stolen), (136, stolen), (137, stolen), (136, own)):
        source.sendto(bytes([kind]) + bytes(7) + address, (lan.ip(PEER), 0))
    target.settimeout(PATIENCE[True])
    while not (packet := target.recv(1500)).endswith(own):
        assert stolen not in packet


def with_gateway(lan: Lan, *rules: str, checks_sources: bool = True) -> None:
    """Make the peer the gateway of the guest's network, and load the rules."""
    lan.ports[TAP]["gateway"] = {"mac": mac(PEER), "ips": [lan.ip(PEER)]}
    lan.load(*rules, checks_sources=checks_sources)


def test_the_gateways_dns_and_dhcp_need_no_rule(lan: Lan) -> None:
    with_gateway(lan)
    client, server = lan.bind(GUEST), lan.bind(PEER, 53)
    check(client, server, passes=True)
    check(server, client, passes=True)
    listener = lan.bind(PEER, 53, socket.SOCK_STREAM)
    listener.listen()
    caller = lan.bind(GUEST, 0, socket.SOCK_STREAM)
    caller.settimeout(PATIENCE[True])
    caller.connect((lan.ip(PEER), 53))
    for remote, port in ((PEER, 54), (HOST, 53)):
        check(lan.bind(GUEST), lan.bind(remote, port), passes=False)
    check(lan.bind(STOLEN), server, passes=False)
    if not lan.is_v6:
        renewing, dhcp = lan.bind(GUEST, 68), lan.bind(PEER, 67)
        check(dhcp, renewing, passes=True)
        check(renewing, dhcp, passes=True)


@pytest.mark.parametrize("is_filtered", [True, False])
def test_no_guest_competes_with_its_gateway(lan: Lan, *, is_filtered: bool) -> None:
    with_gateway(lan, f"{OUT}ALL", checks_sources=is_filtered)
    server, client = (547, 546) if lan.is_v6 else (67, 68)
    source = lan.bind(GUEST, server)
    check(source, lan.bind(PEER), passes=True)
    check(source, lan.bind(PEER, client), passes=False)
    if lan.is_v6:
        source, target = (
            it.open(socket.AF_INET6, socket.SOCK_RAW, 58) for it in (lan.guest, lan.peer)
        )
        source.bind((lan.ip(GUEST), 0))
        for kind, passes in ((134, False), (137, False), (128, True)):
            source.sendto(bytes([kind]) + bytes(7) + b"message", (lan.ip(PEER), 0))
            assert receives(target, b"message", is_expected=passes) == passes


@pytest.mark.parametrize("prefix", [V4], ids=["v4"])
def test_what_a_gateway_forwards_meets_the_rules_with_its_real_sender(lan: Lan) -> None:
    with_gateway(lan, f"{IN}UDP, RANGE=80, IP=198.51.100.1, SIZE=1")
    lan.peer.ip(*(f"address add 198.51.100.{it}/32 dev eth0" for it in "12"))
    lan.guest.ip(f"route add default via {lan.ip(PEER)}")
    client, web = lan.peer.bind("198.51.100.1", 67), lan.bind(GUEST, 80)
    check(client, web, passes=True)
    check(web, client, passes=True)
    check(lan.peer.bind("198.51.100.2", 0), web, passes=False)
    check(client, lan.bind(GUEST, 68), passes=False)


@pytest.mark.parametrize("prefix", [V6], ids=["v6"])
@pytest.mark.parametrize(("sender", "passes"), [("fe80::9c1:7", True), ("fe80::ff:fe00:9", False)])
def test_dhcp_works_from_a_random_link_local_address(
    lan: Lan, sender: str, *, passes: bool
) -> None:
    with_gateway(lan)
    lan.guest.ip(f"address add {sender}/64 dev eth0 nodad")
    lan.peer.ip("address add fe80::ff:fe00:2222/64 dev eth0 nodad")
    client, server = (
        it.open(socket.AF_INET6, socket.SOCK_DGRAM, 0) for it in (lan.guest, lan.peer)
    )
    for each, address in ((client, (sender, 546)), (server, ("::", 547))):
        each.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"eth0")
        each.bind(address)
    index = lan.peer.call(lambda: socket.if_nametoindex("eth0"))
    group = socket.inet_pton(socket.AF_INET6, "ff02::1:2") + struct.pack("I", index)
    server.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, group)
    client.sendto(b"solicit", ("ff02::1:2", 547))
    assert receives(server, b"solicit", is_expected=passes) == passes
    server.sendto(b"advertise", (sender, 546))
    assert receives(client, b"advertise", is_expected=passes) == passes
