"""The interface of whatever finds impairments and other standing problems."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Generic, TypeVar

from oned.fitness.impairments import Finding

F = TypeVar("F")

FACTS_BYTES = 256 << 10
"""The most that one probe may share. It is sent to every peer each second."""


class Probe(Generic[F]):
    """Examines one side of a server, on leaders and followers alike.

    ``facts`` and then ``judge`` are called once a second on the event loop, and must not block.

    Attributes:
        name: identifies its facts between servers, across releases.
        shares: the type of its facts, for msgspec; None if it compares nothing.
        is_prompt: it has dialogues with its peers, which cannot take a second for each step.
    """

    name: str
    shares: type[F] | None = None
    is_prompt = False

    def facts(self) -> F | None:
        """Return what the same probe on other servers needs to compare itself with this one."""
        return None

    def judge(self, peers: Mapping[str, F]) -> Iterable[Finding]:
        """Return what this server finds, given the current facts of its peers by name."""
        raise NotImplementedError

    def hear(self, peer: str, facts: F) -> None:
        """Take a peer's facts as they arrive, if ``is_prompt``."""

    def share_now(self) -> None:
        """Send the facts without waiting for the next report. The node sets it if ``is_prompt``."""

    async def run(self) -> None:
        """Do any work that takes time, until cancelled. It is restarted if it fails."""
