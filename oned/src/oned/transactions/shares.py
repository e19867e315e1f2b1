"""Divides something scarce, such as memory or connections, among users and their groups.

A limit for each user is not enough, since a group's administrator can create users.
"""

import math
from collections import Counter
from collections.abc import Hashable, Iterator
from contextlib import contextmanager
from typing import NamedTuple

from oned.model.access.callers import Caller

RESERVE = 1 / 8
"""The part of the total that only the oneadmin group may use."""

GROUP_SHARE = 3 / 4
"""A group may use this part of what the reserve and the other groups leave.

A fixed share would idle most of the total in a zone whose users are all in one group. This is the
dynamic threshold with which switches share their buffers (Choudhury and Hahne, 1998).
"""


class Payer(NamedTuple):
    """A user, and the group that is charged too; None for the oneadmin group."""

    uid: int
    gid: int | None

    @classmethod
    def of(cls, caller: Caller) -> Payer:
        """Return the user and group to charge for a caller. An administrator gets no group."""
        return cls(caller.uid, None if caller.is_admin else caller.gid)


class Shares:
    """Counts what is in use. A payer who is no ``Payer`` has no group, like an administrator.

    Args:
        total: limit for all together.
        each: limit for one user.
    """

    def __init__(self, total: int, each: int) -> None:
        """Start with nothing in use. ``total`` limits all users together, and ``each`` one user."""
        self.total = total
        self.each = each
        self._for_groups = max(total - math.ceil(total * RESERVE), 1)
        self._used = self._used_by_groups = 0
        self._users: Counter[Hashable] = Counter()
        self._groups: Counter[int] = Counter()

    def refusal(self, payer: Hashable, size: int = 1) -> str:
        """Return a message about the limit that ``size`` more would exceed, or "" if it fits."""
        user, gid = payer if isinstance(payer, Payer) else (payer, None)
        if self._users[user] + size > self.each:
            return f"this server allows {self.each} for each user"
        if self._used + size > self.total:
            return f"this server allows {self.total}"
        if gid is not None:
            own = self._groups[gid]
            left = self._for_groups - (self._used_by_groups - own)
            if own + size > math.ceil(left * GROUP_SHARE):
                return f"your group has its share of this server's {self.total}"
        return ""

    def add(self, payer: Hashable, size: int = 1) -> None:
        """Add ``size`` to the payer's usage without checking limits. A negative size releases."""
        user, gid = payer if isinstance(payer, Payer) else (payer, None)
        self._used += size
        self._users[user] += size
        if not self._users[user]:
            self._users.pop(user)
        if gid is not None:
            self._used_by_groups += size
            self._groups[gid] += size
            if not self._groups[gid]:
                self._groups.pop(gid)

    @contextmanager
    def holding(self, payer: Hashable) -> Iterator[None]:
        """Charge one unit to ``payer`` until the block ends, without checking limits."""
        self.add(payer)
        try:
            yield
        finally:
            self.add(payer, -1)
