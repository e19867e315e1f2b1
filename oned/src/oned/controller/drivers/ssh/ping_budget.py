"""Spreads a fixed number of pings over a zone's idle hosts, however many there are."""

PER_SECOND = 50
INTERVAL_MAX_SECONDS = 45.0
"""An agent exits after a minute without a request."""


class PingBudget:
    """The pings that a leader has for ``connections``, the open ones that share this budget."""

    def __init__(self) -> None:
        self.connections = 0

    @property
    def interval_seconds(self) -> float:
        """The time between two pings to an idle host that the budget allows."""
        return min(self.connections / PER_SECOND, INTERVAL_MAX_SECONDS)
