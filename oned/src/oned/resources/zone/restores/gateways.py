"""Compares the gateways that a host runs with a restored database, and holds what they use.

Each host is surveyed once for each restore, before it is sent any gateway.
"""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress

from msgspec.structs import replace

from oned.agent.protocol.gateways import Forward, Gateway, Side
from oned.model import comparison
from oned.model.access.acl import ObjectType
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.calls.json_rows import JsonRows
from oned.model.pools import objects, search
from oned.model.tables import rows
from oned.model.tables.entry import Reader
from oned.resources.hosts.gateway_placements import PLACEMENTS
from oned.resources.hosts.model import Host
from oned.resources.networks import holders, ranges
from oned.resources.networks.model import Network
from oned.resources.networks.ranges import Lease
from oned.resources.vm_sets.vrouters.gateway_differences import ROWS, Difference, End
from oned.resources.vm_sets.vrouters.gateway_rows import FORWARDS, GATEWAYS
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vrouters.gateways import lifecycle, subnets, wanted
from oned.resources.zone.restores import baseline, reservations
from oned.resources.zone.restores.reservations import Held

_SURVEYED = JsonRows(f"{comparison.PREFIX}SURVEYED_", int)
"""The serial of the restore for which a host's gateways were compared, by ``host_key``."""

_ID_MAX = 10**9


def awaits_survey(reader: Reader, host: str) -> bool:
    """Return True if the zone was restored, and has not compared this host's gateways since."""
    restored = baseline.ROW.get(reader)
    return bool(restored and _SURVEYED.get(reader, comparison.host_key(host)) != restored.serial)


def take_in(call: Call, host: str, gateways: Sequence[Gateway], is_last: bool) -> None:
    """Store how these gateways of a host differ. ``is_last`` ends the host's survey.

    One that the database has told the host to remove does not differ.
    """
    reader = call.reader
    if not (awaits_survey(reader, host) and (restored := baseline.ROW.get(reader))):
        return
    host_id = objects.named(reader, Host.KIND, host)
    with Draft(call) as draft:
        for gateway in (it for it in gateways if it["id"] in range(_ID_MAX)):
            placed = None if host_id is None else PLACEMENTS.get(reader, gateway["id"], host_id)
            if not (placed and placed.is_leaving):
                _judge(draft, host, gateway)
        if is_last:
            _SURVEYED.put(draft, comparison.host_key(host), restored.serial)


def _judge(draft: Draft, host: str, gateway: Gateway) -> None:
    """Store a gateway's difference, if it has one, or add the host to the stored one."""
    call, oid, outside = draft.call, gateway["id"], gateway["outside"]
    seen = Difference(
        router_id=oid,
        is_known=False,
        hosts={},
        inside=_end(gateway["inside"]),
        outside=_end(outside) if outside else None,
        forwards=tuple(gateway["forwards"]),
    )
    number = link["network"] if (link := gateway["inside"].get("link")) else ""
    if GATEWAYS.get(call.reader, oid):
        inside = lifecycle.sides(call.view(VirtualRouter, oid))[0]
        own = call.view(Network, int(inside["NETWORK_ID"]))
        is_same = number == str(own.oid) or own.bridge == seen.inside.wire.bridge
        seen = replace(seen, is_known=is_same)
    if reasons(call, seen):
        row = ROWS.drafted(draft, oid) or seen
        _save(draft, replace(row, hosts=row.hosts | {host: gateway["rank"] % 2}))
        draft.skip_ids(VirtualRouter.KIND.table, oid)
        # A new network would take the name of the lost one's bridge with its ID.
        if number.isdecimal() and int(number) < _ID_MAX:
            draft.skip_ids(Network.KIND.table, int(number))


def _end(side: Side) -> End:
    """Reduce a side to its wire and its own address."""
    address = next(iter(side["addresses"]), "").partition("/")[0]
    return End(subnets.wire(side["bridge"], side.get("link"), side.get("tags")), address)


def reasons(call: Call, row: Difference) -> list[str]:
    """Return phrases that say how a gateway on a host differs from the database."""
    public = row.outside.address if row.outside else "none"
    if not row.is_known:
        inside = f"it has {row.inside.address} on {row.inside.wire.bridge}"
        return ["the database lacks it", inside, f"its public address is {public}"]
    outside = lifecycle.sides(call.view(VirtualRouter, row.router_id))[1]
    stored = [wanted.forward(it) for it in FORWARDS.find(call.reader, router_id=row.router_id)]
    found = []
    if public != (outside["VROUTER_IP"] if outside else "none"):
        found.append(f"its public address is now {public}")
    found += [f"it has {describe(it)}" for it in row.forwards if it not in stored]
    return found + [f"it lacks {describe(it)}" for it in stored if it not in row.forwards]


def describe(forward: Forward) -> str:
    """Return a phrase such as "the forward from 192.0.2.2 tcp 80 to 10.0.0.2"."""
    port = f" {forward['protocol']} {forward['first']}" if forward["first"] else ""
    return f"the forward from {forward['address']}{port} to {forward['target']}"


def locate(call: Call, end: End) -> Iterator[tuple[Network, Lease, bool]]:
    """Yield each network that has an end's bridge and address, and whether its VLANs agree too."""
    bridge = end.wire.bridge
    found = search.matching(
        call.reader, Network, bridge, lambda it: it.bridge == bridge, form=rows.loose
    )
    for network in found:
        with suppress(Failure):  # A host may report anything as an address.
            for lease in ranges.matching(subnets.served(network), {"IP": end.address})[:1]:
                yield network, lease, subnets.wire_of(network, lease.range.id) == end.wire


def _save(draft: Draft, row: Difference) -> None:
    """Store a difference, and hold its addresses and VLAN IDs."""
    found = [it for it in locate(draft.call, row.inside) if it[2]]
    if row.outside:
        for address in {row.outside.address, *(it["address"] for it in row.forwards)}:
            public = list(locate(draft.call, replace(row.outside, address=address)))
            found += [it for it in public if it[2]] or public  # Its VLAN may have changed since.
    held = tuple(sorted({(network.oid, it.range.id, it.offset) for network, it, _ in found}))
    _hold(draft, row, held, claims_vlans=True)
    ROWS.put(draft, row.router_id, replace(row, held=held))


def _hold(
    draft: Draft, row: Difference, held: tuple[tuple[int, int, int], ...], *, claims_vlans: bool
) -> None:
    """Change the addresses that are held for a gateway to ``held``, and claim or free its VLANs."""
    holder = holders.of(ObjectType.VROUTER, row.router_id)
    reservations.change(draft, holder, Held(row.held), Held(held))
    for number in {it for end in row.ends for it in end.wire.vlans}:
        others = {*(comparison.VLAN_CLAIMS.drafted(draft, number) or ())} - {row.router_id}
        claims = others | {row.router_id} if claims_vlans else others
        comparison.VLAN_CLAIMS.put(draft, number, sorted(claims) or None)


def ids(reader: Reader) -> list[int]:
    """Return the sorted IDs of the gateways that differ."""
    return sorted(map(int, ROWS.keys(reader)))


def hold_again(call: Call, oids: Iterable[int]) -> None:
    """Hold the addresses of these gateways also in networks that were created since."""
    with Draft(call) as draft:
        for oid in oids:
            if row := ROWS.drafted(draft, oid):
                _save(draft, row)


def release(draft: Draft, row: Difference) -> None:
    """Delete a difference, and free what is held for it."""
    _hold(draft, row, (), claims_vlans=False)
    ROWS.put(draft, row.router_id, None)
