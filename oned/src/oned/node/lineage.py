"""Verifies that a peer's database belongs to this zone, and has all that it acknowledged.

A position is a term and a log index; a server has *promised* one if its disk must never fall behind
it. A *Raft run* lasts from one start of the Raft core to the next.

In the handshake, each server reports its own disk's state and the last state it saw of the peer's.
Both sides check these before any vote or append counts. A peer is refused if its data

- has another history: its zone was rebuilt without it, or it never belonged to this zone;
- has *diverged*: it has applied an entry that the zone does not have;
- was *rolled back*: it has less than before, and so has lost votes and acknowledgements.

The leader repairs refused peers: see ``membership``.
"""

import zlib
from collections.abc import Callable
from enum import StrEnum

import structlog

from oned.base.errors import ForeignDatabase, StorageError, Superseded
from oned.model.tables import zone_history
from oned.node.replica import Replica
from oned.node.transport.codec import AppliedEntry, Hello, Holdings, Position, Remembered
from oned.node.transport.links import Link
from oned.raft.machine import Raft
from oned.raft.messages import AppendReply, AppendRequest, Message
from oned.raft.types import Index, Term

GREETING_SECONDS = 1.0
"""Interval at which peers are sent this disk's state, while it changes."""

_log = structlog.get_logger()


class Refusal(StrEnum):
    """The reason for refusing a peer."""

    NONE = ""
    HISTORY = "history"
    DIVERGED = "diverged"
    ROLLED_BACK = "rolled back"


def is_rolled_back(disk: str, held: Position, remembered: Remembered | None) -> bool:
    """Return True if the disk with the ID ``disk`` is behind a position that it promised earlier.

    ``held`` is the position that it has now. ``remembered`` is the earlier promise, and is ignored
    if it is None or about another disk.
    """
    return remembered is not None and remembered.disk == disk and held < remembered.promised


def _greater(known: Remembered | None, new: Remembered) -> Remembered:
    """Return whichever of two records of a peer's promise has the higher position.

    ``new`` is returned if ``known`` is None or about another disk.
    """
    if known is None or known.disk != new.disk or known.promised < new.promised:
        return new
    return known


def has_diverged(core: Raft, holds: Holdings) -> bool:
    """Return True if a peer's last applied entry is known to conflict with this server's log.

    An entry that was purged here cannot be compared, and gives False.
    """
    applied = holds.applied
    term = core.log.term_at(applied.index)
    if term == applied.term:
        own = data_checksum(core, applied.index)
        return None not in (own, applied.checksum) and own != applied.checksum
    if applied.index < core.log.base_index:
        return False
    # A leader's log has everything that was committed up to its term (Raft paper, 5.4.3).
    is_known = core.leadership is not None and holds.promised[0] <= core.term
    return is_known or applied.index <= core.applied


def data_checksum(core: Raft, index: Index) -> int | None:
    """Return the CRC-32 of an entry's data, or None if it is compacted."""
    entries = core.log.slice(index, 1, 1)
    return zlib.crc32(entries[0].data) if entries else None


class Lineage:
    """Reports this server's disk state, and tracks that of its peers.

    Attributes:
        run: a random id that changes whenever the Raft core restarts.
        history: see ``oned.model.tables.zone_history.of_log``; empty for an empty database.
    """

    def __init__(self, replica: Replica, token: Callable[[int], str]) -> None:
        self._replica = replica
        self._token = token
        self._remembered: dict[str, Remembered] = {}
        self._empty: dict[str, str] = {}
        self._applied: AppliedEntry | None = None
        self._announced: Position | None = None
        self._next_announcement = 0.0
        self.begin()

    # --- this server's disk ----------------------------------------------------------

    def begin(self) -> None:
        """Start a run: generate its ID, record the durable position, and reload the history."""
        self.run = self._token(4)
        self._opened = self._held
        self.read_history()

    def read_history(self) -> None:
        """Reload ``history``, the ID of this server's data, after the database may have been
        replaced.
        """
        self.history = (
            zone_history.of_log(self._replica.store) if self._replica.core.initialised else ""
        )
        self._applied = None

    @property
    def _held(self) -> Position:
        """The term and the last log index that are durable on this server's disk."""
        writes = self._replica.core.writes
        return writes.durable_term, writes.durable

    @property
    def _promised(self) -> Position:
        """The durable term, and the last log index that is both durable and committed."""
        # Uncommitted entries may be truncated within the same term.
        term, last = self._held
        return term, min(last, self._replica.core.commit)

    def holdings(self) -> Holdings:
        """Return this disk's state for the handshake."""
        return Holdings(self.run, self._opened, self._promised, self._last_applied())

    def _last_applied(self) -> AppliedEntry:
        """Return the index, term and checksum of the last applied entry, and cache them.

        After a read error, return index 0 without a checksum.
        """
        core = self._replica.core
        if self._applied is None or self._applied.index != core.applied:
            try:
                checksum = data_checksum(core, core.applied)
                term = core.log.term_at(core.applied) or Term(0)
            except StorageError:  # the store has reported it
                return AppliedEntry(Index(0), Term(0), None)
            self._applied = AppliedEntry(core.applied, term, checksum)
        return self._applied

    def has_news(self, now: float) -> bool:
        """Return True if the promised position has changed, and mark it as announced to peers.

        This returns True at most once in ``GREETING_SECONDS``.
        """
        if now < self._next_announcement or self._promised == self._announced:
            return False
        self._next_announcement, self._announced = now + GREETING_SECONDS, self._promised
        return True

    # --- the peers' disks -------------------------------------------------------------

    def remembers(self, name: str) -> Remembered | None:
        """Return the highest position that the peer ``name`` has promised; None if unknown."""
        return self._remembered.get(name)

    def greeted(self, link: Link) -> None:
        """Check a peer's handshake, set ``link.refused``, and record the peer's position.

        This is repeated when the local database is replaced, which also covers handshakes that
        arrived while it was unusable.

        Raises:
            ForeignDatabase: the peer's record shows that this server's own disk was rolled back.
            Superseded: the zone was rebuilt without this server.
        """
        hello = link.hello
        assert hello is not None
        state = self._replica.store.state
        core = self._replica.core
        known = hello.remembers
        # Use the core's term, not the durable one: a new leader can truncate this log before its
        # term is on disk.
        current = core.term, core.writes.durable
        held = current if known is not None and known.run == self.run else self._opened
        if is_rolled_back(state.disk, held, known):
            raise ForeignDatabase(
                f"the database is an older copy: {link.name} has seen more of this disk than it"
                " holds, so that votes and acknowledgements are lost"
            )
        if not hello.initialised:
            self._empty[link.name] = hello.disk
        refused = self._judge(link, hello)
        if refused != link.refused:
            link.refused = refused
            if refused:
                _log.error("peer refused: its data is not the zone's", peer=link.name, why=refused)
        if hello.holds is not None and refused is not Refusal.ROLLED_BACK:
            self._remember(link, hello.holds.promised)

    def _judge(self, link: Link, hello: Hello) -> Refusal:
        """Return the reason to refuse a peer's data, or ``Refusal.NONE`` to accept it.

        Raises:
            Superseded: the zone was rebuilt without this server.
        """
        if not (hello.initialised and self.history):
            return Refusal.NONE
        if not self._is_of_this_history(link.name, hello):
            return Refusal.HISTORY
        if hello.holds is None:
            return Refusal.NONE
        # Compare only with what was known before this handshake was sent. It may arrive long after
        # a later run's handshakes on another connection.
        known = link.remembered
        is_later_run = known is not None and known.run != hello.holds.run
        if is_later_run and is_rolled_back(hello.disk, hello.holds.opened, known):
            return Refusal.ROLLED_BACK
        return Refusal.DIVERGED if has_diverged(self._replica.core, hello.holds) else Refusal.NONE

    def _is_of_this_history(self, name: str, hello: Hello) -> bool:
        """Return True if the peer's data has this server's history.

        A peer that reports no history passes if the zone was never rebuilt, or if its disk is
        registered or was seen empty.

        Raises:
            Superseded: the peer is a member with a newer history, so this server's data is
                obsolete.
        """
        if hello.history == self.history:
            return True
        if hello.history:
            if zone_history.is_older(self.history, than=hello.history) and self._is_member(name):
                raise Superseded(
                    f"the zone was rebuilt from {name}, without the data of this server. Add"
                    " this server to the zone with 'onezone server-add': it is sent a copy, and"
                    " its database is kept"
                )
            return False
        # The peer sent no history. Accept a disk that is known to have got its data from this zone.
        members = self._replica.core.configuration.members
        return (
            not zone_history.was_rebuilt(self.history)
            or self._empty.get(name) == hello.disk
            or hello.disk in {member.disk for member in members}
        )

    def _is_member(self, name: str) -> bool:
        return self._replica.core.configuration.named(name) is not None

    def heard(self, link: Link, message: Message) -> None:
        """Record the durable position that a peer's message implies."""
        if getattr(message, "pre", False):
            return
        index = Index(0)
        if isinstance(message, AppendRequest):
            index = message.promised
        elif isinstance(message, AppendReply) and message.success:
            index = message.index
        self._remember(link, (message.term, index))

    def _remember(self, link: Link, promised: Position) -> None:
        """Record a peer's promised position, both on ``link`` and under the peer's name.

        A higher position that is already recorded for the same disk is kept.
        """
        hello = link.hello
        if hello is None or hello.holds is None:
            return
        new = Remembered(hello.disk, hello.holds.run, promised)
        link.remembered = _greater(link.remembered, new)
        self._remembered[link.name] = _greater(self._remembered.get(link.name), new)
