"""Mirrors the zone's tables to MySQL or MariaDB, where other programs can read them.

With ``BACKEND = "mysql"``, the log, the Raft state and the tables stay in the SQLite file
``one.db``. MySQL has a copy of the tables. There are three reasons to keep both:

- A decision reads rows and queues its change without yielding (``oned.transactions``), on the event
  loop that sends heartbeats. A database behind a socket is too slow for that.
- A log record is durable after one local sync. A MySQL transaction needs at least one round trip,
  plus a sync.
- Either side can be restored from the other: an emptied schema is refilled, and a restored dump
  becomes the content of an empty server.

A thread of its own writes the copy, so neither Raft nor a sync ever waits for MySQL. While the copy
is *in step*, answers wait for it (``oned.node.mirror_wait``). Once MySQL fails or takes longer than
``WAIT_SECONDS``, nothing waits until the copy has caught up. A *mirror round* is one pass of that
thread: it copies the applied entries, and runs the checks that are due.

The *schema* is the MySQL database that holds the copy. Its position (``Replica``) says which server
owns it, and up to which log index it is current.
"""

import threading
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import closing
from pathlib import Path

import structlog

from oned.agent.backoff import Backoff
from oned.base.clock_and_rng import SYSTEM, Sources
from oned.base.errors import StorageError
from oned.raft.types import Index
from oned.storage import snapshot
from oned.storage.levels import Source
from oned.storage.mirror_copier import Copier
from oned.storage.mirror_plan import Server, Task, decide
from oned.storage.mirror_schema import ForeignSchema, InUse, Replica, Schema, SchemaMismatch, Step
from oned.storage.mirror_source import MirrorSource, batch
from oned.storage.mirror_trouble import Message, Trouble

WAIT_SECONDS = 1.0
"""How long an answer waits for MySQL, and how long a stopping server does."""

START_SECONDS = 3.0
"""How long a starting server waits for the copy."""

REPORT_SECONDS = 3.0
"""How long the copy may be late before that is reported. A failure is reported immediately."""

VERIFY_SECONDS = 2.0
"""How often MySQL is checked, so that a zone without writes notices a fault."""

PAUSES = Backoff(0.2, 2.0)
"""The pauses between attempts after a failure."""

LONG_FILL_SECONDS = 10.0
"""After this time, a copy of all tables is reported instead of the failure before it."""

FILL_PAUSE_SECONDS = 60.0
"""A failed copy of all tables is followed by a pause as long as it took, up to this."""

QUEUE_BYTES = 16 << 20
"""The limit of the entries that wait in memory. Older ones are read from the log again."""

SHARE = 0.02
"""The largest share of time to spend on comparing MySQL's tables with SQLite's."""

_log = structlog.get_logger()


class Mirror:
    """Keeps a MySQL schema in sync with one server's database. Any thread may call it.

    Args:
        solo: see ``Server``.
        creates_zone: see ``Server``. A solo server always does.
        only_writes: see ``Server``.

    Attributes:
        on_progress: called in the mirror's thread when ``is_awaited`` may have become false.
    """

    def __init__(
        self,
        schema: Schema,
        server: str,
        *,
        solo: bool = False,
        creates_zone: bool = False,
        only_writes: bool = False,
        sources: Sources = SYSTEM,
    ) -> None:
        self.on_progress: Callable[[], None] = lambda: None
        self._now = sources.now
        self._schema = schema
        self._server = Server(server, solo, creates_zone or solo, only_writes)
        self._copier = Copier(schema, self._server, sources.now)
        self._thread: threading.Thread | None = None
        self._changed = threading.Condition()
        """Guards the following attributes. It is never held during I/O."""
        self._source: MirrorSource | None = None
        self._queue: deque[Step] = deque()
        self._queued_bytes = 0
        self._applied = self._copied = Index(0)
        self._must_attach = True
        self._flushes_asked = self._flushes_done = 0
        self._comparison: tuple[str, Callable[[Source], str]] | None = None
        self._next_comparison = self._next_verification = 0.0
        self._round_started: float | None = None
        self._behind_since: float | None = None
        self._failure: Message | None = None

    # --- before the start ------------------------------------------------------------

    def inspect(self, path: Path) -> Replica | None:
        """Check that the server with the SQLite database at ``path`` can use the schema.

        Changes nothing.

        Returns:
            The schema's position, if the server is empty and must load the zone from MySQL.
            Otherwise None.

        Raises:
            StorageError: MySQL fails, or the schema is in use or must not be overwritten.
        """
        replica, is_locked = self._schema.inspect()
        local = MirrorSource(path).describe(replica)
        if is_locked and local.fresh and (replica is None or replica.disk != local.state.disk):
            raise InUse(self._schema.name, replica, self._server.name)
        task = decide(replica, self._server, local, self._schema.name)
        return replica if task is Task.TAKE else None

    def check_start(self, path: Path) -> Replica | None:
        """Return the schema's position if a starting server must load the zone from MySQL, or else
        None.

        MySQL is contacted only if the SQLite database at ``path`` never had a zone, and the
        settings allow loading one.

        Raises:
            StorageError: the schema has content that must not be overwritten. Any other failure is
                raised only if this server would create a new zone, because the schema might already
                hold one.
        """
        if self._server.only_writes or not MirrorSource(path).describe(None).fresh:
            return None
        try:
            return self.inspect(path)
        except StorageError as error:
            if self._server.creates_zone or isinstance(error, ForeignSchema):
                raise
            return None

    def export(self, replica: Replica, path: Path) -> None:
        """Write the tables in MySQL, which are at the position ``replica``, to a snapshot file.

        This also marks them as loaded, so that the mirror may overwrite them.

        Raises:
            StorageError: the tables cannot be read.
            OSError: the file cannot be written.
        """
        header = snapshot.Header(
            snapshot.FORMAT, replica.zone_uuid, replica.index, replica.term, replica.configuration
        )
        with closing(self._schema.read(as_bytes=False)) as reading:
            snapshot.write(reading, header, path)
        self._copier.loaded = replica

    # --- for the store ---------------------------------------------------------------

    def start(self, path: Path, applied: Index) -> None:
        """Start copying the database at ``path``, which has applied this index."""
        self.reset(applied)
        self._source = MirrorSource(path)
        self._thread = threading.Thread(
            target=self._run, args=(self._source, self._thread), name="mysql", daemon=True
        )
        self._thread.start()

    def reset(self, applied: Index) -> None:
        """Drop the queued entries, and make the thread examine the schema again.

        Call this with the applied index after the server's content or identity was replaced.
        """
        with self._changed:
            self._queue.clear()
            self._queued_bytes = 0
            self._applied = applied
            self._copied = Index(0)
            self._must_attach = True
            self._changed.notify_all()

    def add(self, steps: Sequence[Step]) -> None:
        """Queue one or more applied entries for MySQL.

        Beyond ``QUEUE_BYTES`` the oldest are dropped, and later read from the log.
        """
        with self._changed:
            self._queue.extend(steps)
            self._queued_bytes += sum(step.size for step in steps)
            while self._queued_bytes > QUEUE_BYTES:
                self._queued_bytes -= self._queue.popleft().size
            self._applied = steps[-1].index
            if not self._failure:
                self._changed.notify_all()

    def compare(self, table: str, digest: Callable[[Source], str]) -> None:
        """Ask the thread to compare part of a table, by running ``digest`` on MySQL and SQLite.

        The request is ignored if comparisons would take more than ``SHARE`` of the time.
        """
        with self._changed:
            if self._now() >= self._next_comparison:
                self._comparison = (table, digest)
                self._changed.notify_all()

    def flush(self, seconds: float) -> bool:
        """Request a round, wait up to ``seconds`` for it, and return True if it succeeded."""
        with self._changed:
            if self._source is None:
                return False
            self._flushes_asked = ticket = self._flushes_asked + 1
            self._changed.notify_all()
            has_ended = self._changed.wait_for(lambda: self._flushes_done >= ticket, seconds)
            return has_ended and not self._failure

    def stop(self) -> None:
        """Stop copying, without waiting for MySQL. Idempotent."""
        with self._changed:
            source = self._source
            self._source = None
            if source is None:
                return
            if self._round_started is not None:
                self._schema.interrupt()
            self._changed.notify_all()
        source.close()

    def close(self) -> None:
        """Give MySQL ``WAIT_SECONDS`` for the last entries, and stop. Idempotent."""
        is_current = self.flush(WAIT_SECONDS)
        self.stop()
        if is_current and self._thread is not None:
            self._thread.join(WAIT_SECONDS)  # it releases the schema's lock

    # --- for the node ----------------------------------------------------------------

    def is_awaited(self, index: Index) -> bool:
        """Whether the copy is in step, but does not have this entry yet."""
        return self._behind_since is None and self._copied < index

    def fall_behind(self) -> None:
        """Mark the copy as behind, so that no answer waits for it until it has caught up."""
        with self._changed:
            if self._behind_since is None:
                self._behind_since = self._now()

    def trouble(self) -> Trouble | None:
        """Return why the copy is behind; None if it is healthy or only briefly late."""
        with self._changed:
            filling = self._copier.fill_started
            if self._failure:
                # A full copy starts only after MySQL has accepted a write. If it has run for long,
                # the earlier failure is over.
                is_over = filling is not None and self._now() > filling + LONG_FILL_SECONDS
                return Trouble.REFILL if is_over else self._failure.trouble
            times = [time for time in (self._behind_since, self._round_started) if time is not None]
            # A healthy MySQL needs seconds for the tables of a new schema.
            if not times or self._now() < max(min(times), self._copier.created_at) + REPORT_SECONDS:
                return None
        return Trouble.SLOW if filling is None else Trouble.REFILL

    # --- the thread ------------------------------------------------------------------

    def _run(self, source: MirrorSource, predecessor: threading.Thread | None) -> None:
        """Run rounds until the mirror stops, with a growing pause after failures.

        This is the thread's main loop. It first waits for the previous thread, ``predecessor``, to
        end.
        """
        if predecessor is not None:
            predecessor.join()
        pause = 0.0
        while self._wait_for_work(source, pause):
            started = self._now()
            flushes = self._flushes_asked
            failure, wasted = self._attempt(source)
            pause = max(PAUSES.after(pause), min(wasted, FILL_PAUSE_SECONDS)) if failure else 0.0
            with self._changed:
                self._round_started = None
                if self._source is source:
                    self._record(failure, self._now() - started)
                    self._flushes_done = flushes
                    self._changed.notify_all()
            if failure:
                self.on_progress()
        self._copier.detach()

    def _wait_for_work(self, source: MirrorSource, pause: float) -> bool:
        """Wait until a round is due, and record its start. Return False if the mirror has stopped.

        ``pause`` is the delay in seconds after a failure, which only a flush or a stop cuts short.
        """

        def is_due() -> bool:
            """Return True after a stop or a flush request, or if there is work and no pause."""
            if self._source is not source or self._flushes_done < self._flushes_asked:
                return True
            has_work = self._must_attach or self._comparison or self._copied < self._applied
            return bool(has_work) and not pause

        with self._changed:
            self._changed.wait_for(is_due, pause or self._next_verification - self._now())
            if self._source is not source:
                return False
            self._round_started = self._now()
            return True

    def _attempt(self, source: MirrorSource) -> tuple[Message | None, float]:
        """Run a round.

        Return its failure or None, and the seconds wasted on a failed copy of all tables.

        A failure closes the connection. Because MySQL may just have restarted, the round is retried
        once, unless the copy was already behind or a copy of all tables has failed. Diverged tables
        are refilled in the next round.
        """
        failure = None
        wasted = 0.0
        for _ in range(1 if self._failure else 2):
            has_diverged = False
            try:
                self._round(source)
            except SchemaMismatch as error:
                _log.warning("the tables in MySQL are filled again", why=str(error))
                failure = Trouble.REFILL.message(f"the schema {self._schema.name} has diverged")
                has_diverged = True
            except Exception as error:  # noqa: BLE001 - the root of a thread
                failure = Message.of(error)
            else:
                return None, 0.0
            if self._copier.fill_started is not None:
                wasted = self._now() - self._copier.fill_started
            self._copier.detach(has_diverged=has_diverged)
            if self._source is not source or self._behind_since is not None or wasted:
                break
        return failure, wasted

    def _round(self, source: MirrorSource) -> None:
        """Copy everything that is applied now, and run the checks that are due."""
        copier = self._copier
        with self._changed:
            must_attach = self._must_attach
            self._must_attach = False
            comparison = self._comparison
            self._comparison = None
            target = self._applied
            is_flush = self._flushes_done < self._flushes_asked
        if must_attach or not copier.is_attached:
            copier.attach(source)
        while (queued := self._next_batch(source, target)) is not None:
            copier.advance(source, queued)
        self.on_progress()
        if self._must_attach:
            return
        if is_flush or self._failure or self._now() >= self._next_verification:
            copier.verify(source)
            self._next_verification = self._now() + VERIFY_SECONDS
        if comparison is not None:
            started = self._now()
            copier.compare(source, *comparison)
            self._next_comparison = self._now() + (self._now() - started) / SHARE

    def _next_batch(self, source: MirrorSource, target: Index) -> list[Step] | None:
        """Return the next batch of queued entries to copy, after dropping those that MySQL already
        has.

        This also records MySQL's log index for waiting callers. Return [] if the queue is empty,
        and None once MySQL has reached the index ``target``, or after a reset or a stop.
        """
        with self._changed:
            if self._must_attach or self._source is not source:
                return None
            self._copied = self._copier.index
            while self._queue and self._queue[0].index <= self._copied:
                self._queued_bytes -= self._queue.popleft().size
            return batch(self._queue) if self._copied < target else None

    def _record(self, failure: Message | None, seconds: float) -> None:
        """Record the outcome of a round. The copy is in step after a quick, successful one."""
        if failure and failure != self._failure:
            _log.error("the copy in MySQL is behind, the server goes on", error=str(failure))
        self._failure = failure
        if failure or seconds > WAIT_SECONDS:
            self.fall_behind()
            self._next_verification = 0.0  # the next round shows whether MySQL is quick again
        elif self._behind_since is not None:
            self._behind_since = None
            _log.info("the copy in MySQL has caught up", up_to=self._copied)
