"""Builds what a host is sent of a gateway, from the router, its networks and their leases."""

import json
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from hashlib import sha256
from ipaddress import collapse_addresses, ip_network
from typing import Any, NamedTuple, cast

from oned.agent.protocol.gateways import Forward, Gateway, Lease, Side
from oned.model import comparison
from oned.model.calls.call import Call
from oned.model.calls.slices import OBJECT, QUERY, Steps
from oned.model.tables import rows
from oned.resources.hosts.gateway_placements import PLACEMENTS
from oned.resources.hosts.records import ADDRESSES
from oned.resources.networks import bandwidth, links, ranges, trunks, updates
from oned.resources.networks.lease_rows import LEASES
from oned.resources.networks.model import RESERVATIONS, Network
from oned.resources.vm_sets.vrouters import gateway_rows
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vms.network import nic_links
from oned.resources.vrouters.gateways import lifecycle, name_servers, subnets
from oned.template import types

Items = Mapping[str, str]

_IPV6 = ("IP6", "IP6_GLOBAL", "IP6_ULA")
_SLAAC_PREFIX = 64
_DOMAIN_MAX = 189
"""Leaves room for a guest's label in a name of 253 characters."""
_LEASED = rows.loose(
    LEASES.name,
    "SELECT address_index, vm_id, name FROM leases CROSS JOIN vm_pool ON oid = vm_id"
    " WHERE network_id = ? AND range_id = ? AND address_index > ?"
    " ORDER BY address_index LIMIT 64",
)


class Sources(NamedTuple):
    """The networks whose settings a gateway depends on, and those whose leases it serves."""

    networks: set[int]
    leasing: set[int]


def sources(call: Call, router: VirtualRouter) -> Sources:
    """Return the networks from which a gateway is built."""
    inside = int(router.nics[0]["NETWORK_ID"])
    leasing = {inside, *(it.oid for it in RESERVATIONS.find(call.reader, parent_id=inside))}
    return Sources(leasing | {int(it["NETWORK_ID"]) for it in router.nics}, leasing)


def build(call: Call, router: VirtualRouter, host_id: int) -> Steps[Gateway | None]:
    """Return a gateway's wanted state on a host.

    Returns None if it is not to run there, or the range of its inside address is gone.
    """
    placements = [
        it for it in PLACEMENTS.find(call.reader, router_id=router.oid) if not it.is_leaving
    ]
    own = next((it for it in placements if it.host_id == host_id), None)
    inside, outside = lifecycle.sides(router)
    network = _network(call, inside)
    if own is None or network is None:
        return None
    range_id = int(inside["VROUTER_AR_ID"])
    leases, owners = yield from _leases(call, sources(call, router).leasing)
    own_ips = name_servers.own_addresses(inside, outside)
    gateway = Gateway(
        id=router.oid,
        generation="",
        host=host_id,
        peer=next((it.host_id for it in placements if it is not own), None),
        rank=own.slot,
        inside=_side(call, network, inside),
        outside=None,
        leases=leases,
        name_servers=[
            it for it in name_servers.listed(network.upstream_dns(range_id)) if it not in own_ips
        ],
        domain=_domain(network.attribute(range_id, "SEARCH_DOMAIN")),
        forwards=[],
    )
    public = _network(call, outside) if outside else None
    if outside and public and not _is_contested(call, public, outside["VROUTER_IP"]):
        forwards = gateway_rows.FORWARDS.find(call.reader, router_id=router.oid)
        # An address that has lost its lease, with its range, may be somebody else's by now.
        forwards = [
            it
            for it in forwards
            if owners.get(it.target) == it.vm
            and public.find_range(it.range_id)
            and not (it.protocol == gateway_rows.WHOLE and _is_contested(call, public, it.address))
        ]
        gateway["outside"] = _outside(call, public, outside, forwards)
        gateway["forwards"] = list(map(forward, forwards))
        offered = public.attribute(int(outside["VROUTER_AR_ID"]), "DNS")
        gateway["name_servers"] = gateway["name_servers"] or name_servers.listed(offered)
    gateway["generation"] = sha256(json.dumps(gateway).encode()).hexdigest()[:16]
    yield 4 * OBJECT + 16 * len(leases)
    return gateway


def _network(call: Call, nic: Items) -> Network | None:
    """Return the network of a gateway's NIC, or None if the range of its address is gone."""
    network = call.peek(Network, int(nic["NETWORK_ID"]))
    return network if network and network.find_range(int(nic["VROUTER_AR_ID"])) else None


def _is_contested(call: Call, network: Network, address: str) -> bool:
    """Return True if a VM or gateway that a restore has lost uses a public address by now."""
    return comparison.was_restored(call.reader) and any(
        comparison.CLAIMS.get(call.reader, comparison.address_key(network.oid, part.id, index))
        for part, index in ranges.matching(network.ranges, {"IP": address})
    )


def _side(call: Call, network: Network, nic: Items) -> Side:
    """Describe a gateway's NIC with the present settings of its network."""
    range_id = int(nic["VROUTER_AR_ID"])
    link = links.of(network, range_id)
    version = str(updates.version(call, network.oid) or "")
    items = link | trunks.items(call, network, link)
    items |= {"NETWORK_ID": str(network.oid), nic_links.VERSION: version}
    items = {key: value for key, value in items.items() if value}
    length = types.Integer(1, 128).read(network.attribute(range_id, "PREFIX_LENGTH"), _SLAAC_PREFIX)
    addresses = [_with_prefix(network, range_id, nic["VROUTER_IP"])]
    addresses += [
        f"{address}/{length if key == 'IP6' else _SLAAC_PREFIX}"
        for key in _IPV6
        if (address := nic.get(f"VROUTER_{key}"))
    ]
    side = Side(
        backend=items["VN_MAD"],
        bridge=items["BRIDGE"],
        phydev=items.get("PHYDEV", ""),
        mac=nic["VROUTER_MAC"],
        mtu=subnets.mtu(network, range_id),
        addresses=addresses,
        next_hops=[],
    )
    if described := nic_links.link(items):
        side["link"] = described
    if tags := nic_links.tags(items):
        side["tags"] = tags
    return side


def _with_prefix(network: Network, range_id: int, address: str) -> str:
    """Return an IPv4 address of a range with its prefix length."""
    return f"{address}/{subnets.subnet(network, range_id, address).prefixlen}"


def _outside(
    call: Call, public: Network, nic: Items, forwards: Sequence[gateway_rows.Forward]
) -> Side:
    """Describe a gateway's outside NIC, with its next hops, limits and forwarded addresses."""
    side = _side(call, public, nic)
    range_id = int(nic["VROUTER_AR_ID"])
    hops = [types.IP4.read(public.attribute(range_id, "GATEWAY"), None)]
    if len(side["addresses"]) > 1:
        hops.append(types.IP6.read(public.attribute(range_id, "GATEWAY6"), None))
    side["next_hops"] = [str(it) for it in hops if it]
    if limits := bandwidth.limits(links.of(public, range_id)):
        side["limits"] = limits
    side["addresses"] += [
        _with_prefix(public, it.range_id, it.address)
        for it in forwards
        if it.protocol == gateway_rows.WHOLE
    ]
    return side


def forward(row: gateway_rows.Forward) -> Forward:
    """Convert a stored forward to the form that hosts get."""
    return Forward(
        protocol=cast("Any", row.protocol.lower()),
        address=row.address,
        first=row.first_port,
        last=row.last_port,
        target=row.target,
        target_port=row.target_port,
    )


def _domain(text: str) -> str:
    """Reduce the first domain in the value of SEARCH_DOMAIN to DNS labels; "" if it is too long."""
    first = next(iter(text.replace(",", " ").split()), "")
    domain = ".".join(filter(None, map(subnets.label, first.split("."))))
    return domain if len(domain) <= _DOMAIN_MAX else ""


def _leases(call: Call, networks: Iterable[int]) -> Steps[tuple[list[Lease], dict[str, int]]]:
    """Return the leases that VMs have in some networks, and the VM of each IPv4 address."""
    leases = list[Lease]()
    owners = dict[str, int]()
    for oid in sorted(networks):
        network = call.peek(Network, oid)
        for part in network.ranges if network else ():
            last = -1
            while page := call.reader.rows(*_LEASED(oid, part.id, last)):
                for index, vm, name in page:
                    leased = part.address(last := int(index or 0))
                    if addresses := [leased[key] for key in ("IP", *_IPV6) if key in leased]:
                        label = subnets.label(str(name))
                        leases.append(Lease(mac=leased["MAC"], addresses=addresses, name=label))
                        owners[addresses[0]] = int(vm or 0)
                yield len(page) * QUERY // 2
            yield QUERY
    return leases, owners


def protected(call: Call, servers: Iterable[str]) -> Steps[list[str]]:
    """Return the networks that cover exactly the addresses of all hosts, and of ``servers``."""
    by_version: dict[int, set[Any]] = {4: set(), 6: set()}
    for texts in (servers, *(row.body.split() for row in ADDRESSES.find(call.reader))):
        for text in texts:
            with suppress(ValueError):
                address = ip_network(text)
                by_version[address.version].add(address)
        yield QUERY
    return [str(it) for family in by_version.values() for it in collapse_addresses(family)]
