"""Finds free addresses, and takes and releases leases.

A ``Lease`` is a range and an index in it. The ranges of a network may overlap: an address is free
when no lease of any range has its IP or its MAC. Every network given to these functions must be in
the draft.

The search work of each draft is limited.
"""

from collections.abc import Container, Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from oned.model import comparison
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Code, Failure, internal_error
from oned.model.pools import markup, objects
from oned.resources.networks import ranges, restore_guard, shared_leases
from oned.resources.networks.attributes import FORMER_GATEWAY_IP
from oned.resources.networks.gateways import Gateways
from oned.resources.networks.holders import HELD
from oned.resources.networks.lease_rows import LeaseEditor, StoredLeases
from oned.resources.networks.model import Network
from oned.resources.networks.ranges import Lease, Range

LEASES_MAX = 2**16
"""A network with this many leases takes no further holds or reservations."""

RANGES_MAX, ATTRIBUTES_MAX = 512, 4096
"""Limits for the sum of all networks in which one call takes leases."""

PROBES_MAX = 2048
"""Lookups in one call. Only overlapping ranges with interleaved leases need more than a few."""


class NoLease(Failure):
    """The address that a NIC asks for is not free, or its network is full."""


def take(
    draft: Draft, network: Network, holder: int, nic: Mapping[str, str], *, is_router: bool = False
) -> Lease:
    """Lease the address that a NIC asks for, or else the next free address.

    A gateway's address comes after all others, unless the NIC is a virtual router's. That of the
    network's former gateway goes only to a router that asks for it.

    Raises:
        Failure: the address is malformed, no such address is free, a limit on leases or on the
            search is exceeded, or a restored zone still waits for the reports of its hosts.
    """
    restore_guard.require_known_leases(draft.call, network)
    if not any(each.has_slaac for each in network.ranges):  # these items are ignored then
        nic = {key: value for key, value in nic.items() if key not in ranges.SLAAC}
    search = _Search.of(draft, network)
    kept = Gateways(network, only_former=True)
    if ranges.names_address(nic):
        among = ranges.matching(network.ranges, nic)
        if kept and not is_router and any(it.offset in kept.indexes(it.range) for it in among):
            raise internal_error(
                f"{network.template.get(FORMER_GATEWAY_IP)} is kept for the next gateway of the"
                f" network “{network.name}”, since guests may still use it as their router. To free"
                f' it, set {FORMER_GATEWAY_IP} = "" in the network',
                attribute=next(key for key in ranges.ADDRESSES if nic.get(key)),
            )
        lease = search.take_any(among, holder)
    else:
        gateways = None if is_router else Gateways(network, nic)
        lease = (gateways and search.take_next(holder, gateways)) or search.take_next(holder, kept)
    if lease is None:
        raise _no_lease(network, nic)
    return lease


def _no_lease(network: Network, nic: Mapping[str, str]) -> NoLease:
    """Return the failure for a NIC whose address is unavailable, or whose network is full."""
    text = f"Cannot get IP/MAC lease from virtual network {network.oid}."
    if asked := next((key for key in ranges.ADDRESSES if nic.get(key)), ""):
        reason = f"This address is in use, or not part of the network “{network.name}”"
        return NoLease(Code.INTERNAL, text, attribute=asked, reason=reason)
    reason = f"The network “{network.name}” has no free address"
    return NoLease(Code.INTERNAL, text, attribute="NETWORK_ID", reason=reason)


def release(draft: Draft, holder: int, nic: Mapping[str, str]) -> None:
    """Free the lease of a NIC, unless it was lost when its range was removed by force."""
    oid = int(nic["NETWORK_ID"])
    if objects.exists(draft.call.reader, Network.KIND, oid):
        network = draft.edit(Network, oid)
        if address_range := network.find_range(int(nic["AR_ID"])):
            key = next(iter(address_range.firsts()))
            if key in nic:
                free(draft, network, ranges.matching([address_range], {key: nic[key]}), holder)


def hold(draft: Draft, network: Network, among: Iterable[Lease]) -> None:
    """Put the first free one of these addresses on hold, or raise a ``Failure``."""
    _check_count(draft, network)
    if _Search.of(draft, network).take_any(among, HELD) is None:
        raise internal_error("Address is not part of the address range or in use.")


def reserve(
    draft: Draft, network: Network, holder: int, size: int, windows: Iterable[tuple[Range, range]]
) -> Lease | None:
    """Lease ``size`` consecutive addresses within one of the ``windows`` of indexes.

    Returns the first lease, or None if no window has enough free addresses.

    Shared ranges are skipped. Refuses if the network would have too many leases, or if a restored
    zone still waits for the reports of its hosts.
    """
    restore_guard.require_known_leases(draft.call, network)
    _check_count(draft, network, size)
    search = _Search.of(draft, network)
    for address_range, window in windows:
        if address_range.is_shared:
            continue
        first = search.find_block(address_range, window, size)
        is_named = len(window) == size and draft.call.author.is_admin
        if first is None and is_named and search.is_lost_block(address_range, window):
            first = window.start
        if first is not None:
            editor = LeaseEditor.of(draft, network.oid, address_range)
            editor.read_span(first, first + size)
            for index in range(first, first + size):
                editor.take(index, holder)
            return Lease(address_range, first)
    return None


def free(draft: Draft, network: Network, among: Iterable[Lease], holder: int) -> None:
    """Free those of the addresses that ``holder`` has.

    After a restore, an address that another guest uses by now is put on hold instead.
    """
    may_be_claimed = holder != HELD and comparison.was_restored(draft.call.reader)
    _Spent.of(draft).filled.pop(network.oid, None)
    for address_range, index in among:
        editor = LeaseEditor.of(draft, network.oid, address_range)
        if address_range.is_shared:
            shared_leases.free(draft, network.oid, Lease(address_range, index), holder)
        elif editor.holder(index) == holder:
            editor.free(index)
            key = comparison.address_key(network.oid, address_range.id, index)
            if may_be_claimed and comparison.CLAIMS.drafted(draft, key):
                editor.take(index, HELD)


def free_span(draft: Draft, network: Network, first: Lease, size: int, holder: int) -> None:
    """Free those of the ``size`` addresses from ``first`` on that ``holder`` has."""
    span = range(first.offset, first.offset + size)
    LeaseEditor.of(draft, network.oid, first.range).read_span(span.start, span.stop)
    free(draft, network, [Lease(first.range, index) for index in span], holder)


def _check_count(draft: Draft, network: Network, added: int = 1) -> None:
    """Refuse ``added`` more leases if the network would then exceed ``LEASES_MAX``."""
    if sum(each.size for each in network.ranges) > LEASES_MAX:
        used = sum(StoredLeases(draft.call, network.oid, each).count() for each in network.ranges)
        if used + added > LEASES_MAX:
            raise internal_error(f"A virtual network has {LEASES_MAX} leases at most")


@dataclass(slots=True)
class _Spent:
    """The work of all searches in a draft.

    ``filled`` has the ranges that they found full, each with how many gateways it left out.
    """

    ranges: int = 0
    attributes: int = 0
    probes: int = 0
    filled: dict[int, set[tuple[int, int]]] = field(default_factory=dict)

    @classmethod
    def of(cls, draft: Draft) -> _Spent:
        """Return the draft's counters of search work, creating them on first use."""
        return draft.row("searches", cls, lambda _: None)


class _Search:
    """The search for free addresses of one network in one draft."""

    def __init__(self, draft: Draft, network: Network) -> None:
        """Count the network's size against the draft's search limits, and refuse if exceeded."""
        self._draft = draft
        self._network = network
        self._spent = spent = _Spent.of(draft)
        spent.ranges += len(network.ranges)
        spent.attributes += markup.count_values(network.template.to_xml())
        if spent.ranges > RANGES_MAX or spent.attributes > ATTRIBUTES_MAX:
            raise internal_error(
                f"The networks in which one call takes leases have {RANGES_MAX} address ranges"
                f" and {ATTRIBUTES_MAX} attributes at most, together. Attach some NICs later"
            )
        self._overlaps = ranges.Overlaps(network.ranges)

    @classmethod
    def of(cls, draft: Draft, network: Network) -> _Search:
        """Return the draft's search for this network, creating it on first use."""
        return draft.row((cls, network.oid), lambda: cls(draft.weak, network), lambda _: None)

    def _editor(self, of: Range) -> LeaseEditor:
        """Return the draft's lease editor for one of the network's ranges."""
        return LeaseEditor.of(self._draft, self._network.oid, of)

    def take_any(self, among: Iterable[Lease], holder: int) -> Lease | None:
        """Lease the first available address of ``among`` to ``holder``. Return it, or None."""
        for part, index in among:
            if part.is_shared:
                if shared_leases.take(self._draft, self._network.oid, Lease(part, index), holder):
                    return Lease(part, index)
            elif self._skip(part, index) == index:
                self._editor(part).take(index, holder)
                return Lease(part, index)
        return None

    def take_next(self, holder: int, avoided: Gateways | None = None) -> Lease | None:
        """Lease the next free address to ``holder``, and return it; None if there is none.

        The range's cursor moves past that address. Skips the addresses in ``avoided``, shared
        ranges, and ranges with DRAINING = YES.
        """
        filled = self._spent.filled.setdefault(self._network.oid, set())
        for part in self._network.ranges:
            if part.is_shared or part.is_draining:
                continue
            skipped = avoided.indexes(part) if avoided else set()
            if (part.id, 0) in filled or (part.id, len(skipped)) in filled:
                continue
            cursor = (editor := self._editor(part)).cursor()
            for start, end in ((cursor, part.capacity), (0, min(cursor, part.capacity))):
                if (index := self._first_free(part, start, end, skipped)) is not None:
                    editor.take(index, holder)
                    editor.move_cursor((index + 1) % part.capacity)
                    return Lease(part, index)
            filled.add((part.id, len(skipped)))
        return None

    def find_block(self, within: Range, window: range, size: int) -> int | None:
        """Return the start of ``size`` consecutive free indexes in ``window``, or None.

        The draft must not have taken any leases yet.
        """
        start = window.start
        end = min(window.stop, within.capacity) - size + 1
        while (first := self._first_free(within, start, end)) is not None:
            in_the_way = [
                used - shift
                for other, shift in self._probe(within, first, size)
                if (used := self._editor(other).next_used(first + shift)) is not None
                and used - shift < first + size
            ]
            if not in_the_way:
                return first
            start = max(in_the_way)
        return None

    def is_lost_block(self, within: Range, block: range) -> bool:
        """Return True if the indexes ``block`` may be a reservation that a restore of the zone has
        lost.

        That is so if the zone was restored, and each address is either free or on hold for a guest
        that the database does not know. An administrator can then recreate the reservation.
        """
        if block.stop > within.capacity or not comparison.was_restored(self._draft.call.reader):
            return False
        for other, shift in self._probe(within, block.start, len(block)):
            editor = self._editor(other)
            editor.read_span(block.start + shift, block.stop + shift)
            for index in range(block.start + shift, block.stop + shift):
                key = comparison.address_key(self._network.oid, other.id, index)
                holder = editor.holder(index)
                is_claimed = holder == HELD and comparison.CLAIMS.drafted(self._draft, key)
                if holder is not None and not is_claimed:
                    return False
        return True

    def _first_free(
        self, within: Range, index: int, end: int, skipped: Container[int] = ()
    ) -> int | None:
        """Return the first free index in ``range(index, end)`` that is not ``skipped``, or None."""
        while index < end:
            if (later := index + 1 if index in skipped else self._skip(within, index)) == index:
                return index
            index = later
        return None

    def _skip(self, within: Range, index: int) -> int:
        """Return ``index`` if its address is free in all ranges.

        Otherwise return the next one to try.

        Only leased addresses are skipped, but the result need not be free.
        """
        for other, shift in self._probe(within, index, 1):
            at = index + shift
            if run := self._editor(other).skip_run(at) - at:
                return index + run
        return index

    def _probe(self, within: Range, first: int, size: int) -> Iterator[tuple[Range, int]]:
        """Yield (range, shift) for each range that overlaps a block of ``within``, including
        ``within``.

        The block is the ``size`` addresses from index ``first``. Adding the shift converts an index
        of ``within`` to one of the yielded range. Refuses the call after ``PROBES_MAX`` results in
        one draft.
        """
        for other, shift in self._overlaps.of(within):
            if not -size < first + shift < other.capacity:
                continue
            self._spent.probes += 1
            if self._spent.probes > PROBES_MAX:
                raise internal_error(
                    f"The search for a free address in virtual network {self._network.oid} takes"
                    " too long. Ask for a specific IP, or remove address ranges that overlap"
                )
            yield other, shift
