"""Fences silent hosts, has their VMs restarted, and readmits them. Idle while all hosts answer."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from functools import partial
from typing import NamedTuple

import structlog

from oned.controller.evacuator import Evacuator
from oned.controller.tasks import Tasks
from oned.resources.hosts.fences import Fence, Phase
from oned.resources.hosts.model import OFFLINE, Host
from oned.resources.reactions.fencing import phases
from oned.resources.reactions.fencing.silence import Silence
from oned.resources.vms.scheduler.offers import Offers
from oned.transactions.changes import Changes

PAUSE_SECONDS = (0.25, 5.0)
"""The interval between checks of a host: right after a change, and after a long time without."""
_SLOWDOWN = 1.05

_log = structlog.get_logger()


class Summary(NamedTuple):
    """The leader's figures for metrics."""

    phases: tuple[Phase, ...] = ()
    silent_hosts: int = 0
    suspended_clusters: int = 0
    stranded_vms: int = 0


class _Member(NamedTuple):
    cluster: int
    driver: str


class HostFencer:
    """Fences hosts during one term.

    It waits for ``is_loaded``, which means that it knows all hosts.
    """

    def __init__(self, changes: Changes, offers: Offers, tasks: Tasks) -> None:
        self._changes, self._tasks = changes, tasks
        self.is_loaded = False
        self._now = changes.services.sources.now
        self._reports = changes.services.observed.hosts
        self._silence = Silence(changes.services.config.ha.fence_delay_seconds)
        self._evacuator = Evacuator(changes, offers)
        self._members: dict[int, _Member] = {}
        self._clusters: defaultdict[int, set[int]] = defaultdict(set)
        self._next_review: dict[int, float] = {}
        self._phases: dict[int, Phase] = {}
        self._stranded: dict[int, int] = {}

    def follow_host(self, oid: int, host: Host | None) -> None:
        if former := self._members.pop(oid, None):
            self._clusters[former.cluster].remove(oid)
        if host and host.state != OFFLINE and (target := host.target):
            self._members[oid] = _Member(host.cluster_id, target.driver)
            self._clusters[host.cluster_id].add(oid)
            if former is None:
                self._silence.untried.add(oid)
        else:
            self._silence.end(oid)

    def follow_fence(self, oid: int, fence: Fence | None) -> None:
        if fence is None:
            self._phases.pop(oid, None)
            _log.info("a host is no longer fenced", host=oid)
        elif self._phases.get(oid) is not fence.phase:
            self._phases[oid] = fence.phase
            _log.warning("a host is out of service", host=oid, fence_state=fence.phase.value)
            self._check_now(oid)

    def note_answer(self, oid: int) -> None:
        was_silent = oid in self._silence.since
        self._silence.end(oid)
        if was_silent:
            self._check_now(oid)

    def note_silence(self, oid: int, *, is_confirmed: bool) -> None:
        """Record a broken connection. A failed attempt to reconnect confirms the silence."""
        if oid not in self._silence.confirmed:
            self._silence.note(oid, self._now(), is_confirmed=is_confirmed)
            self._check_now(oid)

    def summary(self) -> Summary:
        return Summary(
            tuple(self._phases.values()),
            len(self._silence.since.keys() - self._phases.keys()),
            sum(self._silence.is_suspended(oid, self._now()) for oid in self._clusters),
            sum(self._stranded.values()),
        )

    def _check_now(self, oid: int) -> None:
        self._tasks.start(("fence", oid), partial(self._watch, oid))

    async def _watch(self, oid: int) -> None:
        pause, longest = PAUSE_SECONDS
        while oid in self._silence.since or oid in self._phases:
            is_active = self.is_loaded and not self._changes.services.zone_disabled
            if is_active and ((may_fence := self._may_fence(oid)) or oid in self._phases):
                silent = frozenset(self._silence.since)
                contact = phases.Contact(oid in self._reports, may_fence, self._peers(oid), silent)
                await self._changes.decide(phases.advance, oid, contact)
                is_fenced = self._phases.get(oid) in (Phase.FENCED, Phase.BLOCKLISTED)
                self._stranded[oid] = await self._evacuator.run(oid) if is_fenced else 0
            await asyncio.sleep(pause)
            pause = min(pause * _SLOWDOWN, longest)
        self._stranded.pop(oid, None)

    def _may_fence(self, oid: int) -> bool:
        if oid not in self._members:
            return False
        cluster, now = self._members[oid].cluster, self._now()
        if now >= self._next_review.get(cluster, now):
            self._next_review[cluster] = now + PAUSE_SECONDS[0]
            isolated = (Phase.FENCED, Phase.BLOCKLISTED)
            members = [it for it in self._clusters[cluster] if self._phases.get(it) not in isolated]
            self._silence.review(cluster, members, now)
        return self._silence.may_fence(oid, cluster, now)

    def _peers(self, oid: int) -> list[int]:
        """List the hosts that can carry out an order against this one."""
        if (member := self._members.get(oid)) is None:
            return []
        return [
            it
            for it in sorted(self._clusters[member.cluster] - {oid})
            if it in self._reports and it not in self._phases and self._members[it] == member
        ]
