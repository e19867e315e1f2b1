"""Delays the answers to calls until their changes have reached the mirror, a copy in MySQL.

If that takes longer than ``WAIT_SECONDS``, the mirror is marked as *behind*, and no caller waits
for it until it has caught up. Only callers wait here. Raft, its peers and the measurements of the
disk never do. See ``oned.storage.mirror``.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from contextlib import suppress

from oned.raft.types import Index
from oned.storage.mirror import WAIT_SECONDS, Mirror


class MirrorWait:
    """The callers that wait for a server's mirror, each for at most ``WAIT_SECONDS``.

    Args:
        applied: returns the last index that the server's own tables have.
    """

    def __init__(self, mirror: Mirror, applied: Callable[[], Index]) -> None:
        self._mirror = mirror
        self._applied = applied
        self._loop = asyncio.get_running_loop()
        self._waiting: deque[tuple[Index, float, asyncio.Future[None]]] = deque()
        self._timer: asyncio.TimerHandle | None = None
        mirror.on_progress = self._wake

    @property
    def is_needed(self) -> bool:
        """Whether a caller must wait now: the mirror lacks applied entries, and is not marked as
        behind.
        """
        return self._mirror.is_awaited(self._applied())

    async def copied(self) -> None:
        """Wait until the mirror has all log entries that are applied now, or is marked as
        behind.
        """
        if self.is_needed:
            done = self._loop.create_future()
            self._add(done)
            await done

    def after(self, proposal: asyncio.Future[None]) -> asyncio.Future[None]:
        """Return a future with the outcome of ``proposal``.

        An error is passed on immediately. A success is delayed until the mirror has the change, or
        is marked as behind.
        """
        done: asyncio.Future[None] = self._loop.create_future()

        def decided(_proposal: asyncio.Future[None]) -> None:
            """Pass the proposal's error to ``done``, or on success make ``done`` wait for MySQL."""
            if (error := proposal.exception()) is None:
                self._add(done)
            elif not done.done():
                done.set_exception(error)

        proposal.add_done_callback(decided)
        return done

    def _add(self, done: asyncio.Future[None]) -> None:
        """Queue ``done``, to be resolved when MySQL has the current applied index, or is late."""
        self._waiting.append((self._applied(), self._loop.time() + WAIT_SECONDS, done))
        self._release()

    def _wake(self) -> None:
        """Have the event loop release the callers whose wait is over.

        Called from the mirror's thread.
        """
        if self._waiting:
            with suppress(RuntimeError):  # the loop was closed
                self._loop.call_soon_threadsafe(self._release)

    def _release(self) -> None:
        """Resolve, in order, the futures that need not wait for MySQL any longer.

        If one has timed out, mark the mirror as behind, which releases all. Otherwise set a timer
        for the next deadline.
        """
        while self._waiting:
            index, deadline, done = self._waiting[0]
            if self._mirror.is_awaited(index):
                if self._loop.time() < deadline:
                    self._timer = self._timer or self._loop.call_at(deadline, self._timed_out)
                    return
                self._mirror.fall_behind()
            self._waiting.popleft()
            if not done.done():
                done.set_result(None)

    def _timed_out(self) -> None:
        """Clear the expired timer, and release the callers whose wait is over."""
        self._timer = None
        self._release()
