"""The part of an attempt that the network backends use, so that a query can use them too."""

from __future__ import annotations

from typing import Protocol

from oned.agent.system import Lock, System


class Actor(Protocol):
    """An ``Attempt``, or something with the same members."""

    @property
    def system(self) -> System: ...

    @property
    def lock(self) -> Lock: ...

    @property
    def history(self) -> str: ...

    async def check(self) -> None: ...

    async def say(self, line: str) -> None: ...
