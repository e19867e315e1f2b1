"""On a standby's leader, polls the primary's archive and proposes its entries.

The standby's position, a ``Standby``, is the last entry that it has applied. If it cannot continue
from there, it *starts again* from a base, a snapshot in the archive.
"""

import asyncio
import time
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Any, cast

import structlog

from oned.agent.protocol import Query, Result
from oned.base.background import Supervisor
from oned.base.errors import OnedError, Rejected, StorageError
from oned.config.archive import ArchiveSettings
from oned.model import standby
from oned.model.calls.failures import Failure
from oned.model.standby import Standby
from oned.model.tables import attributes
from oned.model.tables.orders import Target
from oned.node import Node
from oned.resources.zone.standby import following, succession
from oned.resources.zone.standby.following import Archived
from oned.resources.zone.standby.queries import ArchiveState, Awaited
from oned.server.archiver import Archiver
from oned.server.archiver.archiver import ROUND_SECONDS, TICK_SECONDS, UPKEEP_SECONDS
from oned.server.archiver.process import Worker
from oned.storage.archive import timestamps
from oned.storage.archive.catalog import Point
from oned.storage.archive.worker import Read, StartAgain
from oned.storage.sealed.keys import Keyring
from oned.transactions.changes import Changes
from oned.transactions.services import Followed

CATCH_UP_SECONDS = 15.0
"""How long a promotion waits for the archive. With the survey of hosts, clients wait longer."""

SILENT_INTERVALS, SILENT_SECONDS_MAX = 6, 60
"""A standby leaves its primary's history once a later one has gone on for so long without it."""

_WAITING = "It starts again once the archive has a newer backup"

_log = structlog.get_logger()


class Follower:
    """Does nothing unless this server leads a standby. It answers ``standby.ARCHIVE_QUERY``."""

    def __init__(self, node: Node, changes: Changes, archiver: Archiver) -> None:
        """Set up the follower, and wrap ``changes.ask`` so that it answers queries about the
        archive.
        """
        self._node = node
        self._changes = changes
        self._archiver = archiver
        self._settings = settings = changes.services.config.standby
        self._stored = Followed(node, attributes.TABLE, standby.read)
        location = settings.location if settings else ""
        self._worker = Worker(
            node.store.path,
            ArchiveSettings(location),
            changes.services.sources.wall,
            Keyring.of(changes.services.config.path),
        )
        self._tasks = Supervisor("following the primary failed unexpectedly")
        self._is_wanted = asyncio.Event()
        self._caught_up = asyncio.Event()
        """Set after the next pass. A pass reads to the archive's end, or to an error."""
        self._until_us = 0
        self._is_behind = False
        self._error = "" if settings else "oned.conf has no STANDBY"
        self._ask_host = changes.ask
        changes.ask = self._ask
        changes.services.observed.standby = self._describe

    def start(self) -> None:
        """Start polling if oned.conf has STANDBY, with a warning if the zone is not a standby."""
        if self._settings is not None:
            self._tasks.keep("standby", partial(self._run, self._settings.interval_seconds))
            with suppress(StorageError):  # the store has reported it
                if self._node.store.state.initialised and self._stored.value is None:
                    _log.warning("STANDBY has no effect: the zone is not a standby")

    async def close(self) -> None:
        """Stop polling, and end the worker process."""
        await self._tasks.stop()
        await self._worker.close()

    def report(self) -> dict[str, Any] | None:
        """Return the standby's section of ``/status``; None unless this server leads a standby.

        See docs/reference/admin-api.md.
        """
        if (position := self._position()) is None:
            return None
        now = int(self._changes.services.sources.wall() * timestamps.SECOND)
        until_us = timestamps.latest((self._until_us, position.time_us), now)
        return {
            "history": position.history,
            "index": max(position.index, 0),
            "until": timestamps.show(until_us),
            "lag_seconds": round(max(now - until_us, 0) / timestamps.SECOND, 3),
            "handed_over": standby.has_handover(self._node.reader),
            "error": self._error,
            "warning": succession.password_warning(self._node.reader, position),
        }

    def _describe(self) -> str:
        """Return the lag, error and warning as text for users; "" unless this leads a standby."""
        if (status := self.report()) is None:
            return ""
        lag = f"{status['lag_seconds']:.0f} s behind its primary, at entry {status['index']}"
        state = f"{lag}: {self._error}" if self._error else lag
        return f"{state}. {status['warning']}" if status["warning"] else state

    def _position(self) -> Standby | None:
        """Return the standby's stored position, or None unless this server leads a standby."""
        with suppress(StorageError):  # the store has reported it
            return self._stored.value if self._node.leads() else None
        return None

    async def _ask(self, target: Target, query: Query, uid: int) -> Result:
        """Answer ``ARCHIVE_QUERY`` with the archive's state, and pass other queries on to hosts.

        A primary also triggers a write to its archive. A standby first catches up, and waits up to
        the query's ``seconds`` for its entry ``index``.
        """
        if query["query"] != standby.ARCHIVE_QUERY:
            return await self._ask_host(target, query, uid)
        if self._stored.value is None:
            return Result(outcome="done", details=dict(self._flush()))
        awaited = cast("Awaited", query)
        deadline = time.monotonic() + awaited.get("seconds", 0)
        state = await self._catch_up()
        while self._lacks(awaited.get("index", 0)) and time.monotonic() < deadline:
            await asyncio.sleep(TICK_SECONDS)
            state = await self._catch_up()
        lag = (self.report() or {}).get("lag_seconds", 0)
        return Result(outcome="done", details={**state, "lag_seconds": lag})

    def _lacks(self, index: int) -> bool:
        """Return True if this standby follows without errors, but has not reached entry
        ``index``.
        """
        position = self._position()
        return position is not None and position.index < index and not self._error

    def _flush(self) -> ArchiveState:
        """Trigger a write to this zone's archive, and return its present state without waiting."""
        self._archiver.flush()
        if self._changes.services.config.archive is None:
            return ArchiveState(error="oned.conf has no ARCHIVE", is_behind=True)
        status = self._archiver.report() or {}
        is_behind = not status.get("since") or status["backlog"] > 0
        return ArchiveState(error=status.get("errors", {}).get("log", ""), is_behind=is_behind)

    async def _catch_up(self) -> ArchiveState:
        """Trigger a poll, wait up to ``CATCH_UP_SECONDS`` for it, and return the resulting
        state.
        """
        if self._tasks.count:
            self._is_wanted.set()
            try:
                async with asyncio.timeout(CATCH_UP_SECONDS):
                    await self._caught_up.wait()
            except TimeoutError:
                if not self._is_behind:
                    error = f"it did not answer within {CATCH_UP_SECONDS:g} seconds"
                    return ArchiveState(error=error, is_behind=False)
        return ArchiveState(error=self._error, is_behind=self._is_behind)

    async def _run(self, interval_seconds: int) -> None:
        """While leading a standby, apply the archive's new entries at each interval or on
        request.
        """
        while True:
            self._is_wanted.clear()
            caught_up = self._caught_up
            self._caught_up = asyncio.Event()
            while (position := self._position()) and await self._round(position):
                pass
            caught_up.set()
            if position is None:
                await self._worker.close()
            with suppress(TimeoutError):
                async with asyncio.timeout(interval_seconds if position else TICK_SECONDS):
                    await self._is_wanted.wait()

    async def _round(self, position: Standby) -> bool:
        """Commit one batch: of the entries after ``position``, or of a base if one is needed.

        Return True if the next round should follow immediately. Errors are recorded for ``report``,
        not raised.
        """
        try:
            if position.is_partial:
                return await self._start_again(position, "it has only a part of a backup")
            after = Point(position.index, position.term, position.crc)
            reply = await self._worker.do(
                Read(position.history, after, position.time_us), ROUND_SECONDS
            )
            batch = reply.batch
            if not reply.error:  # otherwise, what was last known about the archive still holds
                self._is_behind = batch.is_behind or bool(batch.entries)
                await self.apply(position, batch.entries)
                self._is_behind = batch.is_behind
                self._until_us = batch.until_us or self._until_us
            if batch.needs_base:
                return bool(batch.entries) or await self._start_again(position, batch.error)
            if not (reply.error or batch.is_behind) and (now := self._lacking_shared_values()):
                reason = "it lacks the federation's password of oneadmin"
                return await self._start_again(now, reason, takes_any=True)
            self._note(reply.error or batch.error)
        except (OnedError, Failure) as error:
            self._note(error.text if isinstance(error, Failure) else str(error))
        except Exception as error:  # noqa: BLE001 - a waiting promotion needs the reason
            self._tasks.report("standby")
            self._note(repr(error))
        else:
            return batch.is_behind and bool(batch.entries) and not self._error
        return False

    def _lacking_shared_values(self) -> Standby | None:
        """Return the position if this standby is in a federation and lacks some of its shared data.

        Otherwise return None. A stored position may lack such values of the primary as oneadmin's
        password. Without them, a promotion could not give the federation its values back.
        """
        position = self._position()
        is_federated = self._changes.services.membership.epoch
        return position if position and is_federated and not position.knows_primary else None

    async def _start_again(self, after: Standby, reason: str, *, takes_any: bool = False) -> bool:
        """Commit the next batch of the changes that replace this standby's data with a base's.

        Returns False if the archive has no suitable base, or cannot be read; otherwise True.

        Args:
            after: the standby's current position.
            reason: why the log cannot be followed, for the standby's error.
            takes_any: also accept a base that is not newer than ``after``.
        """
        assert self._settings is not None
        self._is_behind = True
        if not self._error:
            self._note(reason)
        silence = min(SILENT_INTERVALS * self._settings.interval_seconds, SILENT_SECONDS_MAX)
        job = StartAgain(after, silence * timestamps.SECOND, takes_any)
        reply = await self._worker.do(job, UPKEEP_SECONDS)
        if not (batch := reply.batch).entries:
            outlook = f"It cannot start again: {reply.error}" if reply.error else _WAITING
            self._note(f"{reason}. {outlook}")
            return False
        await self._changes.decide(following.apply_archived, after, batch.entries, batch.history)
        if (index := batch.entries[0].at) != standby.PARTIAL:
            _log.warning("the standby has started again", history=batch.history, index=index)
            await self._worker.close()  # which frees the space of the base
        return True

    async def apply(self, position: Standby, entries: Sequence[Archived]) -> None:
        """Commit the archived entries that follow ``position``.

        An entry that a database constraint rejects is committed as an empty one. Any other failure
        is raised, after the entries before its cause were committed.
        """
        if not entries:
            return
        try:
            await self._changes.decide(following.apply_archived, position, entries)
        except (Rejected, Failure) as error:
            if len(entries) > 1:  # apply those before the cause
                for entry in entries:
                    await self.apply(position, [entry])
                    position = following.advanced(position, [entry])
            elif isinstance(error, Rejected):
                # The log has the entries that a constraint rejected on the primary, too.
                _log.warning("an entry of the primary is rejected", index=entries[0].at)
                empty = [entries[0]._replace(statements=())]
                await self._changes.decide(following.apply_archived, position, empty)
            else:
                raise

    def _note(self, error: str) -> None:
        """Store the current error ("" for none), and log when following fails or recovers.

        The error is cleared if this server no longer leads a standby.
        """
        if self._position() is None:  # leadership was lost, or the zone was promoted
            error = ""
        elif error and not self._error:
            _log.error("the standby cannot follow its primary", error=error)
        elif self._error and not error:
            _log.info("the standby follows its primary again")
        self._error = error
