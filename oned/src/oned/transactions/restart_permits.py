"""Lets one server restart at a time, since package upgrades can reach all at once.

Permits are kept only in the leader's memory. A new leader therefore waits long enough to notice a
server that is already restarting.
"""

from collections.abc import Mapping

from oned.raft.types import Reign, ServerId

AWAY_SECONDS = 30.0
"""A permit expires after this time if its server was never seen to be down."""

SETTLE_SECONDS = 5.0
"""Time within which a server stops after it gets a permit."""


class Restarts:
    """The restart permit that this leader last granted."""

    def __init__(self) -> None:
        self._reign: Reign | None = None
        self._leading_since = 0.0
        self._holder: ServerId | None = None
        self._granted_at = 0.0
        self._was_down = False

    def refusal(
        self, server: ServerId, unwell: Mapping[ServerId, str], reign: Reign, now: float
    ) -> str:
        """Grant a restart and return "", or return the reason why the server must wait.

        Args:
            server: the server that wants to restart.
            unwell: other voters that are unavailable, with the reason for each.
            reign: this leader's term.
            now: monotonic time in seconds.
        """
        if reign != self._reign:
            self._reign = reign
            self._leading_since = now
            self._holder = None
        if now < self._leading_since + SETTLE_SECONDS:
            return "the leader does not know yet whether another server restarts"
        if self._holder not in (None, server):
            self._was_down = self._was_down or self._holder in unwell
            is_back = self._was_down or now >= self._granted_at + AWAY_SECONDS
            if not is_back:
                return f"server {self._holder} restarts"
        if unwell:
            return "; ".join(unwell.values())
        self._holder = server
        self._granted_at = now
        self._was_down = False
        return ""
