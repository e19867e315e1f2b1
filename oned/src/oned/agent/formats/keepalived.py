"""Renders the configuration with which keepalived gives a gateway's addresses to one of its hosts.

The VRRP messages name only ``ACTIVE_ADDRESS``, so the two hosts agree even while one of them has
an older generation.
"""

from __future__ import annotations

from collections.abc import Iterator
from ipaddress import ip_address, ip_interface

from oned.agent.formats import gateway_layout as layout
from oned.agent.protocol.gateways import INSIDE, OUTSIDE, Gateway

_PRIORITIES = (250, 230)
"""By rank. After a peer's farewell, a host waits (256 - priority) / 256 of an interval."""
_ADVERT_SECONDS = 0.8
"""A host takes over after three of these intervals. That is in time for TCP's retransmission after
3 seconds, whose successor comes only after 6."""

_TEMPLATE = """\
global_defs {{
    vrrp_version 3
    vrrp_priority -20
    vrrp_garp_master_delay 1
    vrrp_garp_master_repeat 2
    vrrp_garp_master_refresh 60
}}
vrrp_instance {name} {{
    state BACKUP
    nopreempt
    interface {interface}
    virtual_router_id 1
    priority {priority}
    advert_int {seconds}
    unicast_src_ip {own}
    unicast_peer {{
        {peer}
    }}
    virtual_ipaddress {{
        {marker}/32 dev lo label {label}
    }}
    virtual_ipaddress_excluded {{
        {addresses}
    }}
    virtual_routes {{
        {routes}
    }}
}}
"""


def render(gateway: Gateway) -> str:
    """Return the configuration of a gateway that has passed ``layout.check``."""
    own, peer = layout.control_addresses(gateway)
    return _TEMPLATE.format(
        name=layout.namespace(gateway["id"]),
        interface=layout.control_link(INSIDE),
        priority=_PRIORITIES[gateway["rank"]],
        seconds=_ADVERT_SECONDS,
        own=own,
        peer=peer,
        marker=layout.ACTIVE_ADDRESS,
        label=layout.ACTIVE_LABEL,
        addresses="\n        ".join(_addresses(gateway)),
        routes="\n        ".join(_routes(gateway)),
    )


def _addresses(gateway: Gateway) -> Iterator[str]:
    """Yield the addresses of both sides. Even link-local ones belong to the active host alone."""
    for name, side in layout.sides(gateway).items():
        if layout.addresses(side, 6):
            yield f"{layout.link_local(side['mac'])}/64 dev {name}"
        yield from (f"{ip_interface(it)} dev {name}" for it in side["addresses"])


def _routes(gateway: Gateway) -> Iterator[str]:
    """Yield a default route for each next hop whose family the outside has an address of."""
    if outside := gateway["outside"]:
        for version, hop in {
            it.version: it for it in map(ip_address, outside["next_hops"])
        }.items():
            if layout.addresses(outside, version):
                everything = "::/0" if ":" in str(hop) else "0.0.0.0/0"
                yield f"{everything} via {hop} dev {OUTSIDE} onlink"
