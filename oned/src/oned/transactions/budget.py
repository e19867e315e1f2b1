"""A memory budget with limits for each user and group (see ``shares``).

Requests that do not fit wait until others release their bytes.

A request above the limit for one caller counts as exactly that limit.
"""

import asyncio
from collections import deque
from collections.abc import Hashable
from contextlib import suppress
from typing import NamedTuple

from oned.transactions.shares import Shares


class _Waiting(NamedTuple):
    caller: Hashable
    size: int
    granted: asyncio.Future[None]


class Budget:
    """Grants bytes in order of arrival, skipping requests that do not fit.

    Args:
        total: limit for all callers together.
        each: limit for one caller; larger requests are capped to it.
    """

    def __init__(self, total: int, each: int) -> None:
        """Create a budget of ``total`` bytes, of which one caller may hold ``each``."""
        assert each <= total
        self._each = each
        self._shares = Shares(total, each)
        self._waiting: deque[_Waiting] = deque()

    def try_take(self, caller: Hashable, size: int) -> bool:
        """Reserve ``size`` bytes and return True if they are free. Release them with ``give``.

        A size above the limit for one caller counts as that limit, so it can still be granted.
        """
        size = min(size, self._each)
        if self._shares.refusal(caller, size):
            return False
        self._shares.add(caller, size)
        return True

    async def take(self, caller: Hashable, size: int) -> None:
        """Wait until ``size`` bytes are reserved. Release them with ``give``."""
        if not self._waiting and self.try_take(caller, size):
            return
        waiting = _Waiting(caller, size, asyncio.get_running_loop().create_future())
        self._waiting.append(waiting)
        self._grant()
        try:
            await waiting.granted
        except asyncio.CancelledError:
            if waiting.granted.done() and not waiting.granted.cancelled():
                self.give(caller, size)
            else:
                with suppress(ValueError):
                    self._waiting.remove(waiting)
            raise

    def give(self, caller: Hashable, size: int) -> None:
        """Release ``size`` bytes that ``caller`` has reserved, and wake the requests that now
        fit.
        """
        self._shares.add(caller, -min(size, self._each))
        self._grant()

    def _grant(self) -> None:
        """Reserve bytes for each waiting request that now fits, and wake its caller."""
        still_waiting: deque[_Waiting] = deque()
        for waiting in self._waiting:
            if waiting.granted.cancelled():
                continue
            if self.try_take(waiting.caller, waiting.size):
                waiting.granted.set_result(None)
            else:
                still_waiting.append(waiting)
        self._waiting = still_waiting
