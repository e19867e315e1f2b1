"""Finds out whether a leader hook would work, without changing anything."""

import math
import time
from typing import TYPE_CHECKING, Protocol, runtime_checkable

from oned.base.errors import HookError

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence


@runtime_checkable
class Rehearses(Protocol):
    """A resident hook that can tell whether it would work."""

    async def rehearse(self, arguments: Sequence[str], *, afresh: bool) -> str:
        """Return what would stop the leader hook, as a phrase about this server, or "".

        This is called twice a second in any role. It may repeat an earlier answer, but not an
        earlier success if ``afresh`` is set.
        """
        ...


class Costly:
    """Caches the result of an expensive check. A first failure is not cached.

    Args:
        good_seconds: how long a success is cached.
        bad_seconds: how long a repeated failure is cached.
    """

    def __init__(self, good_seconds: float, bad_seconds: float) -> None:
        """Cache a check's success for ``good_seconds``, and a repeated failure for
        ``bad_seconds``.
        """
        self._good_seconds = good_seconds
        self._bad_seconds = bad_seconds
        self._error = ""
        self._until = -math.inf

    async def error(self, check: Callable[[], Awaitable[object]], *, afresh: bool = False) -> str:
        """Return the message of the ``HookError`` that ``check`` raises, or "" if it passes.

        The result may come from the cache. ``afresh`` ignores a cached success.
        """
        if time.monotonic() >= self._until or (afresh and not self._error):
            try:
                await check()
            except HookError as error:
                self._until = time.monotonic() + (self._bad_seconds if self._error else 0.0)
                self._error = str(error)
            else:
                self._error = ""
                self._until = time.monotonic() + self._good_seconds
        return self._error
