"""Starts a leader's background work once it is known that the zone's data was not rolled back.

After a cold start, in which all servers were down, a check reads the log positions (marks) that
earlier leaders left on witnesses: the hosts and Kubernetes' EndpointSlice. A mark beyond this log
proves a revert, and the zone then begins a new history, as after a restore.

A server that has followed another leader since it started checks nothing, so no failover waits.

The work also waits for the conversion of a closed zone, which runs after the check.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Protocol

import structlog

from oned.base.errors import StorageError, describe
from oned.controller import converter
from oned.controller.tasks import Tasks
from oned.controller.witnesses import Witnesses
from oned.leader_hooks.witness import ClusterWitness
from oned.model import activation
from oned.model.activation import Phase
from oned.model.tables import zone_history
from oned.model.tables.row_changes import RowChange
from oned.node import Node
from oned.raft.types import Term
from oned.resources.zone.restores import original, reverts
from oned.resources.zone.restores.future import Future
from oned.server import lost_changes
from oned.storage import snapshot
from oned.transactions.changes import Changes

HOSTS_SECONDS = 5.0
SLICE_SECONDS = 2.0
"""How long the zone waits for its witnesses. A later answer still counts."""

ARCHIVE_SECONDS = 120.0
"""How long a reverted zone reads its archive for what it has lost."""

SPREAD_SECONDS = 1.0
"""For followers to apply the new history. Until then, they answer as the zone's original."""

_log = structlog.get_logger()


class LeaderWork(Protocol):
    """Loops that act outside the zone while this server leads."""

    def leading(self, term: Term, /) -> None:
        """Start the work, because this server leads in ``term``."""

    def following(self, term: Term, /) -> None:
        """Stop the work, because this server does not lead, or a check has begun."""


class RevertCheck:
    """Passes changes of role on to ``work``, and holds it and clients' writes during a check."""

    def __init__(
        self,
        node: Node,
        changes: Changes,
        witnesses: Witnesses,
        cluster: ClusterWitness,
        work: Sequence[LeaderWork],
    ) -> None:
        self._node = node
        self._changes = changes
        self._witnesses = witnesses
        self._cluster = cluster
        self._work = work
        self._tasks = Tasks()
        self._term: Term | None = None
        self._is_working = False
        self._is_cold = True
        self._kept = node.core.log.last_index  # Terms cannot tell: a solo server has only one.
        cluster.mark = witnesses.mark

    def leading(self, term: Term) -> None:
        """Handle this server's election: restart the leader's work, after a check if one is due."""
        self._tasks.cancel_all()
        if self._is_working:
            self._stop_work(term)
        self._term = term
        self._advance(term)

    def following(self, term: Term) -> None:
        """Handle the loss of leadership: cancel any check, unblock writes, and stop the work."""
        self._tasks.cancel_all()
        self._term = None
        self._changes.is_held = False
        self._stop_work(term)

    def changed(self, changes: Sequence[RowChange]) -> None:
        """Begin a check if changed rows of ``system_attributes`` show that one is due.

        Does nothing unless this server leads, and its background work is running.
        """
        is_relevant = any(row.key in (reverts.NAME, activation.COPY) for row in changes)
        if is_relevant and self._term is not None and self._is_working:
            self._advance(self._term)

    def report(self) -> dict[str, object]:
        """Return the fields to merge into ``/status``. ``last_revert`` is "" if there was none.

        During a check of an active zone, they also set ``activation`` to None, because it is
        unknown whether the zone stays active.
        """
        fields: dict[str, object] = {"last_revert": ""}
        with suppress(StorageError):  # the store has reported it
            if self._node.database == "ok":
                fields["last_revert"] = zone_history.last_revert(self._node.reader)
                fields["history"] = zone_history.read(self._node.reader).rpartition(".")[2]
                if self._changes.is_held and self._changes.services.phase is Phase.ACTIVE:
                    fields["activation"] = None
        return fields

    async def close(self) -> None:
        """Cancel any running check, and wait for it to end."""
        self._tasks.cancel_all()
        await self._tasks.ended()

    def _advance(self, term: Term) -> None:
        """Begin a check if one is due, which blocks writes and stops the leader's work.

        Otherwise unblock writes, convert a closed zone, and start the work. On Kubernetes, the UID
        of the pod's ServiceAccount is then stored if it has changed, for later checks.
        """
        zone = self._changes.services.zone.value
        may_act = zone.phase in (Phase.ACTIVE, Phase.ASKING)
        if not may_act or self._node.roles.elections.has_followed:
            self._is_cold = False
        is_checked = may_act or reverts.disproof_of_move(self._node.reader)
        if is_checked:
            self._is_cold = self._is_cold and self._has_witnesses()
            if self._is_cold or self._witnesses.start.holds_zone:
                self._changes.is_held = True
                self._stop_work(term)
                self._tasks.start("cold start", partial(self._check, term))
                return
        self._changes.is_held = False
        if zone.is_closed:
            self._stop_work(term)
            self._tasks.start("conversion", partial(self._convert, term))
            return
        if is_checked and (account := self._cluster.account()) not in (
            "",
            self._witnesses.start.account,
        ):
            note = partial(self._changes.decide, reverts.note_account, account)
            self._tasks.start("ServiceAccount", note)
        if not self._is_working:
            self._is_working = True
            for work in self._work:
                work.leading(term)

    async def _convert(self, term: Term) -> None:
        """Convert the closed zone, and then start the leader's work."""
        await converter.run(self._changes)
        self._advance(term)

    def _has_witnesses(self) -> bool:
        """Return True if the zone has an EndpointSlice or hosts that could hold a mark."""
        return self._cluster.is_used or bool(self._changes.read(original.hosts))

    def _stop_work(self, term: Term) -> None:
        self._is_working = False
        for work in self._work:
            work.following(term)

    async def _check(self, term: Term) -> None:
        """Read the witnesses' marks, and treat the zone as restored if they prove a revert.

        The zone then begins a new history, holds back its pending actions, and is inactive until it
        has checked that no other copy runs. In either case, writes and the leader's work resume
        afterwards.
        """
        if self._is_cold:
            await self._changes.decide(reverts.open_check, self._kept, self._cluster.account())
            if self._cluster.is_used:
                with suppress(TimeoutError):
                    async with asyncio.timeout(SLICE_SECONDS):
                        await self._tasks.wait_for(self._ask_slice)
            self._is_cold = False
        start = self._witnesses.start
        if start.is_asking and not start.evidence:
            await self._witnesses.ask(start.unasked, term, HOSTS_SECONDS)
        start = self._witnesses.start
        if start.evidence:
            _log.warning("the zone went back in time", evidence=start.evidence, kept=start.kept)
            await converter.run(self._changes)  # what follows reads the present formats
            await self._changes.decide(reverts.begin_history, await self._read_future(start.kept))
            await asyncio.sleep(SPREAD_SECONDS)
        self._advance(term)

    async def _ask_slice(self) -> None:
        """Wait until the EndpointSlice has been read, and store whether its mark proves a
        revert.
        """
        await self._changes.decide(reverts.note_slice, await self._cluster.first_mark())

    async def _read_future(self, kept: int) -> Future:
        """Return what the archive shows of the lost changes after log entry ``kept``.

        A failure to read it is only logged. The hosts report the rest later.
        """
        store = self._node.store
        config = self._changes.services.config
        warnings: list[str] = []
        search = lost_changes.Search(store, warnings)
        future = search.future = Future.after(store, kept)
        try:
            async with asyncio.timeout(ARCHIVE_SECONDS):
                await asyncio.to_thread(search.read_configured_archive, config, store.path.parent)
        except OSError as error:  # also the timeout
            warnings.append(f"the archive was not read to its end: {describe(error)}")
            future = Future.after(store, kept)
        future.time = snapshot.changed_at(store.rows, kept)
        for warning in warnings:
            _log.warning("a later copy of the zone is left out", reason=warning)
        return future
