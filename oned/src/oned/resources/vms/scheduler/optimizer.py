"""Greedy heuristics that balance or pack hosts.

A VM moves at most once, and no move relies on room that another one frees. So the moves may run in
any order, and any of them may fail. They are only planned here, in ``Optimizer.moves``.

A ``Bin`` is a host.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import takewhile
from typing import NamedTuple

from oned.resources.hosts.model import Capacity
from oned.resources.vms.scheduler.scoring import Sliced

SEARCHES_MAX = 4096
"""How often one plan looks for a target."""

MARGIN = 1.25
"""A target must stay below its source even if the VM were this much larger, to avoid churn."""


class Guest(NamedTuple):
    """A VM. ``amounts`` are its booked CPU, booked memory and used CPU."""

    oid: int
    host_id: int
    ds_id: int
    needs: Capacity
    amounts: tuple[float, ...]


@dataclass(eq=False)
class Bin:
    """A host. ``scales`` turn the amounts of a guest into a part of its load."""

    oid: int
    free: Capacity
    scales: tuple[float, ...]
    guests: list[Guest]

    def __post_init__(self) -> None:
        """Compute the host's load from its guests."""
        self.load: float = sum(map(self.share, self.guests))

    def share(self, guest: Guest) -> float:
        """Return the load that a guest causes on this host: the weighted sum of its resources."""
        return sum(it * scale for it, scale in zip(guest.amounts, self.scales, strict=True))

    def has_room(self, guest: Guest) -> bool:
        """Return True if the host has enough free CPU and memory for the guest."""
        return guest.needs.cpu <= self.free.cpu and guest.needs.memory_kb <= self.free.memory_kb

    def book(self, guest: Guest, sign: int) -> None:
        """Update the load and free capacity for adding (``sign`` 1) or removing (-1) a guest."""
        self.load += sign * self.share(guest)
        self.free = Capacity(*(a - sign * b for a, b in zip(self.free, guest.needs, strict=True)))


type Search = Callable[[Guest, Sequence[Bin], Mapping[int, int]], Sliced[Bin | None]]
"""Finds the first of the hosts that a VM may move to, given the targets of other VMs."""


class Optimizer:
    """Computes ``moves``: the target of each guest that should migrate."""

    def __init__(self, hosts: list[Bin], search: Search, most_moves: int) -> None:
        """Prepare to plan at most ``most_moves`` migrations among ``hosts``.

        ``search(guest, targets, planned)`` finds the first target that may take the guest, given
        the moves planned so far.
        """
        self.moves: dict[Guest, Bin] = {}
        self._hosts = hosts
        self._search = search
        self._most = most_moves
        self._searches = 0

    def balance(self) -> Sliced[None]:
        """Plan moves from the most loaded hosts to less loaded ones, while that evens them out."""
        sources = self._hosts.copy()
        while sources and self._may_add(1):
            source = max(sources, key=lambda it: it.load)
            if not (yield from self._relieve(source)):
                sources.remove(source)
            yield

    def _relieve(self, source: Bin) -> Sliced[bool]:
        """Plan one move from ``source`` to a less loaded host, and return False if there is none.

        Each guest that is tried is removed from ``source.guests``.
        """
        ascending = sorted(self._hosts, key=lambda host: host.load)
        ideal = (source.load - ascending[0].load) / 2
        roomiest = min(ascending, key=lambda host: sum(host.scales))
        for guest in sorted(
            source.guests, key=lambda candidate: abs(source.share(candidate) - ideal)
        ):
            source.guests.remove(guest)  # if it finds no target now, it finds none later
            highest = source.load - MARGIN * roomiest.share(guest)
            lighter = takewhile(lambda host: host.load < highest, ascending)  # noqa: B023
            targets = (
                host for host in lighter if host.load + MARGIN * host.share(guest) < source.load
            )
            if source.share(guest) and (yield from self._move(guest, targets)):
                source.load -= source.share(guest)
                return True
        return False

    def pack(self) -> Sliced[None]:
        """Plan moves that empty the least loaded hosts into the fullest, each fully or not at
        all.
        """
        used = [host for host in self._hosts if host.guests]
        for source in sorted(used, key=lambda it: it.load):
            if source not in self.moves.values() and self._may_add(len(source.guests)):
                others = [host for host in used if host is not source]
                if (yield from self._empty(source, others)):
                    used = others

    def _empty(self, source: Bin, others: list[Bin]) -> Sliced[bool]:
        """Plan moves for all guests of ``source`` and return True, or undo them and return
        False.
        """
        for guest in sorted(source.guests, key=source.share, reverse=True):
            if not (yield from self._move(guest, sorted(others, key=lambda it: -it.load))):
                for moved in filter(self.moves.__contains__, source.guests):
                    self.moves.pop(moved).book(moved, -1)
                return False
        return True

    def _may_add(self, count: int) -> bool:
        """Return True if ``count`` more moves fit into the plan, and the search limit is not
        reached.
        """
        return len(self.moves) + count <= self._most and self._searches < SEARCHES_MAX

    def _move(self, guest: Guest, targets: Iterable[Bin]) -> Sliced[bool]:
        """Plan a move to the first suitable target and reserve room there; False if none suits."""
        yield
        if not (roomy := [host for host in targets if host.has_room(guest)]):
            return False
        self._searches += 1
        planned = {moved.oid: host.oid for moved, host in self.moves.items()}
        if target := (yield from self._search(guest, roomy, planned)):
            self.moves[guest] = target
            target.book(guest, 1)
        return target is not None
