"""Defines the base class of probes, the checks that a server runs on itself.

A probe returns a ``Finding`` for each problem that it detects. It may exchange facts, its
measurements, with the same probe on the other servers.
"""

from collections.abc import Iterable, Mapping

from oned.fitness.impairments import Finding

FACTS_BYTES = 256 << 10
"""The most that one probe may share. It is sent to every peer each second."""


class Probe[F]:
    """Checks one aspect of a server, on leaders and followers alike.

    ``facts`` and then ``judge`` are called once a second on the event loop, and must not block.

    Attributes:
        name: identifies its facts between servers, across releases.
        shares: the type of its facts, for msgspec; None if it compares nothing.
        is_prompt: it exchanges questions and answers with its peers, which cannot wait a second for
            each step. This enables ``hear`` and ``share_now``.
    """

    name: str
    shares: type[F] | None = None
    is_prompt = False

    def facts(self) -> F | None:
        """Return the measurements to send to the same probe on other servers, or None for none."""
        return None

    def judge(self, peers: Mapping[str, F]) -> Iterable[Finding]:
        """Return the problems that exist now, given the peers' current facts by server name."""
        raise NotImplementedError

    def hear(self, peer: str, facts: F) -> None:
        """Process a peer's facts as soon as they arrive. Called only if ``is_prompt`` is set."""

    def share_now(self) -> None:
        """Send the facts to the peers without waiting for the next report.

        The node replaces this method if ``is_prompt`` is set. Otherwise it does nothing.
        """

    async def run(self) -> None:
        """Do any work that takes time, until cancelled. It is restarted if it fails."""
