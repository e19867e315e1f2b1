"""Makes the C library return large freed blocks of memory to the system."""

from __future__ import annotations

import ctypes

_M_TRIM_THRESHOLD = -1
_M_MMAP_THRESHOLD = -3
_LARGE_BYTES = 2 << 20
"""Smaller blocks, such as log entries and network buffers, are reused without a system call."""


def limit_retained_memory() -> None:
    """Pin glibc's thresholds for mapping a block and for shrinking a heap. Elsewhere, do nothing.

    By default, both rise with the largest block that was ever freed. After one password hash of
    19 MiB, the heap of each thread would keep up to 38 MiB of freed memory for good.
    """
    if mallopt := getattr(ctypes.CDLL(None), "mallopt", None):
        mallopt(_M_MMAP_THRESHOLD, _LARGE_BYTES)
        mallopt(_M_TRIM_THRESHOLD, 2 * _LARGE_BYTES)
