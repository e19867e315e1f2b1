"""Hands the row changes that this server applies to live views, on leaders and followers alike.

Nothing is stored: a view reads the tables when it starts. Changes that arrive in a snapshot are not
reported.
"""

from collections.abc import Callable, Iterable, Sequence

from oned.model.tables.row_changes import RowChange

type Listener = Callable[[Sequence[RowChange]], None]
"""Gets rows in log order. It runs between Raft's steps, so it must be quick and must not raise."""


class Feed:
    """The listeners of one server.

    Args:
        follow: tells the store which tables to report. The others cost nothing.
    """

    def __init__(self, follow: Callable[[frozenset[str]], None]) -> None:
        """Create a feed without listeners. ``follow`` tells the store which tables to report."""
        self._follow = follow
        self._listeners: dict[Listener, frozenset[str]] = {}

    def subscribe(self, listener: Listener, tables: Iterable[str]) -> None:
        """Set the tables whose changes ``listener`` receives. An empty set unsubscribes it."""
        wanted = self._listeners | {listener: frozenset(tables)}
        self._listeners = {subscriber: names for subscriber, names in wanted.items() if names}
        self._follow(frozenset().union(*self._listeners.values()))

    def applied(self, changes: Sequence[RowChange]) -> None:
        """Pass applied row changes to each listener that subscribes to their tables."""
        for listener, tables in self._listeners.items():
            if wanted := [each for each in changes if each.table in tables]:
                listener(wanted)
