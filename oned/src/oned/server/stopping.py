"""Graceful shutdown: the events that stop a server, and the leadership transfer before it."""

import asyncio
import contextlib
from dataclasses import dataclass, field

from oned.node import Node
from oned.server.fence_file import FenceFile

VOTERS_TO_HAND_OVER = 2
"""With fewer voters, there is no successor to wait for."""

FIRST_NEWS = 0.55
"""The share of ``route_seconds`` to wait before the transfer, so kube-proxy does not delay it.

With the two seconds used on Kubernetes, another server leads before a force-deleted pod is killed.
"""


@dataclass(slots=True)
class StopEvents:
    """The events that stop a server: a signal, a second signal that hurries it, or its fence."""

    fence: FenceFile
    stopped: asyncio.Event = field(default_factory=asyncio.Event)
    hurried: asyncio.Event = field(default_factory=asyncio.Event)

    def ask(self) -> None:
        """Handle a stop signal: set ``stopped`` the first time, and ``hurried`` afterwards."""
        (self.hurried if self.stopped.is_set() else self.stopped).set()


async def retire(node: Node, route_seconds: float, hurried: asyncio.Event) -> None:
    """Transfer leadership and wait for routes to follow. A second signal skips the waiting.

    Routers see two changes: this server terminates, and another one leads. kube-proxy applies one
    change per second, so the second would be delayed if it came immediately. Calls that still
    arrive here are forwarded.

    Do nothing if ``route_seconds`` is 0, the node has failed, or the zone has only one voter.
    """
    if not route_seconds or node.failed.done() or len(node.core.voters) < VOTERS_TO_HAND_OVER:
        return
    if node.core.leadership is not None:
        await _pause(route_seconds * FIRST_NEWS, hurried)
        await node.hand_over()
    await _pause(route_seconds, hurried)


async def _pause(seconds: float, hurried: asyncio.Event) -> None:
    """Sleep for ``seconds``, or until ``hurried`` is set."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await hurried.wait()
