"""A server gives unused memory back."""

import gc
import os
import platform
import weakref

import pytest

from lab.processes import resident_bytes
from oned.server import allocator


class Cycle:
    def __init__(self):
        self.itself = self


@pytest.mark.parametrize("is_leader", [False, True])
async def test_only_a_follower_pauses_to_collect_garbage(is_leader):
    gc.disable()
    try:
        garbage = weakref.ref(Cycle())
        await allocator.release_unused_memory(is_leader=is_leader)
        assert (garbage() is not None) == is_leader
    finally:
        gc.enable()


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="other libraries cannot trim a heap")
async def test_free_pages_between_used_ones_are_returned():
    blocks = [os.urandom(64 << 10) for _ in range(1024)]
    del blocks[::2]
    before = resident_bytes(os.getpid())
    await allocator.release_unused_memory(is_leader=True)
    assert resident_bytes(os.getpid()) < before - (16 << 20)
