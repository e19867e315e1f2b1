"""Holds a call while a zone elects a leader, and then makes another attempt at it.

This is the one loop for XML-RPC calls, OneGate's requests and a slave zone's writes to its master.
An attempt is *lost* if it may have run, but its answer is unknown.
"""

from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable
from typing import ClassVar

from msgspec import Struct

from oned.model.calls.failures import Failure, FailureKind

REPEATS_MAX = 2
"""How often a call that may have run is sent again. It may be what makes the leaders fail."""


class HeldCall(Struct, kw_only=True):
    """What the attempts at one call share.

    Attributes:
        deadline: until when it is held; 0 before it first had to wait.
        lost: the number of its lost attempts.
    """

    deadline: float = 0.0
    lost: int = 0


class Holder[C: HeldCall](ABC):
    """Repeats interrupted calls. A subclass says for which leader they wait, and how long."""

    INTERRUPTIONS: ClassVar[tuple[type[Exception], ...]]
    """The errors of an attempt that ``_judge`` gets. Any other ends the call."""

    async def run[T](self, call: C, attempt: Callable[[C], Awaitable[T]]) -> T:
        """Return the result of the first ``attempt`` at ``call`` that is not interrupted.

        Raises:
            Failure: that of the last attempt, if the time is up or a repetition could do harm.
        """
        while True:
            try:
                return await attempt(call)
            except self.INTERRUPTIONS as reason:
                await self.hold(call, reason)

    async def hold(self, call: C, reason: Exception) -> None:
        """Wait until an interrupted call is worth another attempt, or raise its ``Failure``.

        A caller may make the first attempt itself, to spare most calls the frame of ``run``.
        """
        failure = self._judge(call, reason)
        if failure.kind is FailureKind.UNKNOWN:
            call.lost += 1
            if call.lost > REPEATS_MAX or not self._is_repeatable(call):
                raise failure from None
        call.deadline = self._deadline(call)
        if not await self._wait(call):
            raise failure from None

    @abstractmethod
    def _judge(self, call: C, reason: Exception) -> Failure:
        """Return the failure that ``reason`` stands for, or raise it if no election would help."""

    @abstractmethod
    def _is_repeatable(self, call: C) -> bool:
        """Return True if the call takes effect at most once, however often it is sent."""

    @abstractmethod
    def _deadline(self, call: C) -> float:
        """Return the time until which the call is held, after each interruption."""

    @abstractmethod
    async def _wait(self, call: C) -> bool:
        """Wait for the moment of the next attempt. Return False if there is to be none."""
