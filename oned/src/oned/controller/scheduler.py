"""Chooses hosts for pending VMs, and deploys them.

A new VM may first be held in a *scheduling window*, which collects VMs for a configured time. VMs
that fit nowhere are retried after changes, in one *pass* for each owner. A *scheduling backlog* is
a queue of VMs that is fair between owners.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

import structlog

from oned.base.errors import NotLeader, OnedError
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.vm_states import State
from oned.resources.vms.scheduler import scheduling
from oned.resources.vms.scheduler.backlog import Backlog
from oned.resources.vms.scheduler.choice import Placement
from oned.resources.vms.scheduler.offers import Offers
from oned.resources.vms.scheduler.scheduling import Batch
from oned.resources.vms.scheduler.screening import Screening
from oned.resources.vms.scheduler.window import Window
from oned.transactions.changes import Changes
from oned.transactions.fair_scheduling import Work, pause

RETRY_SECONDS = 10.0
"""The retry interval for waiting VMs.

It covers changes that are not followed, such as permissions.
"""

PAUSE_FACTOR = 9
"""VMs that fit nowhere take at most a tenth of the leader's time."""

WINDOW_SECONDS = 0.25
"""The polling interval while a scheduling window is open."""

_PENDING = State.PENDING.value[0]
_log = structlog.get_logger()


class Scheduler:
    """Places the VMs that wait for a host or for their images, during one term."""

    def __init__(self, changes: Changes, offers: Offers) -> None:
        self._changes = changes
        self._offers = offers
        self._owners: dict[int, int] = {}
        self._waiting: dict[int, set[int]] = {}  # the same VMs, by owner
        self._new = Backlog()
        self._retries = Backlog()
        self._due: set[int] = set()  # owners whose VMs get another pass after the current one
        self._window = Window(changes.services.config.scheduler)
        self._has_new = asyncio.Event()
        self._has_window = asyncio.Event()
        self._zone_changed = asyncio.Event()
        self._one_at_a_time = asyncio.Lock()  # each sees the capacity that the last one took

    def follow(self, oid: int, state: object, uid: int) -> None:
        """Queue a changed VM for placement if its STATE is PENDING or CLONING, and else forget it.

        ``uid`` is its owner. A pending VM may first be held in the window.
        """
        if (former := self._owners.pop(oid, None)) is not None:
            self._waiting[former].remove(oid)
            if not self._waiting[former]:
                del self._waiting[former]
        if state != _PENDING:
            self._window.forget(oid)
        if state in scheduling.WAITING:
            self._owners[oid] = uid
            self._waiting.setdefault(uid, set()).add(oid)
            if state == _PENDING and self._window.holds(oid, self._changes.services.sources.now()):
                self._has_window.set()
                return
            self._new.add(uid, oid)
            self._has_new.set()

    def zone_changed(self) -> None:
        """Retry the waiting VMs, because a host, a datastore or an image has changed."""
        self._zone_changed.set()

    async def close_windows(self) -> None:
        """Queue the VMs of each window for placement when the window closes, until cancelled."""
        while True:
            await self._has_window.wait()
            for oid in self._window.close(self._changes.services.sources.now()):
                self._new.add(self._owners[oid], oid)
                self._has_new.set()
            if not self._window:
                self._has_window.clear()
            await asyncio.sleep(WINDOW_SECONDS)

    async def place_new(self) -> None:
        """Try once to place each new or changed VM as it is queued, until cancelled."""
        while True:
            while self._new:
                await self._try_next(self._new)
                await asyncio.sleep(0)
            self._has_new.clear()
            await self._has_new.wait()

    async def retry_waiting(self) -> None:
        """Retry all waiting VMs after each ``zone_changed`` and periodically, until cancelled."""
        loop = asyncio.get_running_loop()
        retry_at = loop.time() + RETRY_SECONDS
        while True:
            if not self._retries and not self._due:
                with suppress(TimeoutError):
                    async with asyncio.timeout_at(retry_at):
                        await self._zone_changed.wait()
                self._zone_changed.set()
            if self._zone_changed.is_set() or loop.time() >= retry_at:
                self._zone_changed.clear()
                self._due = set(self._waiting)
                retry_at = loop.time() + RETRY_SECONDS
            self._begin_passes()
            wasted = await self._try_next(self._retries) if self._retries else 0
            await asyncio.sleep(min(max(PAUSE_FACTOR * wasted, 0.005), 1.0))

    def _begin_passes(self) -> None:
        """Queue the waiting VMs of each owner who is due for a retry and has no pass in progress.

        So no owner waits for the end of another's pass.
        """
        for uid in [uid for uid in self._due if not self._retries.has_owner(uid)]:
            self._due.remove(uid)
            for oid in sorted(self._waiting.get(uid, ())):
                self._retries.add(uid, oid)

    async def _try_next(self, backlog: Backlog) -> float:
        """Try to place the next VM of ``backlog``, in a batch with its owner's following VMs.

        The VM is only dequeued if its entry is outdated or the zone is disabled. The elapsed time
        counts against the owner's fair share. Returns those seconds if the first VM is still
        unplaced, and otherwise 0.
        """
        now = self._changes.services.sources.now
        async with self._one_at_a_time:
            uid, oid = backlog.pop()
            started = now()
            if self._is_current(uid, oid) and not self._changes.services.zone_disabled:
                async with self._attempt(oid):
                    await self._place(backlog, uid, oid)
            backlog.charge(uid, seconds := now() - started)
        return seconds if oid in self._owners else 0

    def _is_current(self, uid: int, oid: int) -> bool:
        """Return True if the VM ``oid``, just taken from a backlog, should still be placed now.

        It must still be waiting and belong to ``uid``, and be neither held in the window nor queued
        again by a later change.
        """
        return self._is_ready(uid, oid) and not self._new.has(uid, oid)

    def _is_ready(self, uid: int, oid: int) -> bool:
        """Return True if the VM still waits, belongs to ``uid``, and is not held in the window."""
        return self._owners.get(oid) == uid and oid not in self._window

    async def _place(self, backlog: Backlog, uid: int, oid: int) -> None:
        """Choose a host for a VM, and deploy it in a batch with its owner's next VMs from
        ``backlog``.

        Raises ``Failure`` if this first VM cannot be placed.
        """
        changes = self._changes
        turns = self._changes.services.turns
        screening = changes.read(scheduling.screen, oid, self._offers)
        for _ in screening.slices:
            # One slice was not enough. The rest takes turns like a call by the VM's owner.
            work = Work(turns.account(uid), is_authenticated=True)
            await turns.run(work, _finish(screening))
        if self._is_current(uid, oid):
            batch = Batch(self._offers, screening)
            changes.read(batch.add, oid)
            changes.read(self._fill, batch, backlog, uid)
            await self._deploy(batch.placements)

    def _fill(self, call: Call, batch: Batch, backlog: Backlog, uid: int) -> None:
        """Move VMs from the head of ``backlog`` into ``batch``, while they are ``uid``'s and fit.

        Errors are suppressed: a VM that fails here begins the next batch, which reports the error.
        """
        with suppress(Exception):
            while backlog and not batch.is_full:
                owner, oid = backlog.peek()
                if owner != uid or not self._is_ready(uid, oid) or not batch.add(call, oid):
                    return
                backlog.pop()

    async def _deploy(self, placements: dict[int, Placement | None]) -> None:
        """Deploy VMs in one transaction. ``placements`` is keyed by VM ID.

        If that fails, each VM is tried in its own transaction, and a refusal is written to its
        SCHED_MESSAGE.
        """
        if len(placements) > 1:
            with suppress(Exception):
                await self._changes.decide(scheduling.carry_out_all, placements)
                return
        for oid, placement in placements.items():
            async with self._attempt(oid):
                await self._changes.decide(scheduling.carry_out, oid, placement)

    @asynccontextmanager
    async def _attempt(self, oid: int) -> AsyncIterator[None]:
        """Catch the block's errors: write a refusal to the VM's SCHED_MESSAGE, and log any other.

        Only ``NotLeader`` is raised, because one VM must not stop the others.
        """
        try:
            try:
                yield
            except Failure as failure:
                await self._changes.decide(scheduling.explain, oid, failure.text)
        except NotLeader:
            raise
        except (OnedError, Failure) as error:
            _log.warning("a VM is not placed, and is tried again", vm=oid, error=str(error))
        except Exception:  # noqa: BLE001
            _log.exception("placing a VM failed unexpectedly", vm=oid)


async def _finish(screening: Screening) -> None:
    """Run the remaining slices of a screening, and let other work run between them."""
    await pause()
    for _ in screening.slices:
        await pause()
