"""Rebuilds the address leases of imported networks from their holders.

An address is identified by its index in an address range. Addresses on hold stay on hold.
"""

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
        """Remember the leases that OpenNebula lists for an address range, to compare with the
        rebuilt ones.

        ``items`` are the range's attributes. Its ALLOCATED has pairs of numbers: an index, and a
        holder's type and ID.
        """
        numbers = map(int, items.get("ALLOCATED", "").split())
        listed = self._listed[network_id, int(items["AR_ID"])]
        for index, packed in zip(numbers, numbers, strict=True):
            is_hold = packed & ID == ID
            listed.add(
                (index, HELD if is_hold else holders.of(ObjectType(packed & ~ID), packed & ID))
            )

    def find(self, nic: Mapping[str, str], prefix: str = "") -> tuple[int, int, int] | None:
        """Return the network ID, range ID and index of a NIC's address; None if no range has it.

        ``prefix`` precedes the names of the address attributes, as in ``VROUTER_IP``.
        """
        network = self._space.held(Network).get(int(nic["NETWORK_ID"]))
        candidates = network.ranges if network else []
        for address_range in sorted(candidates, key=lambda it: str(it.id) != nic.get("AR_ID")):
            key = next(iter(address_range.firsts()))
            if address := nic.get(prefix + key):
                for lease in ranges.matching([address_range], {key: address}):
                    return int(nic["NETWORK_ID"]), address_range.id, lease.offset
        return None

    def take(self, kind: Kind, oid: int, lease: tuple[int, int, int]) -> None:
        """Record in memory that an object uses an address: (network ID, range ID, index)."""
        self._used[lease[:2]][lease[2], holders.of(kind.type, oid)] += 1

    def store(self) -> None:
        """Add the leases of reservations, write all leases, and report any inconsistencies."""
        networks = self._space.held(Network)
        for network in networks.values():
            if parent := networks.get(network.parent_id):
                with self._space.reading(Network.KIND.root, network.oid):
                    self._reserve(network, parent)
        for network in networks.values():
            for address_range in network.ranges:
                self._store_range(network, address_range)

    def _reserve(self, reservation: Network, parent: Network) -> None:
        """Record a reservation's addresses as leased in its parent network.

        Raise ``ValueError`` if it has far more addresses than the parent lists as leased.
        """
        holder = holders.of(ObjectType.NET, reservation.oid)
        for part in reservation.ranges:
            if source := parent.find_range(int(part.attributes[ranges.PARENT])):
                first = part.mac - source.mac
                if part.size > len(self._listed[parent.oid, source.id]) + 2**16:
                    raise ValueError(f"network {parent.oid} has not leased its addresses")
                indexes = range(max(first, 0), min(first + part.size, source.capacity))
                self._used[parent.oid, source.id].update((at, holder) for at in indexes)

    def _store_range(self, network: Network, address_range: Range) -> None:
        """Write the leases and holds of one address range.

        Report where they differ from OpenNebula's list. An address with two holders is an error,
        unless the range is shared.
        """
        space = self._space
        key = (network.oid, address_range.id)
        listed = self._listed[key]
        used = self._used[key]
        taken = {index for index, _ in used}
        free = (
            lease
            for lease in listed
            if lease[0] not in taken and 0 <= lease[0] < address_range.capacity
        )
        used.update((index, holder) for index, holder in free if holder == HELD)
        for wrong, outcome in (
            (listed - used.keys(), "had no holder, and are free"),
            (used.keys() - listed, "were in use but not recorded, and are leased"),
        ):
            if wrong:
                space.note(
                    network,
                    f"{len(wrong)} addresses {outcome}: {_first(address_range, min(wrong))}",
                )
        if address_range.is_shared:
            space.insert(shared_leases.ROWS, [(*key, *lease, nics) for lease, nics in used.items()])
            return
        by_index: dict[int, int] = {}
        for index, holder in sorted(used):
            if by_index.setdefault(index, holder) != holder:
                both = f"{_first(address_range, (index, holder))} and of {_holder(by_index[index])}"
                space.report(Severity.ERROR, network, f"An address is used twice: {both}", REPAIR)
        space.insert(LEASES, [(*key, *lease) for lease in by_index.items()])
        space.insert(GAPS, [(*key, at + 1) for at in by_index if at + 1 not in by_index])


def _first(address_range: Range, lease: tuple[int, int]) -> str:
    """Describe an (index, holder) lease for a message, such as "10.0.0.5 of VM 7"."""
    address = address_range.address(min(max(lease[0], 0), address_range.size - 1))
    return f"{next(iter(address.values()))} of {_holder(lease[1])}"


def _holder(holder: int) -> str:
    """Describe a holder for a message, such as "VM 7" or "a hold"."""
    kind, oid = holders.split(holder)
    return "a hold" if holder == HELD else f"{holders.TAGS.get(kind, kind.name)} {oid}"
