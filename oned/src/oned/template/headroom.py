"""How far a stored object may grow if it already exceeds a size limit."""

from __future__ import annotations


def ceiling(stored: int, limit: int) -> int:
    """Return the limit for an object of the ``stored`` size: the next multiple of ``limit``.

    Growing up to the result does not raise it, so repeated appends gain nothing.
    """
    return max(-(-stored // limit), 1) * limit
