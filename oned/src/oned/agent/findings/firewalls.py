"""Judges the host's own firewall, which with br_netfilter also sees the packets of guests."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from shlex import quote

from oned.agent.facets.health import Firewall
from oned.agent.formats.nft_listing import Packet, Table, dropping
from oned.agent.protocol.links import Uplink

_FIREWALLD = "inet firewalld"
_CHANGE = "sudo firewall-cmd --permanent"
_RELOAD = "sudo firewall-cmd --reload"
_ZONE = '--zone "$(sudo firewall-cmd --get-zone-of-interface {} 2>/dev/null)"'
"""An interface without a zone gives an empty name, which means the default zone."""
_NO_RPFILTER = (
    "sudo sed -i -e '$a IPv6_rpfilter=no' -e '/^IPv6_rpfilter=/d' /etc/firewalld/firewalld.conf"
)
_LOAD = (
    "sudo modprobe br_netfilter"
    " && sudo sysctl net.bridge.bridge-nf-call-iptables=1 net.bridge.bridge-nf-call-ip6tables=1"
)
_BY_HAND = (
    "Make it accept bridged packets. With iptables and ip6tables, the rule is"
    " `-I FORWARD -m physdev --physdev-is-bridged -j ACCEPT`"
)
_VXLAN_PORT = 8472
_GENERATED = "onebr"
"""The beginning of the names that the zone gives to bridges."""


def without_br_netfilter(tables: Mapping[str, Table], bridges: Iterable[str]) -> str:
    """Say how to load it. It applies to all bridges, so the firewall has to be opened first."""
    need = "Security groups need br_netfilter"
    bridges = [*bridges, f"{_GENERATED}0"]
    names = _dropping_bridged(tables, (4, 6), bridges)
    if not names:
        return f"{need}. Run on the host: {_LOAD}"
    danger = f"{need}, with which {_named(names)} would cut off guests"
    if names == [_FIREWALLD]:
        return f"{danger}. Run on the host: {_open_firewalld(tables, bridges)} && {_LOAD}"
    return f"{danger}. {_BY_HAND}. Then check the host again"


def bridge(firewall: Firewall, name: str) -> list[str]:
    """Judge the way between two ports of a Linux bridge."""
    names = _dropping_bridged(firewall.tables, firewall.bridged_versions, [name])
    if not names:
        return []
    fault = f"with br_netfilter, {_named(names)} drops the packets of guests"
    if names == [_FIREWALLD]:
        return [f"{fault}. Run on the host: {_open_firewalld(firewall.tables, [name])}"]
    return [f"{fault}. {_BY_HAND}"]


def vxlan(firewall: Firewall, uplink: Uplink) -> list[str]:
    """Judge the way from other hosts to a VXLAN device."""
    phydev = uplink["phydev"]
    options = uplink["options"]
    given = dict(zip(options, options[1:])).get("dstport", "")
    port = (int(given) if given.isdecimal() else 0) or _VXLAN_PORT
    names = list(dropping(firewall.tables, Packet(4, phydev, udp_port=port), "input"))
    if not names:
        return []
    fault = f"{_named(names)} drops VXLAN. Let the other hosts, and no guest, reach UDP port {port}"
    if names != [_FIREWALLD]:
        return [fault]
    add = f"{_CHANGE} {_ZONE.format(quote(phydev))} --add"
    fault += '. These commands open it to all sources: "Add a host" shows how to limit them'
    return [f"{fault}. Run on the host: {add}-port {port}/udp && {add}-protocol igmp && {_RELOAD}"]


def _dropping_bridged(
    tables: Mapping[str, Table], versions: Iterable[int], bridges: list[str]
) -> list[str]:
    packets = [Packet(version, it, it) for version in versions for it in bridges]
    hooks = ("prerouting", "forward")
    return sorted({name for it in packets for hook in hooks for name in dropping(tables, it, hook)})


def _open_firewalld(tables: Mapping[str, Table], bridges: list[str]) -> str:
    """A zone forwards only between the interfaces that it lists. Each keeps its zone.

    A policy would not do: firewalld 2 applies none between two interfaces without a zone.
    """
    closed = {
        f"{_GENERATED}+" if it.startswith(_GENERATED) else quote(it)
        for it in bridges
        if any(dropping(tables, Packet(4, it, it), "forward"))
    }
    add = f"{_CHANGE} {_ZONE.format('$b')} --add"
    loop = f"for b in {' '.join(sorted(closed))}; do {add}-interface $b && {add}-forward || exit"
    return " && ".join([f"({loop}; done)"] * bool(closed) + [_NO_RPFILTER, _RELOAD])


def _named(names: list[str]) -> str:
    return "firewalld" if names == [_FIREWALLD] else f"the firewall (table {', '.join(names)})"
