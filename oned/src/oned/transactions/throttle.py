"""Limits the rate of bulk writes, the changes larger than ``BULK``, while other users write.

The log is one queue, and an entry cannot be split: a write that follows an object of a megabyte
waits until every server has received and stored that object. Fair scheduling does not help with
that, so bulk writes are spaced out instead. Administrators are exempt, and so is a user who delays
nobody.
"""

import asyncio
import math
from collections.abc import Callable, Iterable
from weakref import WeakValueDictionary

from oned.model.access.callers import Caller
from oned.model.calls.failures import transient

BULK = 128 * 1024
"""Changes up to this size are not throttled. A VM with its quotas, image and network is a tenth."""

ACTIVE_SECONDS = 2.0
"""How long a user counts as writing after an ordinary change."""

WAIT_SECONDS = 5.0
"""After this a call is rejected, so that its client or a forwarding server does not time out."""


def characters(values: Iterable[object]) -> int:
    """Return the size of a row or of parameters, counting only strings."""
    size = 0
    for value in values:
        if isinstance(value, str):
            size += len(value)
    return size


class Schedule:
    """Decides when the next bulk write may start.

    Args:
        rate: characters a second, beyond ``BULK`` of each change; 0 is unlimited.
    """

    def __init__(self, rate: int) -> None:
        """Allow ``rate`` characters a second, counted beyond ``BULK`` in each change; 0 is
        unlimited.
        """
        self._rate = rate or math.inf
        self._free_at = -math.inf
        # The last two users with an ordinary change, and when. At least one is not the caller.
        self._last = self._other = (-1, -math.inf)

    def record(self, caller: Caller, size: int, now: float) -> None:
        """Account for a change of ``size`` characters that ``caller`` makes at the time ``now``.

        A small change marks its user as currently writing. A bulk change postpones the next bulk
        write, unless an administrator makes it. It is safe to record a change twice: by its
        estimated size, then by its real one.
        """
        if size <= BULK:
            if self._last[0] != caller.uid:
                self._other = self._last
            self._last = caller.uid, now
        elif not caller.is_admin:
            self._free_at = max(self._free_at, now + (size - BULK) / self._rate)

    def delay(self, caller: Caller, now: float) -> float:
        """Return the seconds until the caller's bulk write may start, if nothing else happens."""
        _, written_at = self._other if self._last[0] == caller.uid else self._last
        return max(min(self._free_at, written_at + ACTIVE_SECONDS) - now, 0.0)


class Throttle:
    """Lets bulk writes wait for the schedule. Users take turns."""

    def __init__(
        self, rate: int, clock: Callable[[], float], rejected: Callable[[str], None]
    ) -> None:
        """Limit bulk writes to ``rate`` characters a second; 0 is unlimited.

        ``rejected`` is called with a reason whenever a write is refused.
        """
        self._schedule = Schedule(rate)
        self._clock = clock
        self._rejected = rejected
        self._queue = asyncio.Lock()
        self._by_user: WeakValueDictionary[int, asyncio.Lock] = WeakValueDictionary()

    def record(self, caller: Caller, size: int) -> None:
        """Account for a change of ``size`` characters.

        A small change marks its user as currently writing. A non-administrator's bulk change
        postpones the next bulk write.
        """
        self._schedule.record(caller, size, self._clock())

    async def admit(self, caller: Caller, size: int) -> None:
        """Wait until a bulk write of about ``size`` characters may start, and postpone the next
        one.

        Raises:
            Failure: the wait has exceeded ``WAIT_SECONDS``.
        """
        user_lock = self._by_user.setdefault(caller.uid, asyncio.Lock())
        try:
            async with asyncio.timeout(WAIT_SECONDS), user_lock, self._queue:
                while delay := self._schedule.delay(caller, self._clock()):  # noqa: ASYNC110
                    await asyncio.sleep(delay)
                self.record(caller, size)
        except TimeoutError:
            self._rejected("bulk_write_rate")
            raise transient(
                f"Cannot process request, changes of more than {BULK >> 10} KiB are limited by"
                " BULK_WRITE_RATE while other users write, try again"
            ) from None
