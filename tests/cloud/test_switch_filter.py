"""What only the filter of Open vSwitch has to do. ``test_packet_filter`` has the rest."""

from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from lab.hostlab import packages
from oned.agent.errors import Failed
from oned.agent.protocol.links import CLOSED_VLAN, switch_port
from tests.cloud.filtered_lans import (
    ALIAS,
    EVERYONE,
    GUEST,
    IN,
    OUT,
    PEER,
    STOLEN,
    TAP,
    TWIN,
    Switch,
    check,
    datagram,
    frame,
    mac,
    receives,
)

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(bool(packages.unsupported()), reason="needs what the host lab needs"),
]


@pytest.fixture
def lan() -> Iterator[Switch]:
    with ExitStack() as stack:
        yield Switch(stack, "192.0.2.")


def flows(lan: Switch, *match: str) -> set[str]:
    """Table 254 is the switch's own."""
    return {it for it in lan.ofctl("dump-flows", *match).splitlines() if "table=254" not in it}


def unfilter(lan: Switch) -> None:
    del lan.ports[TAP]
    lan.load()
    lan.vsctl(f"set Port {TAP} tag=10 trunks=[] vlan_mode=access")
    lan.settle()


def test_a_restart_cuts_off_only_filtered_guests_until_their_rules_are_back(lan: Switch) -> None:
    twin, other = lan.add(TWIN, 1, GUEST), lan.add("other", 0, 9)
    rules = f"{IN}UDP, RANGE=1", f"{OUT}ALL"
    lan.load(*rules)
    check(lan.bind(PEER), lan.bind(GUEST, 1), passes=True)
    lan.restart()
    check(lan.bind(PEER), other.bind(lan.ip(9)), passes=True)
    guest, peer, second = map(lan.wire, (lan.guest, lan.peer, twin))
    for source, target in ((guest, peer), (peer, guest), (guest, second)):
        text = f"to {target.fileno()}".encode()
        for vlans in ((), (10,), (CLOSED_VLAN,)):
            source.send(frame(EVERYONE, mac(99), 0x88B5, text, *vlans))
        assert not receives(target, text, is_expected=False)
    lan.load(*rules)
    check(lan.bind(PEER), lan.bind(GUEST, 1), passes=True)
    check(lan.bind(PEER), lan.bind(GUEST, 2), passes=False)


def test_lost_flows_open_nothing_and_come_back(lan: Switch) -> None:
    lan.load(f"{IN}UDP, RANGE=1")
    check(lan.bind(PEER), lan.bind(GUEST, 1), passes=True)
    whole = flows(lan)
    for table in (241, 245, 247):
        lan.ofctl("del-flows", f"table={table}")
        lan.settle()
        check(lan.bind(PEER), lan.bind(GUEST, 2), passes=False)
        lan.load(f"{IN}UDP, RANGE=1")
        assert flows(lan) == whole


def test_a_running_guest_keeps_the_flows_of_others_but_not_opennebulas(lan: Switch) -> None:
    unfilter(lan)
    own, peer = (lan.vsctl(f"get Interface {it} ofport") for it in (TAP, "peer"))
    note = "priority=100,actions=note:00.00.00.01.00.00,resubmit(,10)"
    for flow in (
        *(f"in_port={own},priority=200,udp,udp_dst=25,actions=drop", "table=230,arp,actions=drop"),
        *(f"in_port={peer},{note}", f"table=10,in_port={peer},actions=normal"),
    ):
        lan.ofctl("add-flow", flow)
    others = flows(lan, "cookie=0/-1")
    for flow in (
        *(f"in_port={own},{note}", f"table=10,in_port={own},actions=resubmit(,20)"),
        f"table=20,priority=40000,in_port={own},ip,actions=drop",
        f"table=20,priority=45000,in_port={own},ip,nw_src={lan.ip(GUEST)},actions=normal",
        f"table=20,priority=100,in_port={own},actions=normal",
    ):
        lan.ofctl("add-flow", flow)
    lan.load()
    check(lan.bind(GUEST), lan.bind(PEER), passes=True)
    check(lan.bind(ALIAS), lan.bind(PEER), passes=False)

    lan.ports[TAP] = lan.port(0)
    lan.load(f"{OUT}ALL")
    assert flows(lan, "cookie=0/-1") == others
    check(lan.bind(ALIAS), lan.bind(PEER), passes=True)
    check(lan.bind(STOLEN), lan.bind(PEER), passes=False)
    check(lan.bind(GUEST), lan.bind(PEER, 25), passes=False)

    del lan.ports[TWIN]
    unfilter(lan)
    assert flows(lan) == others
    assert lan.vsctl("list-ports br0").split() == [TAP, "peer"]
    check(lan.bind(STOLEN), lan.bind(PEER), passes=True)
    check(lan.bind(GUEST), lan.bind(PEER, 25), passes=False)


def test_a_guest_stays_as_it_is_if_its_flows_cannot_be_loaded(lan: Switch) -> None:
    unfilter(lan)
    lan.vsctl("set Bridge br0 protocols=OpenFlow10")
    lan.ports[TAP] = lan.port(0)
    with pytest.raises(Failed, match="Cannot load the firewall rules of br0"):
        lan.load()
    check(lan.bind(GUEST), lan.bind(PEER), passes=True)


def test_the_next_guest_inherits_no_connection(lan: Switch) -> None:
    lan.load(f"{OUT}ALL")
    client, server = lan.bind(GUEST), lan.bind(PEER)
    check(client, server, passes=True)
    lan.load()
    check(server, client, passes=True)
    number = lan.vsctl(f"get Interface {TAP} ofport")
    unfilter(lan)
    lan.ports[TAP] = lan.port(0)
    lan.load()
    assert lan.vsctl(f"get Interface {TAP} ofport") == number
    check(server, client, passes=False)


@pytest.mark.parametrize(
    ("columns", "peer_columns"),
    [
        ("tag=[] trunks=7 vlan_mode=trunk", "tag=7"),
        ("tag=10 cvlans=7 vlan_mode=dot1q-tunnel", "tag=10 cvlans=7 vlan_mode=dot1q-tunnel"),
    ],
    ids=["trunk", "qinq"],
)
def test_a_guests_own_vlans_are_filtered(lan: Switch, columns: str, peer_columns: str) -> None:
    lan.vsctl("set Open_vSwitch . other_config:vlan-limit=2")
    lan.vsctl(f"set Port {switch_port(TAP)} {columns} -- set Port peer {peer_columns}")
    lan.ports[TAP]["has_vlans"] = True
    lan.load(f"{OUT}UDP, RANGE=1", f"{IN}UDP, RANGE=3")
    guest, peer = lan.wire(lan.guest), lan.wire(lan.peer)
    for sender, port, vlan, passes in (
        (GUEST, 1, 7, True),
        (GUEST, 2, 7, False),
        (GUEST, 1, 8, False),
        (STOLEN, 1, 7, False),
    ):
        packet = datagram(lan.ip(sender), lan.ip(PEER), port, text := b"outbound")
        guest.send(frame(mac(PEER), mac(GUEST), 0x0800, packet, vlan))
        assert receives(peer, text, is_expected=passes) == passes, (sender, port, vlan)
    for port, passes in ((3, True), (4, False)):
        packet = datagram(lan.ip(PEER), lan.ip(GUEST), port, text := b"inbound")
        peer.send(frame(mac(GUEST), mac(PEER), 0x0800, packet, *[7] * ("cvlans" in columns)))
        assert receives(guest, text, is_expected=passes) == passes


def test_a_port_without_vlans_passes_only_untagged_frames(lan: Switch) -> None:
    """The peer is a trunk, as an uplink is. The switch would strip a priority tag (VLAN 0)."""
    lan.vsctl(f"set Port {switch_port(TAP)} tag=[] trunks=[0] vlan_mode=trunk")
    lan.vsctl("set Port peer tag=[] trunks=[] vlan_mode=trunk")
    lan.ports[TAP]["is_untagged"] = True
    lan.load(f"{OUT}ALL", f"{IN}ALL", checks_sources=False)
    wires = {GUEST: lan.wire(lan.guest), PEER: lan.wire(lan.peer)}
    for sender, receiver, vlans in (
        (GUEST, PEER, ()),
        (GUEST, PEER, (7,)),
        (GUEST, PEER, (0, 7)),
        (PEER, GUEST, ()),
        (PEER, GUEST, (7,)),
    ):
        text = f"from {sender} in {vlans}".encode()
        packet = datagram(lan.ip(sender), lan.ip(receiver), 1, text)
        wires[sender].send(frame(mac(receiver), mac(sender), 0x0800, packet, *vlans))
        assert receives(wires[receiver], text, is_expected=not vlans) == (not vlans), text


def test_a_broadcast_reaches_each_of_many_guests_that_allows_it(lan: Switch) -> None:
    """The kernel can put off only ten actions for a packet."""
    taps = {number: f"one-{number}-0" for number in range(10, 26)}
    wires = {number: lan.wire(lan.add(tap, 0, number)) for number, tap in taps.items()}
    for number, tap in taps.items():
        lan.ports[tap] = lan.port(0) | {"groups": ["1"] * (number != 12)}
    lan.load(f"{OUT}ALL", f"{IN}UDP")
    source = lan.wire(lan.guest)
    for text in (b"first, before the datapath knows it", b"second"):
        packet = datagram(lan.ip(GUEST), "255.255.255.255", 1, text)
        source.send(frame(EVERYONE, mac(GUEST), 0x0800, packet))
        for number, wire in wires.items():
            assert receives(wire, text, is_expected=number != 12) == (number != 12), number


def test_a_spanning_tree_leaves_the_patch_ports_alone(lan: Switch) -> None:
    edges = (f"-- set Port {it} other_config:rstp-enable=false" for it in (TAP, "peer"))
    lan.vsctl(f"set Bridge br0 rstp_enable=true {' '.join(edges)}")
    lan.load(f"{OUT}ALL")
    check(lan.bind(GUEST), lan.bind(PEER), passes=True)
