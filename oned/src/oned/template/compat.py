"""How far an object may grow that release 0.1 stored above a size limit."""

from __future__ import annotations


def ceiling(stored: int, limit: int) -> int:
    """Return the limit for an object of the ``stored`` size: the next multiple of ``limit``.

    Growing up to the result does not raise it, so repeated appends gain nothing.
    """
    return max(-(-stored // limit), 1) * limit
