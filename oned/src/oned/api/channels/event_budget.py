"""Limits the memory and the connections that all subscribers of the event port share.

The port has no login, so early subscribers must not be able to lock out later ones. When a limit is
exceeded, the address that uses the most loses a subscriber. A *budget member* is one subscriber's
connection.
"""

import sys
from collections import Counter
from collections.abc import Callable
from typing import Protocol

_SET_BYTES_EACH = 256


def without[T](items: set[T], item: T) -> set[T]:
    """Remove ``item`` from ``items`` in place, and return the set to use from now on.

    A set keeps the memory of its largest size, so a compact copy is returned once it is sparse.
    """
    items.remove(item)
    return set(items) if sys.getsizeof(items) > _SET_BYTES_EACH * (len(items) + 1) else items


class Member(Protocol):
    def close(self) -> None:
        """End the connection, and call ``Budget.leave``."""


class Budget:
    """Counts the subscribers' connections and bytes, and evicts subscribers at the limits.

    Args:
        bytes_max: the limit for all subscriptions and unsent messages together.
        members_max: the limit on connections.
        evicted: called with the address of each member that is closed to make room.

    Attributes:
        used: the bytes in use. A message counts once here, but in full for each member that waits
            for it.
    """

    def __init__(self, bytes_max: int, members_max: int, evicted: Callable[[str], object]) -> None:
        """Set the limits.

        ``evicted`` is called with the address of each member closed at a limit.
        """
        self._bytes_max = bytes_max
        self._members_max = members_max
        self._evicted = evicted
        self.used = 0
        self._address_of: dict[Member, str] = {}
        self._members: dict[str, dict[Member, int]] = {}
        self._by_address: dict[str, int] = {}
        self._holders: Counter[int] = Counter()

    def join(self, member: Member, address: str) -> None:
        """Register ``member`` as a connection from ``address``.

        If there are then too many connections, close the newest connection of the address that has
        the most. That may be ``member`` itself.
        """
        self._address_of[member] = address
        self._members.setdefault(address, {})[member] = 0
        self._by_address.setdefault(address, 0)
        if len(self._address_of) > self._members_max:
            busiest = max(
                (address, *self._members), key=lambda candidate: len(self._members[candidate])
            )
            self._evict(next(reversed(self._members[busiest])))

    def leave(self, member: Member) -> None:
        """Remove a member. It must first have released all its bytes with ``give``."""
        address = self._address_of.pop(member)
        del self._members[address][member]
        if not self._members[address]:
            del self._members[address], self._by_address[address]

    def take(self, member: Member, size: int, message: bytes | None = None) -> None:
        """Charge a member for ``size`` bytes and for ``message``, which others may hold too.

        While the budget is exceeded, the largest member of the address that uses the most is
        closed. That may be ``member`` itself.
        """
        self._add(member, size, message, 1)
        while self.used > self._bytes_max:
            members = self._members[max(self._by_address, key=self._by_address.__getitem__)]
            self._evict(max(members, key=members.__getitem__))

    def give(self, member: Member, size: int, message: bytes | None = None) -> None:
        """Release the bytes and the message that ``take`` charged to a member."""
        self._add(member, size, message, -1)

    def _add(self, member: Member, size: int, message: bytes | None, sign: int) -> None:
        """Update the byte counts for a charge (``sign`` is 1) or a release (``sign`` is -1).

        A shared message changes ``used`` only for its first and its last holder.
        """
        self.used += sign * size
        if message is not None:
            size = size + len(message)
            before = self._holders.pop(id(message), 0)
            if after := before + sign:
                self._holders[id(message)] = after
            if not (before and after):
                self.used += sign * len(message)
        address = self._address_of[member]
        self._members[address][member] += sign * size
        self._by_address[address] += sign * size

    def _evict(self, member: Member) -> None:
        """Report the member's address to the ``evicted`` callback, and close its connection."""
        self._evicted(self._address_of[member])
        member.close()
