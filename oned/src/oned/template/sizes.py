"""Computes the size limit for an object that is stored above the usual one."""


def ceiling(stored: int, limit: int) -> int:
    """Return how far an object of the size ``stored`` may grow.

    That is ``stored`` rounded up to a multiple of ``limit``, and at least ``limit``. Growing up to
    the result does not raise it, so repeated appends gain nothing.
    """
    return max(-(-stored // limit), 1) * limit
