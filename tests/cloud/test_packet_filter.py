"""What rules do to real packets, between network namespaces that stand for a host and guests."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from lab.hostlab import packages
from lab.hostlab.stations import Station, arrives, connect
from oned.agent.formats import nftables
from oned.agent.protocol.rulesets import Port, Ruleset
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.secgroups import rules

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(bool(packages.unsupported()), reason="needs what the host lab needs"),
]

GUEST, PEER, HOST, ALIAS, STOLEN = 1, 2, 3, 4, 5
IN, OUT = "RULE_TYPE=INBOUND, PROTOCOL=", "RULE_TYPE=OUTBOUND, PROTOCOL="
PATIENCE = {True: 10, False: 0.15}
"""Seconds to wait for a packet, by whether it is expected."""


def mac(number: int) -> str:
    return f"02:00:00:00:00:0{number}"


def check(source: socket.socket, target: socket.socket, *, passes: bool, size: int = 1) -> None:
    assert arrives(source, target, PATIENCE[passes], size) == passes


class Lan:
    """A bridge with a filtered guest and an unfiltered peer, in one IP version."""

    def __init__(self, stack: ExitStack, prefix: str) -> None:
        self.stack, self.prefix, self.is_v6 = stack, prefix, ":" in prefix
        self.host = Station(stack)
        self.host.run("sysctl", "-q", "net.ipv6.conf.default.accept_dad=0")
        self.host.ip(*(f"link add br{it} up type bridge mcast_snooping 0" for it in "01"))
        self.host.ip(f"address add {prefix}{HOST}/24 dev br0")
        self.load()  # before the taps exist
        self.guest = self.add("one-1-0", "br0", GUEST, ALIAS, STOLEN)
        self.peer = self.add("peer", "br0", PEER)

    def add(self, tap: str, bridge: str, *numbers: int) -> Station:
        station = Station(self.stack)
        station.plug(self.host.pid, tap, mac(numbers[0]), *(f"{self.ip(it)}/24" for it in numbers))
        self.host.ip(f"link set {tap} master {bridge} up", f"link show {tap}")
        station.ip("link show eth0")  # The kernel then notices the carrier at once.
        return station

    def ip(self, number: int) -> str:
        return f"{self.prefix}{number}"

    def bind(self, number: int, port: int = 0, kind: int = socket.SOCK_DGRAM) -> socket.socket:
        station = {PEER: self.peer, HOST: self.host}.get(number, self.guest)
        return station.bind(self.ip(number), port, kind)

    def load(self, *items: str, checks_sources: bool = True) -> None:
        """Each rule becomes a group of its own."""
        groups = {
            str(oid): rules.read_all(TemplateArgument.parse(f"RULE=[{text}]").accept())
            for oid, text in enumerate(items)
        }
        port = Port(bridge="br0", groups=list(groups), macs=[], ips=[])
        if checks_sources:
            port.update({"macs": [mac(GUEST)], "ips": [self.ip(GUEST), self.ip(ALIAS)]})
        ports = {"one-1-0": port, "one-2-0": Port(bridge="br1", groups=[], macs=[], ips=[])}
        networks = {"7": [[self.ip(PEER)] * 2, [self.ip(0), self.ip(PEER)]], "8": []}
        ruleset = Ruleset(ports=ports, groups=groups, networks=networks)
        self.host.run("nft", "-f", "-", stdin=nftables.render(ruleset, {"br0": 1, "br1": 2}))


@pytest.fixture(params=["192.0.2.", "fd00::"])
def lan(request: pytest.FixtureRequest) -> Iterator[Lan]:
    with ExitStack() as stack:
        yield Lan(stack, request.param)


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


def test_a_connection_opens_nothing_on_another_bridge(lan: Lan) -> None:
    twin, neighbour = lan.add("one-2-0", "br1", GUEST), lan.add("other", "br1", PEER)
    neighbour.ip(f"neighbour add {lan.ip(GUEST)} lladdr {mac(GUEST)} dev eth0")
    lan.load(f"{OUT}ALL")
    check(lan.bind(GUEST, 1), lan.bind(PEER, 2), passes=True)
    check(neighbour.bind(lan.ip(PEER), 2), twin.bind(lan.ip(GUEST), 1), passes=False)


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


@pytest.mark.parametrize("lan", ["fd00::"], indirect=True)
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
