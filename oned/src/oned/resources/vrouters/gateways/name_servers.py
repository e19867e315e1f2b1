"""Finds the name servers in a network's DNS that a gateway would never ask."""

import json
from collections.abc import Iterator, Mapping
from ipaddress import IPv4Network, IPv6Address, IPv6Network, ip_address
from urllib.parse import urlsplit

from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.tables import rows
from oned.model.zones import Zone, peer_endpoint
from oned.resources.hosts.records import ADDRESSES
from oned.resources.networks import router_ports
from oned.resources.networks.attributes import GATEWAY_SETTINGS
from oned.resources.networks.model import Network
from oned.resources.vm_sets.vrouters.gateway_rows import GATEWAYS
from oned.template import types

Items = Mapping[str, str]

_IPV6 = ("VROUTER_IP6", "VROUTER_IP6_GLOBAL", "VROUTER_IP6_ULA")
_SUBNET_BITS = 64
_OF_HOSTS = rows.loose(
    ADDRESSES.name,
    "SELECT value FROM json_each(?) WHERE EXISTS"
    " (SELECT 1 FROM host_addresses WHERE instr(' ' || body || ' ', ' ' || value || ' '))",
)


def listed(text: str) -> list[str]:
    """Return the valid addresses in the value of DNS, in canonical form."""
    parsed = (types.IP.read(word, None) for word in text.replace(",", " ").split())
    return [str(it) for it in parsed if it]


def own_addresses(inside: Items, outside: Items | None) -> set[str]:
    """Return the IP addresses of a gateway's NICs."""
    keys = "VROUTER_IP", *_IPV6
    return {nic[key] for nic in (inside, outside or {}) for key in keys if key in nic}


def zone_servers(call: Call) -> Iterator[str]:
    """Yield the names or addresses of the zone's servers, and its floating IPs."""
    zone = call.peek(Zone, call.zone_id)
    for server in zone.servers.values() if zone else ():
        for url in (server["ENDPOINT"], f"//{peer_endpoint(server)}"):
            yield urlsplit(url).hostname or ""
    hook = call.config.leader_hook
    for word in hook.arguments.split() if hook else ():
        if types.IP.read(address := word.partition("/")[0], None):
            yield address


def forbidden(call: Call, servers: list[str]) -> dict[str, str]:
    """Return a sentence for each of these addresses that no gateway may reach.

    A server of the zone that is known only by its name is not recognized.
    """
    if not servers:
        return {}
    own = {*listed(" ".join(zone_servers(call)))}
    own |= {str(it) for (it,) in call.reader.rows(*_OF_HOSTS(json.dumps(servers)))}
    causes = {}
    for text in servers:
        it = ip_address(text)
        if it.is_loopback or it.is_unspecified or it.is_multicast or it.is_link_local:
            causes[text] = "it is not a routed address"
        elif text in own:
            causes[text] = "it is a host or server of the zone"
    return {it: f"A gateway cannot ask the DNS {it}: {cause}" for it, cause in causes.items()}


def check(  # noqa: PLR0917  # a network before and after, and its gateway
    call: Call,
    network: Network,
    former: Network | None,
    subnet: IPv4Network,
    inside: Items,
    outside: Items | None,
) -> None:
    """Warn of each name server that a network's gateway will not ask.

    Refuses a new gateway, or a new DNS, that has only ``forbidden`` ones: guests would lose all
    public names. If the network names none, those of the outside are checked, and never refused.
    """
    range_id = int(inside["VROUTER_AR_ID"])
    given = listed(network.upstream_dns(range_id))
    own = own_addresses(inside, outside)
    for it in sorted(own.intersection(given)):
        call.warn(f"The DNS {it} is ignored: it is the gateway, which guests ask anyway")
    if not (servers := [it for it in given if it not in own]):
        if outside and (public := call.peek(Network, int(outside["NETWORK_ID"]))):
            offered = listed(public.attribute(int(outside["VROUTER_AR_ID"]), "DNS"))
            for text in forbidden(call, offered).values():
                call.warn(f"{text}. It comes from “{public.name}”. Set DNS in “{network.name}”")
        return
    faults = forbidden(call, servers)
    was_served = former and GATEWAY_SETTINGS in former.template
    is_old = former and was_served and listed(former.upstream_dns(range_id)) == given
    if faults.keys() == set(servers) and not is_old:
        raise action_error(f"{faults[servers[0]]}. Name another, or none", attribute="DNS")
    call.warn(*faults.values())
    for it in servers:
        if it not in faults and not _has_route(it, subnet, inside, outside):
            call.warn(
                f"The DNS {it} is ignored: the gateway has no public network that leads there"
            )


def _has_route(server: str, subnet: IPv4Network, inside: Items, outside: Items | None) -> bool:
    """Return True if an address is on a gateway's inside, or its outside has that IP version."""
    address = ip_address(server)
    if not isinstance(address, IPv6Address):
        return outside is not None or address in subnet
    own = (IPv6Network((inside[it], _SUBNET_BITS), strict=False) for it in _IPV6 if it in inside)
    return any(it in (outside or {}) for it in _IPV6) or any(address in it for it in own)


def warn_of_outside(call: Call, public: Network, former: Network) -> None:
    """Warn of each ``forbidden`` name server that is new in a network to which gateways lead."""

    def named(network: Network) -> set[str]:
        """Return the name servers of all address ranges."""
        return {it for part in network.ranges for it in listed(network.upstream_dns(part.id))}

    if faults := forbidden(call, sorted(named(public) - named(former))):
        routers = router_ports.routers(call, public.oid)
        gateways = (GATEWAYS.get(call.reader, oid) for oid in sorted(routers))
        if any(it and it.network_id != public.oid for it in gateways):
            call.warn(*faults.values())
