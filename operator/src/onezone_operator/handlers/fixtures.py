"""Reconciles all fixtures of one zone, independently of the zone's servers.

An ``Outage`` says why the zone cannot be changed now. ``is_brief`` means that the zone has been
unavailable for less than a minute, if at all, so that statuses need not report it yet.
"""

import asyncio
import itertools
import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta

import structlog
from cachetools import FIFOCache
from pydantic import ValidationError
from structlog.contextvars import bound_contextvars

from onezone_operator import naming
from onezone_operator.backoff import Backoff
from onezone_operator.config import Settings
from onezone_operator.errors import Conflict, Forbidden, KubeError, NotFound, NotWatched, ZoneError
from onezone_operator.execute.fixtures import Attempt, Connection, FixtureExecutor
from onezone_operator.fixtures import outage, unclaimed
from onezone_operator.fixtures.cloud import Cloud, SecretData
from onezone_operator.fixtures.memos import recall
from onezone_operator.fixtures.outage import Outage
from onezone_operator.fixtures.privileges import added_restrictions
from onezone_operator.handlers.departures import Departures, report_unclaimed
from onezone_operator.handlers.metrics import ERRORS, note_fixtures
from onezone_operator.handlers.reconciler import Outcome
from onezone_operator.kube.fixtures import (
    list_fixtures,
    list_passwords,
    list_zone_secrets,
    read_digest_key,
)
from onezone_operator.kube.interface import KubeApi
from onezone_operator.kube.memos import MemoFailures
from onezone_operator.kube.observe import observe_kubernetes, read_zone
from onezone_operator.models.fixture import AnyFixture, has_login
from onezone_operator.models.fixture_kinds import FIXTURES
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.allowlist import plan_not_allowed
from onezone_operator.reconcile.bootstrap.forced_bootstrap import keeps_volumes, live_request
from onezone_operator.reconcile.identity import zone_uuid
from onezone_operator.reconcile.quorum import diagnose
from onezone_operator.resources.metadata import digest
from onezone_operator.zone.failover import Failover
from onezone_operator.zone.interface import ApiAddress, ObjectApi
from onezone_operator.zone.objects import ZoneObjects
from onezone_operator.zone.vms import Searches

WORKERS_PER_KIND = 4
"""Concurrent workers for each kind, so that slow calls for one kind delay no other."""

WORK_SECONDS = 5
"""After this long, a reconciliation leaves the remaining fixtures to the next one."""

SECONDS_PER_ITEM = 0.01
"""At rest, the pause grows with the fixtures and the objects read, which bounds the use of CPU."""

SECRETS_PER_PASS = 32
"""Users' Secrets are not watched. Each reconciliation reads this many again, the oldest first."""

_BUSY_SPEEDUP = 5

_VERIFIED_MAX = 65_536
"""Results of password checks that are kept for one zone."""

log = structlog.get_logger()


def _now() -> datetime:
    return datetime.now(UTC)


@dataclass(slots=True)
class FixtureMemory:
    """What is kept between reconciliations of a zone's fixtures. Losing it costs a few calls.

    Attributes:
        parsed: by uid.
        served: when each fixture was last worked on.
        silent_since: since when the zone has not answered.
        restore: the history of the last restore that was reported.
        passes: reconciliations since the last one that had work, including that one.
        arrivals: when each fixture's present spec was first seen.
    """

    parsed: dict[str, AnyFixture] = field(default_factory=dict)
    attempts: dict[str, Attempt] = field(default_factory=dict)
    served: dict[str, datetime] = field(default_factory=dict)
    secrets: dict[str, SecretData | None] = field(default_factory=dict, repr=False)
    verified_hashes: FIFOCache[str, bool] = field(
        default_factory=lambda: FIFOCache(_VERIFIED_MAX), kw_only=True
    )
    silent_since: datetime | None = None
    passes: int = 0
    restore: str = ""
    searches: Searches = field(default_factory=dict)
    arrivals: dict[str, datetime] = field(default_factory=dict)

    def note_arrivals(self, fixtures: list[AnyFixture], now: datetime) -> dict[str, datetime]:
        """Return, by uid, when each fixture's current spec was first seen.

        For a spec that was not seen before, ``now`` is recorded and returned.
        """
        uids = (fixture.metadata.uid for fixture in fixtures)
        return {uid: self.arrivals.setdefault(uid, now) for uid in uids}

    memo_failures: MemoFailures = field(default_factory=MemoFailures, kw_only=True)

    def update(self, listed: list[tuple[str, Manifest]]) -> None:
        """Replace ``parsed`` with the listed (kind, manifest) pairs, parsing only changed ones.

        Invalid manifests are logged and skipped. Also drops the state of deleted fixtures, and
        evicts some cached Secrets, so that they are read again.
        """
        known = self.parsed
        self.parsed = {}
        for kind, live in listed:
            metadata = live["metadata"]
            fixture = known.get(metadata["uid"])
            if fixture is not None and fixture.metadata.generation != metadata.get("generation", 0):
                self.arrivals.pop(metadata["uid"], None)
            try:
                if (
                    fixture is None
                    or fixture.metadata.resource_version != metadata["resourceVersion"]
                ):
                    fixture = FIXTURES[kind].model_validate(live)
                self.parsed[metadata["uid"]] = fixture
            except ValidationError:
                log.warning("the CRD is of another version", kind=kind, name=metadata["name"])
        for uid in known.keys() - self.parsed.keys():
            self.attempts.pop(uid, None)
            self.served.pop(uid, None)
            self.arrivals.pop(uid, None)
        missing = [name for name, data in self.secrets.items() if data is None]
        for name in [
            *missing[:SECRETS_PER_PASS],
            *itertools.islice(self.secrets, SECRETS_PER_PASS),
        ]:
            self.secrets.pop(name, None)


@dataclass(frozen=True, slots=True)
class Turn:
    """The result of reconciling a group of fixtures.

    Attributes:
        busy: how many fixtures needed work.
        items: how many fixtures and objects were read.
        is_silent: the zone was unavailable, or a read failed.
    """

    busy: int
    items: int
    is_silent: bool


@dataclass(slots=True)
class FixtureReconciler:
    """Reconciles fixtures without a login, as oneadmin. ``handlers.tenants`` has the others.

    ``Wakeups`` ensures that reconciliations of one zone do not overlap.
    """

    kube: KubeApi
    zone_api: ObjectApi
    settings: Settings
    clock: Callable[[], datetime] = _now
    memories: dict[tuple[str, str], FixtureMemory] = field(default_factory=dict)
    departures: Departures = field(default_factory=Departures)

    async def run_pass(self, namespace: str, name: str) -> Outcome:
        """Reconcile the fixtures of the zone ``name`` once, and return a summary and when to
        repeat.

        The zone need not exist. Fixtures with a ``loginSecretRef`` are left to
        ``handlers.tenants``.

        Raises:
            OperatorError: Kubernetes could not be read.
        """
        with bound_contextvars(namespace=namespace, zone=name):
            listed = await list_fixtures(self.kube, namespace, name)
            if all(has_login(live) for _, live in listed):
                self.memories.pop((namespace, name), None)
                note_fixtures(namespace, name, ())
                return Outcome("The zone has no fixtures", None)
            memory = self.memories.setdefault((namespace, name), FixtureMemory())
            memory.update(listed)
            fixtures = list(memory.parsed.values())
            now = self.clock()
            own = [each for each in fixtures if each.login_secret is None]
            note_fixtures(namespace, name, own)
            is_brief = now - (memory.silent_since or now) < timedelta(seconds=outage.BRIEF_SECONDS)
            try:
                zone = await self.connect(namespace, name, fixtures, is_brief=is_brief)
            except (Forbidden, NotWatched) as error:
                zone = Outage(f"OneZone {name} cannot be observed. {error.said}")
            turn = await self.serve(zone, own, memory, is_brief=is_brief)
            memory.silent_since = (memory.silent_since or now) if turn.is_silent else None
            pause = self.pause(memory, busy=turn.busy, items=turn.items)
            return Outcome(f"{turn.busy} of {len(own)} fixtures needed work", pause)

    async def serve(
        self,
        zone: Connection | Outage,
        fixtures: list[AnyFixture],
        memory: FixtureMemory,
        *,
        is_brief: bool,
        workers: int = WORKERS_PER_KIND,
    ) -> Turn:
        """Reconcile fixtures that share one connection or outage, and return counts of the work.

        This changes the zone, writes statuses, and updates ``memory``.
        """
        if isinstance(zone, Connection):
            zone.cloud.fixtures = [recall(peer, zone.cloud) for peer in zone.cloud.fixtures]
            zone.cloud.departed = self.departures.note(zone.cloud.fixtures, self.clock())
            zone.cloud.arrivals = memory.note_arrivals(zone.cloud.fixtures, self.clock())
        executor = FixtureExecutor(
            self.kube,
            zone,
            self.clock,
            memory.attempts,
            memory.secrets,
            is_brief,
            searches=memory.searches,
            memo_failures=memory.memo_failures,
        )
        busy = await _find_busy(executor, fixtures)
        await self._work(executor, busy, memory, workers)
        read = sum(map(len, zone.cloud.pools.values())) if isinstance(zone, Connection) else 0
        is_silent = isinstance(zone, Outage) or bool(executor.failures)
        return Turn(len(busy), len(fixtures) + read, is_silent)

    def pause(self, memory: FixtureMemory, *, busy: int, items: int) -> float:
        """Count a reconciliation in ``memory``, and return the seconds until the next one.

        ``busy`` is the number of fixtures that needed work. The pause is shortest if there were
        any, and doubles with each idle reconciliation, up to a limit. It also grows with ``items``,
        the number of fixtures and objects read.
        """
        longest = max(self.settings.steady_seconds, SECONDS_PER_ITEM * items)
        # What follows from a change, such as a host's first report, tends to follow soon.
        least = max(self.settings.progress_seconds, longest / _BUSY_SPEEDUP)
        memory.passes = 1 if busy else memory.passes + 1
        return Backoff(least, longest).seconds(memory.passes)

    async def connect(
        self, namespace: str, name: str, fixtures: list[AnyFixture], *, is_brief: bool
    ) -> Connection | Outage:
        """Observe the zone, and return a connection to its leader as oneadmin, or an outage.

        Once after a restore, this also records an Event about objects whose fixtures were deleted.
        """
        if (raw := await read_zone(self.kube, namespace, name)) is None:
            return Outage(f"There is no OneZone {name}", is_final=True)
        try:
            zone = OneZone.model_validate(raw).with_defaults()
        except ValidationError:
            return Outage(f"OneZone {name} is unreadable")
        if (obstacle := outage.find_zone_outage(zone)) is not None:
            return obstacle
        observation = await observe_kubernetes(self.kube, zone)
        addresses = {
            pod.name: pod.address for pod in observation.zone.pods if pod.address is not None
        }
        observed = replace(
            observation.zone,
            reports=await self.zone_api.read_reports(addresses),
            allowed=self.settings.allowed,
            default_image=self.settings.oned_image,
        )
        if plan_not_allowed(zone, observed) is not None:
            return Outage(f"OneZone {name} is not allowed")
        if keeps_volumes(observed):
            return Outage(f"OneZone {name} is being rebuilt")
        uuid = zone_uuid(zone, observed)
        credentials = observation.credentials
        leader = diagnose(observed, zone_uuid=uuid).leader if uuid else None
        key = await read_digest_key(self.kube, namespace, name)
        if leader is None or credentials is None or key is None:
            return Outage(f"Waiting for a leader of OneZone {name}", is_brief=is_brief)
        if (obstacle := outage.find_leader_outage(zone, leader)) is not None:
            return obstacle
        host = naming.server_host(name, namespace, leader.name)
        trusted = credentials.authority if zone.api.is_https else None
        failover = Failover(leader, addresses)
        address = ApiAddress(
            addresses[leader.name], host, trusted, leader.zone_id, failover, addresses
        )
        rebuild = json.loads(live_request(zone, observed) or "{}").get("id")
        memory = self.memories.get((namespace, name))  # A preview has none, and writes nothing.
        cloud = Cloud(
            fixtures,
            self.settings.allowed,
            history=digest([zone.metadata.uid, uuid, rebuild, *filter(None, [leader.last_revert])]),
            key=key,
            is_slave=leader.federation is not None and leader.federation.role != "master",
            zone_id=leader.zone_id,
            restricted=added_restrictions(zone.spec.config),
            restored_at=raw["metadata"].get("creationTimestamp") if _is_copy(zone) else None,
            zone_secrets=await list_zone_secrets(self.kube, namespace),
            passwords=await list_passwords(self.kube, namespace),
            verified_hashes=memory.verified_hashes if memory else {},
            oidc_sets_groups=zone.spec.oidc is None or zone.spec.oidc.groups_claim != "",
        )
        connection = Connection(ZoneObjects(self.zone_api, address, credentials.session), cloud)
        if memory is not None and unclaimed.is_just_restored(cloud):
            if memory.restore != cloud.history:
                memory.restore = cloud.history
                await report_unclaimed(self.kube, zone, connection, self.clock())
        return connection

    async def _work(
        self,
        executor: FixtureExecutor,
        busy: list[AnyFixture],
        memory: FixtureMemory,
        each_kind: int,
    ) -> None:
        """Reconcile the ``busy`` fixtures, with ``each_kind`` concurrent workers per kind.

        Those that have waited longest come first, and none is started after ``WORK_SECONDS``.
        Errors of Kubernetes or the zone do not stop the others.
        """
        end = self.clock() + timedelta(seconds=WORK_SECONDS)

        async def work(queue: Iterator[AnyFixture]) -> None:
            """Reconcile fixtures from a shared queue until it is empty, or the time is up."""
            for fixture in queue:
                if self.clock() > end:
                    return
                memory.served[fixture.metadata.uid] = self.clock()
                try:
                    await executor.reconcile(fixture)
                except Conflict, NotFound:
                    pass  # It has changed, which triggers another reconciliation.
                except (KubeError, ZoneError) as error:
                    ERRORS.labels(type(error).__name__).inc()
                    log.warning(
                        "fixture failed", kind=fixture.kind, name=fixture.name, reason=str(error)
                    )

        never = datetime.min.replace(tzinfo=UTC)
        busy = sorted(busy, key=lambda fixture: memory.served.get(fixture.metadata.uid, never))
        queues = [iter([fixture for fixture in busy if fixture.kind == kind]) for kind in FIXTURES]
        workers = (work(queue) for queue in queues for _ in range(each_kind if busy else 0))
        for result in await asyncio.gather(*workers, return_exceptions=True):
            if result is not None:
                raise result


def _is_copy(zone: OneZone) -> bool:
    """Whether a zone was created from another one's backup or archive.

    Once spec.bootstrap is removed, only the record of a sealed backup still shows that.
    """
    return zone.restore is not None or zone.unsealed is not None


async def _find_busy(executor: FixtureExecutor, fixtures: list[AnyFixture]) -> list[AnyFixture]:
    """Plan each fixture, and return those that need a change in the zone or in Kubernetes."""
    busy = []
    for fixture in fixtures:
        planned = await executor.plan(fixture)
        has_step = planned.change or planned.finalizer is not None
        if has_step or planned.status != fixture.status or executor.plan_memo(fixture):
            busy.append(fixture)
        await asyncio.sleep(0)  # Other zones and the Lease share the event loop.
    return busy
