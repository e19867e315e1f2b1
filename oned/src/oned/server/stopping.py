"""What ends a server's part in its zone, and the handover that precedes its stop."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable
from dataclasses import dataclass, field

from oned.node import Node
from oned.server.fence_file import Fence

VOTERS_TO_HAND_OVER = 2
"""With fewer nobody could take over, and waiting would serve nobody."""

FIRST_NEWS = 0.55
"""Part of the time to see a change after which the next one does not have to wait. With the two
seconds of Kubernetes another server leads before a pod that is deleted by force is killed."""


@dataclass(slots=True)
class Ends:
    """What ends a server's part in its zone: a signal, which a second one hurries, or a fence."""

    fence: Fence
    stopped: asyncio.Event = field(default_factory=asyncio.Event)
    hurried: asyncio.Event = field(default_factory=asyncio.Event)

    def ask(self) -> None:
        (self.hurried if self.stopped.is_set() else self.stopped).set()


async def first(*awaited: Awaitable[object]) -> None:
    """Until one of them has happened; the others are given up."""
    tasks = [asyncio.ensure_future(each) for each in awaited]
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def retire(node: Node, route_seconds: float, hurried: asyncio.Event) -> None:
    """Hand over so that no caller finds nobody; a second signal ends the waiting.

    Those who route hear twice: that this server ends, which they may know already, and who leads
    now. kube-proxy takes in one change a second, so that the second news would come late if it
    came at once. Whoever is sent here in the meantime is forwarded.
    """
    if not route_seconds or node.failed.done() or len(node.core.voters) < VOTERS_TO_HAND_OVER:
        return
    if node.core.leadership is not None:
        await _pause(route_seconds * FIRST_NEWS, hurried)
        await node.hand_over()
    await _pause(route_seconds, hurried)


async def _pause(seconds: float, hurried: asyncio.Event) -> None:
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await hurried.wait()
