"""Returns the memory that a server no longer uses to the system."""

import asyncio
import ctypes
import gc

RELEASE_SECONDS = 60.0

_LIBC = ctypes.CDLL(None)
_M_TRIM_THRESHOLD = -1
_M_MMAP_THRESHOLD = -3
_LARGE_BYTES = 2 << 20
"""Smaller blocks, such as log entries and network buffers, are reused without a system call."""


def limit_retained_memory() -> None:
    """Pin glibc's thresholds for mapping a block and for shrinking a heap. Elsewhere, do nothing.

    By default, both rise with the largest block that was ever freed. After one password hash of
    19 MiB, the heap of each thread would keep up to 38 MiB of freed memory for good.
    """
    if mallopt := getattr(_LIBC, "mallopt", None):
        mallopt(_M_MMAP_THRESHOLD, _LARGE_BYTES)
        mallopt(_M_TRIM_THRESHOLD, 2 * _LARGE_BYTES)


async def release_unused_memory(*, is_leader: bool) -> None:
    """Return the free pages of glibc's heaps to the system. A follower first collects all garbage.

    By itself, glibc shrinks a heap only at its end. And at the server's thresholds, Python may
    take days to collect the reference cycles of a finished term as leader. The leader skips that
    collection, because its pause would grow with the number of hosts.
    """
    if not is_leader:
        gc.collect()
    if malloc_trim := getattr(_LIBC, "malloc_trim", None):
        await asyncio.to_thread(malloc_trim, ctypes.c_size_t(0))
