"""Remembers the connections that clients have to the peers, and plans when to tickle them.

One is an *orphaned connection* once this machine has its address. Nothing here does I/O.
"""

from collections import OrderedDict
from collections.abc import Collection, Iterable
from dataclasses import dataclass

from oned.net.accepted import PORTS, Ends, split_ends

__all__ = ["Orphans"]

CONNECTIONS_MAX = 32_768
"""The most connections to remember. Beyond this, the oldest are forgotten."""

PAUSES_SECONDS = (0.4, 0.6, 0.6, 1.4, 3.0, 6.0, 12.0)
"""The pause before each tickle of an orphan.

During the first, a former leader that is alive names the calls that it still answers. Later tickles
make up for lost packets and stale ARP caches. Linux answers only one in half a second.
"""

ANSWERING_SECONDS = 1.0
"""How long a peer's claim to be answering a call protects the connection."""

_SIZES = (2 * 4 + PORTS.size, 2 * 16 + PORTS.size)


@dataclass(slots=True)
class _Progress:
    """How often a connection was tickled, and since when it waits; None if it is no orphan."""

    tickles: int = 0
    since: float | None = None
    spared_until: float = float("-inf")


class Orphans:
    """The peers' connections, by the address that their clients have connected to."""

    def __init__(self) -> None:
        self._by_address: dict[bytes, dict[tuple[str, Ends], _Progress]] = {}
        self._by_age: OrderedDict[tuple[str, Ends], None] = OrderedDict()

    @property
    def addresses(self) -> list[bytes]:
        """The packed IP addresses that any of the connections go to."""
        return list(self._by_address)

    def add(self, peer: str, connections: Iterable[Ends]) -> None:
        """Remember connections that a peer has accepted. Malformed ones are ignored."""
        for ends in connections:
            if len(ends) in _SIZES:
                self._by_address.setdefault(split_ends(ends)[0], {})[peer, ends] = _Progress()
                self._by_age[peer, ends] = None
                if len(self._by_age) > CONNECTIONS_MAX:
                    self._forget(next(iter(self._by_age)))

    def remove(self, peer: str, connections: Iterable[Ends]) -> None:
        """Forget connections that a peer has closed."""
        for ends in connections:
            if (peer, ends) in self._by_age:
                self._forget((peer, ends))

    def spare(self, peer: str, connections: Iterable[Ends], now: float) -> None:
        """Postpone the tickles of connections on which a peer is about to answer a call."""
        for ends in connections:
            if progress := self._by_address.get(split_ends(ends)[0], {}).get((peer, ends)):
                progress.spared_until = now + ANSWERING_SECONDS

    def take_due(self, held: Collection[bytes], now: float) -> list[Ends]:
        """Return the connections to tickle now, given the addresses that this machine has.

        A connection is forgotten after its last tickle.
        """
        due = []
        for address in held:
            for key, progress in list(self._by_address.get(address, {}).items()):
                if progress.since is None:
                    progress.since = now
                if now >= max(
                    progress.since + PAUSES_SECONDS[progress.tickles], progress.spared_until
                ):
                    due.append(key[1])
                    progress.since = now
                    progress.tickles += 1
                    if progress.tickles == len(PAUSES_SECONDS):
                        self._forget(key)
        return due

    def begin_again(self) -> None:
        """Restart each connection's tickles from the first pause, for a new term as the leader."""
        for connections in self._by_address.values():
            for progress in connections.values():
                progress.tickles = 0
                progress.since = None

    def _forget(self, key: tuple[str, Ends]) -> None:
        address = split_ends(key[1])[0]
        del self._by_age[key], self._by_address[address][key]
        if not self._by_address[address]:
            del self._by_address[address]
