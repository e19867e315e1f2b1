"""Renders a host's rule set (its security groups and anti-spoofing filters) for nftables.

The bridge table decides, and finds a tap's rules with one hash lookup. Not every kernel has
conntrack in that family, so the inet table tracks connections through br_netfilter and marks their
replies. Without br_netfilter, replies are lost but nothing is opened.

Packets in a connection's original direction always go through the rules. A change therefore cuts
exactly the connections that it no longer allows.

The script must load with every version from ``protocol.oldest.NFTABLES``.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from ipaddress import ip_address
from socket import AF_INET6, inet_pton

from oned.agent.errors import Failed
from oned.agent.protocol.rulesets import Port, Rule, Ruleset

TABLES = ("bridge onezone", "inet onezone")
REMOVE = "".join(f"add table {table}\ndelete table {table}\n" for table in TABLES)

_REPLY, _SWITCHED = 0x1000_0000, 0x2000_0000
"""Bits of the packet mark. Packets that the host routes stay in conntrack zone 0, for its NAT."""
_UNMARK = f"meta mark set meta mark & {0xFFFF_FFFF ^ _REPLY ^ _SWITCHED:#x}"

_FAMILIES = {4: "ip", 6: "ip6"}
_PROTOCOLS = {
    # IP versions, protocol number, and the field that a rule's spans match
    "ALL": ((4, 6), 0, ""),
    "TCP": ((4, 6), 6, "tcp dport"),
    "UDP": ((4, 6), 17, "udp dport"),
    "ICMP": ((4,), 1, "icmp type"),
    "ICMPV6": ((6,), 58, "icmpv6 type"),
    "IPSEC": ((4, 6), 50, ""),
}
_ND_TARGET = "@th,64,128"
"""The address in a neighbour advertisement. Before 1.0.3, nft cannot concatenate a raw payload."""
_NEIGHBOURS = "nd-neighbor-solicit, nd-neighbor-advert"
_REPORTS = "mld-listener-report, mld2-listener-report"
_TAGS = "{ 0x8100, 0x88a8 }"
"""The types of VLAN tags. ``ether type`` sees the outer tag, and ``meta protocol`` the next one."""
_RANDOM = "ip6 saddr fe80::/64 ip6 saddr & ::ff:ff00:0 != ::ff:fe00:0"
"""A link-local sender that is not derived from a MAC address, and so is no other NIC's own."""
_RANDOM_TARGET = "@th,64,64 0xfe80000000000000 @th,152,16 != 0xfffe"
_TO_GATEWAY = "iifname . ether daddr @gateway_macs"

_BRIDGE_CHAINS = f"""
chain check_mac {{
    iifname . ether saddr != @macs drop
    ether type arp iifname . arp saddr ether != @macs drop
}}
chain check_target {{
    iifname vmap @nd_targets
    drop
}}
chain check_ip {{
    ether type ip iifname . ip saddr @ipv4 return
    ether type ip ip saddr 0.0.0.0 ip daddr 255.255.255.255 udp sport 68 udp dport 67 return
    ether type arp iifname . arp saddr ip @ipv4 return
    ether type arp arp operation request arp saddr ip 0.0.0.0 return
    ether type 0x8035 return comment "RARP, with which QEMU announces a migrated guest"
    ether type != ip6 drop
    icmpv6 type {{ nd-router-advert, nd-redirect }} drop
    iifname @served {_RANDOM} ip6 daddr ff02::1:2 udp sport 546 udp dport 547 return
    iifname @served {_RANDOM} icmpv6 type {{ nd-router-solicit, {_REPORTS} }} return
    {_TO_GATEWAY} {_RANDOM} icmpv6 type nd-neighbor-solicit return
    {_TO_GATEWAY} {_RANDOM} icmpv6 type nd-neighbor-advert {_RANDOM_TARGET} return
    icmpv6 type nd-neighbor-advert jump check_target
    iifname . ip6 saddr @ipv6 return
    ip6 saddr :: icmpv6 type {{ nd-router-solicit, nd-neighbor-solicit, {_REPORTS} }} return
    drop
}}
chain always_in {{
    meta mark & {_REPLY:#x} != 0 accept
    ether type arp accept
    icmpv6 type {{ {_NEIGHBOURS}, nd-router-advert, nd-redirect, mld-listener-query }} accept
    ether type ip udp sport 67 udp dport 68 jump check_offer
    ether type ip udp sport 67 udp dport 68 accept
    ip6 daddr fe80::/64 udp sport 547 udp dport 546 accept
}}
chain always_out {{
    meta mark & {_REPLY:#x} != 0 accept
    ether type {{ arp, 0x8035 }} accept
    ip6 hoplimit 255 icmpv6 type {{ {_NEIGHBOURS}, nd-router-solicit }} accept
    ip6 hoplimit 1 icmpv6 type {{ {_REPORTS} }} accept
    ip daddr 255.255.255.255 udp sport 68 udp dport 67 accept
    ip6 daddr ff02::1:2 udp sport 546 udp dport 547 accept
}}
chain served_out {{
    udp dport {{ 68, 546 }} drop
    icmpv6 type {{ nd-router-advert, nd-redirect }} drop
    iifname . ether daddr != @gateway_macs return
    ether type ip iifname . ip daddr @gateway_ipv4 udp dport {{ 53, 67 }} accept
    ether type ip iifname . ip daddr @gateway_ipv4 tcp dport 53 accept
    ether type ip6 iifname . ip6 daddr @gateway_ipv6 udp dport 53 accept
    ether type ip6 iifname . ip6 daddr @gateway_ipv6 tcp dport 53 accept
}}
chain check_offer {{
    oifname . ether saddr != @gateway_macs return
    ether type ip oifname . ip saddr != @gateway_ipv4 drop comment "forwarded from outside"
}}
chain arrival {{
    type filter hook prerouting priority -200
    iifname @untagged ether type {_TAGS} drop
    iifname @mac_checked jump check_mac
    iifname @ip_checked jump check_ip
    {_UNMARK}
    meta pkttype other meta mark set meta mark | {_SWITCHED:#x}
}}
chain from_guest {{
    type filter hook forward priority -201
    iifname @served jump served_out
    iifname vmap @taps_out
}}
chain to_guest {{
    type filter hook forward priority -200
    oifname vmap @taps_in
}}
chain to_host {{
    type filter hook input priority -200
    iifname "one-*" udp dport {{ 4789, 8472 }} drop comment "no way into other tenants' VXLANs"
    iifname "one-*" meta protocol {_TAGS} drop comment "a second tag would hide that port"
    iifname @served jump served_out
    iifname vmap @taps_out
}}
chain from_host {{
    type filter hook output priority -200
    ip frag-off & 0x1fff != 0 accept comment "the first fragment decides"
    ether type ip6 frag frag-off != 0 accept
    oifname vmap @taps_in
}}
chain departure {{
    type filter hook postrouting priority 200
    {_UNMARK}
}}
"""

_INET_CHAINS = f"""
chain mark_replies {{
    {_UNMARK}
    ct direction reply meta mark set meta mark | {_REPLY:#x}
    ct state related meta mark set meta mark | {_REPLY:#x}
}}
chain choose_zone {{
    type filter hook prerouting priority -300
    meta mark & {_SWITCHED:#x} != 0 ct zone set iifname map @zones
}}
chain arrival {{
    type filter hook prerouting priority -140
    iifname @bridges jump mark_replies
}}
chain from_host {{
    type filter hook postrouting priority -140
    oifname @bridges jump mark_replies
}}
"""


def render(ruleset: Ruleset, zones: Mapping[str, int]) -> str:
    """Return an nft script that replaces the agent's bridge and inet tables in one transaction.

    ``zones`` has the conntrack zone of each bridge.
    """
    ports = {_quoted(tap): port for tap, port in sorted(ruleset["ports"].items())}
    bridge = [*_sources(ports), *_gateways(ports), *_networks(ruleset), *_peers(ruleset)]
    for way in ("in", "out"):
        bridge += _direction(ruleset, ports, way)
    pairs = (f"{_quoted(name)} : {zone:d}" for name, zone in zones.items())
    inet = [
        _collection("map zones", "typeof iifname : ct zone", pairs),
        _collection("set bridges", "type ifname", map(_quoted, zones)),
    ]
    return (
        REMOVE
        + _block(f"table {TABLES[0]}", [*bridge, _BRIDGE_CHAINS])
        + _block(f"table {TABLES[1]}", [*inet, _INET_CHAINS])
    )


def sample() -> Ruleset:
    """Return a rule set with a gateway, both spoofing filters, and each kind of rule."""
    ranges = {4: ["192.0.2.1", "192.0.2.9"], 6: ["2001:db8::1", "2001:db8::9"]}
    rules = [
        Rule(is_inbound=is_inbound, protocol=name, spans=spans, addresses=bounds, network=network)
        for name, (versions, _, field) in _PROTOCOLS.items()
        for is_inbound in (True, False)
        for spans in ([], [[0, 0], [3, 4]] if field else [])
        for bounds, network in (([], ""), ([], "0"), *((ranges[it], "") for it in versions))
    ]
    ips = [first for first, _ in ranges.values()]
    port = Port(bridge="trial", groups=["0"], macs=["02:00:c0:00:02:01"], ips=ips, peers="0_0")
    port["gateway"] = {"mac": "02:00:c0:00:02:09", "ips": [last for _, last in ranges.values()]}
    return Ruleset(
        ports={"trial-0": port},
        groups={"0": rules},
        networks={"0": [*ranges.values()]},
        peers={"0_0": port["macs"]},
    )


def trial(ruleset: Ruleset) -> str:
    """Return the script of a rule set for ``nft -c``, which needs no real conntrack zones."""
    return render(ruleset, {port["bridge"]: 1 for port in ruleset["ports"].values()})


def _sources(ports: Mapping[str, Port]) -> Iterator[str]:
    """Yield the anti-spoofing sets: the taps to check, and their allowed source MACs and IPs."""
    yield _collection(
        "set mac_checked", "type ifname", (tap for tap in ports if ports[tap]["macs"])
    )
    yield _collection("set ip_checked", "type ifname", (tap for tap in ports if ports[tap]["ips"]))
    untagged = (tap for tap in ports if ports[tap].get("is_untagged"))
    yield _collection("set untagged", "type ifname", untagged)
    macs = (f"{tap} . {_word(mac)}" for tap, port in ports.items() for mac in port["macs"])
    yield _collection("set macs", "type ifname . ether_addr", macs)
    ips = [(tap, ip_address(_word(ip))) for tap, port in ports.items() for ip in port["ips"]]
    for version in _FAMILIES:
        pairs = (f"{tap} . {ip.exploded}" for tap, ip in ips if ip.version == version)
        yield _collection(f"set ipv{version}", f"type ifname . ipv{version}_addr", pairs)
    yield from _targets((tap, int(ip)) for tap, ip in ips if _FAMILIES[ip.version] == "ip6")


def _gateways(ports: Mapping[str, Port]) -> Iterator[str]:
    """Yield the sets of the taps whose network has a gateway, and of that gateway's addresses."""
    served = {tap: port["gateway"] for tap, port in ports.items() if "gateway" in port}
    yield _collection("set served", "type ifname", served)
    macs = (f"{tap} . {_word(gateway['mac'])}" for tap, gateway in served.items())
    yield _collection("set gateway_macs", "type ifname . ether_addr", macs)
    ips = [(tap, ip) for tap, gateway in served.items() for ip in gateway["ips"]]
    for version in _FAMILIES:
        pairs = (f"{tap} . {_exploded(ip)}" for tap, ip in ips if _version(ip) == version)
        yield _collection(f"set gateway_ipv{version}", f"type ifname . ipv{version}_addr", pairs)


def _targets(addresses: Iterable[tuple[str, int]]) -> Iterator[str]:
    """Yield a chain for each tap with the IPv6 addresses that it may advertise, and their map."""
    matches: dict[str, list[str]] = {}
    for tap, address in addresses:
        matches.setdefault(tap, []).append(f"{_ND_TARGET} {address:#x} return")
    for number, lines in enumerate(matches.values()):
        yield _block(f"chain targets_{number}", [*lines, "drop"])
    taps = (f"{tap} : goto targets_{number}" for number, tap in enumerate(matches))
    yield _collection("map nd_targets", "type ifname : verdict", taps)


def _networks(ruleset: Ruleset) -> Iterator[str]:
    """Yield an IPv4 and an IPv6 set with the address ranges of each virtual network."""
    for oid, ranges in sorted(ruleset["networks"].items()):
        for version in _FAMILIES:
            yield _collection(
                f"set network_{int(oid)}_v{version}",
                f"type ipv{version}_addr; flags interval; auto-merge",
                (_addresses(it) for it in ranges if _version(it[0]) == version),
            )


def _peers(ruleset: Ruleset) -> Iterator[str]:
    """Yield a set with the MAC addresses of each group of peers."""
    for key, macs in sorted(ruleset.get("peers", {}).items()):
        yield _collection(f"set peers_{_word(key)}", "type ether_addr", map(_word, macs))


def _direction(ruleset: Ruleset, ports: Mapping[str, Port], way: str) -> Iterator[str]:
    """Yield the chains for one direction ("in" or "out"), and the map from taps to chains.

    There is a chain for each security group, and for each combination of groups and peers.
    """
    for oid, rules in sorted(ruleset["groups"].items()):
        directed = [rule for rule in rules if rule["is_inbound"] == (way == "in")]
        yield _block(
            f"chain group_{int(oid)}_{way}", (line for rule in directed for line in _rule(rule))
        )
    combinations = {
        tap: (tuple(port["groups"]), port.get("peers", "") if way == "in" else "")
        for tap, port in ports.items()
    }
    names = {it: f"nic_{n}_{way}" for n, it in enumerate(sorted(set(combinations.values())))}
    for (groups, peers), name in names.items():
        lines = [f"ether saddr @peers_{_word(peers)} accept"] if peers else []
        lines += (f"jump group_{int(oid)}_{way}" for oid in groups)
        yield _block(f"chain {name}", [f"jump always_{way}", *lines, "drop"])
    taps = (f"{tap} : goto {names[it]}" for tap, it in combinations.items())
    yield _collection(f"map taps_{way}", "type ifname : verdict", taps)


def _rule(rule: Rule) -> Iterator[str]:
    """Yield the nft ``accept`` statements for one rule of a security group."""
    versions, number, field = _PROTOCOLS[rule["protocol"]]
    side = "saddr" if rule["is_inbound"] else "daddr"
    remotes = [""]
    if rule["network"]:
        oid = int(rule["network"])
        remotes = [f"{_FAMILIES[it]} {side} @network_{oid}_v{it}" for it in versions]
    elif bounds := rule["addresses"]:
        remotes = [f"{_FAMILIES[_version(bounds[0])]} {side} {_addresses(bounds)}"]
    matches = [f"{field} {_interval(f'{first:d}', f'{last:d}')}" for first, last in rule["spans"]]
    for match in matches or [f"meta l4proto {number}" if number else ""]:
        yield from (f"{remote} {match} accept" for remote in remotes)


def _addresses(bounds: list[str]) -> str:
    """Format a first and a last IP address as an nft interval."""
    return _interval(*map(_exploded, bounds))


def _version(address: str) -> int:
    """Return the IP version of an address: 4 or 6."""
    return 6 if ":" in address else 4


def _exploded(address: str) -> str:
    """Return an IPv6 address with all its zeros written out, or an IPv4 address unchanged.

    ``ipaddress`` would take seconds for a large rule set, during which the agent answers no ping.
    """
    return inet_pton(AF_INET6, address).hex(":", 2) if ":" in _word(address) else address


def _interval(first: str, last: str) -> str:
    """Return ``first-last``, or only ``first`` if both are equal."""
    return first if first == last else f"{first}-{last}"


def _collection(head: str, declaration: str, elements: Iterable[str]) -> str:
    """Render an nft set or map, such as ``set macs``, with its type declaration and elements."""
    listed = ",\n".join(elements)
    return _block(head, [declaration, f"elements = {{ {listed} }}" if listed else ""])


def _block(head: str, lines: Iterable[str]) -> str:
    """Render ``head``, followed by ``lines`` in braces."""
    return "\n".join((f"{head} {{", *lines, "}\n"))


def _quoted(name: str) -> str:
    """Put an interface name in double quotes. Raise ``Failed`` if it has unsafe characters."""
    return f'"{_word(name)}"'


def _word(text: str) -> str:
    """Return ``text`` unchanged, or raise ``Failed`` if it is not safe to put into an nft
    script.
    """
    if not re.fullmatch(r"[\w.:-]+", text, re.ASCII):
        raise Failed(f"{text!r} is not an interface name or an address")
    return text
