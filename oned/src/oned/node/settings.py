"""What a node is created with: its settings, and the callbacks that it notifies."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from oned.config import Config
from oned.model.tables.row_changes import RowChange
from oned.raft.timing import Options
from oned.raft.types import ServerId, Term
from oned.resources.catalogue import LATEST


@dataclass(slots=True)
class Settings:
    """What the node needs of oned.conf, in seconds."""

    options: Options
    log_retention: int
    limit_purge: int
    purge_interval: float
    solo: bool
    fixed_id: ServerId | None
    name: str
    latest_level: int = LATEST
    """The level that this release knows; a simulated server may be of a former one."""
    digest_pass_seconds: float = 60.0
    """The shortest time in which all tables are compared with those of other servers; 0: never."""
    config: Config = field(default_factory=Config)
    """For the objects that a zone gets with a new level."""


@dataclass(slots=True)
class Observers:
    """Who wants to know of role changes and of new content, and who knows of more trouble.

    ``installed`` is called when a snapshot has replaced this server's tables. ``troubles`` is asked
    for what is wrong beside the node. ``changed`` gets what became of the rows of the tables that
    are ``followed``, in the order of the log, on each server that applies it.
    ``membership`` is called when this server was removed from its zone, or is back in it.
    """

    leading: Callable[[Term], None] = lambda _term: None
    following: Callable[[Term], None] = lambda _term: None
    installed: Callable[[], None] = lambda: None
    membership: Callable[[], None] = lambda: None
    troubles: Callable[[], Iterable[str]] = tuple
    followed: frozenset[str] = frozenset()
    changed: Callable[[Sequence[RowChange]], None] = lambda _rows: None
