"""Exponential backoff for retries.

It is in this package because the agent can import nothing outside it.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass


@dataclass(frozen=True)
class Backoff:
    """Pauses in seconds: ``first``, and then each ``factor`` times the last, up to ``most``.

    Iterating yields them without end, so the caller sets the limit on attempts.
    """

    first: float
    most: float
    factor: float = 2

    def after(self, pause: float) -> float:
        """Return the seconds to wait next, if the last wait was ``pause``.

        For 0, return ``first``.
        """
        return min(max(pause * self.factor, self.first), self.most)

    def nth(self, count: int) -> float:
        """Return the pause at index ``count`` of the sequence, where 0 is the first."""
        try:
            return min(self.first * float(self.factor) ** count, self.most)
        except OverflowError:
            return self.most

    def __iter__(self) -> Iterator[float]:
        """Yield growing pauses in seconds, without end."""
        pause = self.first
        while True:
            yield pause
            pause = self.after(pause)
