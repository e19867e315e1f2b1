"""Tracks which of a server's state is durable, being written, or still to be written.

A server uses its log and term immediately, but sends votes and acknowledgements only once they are
durable. One transaction is in progress at a time, and later changes go into the next one.
"""

from dataclasses import dataclass

from oned.raft.log import Log
from oned.raft.messages import Message
from oned.raft.types import Entry, HardState, Index, Term

_ANY_SIZE = 1 << 62


@dataclass(frozen=True, slots=True)
class Write:
    """One transaction: hard state, truncation, new entries, then everything committed.

    Attributes:
        truncate_from: remove stored entries from this index on, before appending.
        apply_to: apply entries up to this index; it is never past the last one stored.
        messages: send them once the transaction is durable, not before.
    """

    hard_state: HardState | None
    truncate_from: Index | None
    entries: tuple[Entry, ...]
    apply_to: Index
    messages: tuple[Message, ...]

    @property
    def must_sync(self) -> bool:
        """Whether the transaction needs an fsync: it changes the term, the vote or the log's
        entries.

        One that only applies entries can be replayed from the log.
        """
        return self.hard_state is not None or bool(self.entries) or self.truncate_from is not None


class Writes:
    """The transactions of one server.

    Attributes:
        durable: the last index that is on disk, and has not been truncated since.
        messages: votes and acknowledgements that must wait for the next transaction.
    """

    def __init__(self, hard_state: HardState, last_index: Index) -> None:
        self.durable = last_index
        self.messages: list[Message] = []
        self._stored_hard_state = self._durable_hard_state = hard_state
        self._handed_out = last_index
        self._under_way: Index | None = None
        self._truncate_from: Index | None = None

    @property
    def is_under_way(self) -> bool:
        """Whether a transaction is in progress: ``take`` has returned it, and ``ended`` was not
        called yet.
        """
        return self._under_way is not None

    @property
    def durable_term(self) -> Term:
        """The term that is on the disk."""
        return self._durable_hard_state.term

    @property
    def stored_hard_state(self) -> HardState:
        """The term and vote that are on the disk, or being written."""
        return self._stored_hard_state

    def is_durable(self, hard_state: HardState) -> bool:
        """Whether the disk has this term and vote."""
        return self._durable_hard_state == hard_state

    def take(
        self, log: Log, hard_state: HardState, *, commit: Index, applied: Index
    ) -> Write | None:
        """Collect the pending changes and messages into a transaction, and mark it as in progress.

        Return it, or None if there is nothing to write, apply or send.
        """
        assert self._under_way is None, "one write at a time"
        entries: tuple[Entry, ...] = ()
        if (count := log.last_index - self._handed_out) > 0:
            unwritten = log.slice(Index(self._handed_out + 1), count, _ANY_SIZE)
            assert unwritten is not None
            entries = tuple(unwritten)
        changed = hard_state is not (stored := self._stored_hard_state) and hard_state != stored
        nothing = not (changed or entries or self.messages or commit > applied)
        if nothing and self._truncate_from is None:
            return None
        write = Write(
            hard_state=hard_state if changed else None,
            truncate_from=self._truncate_from,
            entries=entries,
            apply_to=commit,
            messages=tuple(self.messages),
        )
        self._stored_hard_state = hard_state
        self._truncate_from = None
        self.messages = []
        self._handed_out = self._under_way = log.last_index
        return write

    def ended(self, write: Write, last_index: Index) -> None:
        """Record that the transaction is durable. ``last_index`` is the log's current end."""
        assert self._under_way is not None
        # Entries that were truncated during the write do not count as durable.
        self.durable = max(min(self.durable, last_index), self._under_way)
        self._under_way = None
        if write.hard_state is not None:
            self._durable_hard_state = write.hard_state

    def cut(self, first: Index) -> None:
        """Record that the log was truncated from ``first``, and schedule the same on disk."""
        kept = Index(first - 1)
        if first <= self._handed_out:
            cut = first if self._truncate_from is None else min(first, self._truncate_from)
            self._truncate_from = cut
        self._handed_out = min(self._handed_out, kept)
        self.durable = min(self.durable, kept)
        if self._under_way is not None:
            self._under_way = min(self._under_way, kept)

    def replaced(self, index: Index, *, log_agrees: bool) -> None:
        """Record that a snapshot up to ``index`` is durable.

        ``log_agrees`` is False if the log did not match the snapshot, and was discarded.
        """
        if not log_agrees:
            self._handed_out = Index(0)
        if self._handed_out < index:
            # The stored log was shorter or had diverged, so only the snapshot remains.
            self.durable = self._handed_out = index
            self._truncate_from = None
