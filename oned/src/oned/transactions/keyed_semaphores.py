"""Limits how many calls of one user use a shared resource concurrently."""

import asyncio
from collections.abc import Hashable
from weakref import WeakValueDictionary


class KeyedSemaphores:
    """A semaphore with ``limit`` slots for each key, such as a user's ID."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._semaphores: WeakValueDictionary[Hashable, asyncio.Semaphore] = WeakValueDictionary()

    def __getitem__(self, key: Hashable) -> asyncio.Semaphore:
        """Return the key's semaphore, creating it if necessary.

        Keep a reference to it until you release it, as ``async with`` does. A semaphore without
        references is deleted, so that idle users cost no memory.
        """
        semaphore = self._semaphores.get(key)
        if semaphore is None:
            semaphore = self._semaphores[key] = asyncio.Semaphore(self._limit)
        return semaphore
