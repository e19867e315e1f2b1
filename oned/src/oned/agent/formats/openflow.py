"""Renders security groups and anti-spoofing filters as flows for one Open vSwitch bridge.

The flows allow the same traffic as the rules that ``nftables`` renders for Linux bridges.

The switch's NORMAL action outputs without consulting any table, so it must never see a filtered
tap. A pair of patch ports takes the tap's place, and the flows connect the tap to that pair:

    guest ── tap ── these flows ── <tap>+vm ── <tap>+net ── NORMAL, and the flows of others

Tags, learning and flooding thus stay the switch's work, and every frame passes the rules. Each tap
has a number: it is its OpenFlow port and its conntrack zone, and the next one is ``<tap>+vm``.
A packet that no flow passes on is dropped.

A ``_Flow`` is a tuple of table, priority, match and actions. An *IP service* is an IP protocol with
a port or ICMP type.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from ipaddress import IPv4Address, IPv6Address, ip_address
from itertools import count, groupby

from oned.agent.errors import Failed
from oned.agent.protocol.links import CLOSED_VLAN
from oned.agent.protocol.rulesets import Port, PortGateway, Rule, Ruleset

_TRACK, _MACS, _ARP_MACS, _CLAIMS, _SOURCES = range(240, 245)
_STATE, _SERVICES, _RULES, _VERDICT, _DELIVER = range(245, 250)

_NUMBER, _WAY, _EXIT, _GROUP, _SERVICE, _ALLOWED = (f"reg{it}" for it in range(6))
"""Registers. A service is a protocol number and, in the low 16 bits, a port or an ICMP type."""
_OUT, _IN = 1, 2
"""The directions. A connection's mark has the bit of each one in which a rule has allowed it."""

_FIRST_PEERS = 1 << 31
"""Each set of peers acts as one more security group, with a number that no real one has."""

_ZONE = f"zone={_NUMBER}[0..15]"
_FAMILIES = ("ip", "ipv6")
_PROTOCOLS = {
    # families, protocol number, and the fields of a packet and of its connection that spans match
    "TCP": (_FAMILIES, 6, "tcp_dst[]", "ct_tp_dst[]"),
    "UDP": (_FAMILIES, 17, "udp_dst[]", "ct_tp_dst[]"),
    "ICMP": (("ip",), 1, "icmp_type[]", "ct_tp_src[0..7]"),
    "ICMPV6": (("ipv6",), 58, "icmpv6_type[]", "ct_tp_src[0..7]"),
    "IPSEC": (_FAMILIES, 50, "", ""),
}
_QUERY = 130
_REPORTS = (131, 143)
_ROUTER_SOLICIT, _ROUTER_ADVERT, _SOLICIT, _ADVERT, _REDIRECT = range(133, 138)
_DISCOVER = "udp,nw_dst=255.255.255.255,udp_src=68,udp_dst=67"
_OFFER = "udp,udp_src=67,udp_dst=68"
_SOLICIT_SERVER = "udp6,ipv6_dst=ff02::1:2,udp_src=546,udp_dst=547"
_LINK_LOCAL = "fe80::/64"
_DERIVED = "fe80::ff:fe00:0/ffff:ffff:ffff:ffff:0:ff:ff00:0"
"""The link-local addresses that are derived from MAC addresses."""
_VXLAN_PORTS = (4789, 8472)
_GROUP_MACS = "01:00:00:00:00:00/01:00:00:00:00:00"

_Flow = tuple[int, int, str, str]
"""Table, priority, match and actions."""


def render(ruleset: Ruleset, numbers: Mapping[str, int], host_macs: Iterable[str]) -> list[str]:
    """Return all flows that filter the taps in ``numbers``, as lines for ``ovs-ofctl``.

    ``numbers`` maps each tap's name to its number. ``host_macs`` are the addresses at which the
    host itself listens on its switches. Flows with the same table, priority and match are merged.
    """
    ports = {number: ruleset["ports"][tap] for tap, number in sorted(numbers.items())}
    if not ports:
        return []
    flows = [*_pipeline(), *_sources(), *_always(), *_services(), *_tunnels(sorted(host_macs))]
    keys = sorted({port["peers"] for port in ports.values() if "peers" in port})
    peers = dict(zip(keys, count(_FIRST_PEERS)))
    for key, group in peers.items():
        flows += _peers(group, ruleset["peers"][key])
    for number, port in ports.items():
        flows += _port(number, port, [peers[port["peers"]]] if "peers" in port else [])
    conjunctions = count(1)
    for oid in sorted({oid for port in ports.values() for oid in port["groups"]}):
        flows += _group(ruleset, oid, conjunctions)
    merged: dict[str, dict[str, None]] = {}
    for table, priority, match, actions in flows:
        merged.setdefault(f"table={table},priority={priority},{match}", {})[actions] = None
    return [f"{head},actions={','.join(actions)}" for head, actions in merged.items()]


def _to(table: int) -> str:
    """Return the action that continues in ``table``."""
    return f"resubmit(,{table})"


def _set(register: str, value: int) -> str:
    """Return the action that sets a register to ``value``."""
    return f"set_field:{value:d}->{register}"


def _icmp6(*types: int, also: str = "") -> list[str]:
    """Return a match for each ICMPv6 type, with the conditions in ``also`` appended."""
    return [f"icmp6,icmpv6_type={it}{also}" for it in types]


def _pipeline() -> Iterator[_Flow]:
    """Yield the flows that track connections, and deliver allowed packets and their replies.

    They are the same for all ports. One more flow drops the frames of ``CLOSED_VLAN``. Tracking
    comes first, so that all checks see the reassembled packet and not its fragments.
    """
    yield 0, 65534, f"dl_vlan={CLOSED_VLAN}", "drop"
    yield from ((_TRACK, 1, family, f"ct({_ZONE},table={_MACS})") for family in _FAMILIES)
    yield _TRACK, 0, "", _to(_MACS)
    yield _MACS, 2, f"{_WAY}={_IN}", _to(_STATE)
    yield _STATE, 3, "ct_state=+trk+rel-inv", _to(_DELIVER)
    for way, opposite in ((_OUT, _IN), (_IN, _OUT)):
        reply = f"ct_state=+trk+rpl-rel-inv,ct_mark={opposite}/{opposite}"
        yield _STATE, 3, f"{_WAY}={way},{reply}", _to(_DELIVER)
        first = f"{_ALLOWED}=1,{_WAY}={way},ct_state=+trk-rpl-inv,ct_mark=0/{way}"
        commit = f"ct(commit,{_ZONE},exec(set_field:{way}/{way}->ct_mark)),{_to(_DELIVER)}"
        yield from ((_VERDICT, 1, f"{family},{first}", commit) for family in _FAMILIES)
    yield _VERDICT, 0, f"{_ALLOWED}=1", _to(_DELIVER)
    yield _DELIVER, 0, "", f"output:{_EXIT}[0..15]"


def _sources() -> Iterator[_Flow]:
    """Yield the anti-spoofing flows that are the same for all ports."""
    yield _ARP_MACS, 1, "arp", "drop"
    yield _ARP_MACS, 0, "", _to(_CLAIMS)
    yield from ((_CLAIMS, 1, it, "drop") for it in _icmp6(_ROUTER_ADVERT, _ADVERT, _REDIRECT))
    yield _CLAIMS, 0, "", _to(_SOURCES)
    unaddressed = _icmp6(_ROUTER_SOLICIT, _SOLICIT, *_REPORTS, also=",ipv6_src=::")
    for match in (f"{_DISCOVER},nw_src=0.0.0.0", "arp,arp_op=1,arp_spa=0.0.0.0", *unaddressed):
        yield _SOURCES, 0, match, _to(_STATE)
    yield _SOURCES, 0, "rarp", _to(_STATE)  # QEMU announces a migrated guest with it.


def _always() -> Iterator[_Flow]:
    """Yield the flows that allow ARP, DHCP, neighbour discovery and MLD in every security group."""
    inbound = [
        *("arp", _OFFER, "udp6,ipv6_dst=fe80::/64,udp_src=547,udp_dst=546"),
        *_icmp6(_SOLICIT, _ADVERT, _ROUTER_ADVERT, _REDIRECT, _QUERY),
    ]
    outbound = [
        *("arp", "rarp", _DISCOVER, _SOLICIT_SERVER),
        *_icmp6(_SOLICIT, _ADVERT, _ROUTER_SOLICIT, also=",nw_ttl=255"),
        *_icmp6(*_REPORTS, also=",nw_ttl=1"),
    ]
    for way, matches in ((_IN, inbound), (_OUT, outbound)):
        for match in matches:
            yield _STATE, 2, f"{_WAY}={way},{match}", f"{_set(_ALLOWED, 1)},{_to(_VERDICT)}"


def _services() -> Iterator[_Flow]:
    """Yield the flows that put a packet's protocol and port or ICMP type in the service register.

    The userspace datapath tracks fragments together, but then passes each on separately. So the
    first fragment is matched by the port of its tracked connection, and later ones are allowed.
    """
    for family in _FAMILIES:
        yield _SERVICES, 0, f"{family},ip_frag=later,ct_state=+trk-inv", _set(_ALLOWED, 1)
    for families, number, packet_field, tracked in _PROTOCOLS.values():
        unfragmented = f"ip_frag=no,nw_proto={number}"
        fragment = f"ip_frag=first,ct_state=+trk-inv,ct_nw_proto={number}"
        bits = "0..7" if "icmp" in packet_field else "0..15"
        for match, field in ((unfragmented, packet_field), (fragment, tracked)):
            actions = _set(_SERVICE, number << 16)
            if packet_field:
                actions += f",move:{field}->{_SERVICE}[{bits}]"
            yield from ((_SERVICES, 0, f"{it},{match}", actions) for it in families)


def _tunnels(host_macs: list[str]) -> Iterator[_Flow]:
    """Yield the flows that drop VXLAN packets from guests to the host.

    Otherwise a guest could reach other tenants' VXLANs. Multicast and broadcast destinations are
    covered too, because the host accepts those frames. So are frames with a second VLAN tag, behind
    which the switch sees no port, while the host removes any number of priority tags.
    """
    for mac in (*map(_mac, host_macs), _GROUP_MACS) if host_macs else ():
        outer = "vlan_tci=0x1000/0x1fff," if mac == _GROUP_MACS else ""  # Trunks may use QinQ.
        matches = [f"{udp},udp_dst={it}" for udp in ("udp", "udp6") for it in _VXLAN_PORTS]
        for match in (*matches, *(f"{outer}dl_type={it}" for it in ("0x8100", "0x88a8"))):
            yield _STATE, 4, f"{_WAY}={_OUT},dl_dst={mac},{match}", "drop"


def _port(number: int, port: Port, peers: list[int]) -> Iterator[_Flow]:
    """Yield one tap's flows: its entry points, security groups and allowed source addresses.

    ``peers`` has the number of its set of peers, if it lets any in.
    """
    for way, entry, leaves_by in ((_OUT, number, number + 1), (_IN, number + 1, number)):
        registers = f"{_set(_NUMBER, number)},{_set(_WAY, way)},{_set(_EXIT, leaves_by)}"
        yield 0, 65535, f"in_port={entry}", f"{registers},{_to(_TRACK)}"
    port_match = f"{_NUMBER}={number}"
    oids = [*map(int, port["groups"]), *peers]
    groups = (f"{_set(_GROUP, oid)},{_to(_RULES)}" for oid in oids)
    yield _STATE, 1, port_match, ",".join((_to(_SERVICES), *groups, _to(_VERDICT)))

    for mac in map(_mac, port["macs"]):
        yield _MACS, 1, f"{port_match},dl_src={mac}", _to(_ARP_MACS)
        yield _ARP_MACS, 2, f"{port_match},arp,arp_sha={mac}", _to(_CLAIMS)
    if not port["macs"]:
        yield _MACS, 1, port_match, _to(_CLAIMS)

    if not port["ips"]:
        yield _CLAIMS, 5, port_match, _to(_STATE)
        if port.get("is_untagged"):
            yield _CLAIMS, 6, f"{port_match},vlan_tci=0x1000/0x1000", "drop"
    elif not port.get("has_vlans"):
        yield _CLAIMS, 5, f"{port_match},vlan_tci=0x1000/0x1000", "drop"
    for ip in map(ip_address, port["ips"]):
        if isinstance(ip, IPv4Address):
            yield _SOURCES, 3, f"{port_match},ip,nw_src={ip}", _to(_STATE)
            yield _SOURCES, 3, f"{port_match},arp,arp_spa={ip}", _to(_STATE)
        else:
            yield _SOURCES, 3, f"{port_match},ipv6,ipv6_src={ip}", _to(_STATE)
            yield (
                _CLAIMS,
                4,
                f"{port_match},icmp6,icmpv6_type={_ADVERT},nd_target={ip}",
                _to(_SOURCES),
            )
    if "gateway" in port:
        yield from _gateway(port_match, port["gateway"])


def _gateway(port_match: str, gateway: PortGateway) -> Iterator[_Flow]:
    """Yield the flows that let a tap use its gateway's DHCP and DNS, and offer neither itself."""
    allow = f"{_set(_ALLOWED, 1)},{_to(_VERDICT)}"
    mac = _mac(gateway["mac"])
    sent, offered = (
        f"{port_match},{_WAY}={_OUT}",
        f"{port_match},{_WAY}={_IN},dl_src={mac},{_OFFER}",
    )
    for match in ("udp,udp_dst=68", "udp6,udp_dst=546", *_icmp6(_ROUTER_ADVERT, _REDIRECT)):
        yield _STATE, 4, f"{sent},{match}", "drop"
    yield _STATE, 4, offered, "drop"  # It was forwarded from outside.
    for ip in map(ip_address, gateway["ips"]):
        if isinstance(ip, IPv4Address):
            yield _STATE, 5, f"{offered},nw_src={ip}", allow
            target, services = (
                f"nw_dst={ip}",
                ["udp,udp_dst=53", "tcp,tcp_dst=53", "udp,udp_dst=67"],
            )
        else:
            target, services = f"ipv6_dst={ip}", ["udp6,udp_dst=53", "tcp6,tcp_dst=53"]
        yield from ((_STATE, 2, f"{sent},dl_dst={mac},{it},{target}", allow) for it in services)

    # A link-local address that is not derived from a MAC address is no other NIC's own.
    advert = f"{port_match},dl_dst={mac},icmp6,icmpv6_type={_ADVERT}"
    yield _CLAIMS, 3, f"{advert},nd_target={_DERIVED}", "drop"
    yield _CLAIMS, 2, f"{advert},ipv6_src={_LINK_LOCAL},nd_target={_LINK_LOCAL}", _to(_SOURCES)
    yield _SOURCES, 2, f"{port_match},ipv6,ipv6_src={_DERIVED}", "drop"
    neighbours = _icmp6(_SOLICIT, _ADVERT, also=f",dl_dst={mac}")
    for match in (_SOLICIT_SERVER, *_icmp6(_ROUTER_SOLICIT, *_REPORTS), *neighbours):
        yield _SOURCES, 1, f"{port_match},{match},ipv6_src={_LINK_LOCAL}", _to(_STATE)


def _peers(group: int, macs: list[str]) -> Iterator[_Flow]:
    """Yield the flows that let in everything from these MAC addresses, as the group ``group``."""
    numbers = sorted({int(_mac(it).replace(":", ""), 16) for it in macs})
    for _, pairs in groupby(enumerate(numbers), lambda pair: pair[1] - pair[0]):
        run = [number for _, number in pairs]
        for start, free in _blocks(run[0], run[-1]):
            source = "/".join(it.to_bytes(6, "big").hex(":") for it in (start, 2**48 - 2**free))
            yield _RULES, 1, f"{_GROUP}={group},{_WAY}={_IN},dl_src={source}", _set(_ALLOWED, 1)


def _group(ruleset: Ruleset, oid: str, conjunctions: Iterator[int]) -> Iterator[_Flow]:
    """Yield the flows for the rules of security group ``oid``.

    Rules that restrict both services and addresses become conjunctive matches, whose IDs are taken
    from ``conjunctions``. These need a flow for each service and each address prefix, not for each
    pair.
    """
    by_remote: dict[tuple[bool, str, tuple[str, ...]], list[Rule]] = {}
    for rule in ruleset["groups"][oid]:
        key = rule["is_inbound"], rule["network"], tuple(rule["addresses"])
        by_remote.setdefault(key, []).append(rule)
    allow = _set(_ALLOWED, 1)
    for (is_inbound, network, bounds), rules in by_remote.items():
        group_match = f"{_GROUP}={int(oid)},{_WAY}={_IN if is_inbound else _OUT}"
        services = [match for rule in rules for match in _service_matches(rule)]
        explicit = [list(bounds)] if bounds else []
        ranges = ruleset["networks"][network] if network else explicit
        remotes = [
            remote for span in ranges for remote in _remotes(span, "src" if is_inbound else "dst")
        ]
        if not network and not bounds:
            yield from ((_RULES, 1, f"{group_match},{service}", allow) for service in services)
        elif "" in services:
            yield from ((_RULES, 1, f"{group_match},{remote}", allow) for remote in remotes)
        else:
            yield _RULES, 0, f"conj_id={(number := next(conjunctions))}", allow
            for clause, matches in enumerate((services, remotes), 1):
                for match in matches:
                    yield _RULES, 0, f"{group_match},{match}", f"conjunction({number},{clause}/2)"


def _service_matches(rule: Rule) -> Iterator[str]:
    """Yield the matches for a rule's protocol and ports or ICMP types; "" if it allows all."""
    if rule["protocol"] == "ALL":
        yield ""
        return
    base = _PROTOCOLS[rule["protocol"]][1] << 16
    for first, last in rule["spans"] or [[0, 0xFFFF]]:
        for start, free in _blocks(base | first, base | last):
            yield f"{_SERVICE}={start:#x}/{0xFFFF_FFFF >> free << free:#x}"


def _remotes(bounds: list[str], side: str) -> Iterator[str]:
    """Yield CIDR matches that cover the IP range ``bounds``, given as its first and last address.

    ``side`` selects the packet's address to match: "src" or "dst".
    """
    first, last = map(ip_address, bounds)
    for start, free in _blocks(int(first), int(last)):
        if isinstance(first, IPv4Address):
            yield f"ip,nw_{side}={IPv4Address(start)}/{32 - free}"
        else:
            yield f"ipv6,ipv6_{side}={IPv6Address(start)}/{128 - free}"


def _blocks(first: int, last: int) -> Iterator[tuple[int, int]]:
    """Split the integers from ``first`` to ``last``, inclusive, into blocks that a bit mask can
    match.

    Yield ``(start, bits)`` for each aligned block of ``2**bits`` numbers.
    """
    while first <= last:
        size = 1 << (last - first + 1).bit_length() - 1
        size = min(size, first & -first or size)
        yield first, size.bit_length() - 1
        first += size


def _mac(text: str) -> str:
    """Return a MAC address in lower case, or raise ``Failed`` if it is not valid."""
    if not re.fullmatch(r"[0-9a-f]{2}(:[0-9a-f]{2}){5}", text.lower()):
        raise Failed(f"{text!r} is not a MAC address")
    return text.lower()
