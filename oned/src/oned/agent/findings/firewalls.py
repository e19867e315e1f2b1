"""Checks whether the host's own firewall drops the traffic of guests, and says how to fix that.

With the kernel module br_netfilter, the firewall also filters bridged packets.
"""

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
"""The option that selects an interface's firewalld zone, or the default zone if it has none."""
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
    """Return the message that br_netfilter is needed, with the steps to take.

    The module applies to all bridges, so a firewall that would then drop packets has to be opened
    first.
    """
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
    """Return a list with one message if the firewall drops a Linux bridge's packets, else []."""
    names = _dropping_bridged(firewall.tables, firewall.bridged_versions, [name])
    if not names:
        return []
    fault = f"with br_netfilter, {_named(names)} drops the packets of guests"
    if names == [_FIREWALLD]:
        return [f"{fault}. Run on the host: {_open_firewalld(firewall.tables, [name])}"]
    return [f"{fault}. {_BY_HAND}"]


def vxlan(firewall: Firewall, uplink: Uplink) -> list[str]:
    """Return a list with one message if the firewall drops incoming VXLAN packets, else []."""
    phydev = uplink["phydev"]
    options = uplink["options"]
    dstport = dict(zip(options, options[1:])).get("dstport", "")
    port = (int(dstport) if dstport.isdecimal() else 0) or _VXLAN_PORT
    names = list(dropping(firewall.tables, Packet(4, phydev, udp_port=port), "input"))
    if not names:
        return []
    fault = f"{_named(names)} drops VXLAN. Let the other hosts, and no guest, reach UDP port {port}"
    if names != [_FIREWALLD]:
        return [fault]
    add = f"{_CHANGE} {_ZONE.format(quote(phydev))} --add"
    fault += (
        ". These commands open it to all sources:"
        " 'onezone manual open-host-ports' shows how to limit them"
    )
    return [f"{fault}. Run on the host: {add}-port {port}/udp && {add}-protocol igmp && {_RELOAD}"]


def _dropping_bridged(
    tables: Mapping[str, Table], versions: Iterable[int], bridges: list[str]
) -> list[str]:
    """Return the names of the tables that drop packets of these IP versions on these bridges."""
    packets = [Packet(version, name, name) for version in versions for name in bridges]
    hooks = ("prerouting", "forward")
    return sorted(
        {name for packet in packets for hook in hooks for name in dropping(tables, packet, hook)}
    )


def _open_firewalld(tables: Mapping[str, Table], bridges: list[str]) -> str:
    """Return a shell command that makes firewalld pass the packets of these bridges.

    A firewalld zone forwards only between the interfaces that it lists, so each blocked bridge is
    added to its current zone. A policy would not do: firewalld 2 applies none between two
    interfaces without a zone.
    """
    closed = {
        f"{_GENERATED}+" if name.startswith(_GENERATED) else quote(name)
        for name in bridges
        if any(dropping(tables, Packet(4, name, name), "forward"))
    }
    add = f"{_CHANGE} {_ZONE.format('$b')} --add"
    loop = f"for b in {' '.join(sorted(closed))}; do {add}-interface $b && {add}-forward || exit"
    commands = [f"({loop}; done)"] if closed else []
    return " && ".join([*commands, _NO_RPFILTER, _RELOAD])


def _named(names: list[str]) -> str:
    """Return "firewalld" if its table is the only one in ``names``, or else "the firewall (table
    ...)".
    """
    return "firewalld" if names == [_FIREWALLD] else f"the firewall (table {', '.join(names)})"
