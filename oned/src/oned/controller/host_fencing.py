"""Fences hosts that have stopped answering, has their VMs restarted, and readmits the hosts.

The other servers are asked to try a silent host first. An *objection* is a reason not to fence it
yet, for example that one of them reaches it. Nothing runs while all hosts answer.
"""

import asyncio
import math
from collections import defaultdict
from functools import partial
from typing import NamedTuple

import structlog

from oned.agent.backoff import Backoff
from oned.controller.evacuator import Evacuator
from oned.controller.host_probe import HostProbe
from oned.controller.tasks import Tasks
from oned.fitness.hosts.reach import Objection
from oned.model import takeover
from oned.model.tables.orders import SSH, OpenOrder
from oned.resources.hosts.fences import BLOCK, POWER_OFF, Fence, Phase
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
    """The cluster and driver of a host that is not offline."""

    cluster: int
    driver: str


class _Orders(NamedTuple):
    """The orders that fence a host: whether one is open, their failures, and the last one's
    time.
    """

    is_open: bool = False
    failures: int = 0
    failed_at: float = -math.inf


class HostFencer:
    """Fences hosts during one term.

    It fences none until the caller sets ``is_loaded``, after passing all hosts to ``follow_host``.
    Without a ``probe`` it asks no other server.
    """

    def __init__(
        self, changes: Changes, offers: Offers, tasks: Tasks, probe: HostProbe | None = None
    ) -> None:
        self._changes = changes
        self._tasks = tasks
        self._probe = probe
        self.is_loaded = False
        self._now = changes.services.sources.now
        self._reports = changes.services.observed.hosts
        self._silence = Silence(changes.services.config.ha.fence_delay_seconds)
        self._evacuator = Evacuator(changes, offers, tasks)
        self._members: dict[int, _Member] = {}
        self._clusters: defaultdict[int, set[int]] = defaultdict(set)
        self._next_review: dict[int, float] = {}
        self._phases: dict[int, Phase] = {}
        self._stranded: dict[int, int] = {}
        self._names: dict[int, str] = {}
        """The names of the real hosts, about which other servers can be asked."""
        self._orders: dict[int, _Orders] = {}
        self._asking: dict[int, str] = {}
        """The hosts about which other servers are being asked, with the last logged objection."""

    def follow_host(self, oid: int, host: Host | None) -> None:
        """Update the cached name, cluster and driver of a changed host.

        ``host`` is None if it was deleted. A deleted or offline host no longer counts as silent.
        """
        name = host.name if host and host.target and host.target.driver == SSH else None
        if name != self._names.get(oid):
            self._stop_asking(oid)
            self._names.pop(oid, None)
        if name:
            self._names[oid] = name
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
        """Cache a host's changed fencing state, and restart its task if the phase is new.

        ``fence`` is None if the host is no longer fenced.
        """
        if fence is None:
            self._phases.pop(oid, None)
            self._orders.pop(oid, None)
            _log.info("a host is no longer fenced", host=oid)
            return
        jobs = fence.isolating_jobs
        former = self._orders.get(oid, _Orders())
        failures = sum(it.failures for it in jobs)
        failed_at = self._now() if failures > former.failures else former.failed_at
        is_open = any(it.executor is not None for it in jobs)
        self._orders[oid] = _Orders(is_open, failures, failed_at)
        if self._phases.get(oid) is not fence.phase:
            self._phases[oid] = fence.phase
            _log.warning("a host is out of service", host=oid, fence_state=fence.phase.value)
            self._check_now(oid)

    def note_answer(self, oid: int) -> None:
        """Record that a host has answered. If it was silent, review its fencing immediately."""
        was_silent = oid in self._silence.since
        self._silence.end(oid)
        if was_silent:
            self._check_now(oid)

    def note_silence(self, oid: int, *, is_confirmed: bool) -> None:
        """Record that a host does not answer, and start the task that may fence it.

        ``is_confirmed`` means that reconnecting has failed too. Further calls then change nothing.
        """
        if oid not in self._silence.confirmed:
            self._silence.note(oid, self._now(), is_confirmed=is_confirmed)
            self._check_now(oid)

    async def wait_until_allowed(self, row: OpenOrder) -> None:
        """Wait until an order that fences a host may be sent. Return immediately for other orders.

        All hosts must be loaded, no takeover by another zone reported, and no objection left. This
        is checked at each sending, because the order may be a former leader's, or a retry.
        """
        if row.order["work"]["action"] in (POWER_OFF, BLOCK):
            database = self._changes.services.database
            while (  # noqa: ASYNC110
                not self.is_loaded
                or takeover.is_reported(database.reader)
                or self._objection(row.oid)
            ):
                await asyncio.sleep(PAUSE_SECONDS[0])

    def summary(self) -> Summary:
        """Return the figures for metrics.

        They are the phase of each host in fencing, and three counts: the other silent hosts, the
        clusters in which fencing is suspended, and the VMs that cannot be restarted elsewhere.
        """
        return Summary(
            tuple(self._phases.values()),
            len(self._silence.since.keys() - self._phases.keys()),
            sum(self._silence.is_suspended(oid, self._now()) for oid in self._clusters),
            sum(self._stranded.values()),
        )

    def _check_now(self, oid: int) -> None:
        """Start or restart the task that fences a host, so that it reviews the host immediately."""
        self._tasks.start(("fence", oid), partial(self._watch, oid))

    async def _watch(self, oid: int) -> None:
        """Advance a host's fencing whenever that is allowed, and restart its VMs once it is fenced.

        Returns when the host is neither silent nor in any phase of fencing.
        """
        pauses = iter(Backoff(*PAUSE_SECONDS, _SLOWDOWN))
        while oid in self._silence.since or oid in self._phases:
            is_active = self.is_loaded and not self._changes.services.zone_disabled
            is_overdue = is_active and self._may_fence(oid)
            objection = self._objection(oid)
            # The decision must not start to fence a host that the other servers were not asked
            # about.
            is_asked = oid in self._asking or not self._probe or oid not in self._names
            is_off = self._phases.get(oid) is Phase.FENCED
            may_fence = is_overdue and not objection and (is_asked or is_off)
            if is_active and (may_fence or oid in self._phases):
                contact = phases.Contact(
                    answers=oid in self._reports,
                    may_fence=may_fence,
                    executors=self._peers(oid),
                    silent=frozenset(self._silence.since),
                    objection=objection.text if objection and objection.is_alive else "",
                )
                await self._changes.decide(phases.advance, oid, contact)
                is_fenced = self._phases.get(oid) in (Phase.FENCED, Phase.BLOCKLISTED)
                self._stranded[oid] = await self._evacuator.run(oid) if is_fenced else 0
            is_awaited = objection and not objection.is_alive and oid in self._members
            pause = next(pauses)
            await asyncio.sleep(PAUSE_SECONDS[0] if is_awaited else pause)
        self._stranded.pop(oid, None)
        self._stop_asking(oid)

    def _objection(self, oid: int) -> Objection | None:
        """Return the current objection to fencing the host ``oid``, or None if there is none.

        While the host is due to be fenced, this keeps the other servers trying to log in to it.
        Otherwise it cancels that request and returns None. Only logins after the start of the
        silence, and after the last failure of a fence agent, are considered.
        """
        if self._probe is None or oid not in self._names:
            return None
        orders = self._orders.get(oid, _Orders())
        if self._phases.get(oid) is Phase.FENCED or not (orders.is_open or self._is_due(oid)):
            self._stop_asking(oid)
            return None
        since = max(self._silence.since.get(oid, -math.inf), orders.failed_at)
        objection = self._probe.objection(self._names[oid], since)
        logged = self._asking.setdefault(oid, "")
        if objection and objection.is_alive and objection.text != logged:
            self._asking[oid] = objection.text
            _log.warning("a silent host is not fenced", host=oid, reason=objection.text)
        return objection

    def _is_due(self, oid: int) -> bool:
        """Return True if a host is silent and should be fenced, ignoring the delay and
        objections.
        """
        return (
            oid in self._silence.since
            and oid in self._members
            and not self._changes.services.zone_disabled
            and not self._silence.is_suspended(self._members[oid].cluster, self._now())
            and self._changes.read(phases.is_to_be_fenced, oid)
        )

    def _stop_asking(self, oid: int) -> None:
        """Cancel the request that the other servers try to log in to the host ``oid``, if there
        is one.
        """
        if self._asking.pop(oid, None) is not None and self._probe:
            self._probe.withdraw(self._names[oid])

    def _may_fence(self, oid: int) -> bool:
        """Return True if a host has been silent long enough, and its cluster allows fencing.

        It first updates whether fencing is suspended in the cluster because most hosts are silent.
        """
        if oid not in self._members:
            return False
        cluster = self._members[oid].cluster
        now = self._now()
        if now >= self._next_review.get(cluster, now):
            self._next_review[cluster] = now + PAUSE_SECONDS[0]
            isolated = (Phase.FENCED, Phase.BLOCKLISTED)
            members = [
                host_id
                for host_id in self._clusters[cluster]
                if self._phases.get(host_id) not in isolated
            ]
            self._silence.review(cluster, members, now)
        return self._silence.may_fence(oid, cluster, now)

    def _peers(self, oid: int) -> list[int]:
        """Return the hosts that can fence this one: reporting, unfenced, of its cluster and
        driver.
        """
        if (member := self._members.get(oid)) is None:
            return []
        return [
            peer_id
            for peer_id in sorted(self._clusters[member.cluster] - {oid})
            if peer_id in self._reports
            and peer_id not in self._phases
            and self._members[peer_id] == member
        ]
