"""One server of a zone restarts at a time: upgrades reach all of them in the same minute.

A leader remembers whom it let go. That is no promise that outlives it: a new leader waits until it
would see that a server is away.
"""

from __future__ import annotations

from collections.abc import Mapping

from oned.raft.types import ServerId, Term

AWAY_SECONDS = 30.0
"""A server that was let go and was not seen away has been back for long, or never went."""

SETTLE_SECONDS = 5.0
"""How soon a server stops once it was let go."""


class Restarts:
    """What a leader remembers."""

    def __init__(self) -> None:
        self._term: Term | None = None
        self._since = 0.0
        self._gone: ServerId | None = None
        self._let_go = 0.0
        self._was_away = False

    def refusal(
        self, server: ServerId, unwell: Mapping[ServerId, str], term: Term, now: float
    ) -> str:
        """Why a server must not restart yet; empty when it is let go.

        Args:
            server: that asks.
            unwell: the other voters without which the zone would have to do, and why.
            term: of this leader.
            now: seconds on a clock that only moves on.
        """
        if term != self._term:
            self._term, self._since, self._gone = term, now, None
        if now < self._since + SETTLE_SECONDS:
            return "the leader does not know yet whether another server restarts"
        if self._gone not in (None, server):
            self._was_away = self._was_away or self._gone in unwell
            is_back = self._was_away or now >= self._let_go + AWAY_SECONDS
            if not is_back:
                return f"server {self._gone} restarts"
        if unwell:
            return "; ".join(unwell.values())
        self._gone, self._let_go, self._was_away = server, now, False
        return ""
