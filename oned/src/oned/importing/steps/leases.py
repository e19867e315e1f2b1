"""Rebuilds the leases of VMs, routers and reservations from their holders, and keeps holds."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping

from oned.importing.findings import Severity
from oned.importing.workspace import REPAIR, Workspace
from oned.model.access.acl import ID, ObjectType
from oned.model.pools.objects import Kind
from oned.resources.networks import holders, ranges, shared_leases
from oned.resources.networks.holders import HELD
from oned.resources.networks.lease_rows import GAPS, LEASES
from oned.resources.networks.model import Network
from oned.resources.networks.ranges import Range

_Uses = Counter[tuple[int, int]]
"""The number of NICs by index and holder."""


class Leases:
    """Collects the leases of each address range."""

    def __init__(self, space: Workspace) -> None:
        self._space = space
        self._listed: defaultdict[tuple[int, int], set[tuple[int, int]]] = defaultdict(set)
        self._used: defaultdict[tuple[int, int], _Uses] = defaultdict(Counter)

    def take_over(self, network_id: int, items: Mapping[str, str]) -> None:
        """Read the ALLOCATED of an AR: pairs of an index, and a type and ID in one number."""
        numbers = map(int, items.get("ALLOCATED", "").split())
        listed = self._listed[network_id, int(items["AR_ID"])]
        for index, packed in zip(numbers, numbers, strict=True):
            is_hold = packed & ID == ID
            listed.add(
                (index, HELD if is_hold else holders.of(ObjectType(packed & ~ID), packed & ID))
            )

    def find(self, nic: Mapping[str, str], prefix: str = "") -> tuple[int, int, int] | None:
        """Return the network, range and index of a NIC's address; None if its range is gone."""
        network = self._space.held(Network).get(int(nic["NETWORK_ID"]))
        among = network.ranges if network else []
        for each in sorted(among, key=lambda it: str(it.id) != nic.get("AR_ID")):
            key = next(iter(each.firsts()))
            if address := nic.get(prefix + key):
                for found in ranges.matching([each], {key: address}):
                    return int(nic["NETWORK_ID"]), each.id, found.offset
        return None

    def take(self, kind: Kind, oid: int, lease: tuple[int, int, int]) -> None:
        self._used[lease[:2]][lease[2], holders.of(kind.type, oid)] += 1

    def store(self) -> None:
        networks = self._space.held(Network)
        for network in networks.values():
            if parent := networks.get(network.parent_id):
                with self._space.reading(Network.KIND.root, network.oid):
                    self._reserve(network, parent)
        for network in networks.values():
            for each in network.ranges:
                self._store_range(network, each)

    def _reserve(self, reservation: Network, parent: Network) -> None:
        holder = holders.of(ObjectType.NET, reservation.oid)
        for part in reservation.ranges:
            if source := parent.find_range(int(part.attributes[ranges.PARENT])):
                first = part.mac - source.mac
                if part.size > len(self._listed[parent.oid, source.id]) + 2**16:
                    raise ValueError(f"network {parent.oid} has not leased its addresses")
                indexes = range(max(first, 0), min(first + part.size, source.capacity))
                self._used[parent.oid, source.id].update((at, holder) for at in indexes)

    def _store_range(self, network: Network, of: Range) -> None:
        space = self._space
        key = (network.oid, of.id)
        listed = self._listed[key]
        used = self._used[key]
        taken = {index for index, _ in used}
        free = (it for it in listed if it[0] not in taken and 0 <= it[0] < of.capacity)
        used.update((index, holder) for index, holder in free if holder == HELD)
        for wrong, outcome in (
            (listed - used.keys(), "had no holder, and are free"),
            (used.keys() - listed, "were in use but not recorded, and are leased"),
        ):
            if wrong:
                space.note(network, f"{len(wrong)} addresses {outcome}: {_first(of, min(wrong))}")
        if of.is_shared:
            space.insert(shared_leases.ROWS, [(*key, *it, nics) for it, nics in used.items()])
            return
        by_index: dict[int, int] = {}
        for index, holder in sorted(used):
            if by_index.setdefault(index, holder) != holder:
                both = f"{_first(of, (index, holder))} and of {_holder(by_index[index])}"
                space.report(Severity.ERROR, network, f"An address is used twice: {both}", REPAIR)
        space.insert(LEASES, [(*key, *each) for each in by_index.items()])
        space.insert(GAPS, [(*key, at + 1) for at in by_index if at + 1 not in by_index])


def _first(of: Range, lease: tuple[int, int]) -> str:
    address = of.address(min(max(lease[0], 0), of.size - 1))
    return f"{next(iter(address.values()))} of {_holder(lease[1])}"


def _holder(holder: int) -> str:
    kind, oid = holders.split(holder)
    return "a hold" if holder == HELD else f"{holders.TAGS.get(kind, kind.name)} {oid}"
