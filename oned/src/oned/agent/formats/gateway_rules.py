"""Renders the nftables rules of a gateway's namespace: its NAT, its forwards and its filters.

IPv6 is translated like IPv4, because no router outside knows a tenant's prefix.

Each translated connection has the *mark* of the rule that translated it. When a rule ends, its
connections are dropped, and ``conntrack`` can find them.

The script must load with every version from ``protocol.oldest.NFTABLES``.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable, Iterator, Sequence
from ipaddress import ip_address
from typing import NamedTuple

from oned.agent.formats import gateway_layout as layout
from oned.agent.protocol.gateways import INSIDE, OUTSIDE, Forward, Gateway

_FAMILIES = {4: "ip", 6: "ip6"}
_LINK_LOCAL = {4: "169.254.0.0/16", 6: "fe80::/10"}
"""These hold the metadata services of clouds, and addresses of hosts that no list names."""
_VRRP_PRIORITY = "@nh,176,8"
_SIDES = f'{{ "{INSIDE}", "{OUTSIDE}" }}'
_CONTROL = f'"{layout.control_link("*")}"'
_DIRECTIONS = {"inbound": ("prerouting", "iifname"), "outbound": ("postrouting", "oifname")}
_RATE_MAX_KB = 2**23
"""The kernel's arithmetic overflows at twice this. No gateway is as fast."""
_BURST_KB = 128, 2**21
"""The least, which an offloaded segment must fit into, and the most."""

_FILTERS = f"""
chain input {{
    type filter hook input priority 0; policy drop
    iifname "lo" accept
    iifname {_CONTROL} ip protocol vrrp accept
    iifname {_CONTROL} drop
    ct state established,related accept
    icmp type echo-request accept
    meta l4proto ipv6-icmp accept
    iifname "{INSIDE}" udp dport {{ 53, 67, 547 }} accept
    iifname "{INSIDE}" tcp dport 53 accept
}}
chain output {{
    type filter hook output priority 0
    oifname != {_SIDES} accept
    ip saddr {{ 0.0.0.0, {", ".join((*layout.CONTROL_ADDRESSES, layout.ACTIVE_ADDRESS))} }} drop
    ip6 saddr :: drop comment "a standby's frame would draw the shared MAC address to its host"
    ct direction reply accept
    meta l4proto {{ tcp, udp }} th dport 53 goto unless_protected
    oifname "{OUTSIDE}" meta l4proto != {{ icmp, ipv6-icmp }} drop
}}
chain unless_protected {{
    ip daddr @protected4 drop
    ip6 daddr @protected6 drop
    accept
}}
"""


class _Translation(NamedTuple):
    """A rule of NAT: what it matches, and its statement."""

    match: str
    statement: str

    @property
    def mark(self) -> int:
        """A number other than 0 that is the same for as long as the rule is."""
        return zlib.crc32(" ".join(self).encode()) or 1

    def __str__(self) -> str:
        return f"{self.match} ct mark set {self.mark:#x} {self.statement}"


def render(gateway: Gateway, protected: Sequence[str], former_peer: int | None = None) -> str:
    """Return a script that replaces all rules of the namespace in one transaction.

    The gateway has passed ``layout.check``, and ``protected`` is from ``layout.networks``.
    ``former_peer`` is the host that its peer has replaced.
    """
    destination = ["type nat hook prerouting priority -100", *map(str, _inbound(gateway))]
    source = [
        "type nat hook postrouting priority 100",
        *(f'oifname "{OUTSIDE}" {it}' for it in _outbound(gateway)),
        # Without this, a guest would answer its neighbour directly, from the wrong address.
        *(f"ct status dnat {it.match} {it.statement}" for it in _sources(gateway)),
    ]
    inet = [
        *_protected(protected),
        _FILTERS,
        *_limits(gateway),
        _block("chain forward", _forwarding(gateway)),
        _block("chain destination", destination),
        _block("chain source", source),
    ]
    return (
        "flush ruleset\n"
        + _block("table inet gateway", inet)
        + _block("table ip control", _second_path(gateway))
        + _block("table netdev control", _from_peer(gateway, former_peer))
    )


def marks(gateway: Gateway) -> list[int]:
    """Return the marks of the connections that a gateway's rules allow, sorted."""
    return sorted({it.mark for it in (*_inbound(gateway), *_outbound(gateway))})


def _protected(networks: Sequence[str]) -> Iterator[str]:
    """Yield a set of the protected networks for each IP version."""
    for version in _FAMILIES:
        listed = [_LINK_LOCAL[version], *(it for it in networks if _version(it) == version)]
        declaration = f"type ipv{version}_addr; flags interval; auto-merge"
        yield _block(f"set protected{version}", [declaration, f"elements = {_set(listed)}"])


def _limits(gateway: Gateway) -> Iterator[str]:
    """Yield a chain for each limited direction of the outside, which drops the excess.

    The kernel allows a second's worth of bytes at once, and the burst on top.
    """
    limits = gateway["outside"].get("limits", {}) if gateway["outside"] else {}
    for direction, (hook, interface) in _DIRECTIONS.items():
        if rates := limits.get(direction):
            rate = min(rates["average"], _RATE_MAX_KB)
            burst = min(max(rates.get("burst", 0), _BURST_KB[0]), _BURST_KB[1])
            limit = f"limit rate over {rate:d} kbytes/second burst {burst:d} kbytes"
            lines = f"type filter hook {hook} priority 0", f'{interface} "{OUTSIDE}" {limit} drop'
            yield _block(f"chain limit_{direction}", lines)


def _forwarding(gateway: Gateway) -> Iterator[str]:
    """Yield the lines of the chain that lets only translated connections through."""
    yield "type filter hook forward priority 0; policy drop"
    yield "ct state invalid,untracked drop"
    yield f"ct mark != {_set(map(hex, (0, *marks(gateway))))} drop"
    yield "tcp flags & (syn | rst) == syn tcp option maxseg size set rt mtu"
    yield "ct direction reply accept"
    yield "ct state related accept"
    for version, subnets, _ in _translated_subnets(gateway):
        guests = f"{_FAMILIES[version]} saddr {subnets}"
        others = f"{_FAMILIES[version]} saddr != {subnets}"
        yield f'iifname "{OUTSIDE}" {others} oifname "{INSIDE}" ct status dnat accept'
        yield f'iifname "{INSIDE}" {guests} oifname "{INSIDE}" ct status dnat accept'
        yield f'iifname "{INSIDE}" {guests} oifname "{OUTSIDE}" goto unless_protected'


def _translated_subnets(gateway: Gateway) -> Iterator[tuple[int, str, str]]:
    """Yield each IP version of both sides, with the inside's subnets and their public address."""
    if outside := gateway["outside"]:
        for version in _FAMILIES:
            subnets = layout.subnets(gateway["inside"], version)
            if subnets and (public := layout.addresses(outside, version)):
                yield version, _set(subnets), public[0]


def _inbound(gateway: Gateway) -> Iterator[_Translation]:
    """Yield the rules of the forwards. Those for ports come before those for whole addresses."""
    for it in sorted(gateway["forwards"], key=lambda it: it["protocol"] == "all"):
        family = _FAMILIES[_version(it["address"])]
        match = f"{family} daddr {ip_address(it['address'])}"
        if it["protocol"] == "all":
            yield _Translation(match, f"dnat {family} to {ip_address(it['target'])}")
        else:
            ports, to = _shift(it, "dport", it["first"], it["target"], it["target_port"])
            yield _Translation(f"{match} {ports}", f"dnat {family} to {to}")


def _outbound(gateway: Gateway) -> Iterator[_Translation]:
    """Yield the rules for what guests send.

    The reverse of each forward comes first. A host that takes over knows no connections, so this
    continues one whose next packet is the guest's.
    """
    for it in gateway["forwards"]:
        if it["protocol"] != "all":
            family = _FAMILIES[_version(it["address"])]
            ports, to = _shift(it, "sport", it["target_port"], it["address"], it["first"])
            if it["protocol"] == "tcp":
                ports += " tcp flags & ack == ack"
            match = f"{family} saddr {ip_address(it['target'])} {ports}"
            yield _Translation(match, f"snat {family} to {to}")
    yield from _sources(gateway)


def _sources(gateway: Gateway) -> Iterator[_Translation]:
    """Yield the rules that give guests their public address: their own, or else the gateway's."""
    for it in gateway["forwards"]:
        if it["protocol"] == "all":
            family = _FAMILIES[_version(it["address"])]
            match = f"{family} saddr {ip_address(it['target'])}"
            yield _Translation(match, f"snat {family} to {ip_address(it['address'])}")
    for version, subnets, public in _translated_subnets(gateway):
        family = _FAMILIES[version]
        yield _Translation(f"{family} saddr {subnets}", f"snat {family} to {public}")


def _shift(forward: Forward, field: str, start: int, address: str, to: int) -> tuple[str, str]:
    """Return the match for a forward's ports from ``start``, and their translation to ``to``."""
    count = forward["last"] - forward["first"] + 1
    selector = f"{forward['protocol']} {field}"
    match = f"{selector} {start:d}" + (f"-{start + count - 1:d}" if count > 1 else "")
    if start == to:
        return match, str(ip_address(address))
    host = f"[{ip_address(address)}]" if ":" in address else ip_address(address)
    if count == 1:
        return match, f"{host}:{to:d}"
    pairs = _set(f"{start + step:d} : {to + step:d}" for step in range(count))
    return match, f"{host} : {selector} map {pairs}"


def _second_path(gateway: Gateway) -> Iterator[str]:
    """Yield the chains that carry VRRP over the outside too. keepalived uses only one interface."""
    own, peer = layout.control_addresses(gateway)
    inside, outside = map(layout.control_link, (INSIDE, OUTSIDE))
    sending, receiving = ([f"type filter hook {it} priority -10"] for it in ("output", "input"))
    if gateway["peer"] is None:
        sending.append("ip protocol vrrp drop")
    elif gateway["outside"]:
        sending.append(f'oifname "{inside}" ip protocol vrrp dup to {peer} device "{outside}"')
        receiving.append(f'iifname "{outside}" ip protocol vrrp dup to {own} device "{inside}"')
    yield _block("chain sending", sending)
    yield _block("chain receiving", receiving)


def _from_peer(gateway: Gateway, former_peer: int | None) -> Iterator[str]:
    """Yield a chain for each control link that admits only the peer, and answers to questions.

    The former peer may still say farewell: in a planned move, this host can learn of it first.
    """
    for side in layout.sides(gateway):
        hook = f'type filter hook ingress device "{layout.control_link(side)}" priority 0'
        own = layout.control_mac(gateway, gateway["host"], side)
        lines = [f"{hook}; policy drop", f"ether daddr {own} arp operation reply accept"]
        if (peer := gateway["peer"]) is not None:
            lines.append(f"ether saddr {layout.control_mac(gateway, peer, side)} accept")
        if former_peer is not None:
            mac = layout.control_mac(gateway, former_peer, side)
            lines.append(f"ether saddr {mac} ip protocol vrrp {_VRRP_PRIORITY} 0 accept")
        yield _block(f"chain {side}", lines)


def _version(address: str) -> int:
    return 6 if ":" in address else 4


def _set(elements: Iterable[str]) -> str:
    return f"{{ {', '.join(elements)} }}"


def _block(head: str, lines: Iterable[str]) -> str:
    return "\n".join((f"{head} {{", *lines, "}\n"))
