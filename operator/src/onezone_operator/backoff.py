"""Exponential backoff, for every retry and poll of the operator that slows down."""

import random
from dataclasses import dataclass

_DOUBLINGS_MAX = 32
"""More than any limit needs, and too few for an overflow."""


@dataclass(frozen=True, slots=True)
class Backoff:
    """A pause that doubles with each attempt, up to a limit.

    Attributes:
        jitter: the largest share by which a pause is shortened at random.
    """

    first_seconds: float
    longest_seconds: float
    jitter: float = 0.0

    def seconds(self, attempts: int) -> float:
        """Return the pause after this many attempts in a row, counted from 1."""
        doubled = self.first_seconds * 2.0 ** min(attempts - 1, _DOUBLINGS_MAX)
        share = random.uniform(1 - self.jitter, 1)  # noqa: S311 - jitter is no secret
        return min(doubled, self.longest_seconds) * share
