"""Carries fitness reports between members, and remembers the last of each. Frames may be lost.

A *fitness report* says how healthy a server is, and so how fit to lead. It also lists the zone's
recent automatic leadership transfers, so that each leader can limit their rate.
"""

from collections.abc import Callable
from dataclasses import replace
from typing import NamedTuple

from oned.fitness.choice import WINDOW_SECONDS, Attempt
from oned.fitness.clocks import ZoneClock
from oned.fitness.reports import FRESH_SECONDS, FitnessReport, PastTransfer, Timing
from oned.model.tables import levels
from oned.node.connections import Connections
from oned.node.replica import Replica
from oned.node.runtime import Runtime
from oned.node.transport.links import Link

BACKLOG_BYTES = 8 << 20
"""A peer with this much queued data gets no report."""

TRANSFERS_KEPT = 64
"""More than a zone may attempt in ten minutes, for all causes together."""


class _Heard(NamedTuple):
    """A peer's last report, and the time at which it arrived."""

    report: FitnessReport
    at: float


class Exchange:
    """Exchanges reports with the other members.

    Args:
        own: returns this server's report, with the timing that it is given.

    Attributes:
        transfers: the zone's last automatic transfers, by their keys.
        on_report: called with each report, and its sender's name.
    """

    def __init__(
        self,
        replica: Replica,
        connections: Connections,
        runtime: Runtime,
        *,
        clock: ZoneClock,
        own: Callable[[Timing], FitnessReport],
    ) -> None:
        self._replica = replica
        self._connections = connections
        self._now = runtime.now
        self._wall = runtime.wall
        self._clock = clock
        self._own = own
        self._heard: dict[str, _Heard] = {}
        self.transfers: dict[str, Attempt] = {}
        self.on_report: Callable[[str, FitnessReport], None] = lambda _name, _report: None

    def fresh(self) -> dict[str, FitnessReport]:
        """Return the current report of each connected member that has sent one."""
        now = self._now()
        return {
            name: heard.report
            for name, heard in sorted(self._heard.items())
            if now - heard.at < FRESH_SECONDS and self._link(name) is not None
        }

    def peers(self) -> list[str]:
        """Return the connected members, even if their reports are overdue."""
        members = self._replica.core.configuration.members
        return [it.name for it in members if self._link(it.name) is not None]

    def broadcast(self) -> None:
        """Send this server's report to the accepted, connected members that can take it now.

        First drop the reports of former members, and the records of old leadership transfers.
        """
        now = self._now()
        members = self._replica.core.configuration.members
        self._heard = {
            member.name: self._heard[member.name]
            for member in members
            if member.name in self._heard
        }
        last = sorted(self.transfers.items(), key=lambda item: item[1])[-TRANSFERS_KEPT:]
        self.transfers = {
            key: attempt for key, attempt in last if now - attempt.at < WINDOW_SECONDS
        }
        for member in members:
            self._send(member.name)

    def greeted(self, link: Link) -> None:
        """Send a report to a peer after its handshake, unless a recent one has come from it.

        So a peer that has just started need not wait for the next broadcast.
        """
        if link.name not in self.fresh():
            self._send(link.name)

    def received(self, link: Link, report: FitnessReport) -> None:
        """Store a member's report, pass it to ``on_report``, and merge its leadership transfers.

        Its timestamps update the estimate of that member's clock. A sender that is new, or cannot
        measure the round trip yet, gets a report in return.
        """
        if link.refused or self._link(link.name) is None:
            return
        now = self._now()
        timing = report.timing
        is_first = link.name not in self.fresh()
        self._heard[link.name] = _Heard(report, now)
        self.on_report(link.name, report)
        for transfer in report.transfers[:TRANSFERS_KEPT]:
            self.transfers.setdefault(
                transfer.key, Attempt(now - max(transfer.age_seconds, 0.0), transfer.causes)
            )
        if (
            timing.echo is not None
            and -1 < (trip := now - timing.echo - timing.held) < FRESH_SECONDS
        ):
            one_way = max(trip, 0.0) / 2
            self._clock.hear(link.name, timing.wall + one_way, one_way, timing.belief)
        if is_first or timing.echo is None:
            self._send(link.name)  # so that it can measure the round trip

    def _link(self, name: str) -> Link | None:
        """Return the connection to an accepted member, or else None.

        A member whose release lacks the zone's level gets no entries, and so counts as cut off.
        """
        link = self._connections.link(name)
        configuration = self._replica.core.configuration
        if link is None or link.refused or configuration.named(name) is None:
            return None
        is_too_old = link.hello and levels.supported(link.hello.supports) < configuration.level
        return None if is_too_old else link

    def _send(self, name: str) -> None:
        """Send this server's report to one member, unless it is unavailable or backlogged."""
        link = self._link(name)
        if link is None or link.queued_bytes >= BACKLOG_BYTES:
            return
        now = self._now()
        timing = Timing(now, self._wall(), belief=self._clock.memory())
        if (heard := self._heard.get(name)) is not None and now - heard.at < FRESH_SECONDS:
            timing = replace(timing, echo=heard.report.timing.sent, held=now - heard.at)
        transfers = tuple(
            PastTransfer(key, now - attempt.at, attempt.causes)
            for key, attempt in self.transfers.items()
        )
        link.send(replace(self._own(timing), hears=tuple(self.fresh()), transfers=transfers))
