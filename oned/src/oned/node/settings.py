"""What a node is created with: its settings, and the callbacks that it notifies."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from oned.base.advice import Installation
from oned.config import Config
from oned.model.tables.entry import Stamp
from oned.model.tables.row_changes import RowChange
from oned.raft.timing import Options
from oned.raft.types import Configuration, Term
from oned.resources.catalogue import LATEST


@dataclass(slots=True)
class Settings:
    """The node's settings from oned.conf. Times are in seconds."""

    options: Options
    log_retention: int
    limit_purge: int
    purge_interval: float
    solo: bool
    name: str
    latest_level: int = LATEST
    """The highest level that this server supports. Only simulated servers choose it."""
    digest_pass_seconds: float = 60.0
    """The minimum duration of a pass of the corruption check; 0 disables it."""
    config: Config = field(default_factory=Config)
    """For the objects that a zone gets with its conversion."""
    relocated: Callable[[Configuration], Configuration] = lambda registered: registered
    """Gives members the addresses from ``oned move`` that the log does not have yet.

    It returns the same object until something changes.
    """
    installation: Installation = field(default_factory=Installation)


@dataclass(slots=True)
class Observers:
    """Callbacks through which a node notifies the rest of the server.

    ``installed`` is called after a snapshot has replaced the tables. ``troubles`` returns problems
    outside the node. ``changed`` receives the row changes of the ``followed`` tables, in log order,
    on every server. ``membership`` is called when this server is removed or added again.
    ``stamp`` is asked for each proposal, and ``unarchived`` before each purge, for the number of
    applied entries that the archive still needs.
    """

    leading: Callable[[Term], None] = lambda _term: None
    following: Callable[[Term], None] = lambda _term: None
    installed: Callable[[], None] = lambda: None
    membership: Callable[[], None] = lambda: None
    troubles: Callable[[], Iterable[str]] = tuple
    followed: frozenset[str] = frozenset()
    changed: Callable[[Sequence[RowChange]], None] = lambda _rows: None
    stamp: Callable[[], Stamp | None] = lambda: None
    unarchived: Callable[[], int] = lambda: 0
