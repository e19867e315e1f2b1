"""Sets up the interfaces and the kernel's settings in a gateway's namespace."""

from __future__ import annotations

import ctypes
import fcntl
import socket
import struct
from collections.abc import Iterator

from oned.agent.formats import gateway_layout as layout
from oned.agent.linux.keeper.namespace import Namespace, ip, set_kernel
from oned.agent.protocol.gateways import INSIDE, Gateway, port

_EVERY_INTERFACE = {
    # A new namespace inherits the host's values.
    "ipv4/conf/{}/rp_filter": 0,
    "ipv4/conf/{}/arp_ignore": 1,
    "ipv4/conf/{}/arp_announce": 2,
    "ipv4/conf/{}/arp_filter": 0,
    "ipv4/conf/{}/arp_notify": 0,
    "ipv4/conf/{}/proxy_arp": 0,
    "ipv4/conf/{}/accept_redirects": 0,
    "ipv4/conf/{}/send_redirects": 0,
    "ipv4/conf/{}/accept_source_route": 0,
    "ipv4/conf/{}/promote_secondaries": 1,
    "ipv4/conf/{}/forwarding": 1,
    "ipv6/conf/{}/addr_gen_mode": 1,  # no link-local address, which a standby must not have
    "ipv6/conf/{}/disable_ipv6": 0,
    "ipv6/conf/{}/accept_dad": 0,
    "ipv6/conf/{}/accept_ra": 0,
    "ipv6/conf/{}/forwarding": 1,
}
_TAKEOVER = {
    # Connections that began on the other host continue here.
    "netfilter/nf_conntrack_tcp_loose": 1,
    "netfilter/nf_conntrack_tcp_be_liberal": 1,
}
_USERSPACE_SWITCH = "ovs-netdev"
"""The interface that a host has if Open vSwitch uses its userspace datapath."""
_SIOCETHTOOL, _ETHTOOL_STXCSUM = 0x8946, 0x17


def create(namespace: Namespace, gateway: Gateway) -> None:
    """Create the namespace, take the ports' ends into it, and add the control links. All are down.

    What exists already stays as it is.
    """
    namespace.create()
    has_userspace_switch = any(name == _USERSPACE_SWITCH for _, name in socket.if_nameindex())
    with namespace.entered():
        present = {name for _, name in socket.if_nameindex()}
        for scope in ("all", "default"):
            set_kernel({name.format(scope): value for name, value in _EVERY_INTERFACE.items()})
    for name, side in layout.sides(gateway).items():
        if name not in present:
            own_end = port(gateway["id"], name)
            set_kernel({f"ipv6/conf/{own_end}/disable_ipv6": 1})
            settings = f"netns {namespace.name} name {name} address {side['mac']}"
            ip([f"link set dev {layout.loose_end(own_end)} {settings}"])
    with namespace.entered():
        ip(
            f"link add name {layout.control_link(side)} link {side}"
            f" address {layout.control_mac(gateway, gateway['host'], side)} type macvlan"
            for side in layout.sides(gateway)
            if layout.control_link(side) not in present
        )
        for control in map(layout.control_link, layout.sides(gateway)):
            set_kernel({f"ipv6/conf/{control}/disable_ipv6": 1})
        for name, side in layout.sides(gateway).items():
            if has_userspace_switch and "tags" in side:
                _compute_checksums(name)


def _compute_checksums(interface: str) -> None:
    """Turn an interface's offloading of checksums off, since a userspace switch adds none."""
    setting = (ctypes.c_uint32 * 2)(_ETHTOOL_STXCSUM, 0)
    request = struct.pack("16sP16x", interface.encode(), ctypes.addressof(setting))
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as control:
        fcntl.ioctl(control, _SIOCETHTOOL, request)


def commands(gateway: Gateway) -> Iterator[str]:
    """Yield the commands of ``ip`` that set the MTUs, bring all links up, and name the peer."""
    own, other = layout.control_addresses(gateway)
    yield "link set dev lo up"
    for name, side in layout.sides(gateway).items():
        control = layout.control_link(name)
        yield f"link set dev {name} mtu {side['mtu']:d} up"
        yield f"link set dev {control} up"
        yield f"address replace {own}/32 dev {control}"
        if name == INSIDE:  # nftables copies each message to the outside.
            yield f"route replace {other} dev {control}"
        if (peer := gateway["peer"]) is not None:
            mac = layout.control_mac(gateway, peer, name)
            yield f"neigh replace {other} lladdr {mac} dev {control} nud permanent"


def bring_up(gateway: Gateway) -> None:
    """Run ``commands`` in the thread's namespace, whose rules must be loaded already."""
    set_kernel(_TAKEOVER)
    ip(commands(gateway))


def withdraw(gateway: Gateway) -> None:
    """Remove the addresses that a killed keepalived has left in the thread's namespace."""
    sides = (f"address flush dev {side}" for side in layout.sides(gateway))
    ip([*sides, f"address flush dev lo label {layout.ACTIVE_LABEL}"])
