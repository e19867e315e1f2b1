"""Reconciles one zone's fixtures: loads what the planner needs, and executes its plans."""

import asyncio
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from datetime import datetime, timedelta

import structlog

from onezone_operator.backoff import Backoff
from onezone_operator.errors import (
    Forbidden,
    Invalid,
    KubeError,
    ZoneBusy,
    ZoneError,
    ZoneFailure,
    ZoneRefused,
)
from onezone_operator.fixtures.cloud import NOUNS, Cloud, SecretData
from onezone_operator.fixtures.memos import plan_memo, recall
from onezone_operator.fixtures.outage import Outage, plan_outage
from onezone_operator.fixtures.plan import plan
from onezone_operator.fixtures.salted_hashes import UnverifiedHash, verify
from onezone_operator.fixtures.status import notice_of_stall
from onezone_operator.fixtures.steps import Change, Plan, Reason, Setback, UnreadPool, UnreadSecret
from onezone_operator.kube.events import create_event
from onezone_operator.kube.fixtures import read_secret_data, set_finalizer, write_fixture_status
from onezone_operator.kube.interface import KubeApi
from onezone_operator.kube.memos import MemoFailures, write_memo
from onezone_operator.models.fixture import AnyFixture
from onezone_operator.models.vm import OneVM
from onezone_operator.models.zone_objects import Pool
from onezone_operator.reconcile.steps import Notice
from onezone_operator.zone.objects import ZoneObjects
from onezone_operator.zone.vms import Searches, read_vms

STEPS_MAX = 16
"""Steps for one fixture in one reconciliation."""

RETRY_SECONDS_MAX = 60
"""The wait before a change is repeated doubles from a second up to this."""
_RETRY = Backoff(1, RETRY_SECONDS_MAX)

_HASHING = ThreadPoolExecutor(1, thread_name_prefix="hashing")
"""One thread for all zones, because each check takes 19 MiB."""

log = structlog.get_logger()


async def _verify(cloud: Cloud, wanted: UnverifiedHash) -> None:
    """Check a password outside the event loop, and add the result to ``cloud.verified_hashes``."""
    cloud.verified_hashes[wanted.key] = await asyncio.wrap_future(
        _HASHING.submit(verify, wanted.stored, wanted.digest)
    )


@dataclass(frozen=True, slots=True)
class Attempt:
    """A fixture's last change since it was in sync, and how often in a row it was made."""

    change: Change
    count: int
    time: datetime
    error: ZoneError | None

    def setback(self, now: datetime) -> Setback:
        """Return this attempted change for the planner, with its error and whether a retry is
        due.
        """
        return Setback(
            self.change,
            str(self.error or ""),
            is_refused=isinstance(self.error, ZoneRefused),
            is_due=now >= self.time + timedelta(seconds=_RETRY.seconds(self.count)),
            attribute=self.error.attribute if isinstance(self.error, ZoneFailure) else "",
        )


@dataclass(frozen=True, slots=True)
class Connection:
    """An available zone: the client for its objects, and the cache of what has been read."""

    objects: ZoneObjects
    cloud: Cloud


@dataclass
class FixtureExecutor:
    """Plans and executes changes to fixtures. Each reconciliation creates a new one.

    Attributes:
        attempts: each fixture's last change, by its uid. They outlive this object.
        secrets: values that were read in earlier reconciliations, by name; likewise.
        is_brief: the zone answered a moment ago, so a failed read counts as a brief outage.
        failures: why a pool could not be read, by noun.
        searches: for the VMs of fixtures that have none yet. They outlive this object.
    """

    kube: KubeApi
    zone: Connection | Outage
    clock: Callable[[], datetime]
    attempts: dict[str, Attempt]
    secrets: dict[str, SecretData | None]
    is_brief: bool
    failures: dict[str, str] = field(default_factory=dict)
    searches: Searches = field(default_factory=dict)
    memo_failures: MemoFailures = field(default_factory=MemoFailures, kw_only=True)
    _fresh_secrets: set[str] = field(default_factory=set)
    _reading: asyncio.Lock = field(default_factory=asyncio.Lock)

    async def plan(self, fixture: AnyFixture, written: Mapping[str, str] | None = None) -> Plan:
        """Return the fixture's next plan, loading the pools and Secrets that the planner needs.

        Each pool is read at most once. If the zone or a pool is unavailable, the plan reports an
        outage. Once the fixture is in sync, its retry state in ``self.attempts`` is removed.

        ``written`` has digests of the values that the previous change has just written. With them,
        the planner recognizes a value that the zone stores in a normalized form.
        """
        zone = self.zone
        now = self.clock()
        if isinstance(zone, Outage):
            return plan_outage(fixture, zone, now)
        fixture = recall(fixture, zone.cloud)
        attempt = self.attempts.get(fixture.metadata.uid)
        setback = attempt.setback(now) if attempt else None
        while True:
            try:
                planned = plan(fixture, zone.cloud, now, setback=setback, written=written)
            except UnreadPool as unread:
                if (error := await self._read_pool(zone, unread.noun)) is not None:
                    return plan_outage(fixture, Outage(error, is_brief=self.is_brief), now)
            except UnreadSecret as unread:
                await self._load_secret(zone.cloud, fixture, unread.name, is_fresh=False)
            except UnverifiedHash as unverified:
                await _verify(zone.cloud, unverified)
            else:
                is_ready = any(
                    condition.reason == Reason.IN_SYNC for condition in planned.status.conditions
                )
                if attempt and is_ready and planned.change is None:
                    del self.attempts[fixture.metadata.uid]
                return planned

    def plan_memo(self, fixture: AnyFixture) -> dict[str, str]:
        """Return the annotations that would update the fixture's memo.

        Return {} if no update is needed, the zone is unavailable, or a refused write may not be
        retried yet.
        """
        is_due = self.memo_failures.is_due(fixture.metadata, self.clock())
        if not is_due or isinstance(self.zone, Outage):
            return {}
        return plan_memo(fixture, self.zone.cloud)

    async def _write_memo(self, fixture: AnyFixture) -> None:
        """Update the fixture's memo annotation, if it is out of date and may be written now.

        If Kubernetes refuses the write, pass the error to ``self.memo_failures`` instead of raising
        it.
        """
        try:
            if annotations := self.plan_memo(fixture):
                await write_memo(self.kube, fixture.kind, fixture.metadata, annotations)
        except (Forbidden, Invalid) as error:
            now = self.clock()
            await self.memo_failures.report(self.kube, fixture, fixture.metadata, error, now)

    async def reconcile(self, fixture: AnyFixture) -> None:
        """Create, update or delete the fixture's object in the zone, and write the fixture's
        status.

        Plans are executed until the fixture is in sync or has to wait, at most ``STEPS_MAX`` of
        them. They also set or remove its finalizer, and record Events. The memo is updated once no
        change is planned.

        A failed change waits for a later reconciliation, which first reads the zone again. So a
        call whose outcome is unknown is repeated only if it is seen to have had no effect.

        Raises:
            OperatorError: a Kubernetes call or a read from the zone failed. It is safe to reconcile
                again.
        """
        written: Mapping[str, str] = {}
        is_confirmed = False
        for _ in range(STEPS_MAX):
            planned = await self.plan(fixture, written)
            if planned.change is not None and not is_confirmed:
                # The object and the Secrets may have been read a while ago.
                await self._read_again(fixture, planned.oid, planned.secrets)
                planned = await self.plan(fixture, written)
            before = fixture.status
            if planned.status != before or (planned.change is not None and not is_confirmed):
                fixture = await write_fixture_status(self.kube, fixture, planned.status)
                await self._record(fixture, notice_of_stall(before, planned.status))
            if planned.finalizer is not None:
                fixture = await set_finalizer(self.kube, fixture, is_wanted=planned.finalizer)
                await self._record(fixture, planned.notice)
                continue
            if planned.change is None:
                await self._write_memo(fixture)
                return
            is_confirmed = True
            written = {}
            oid, error = await self._execute(fixture, planned.change, planned.oid)
            if error is None:
                written = planned.change.forms
                await self._record(fixture, planned.notice)
                if planned.change.is_elsewhere:
                    return
                await self._read_again(fixture, oid)
            elif len(planned.change.calls) == 1 and isinstance(error, ZoneRefused | ZoneBusy):
                # The call changed nothing, so undo what the status recorded in advance. Otherwise
                # someone else's object could be mistaken for the call's result.
                if (status := fixture.status.model_copy(update=planned.undo)) != fixture.status:
                    fixture = await write_fixture_status(self.kube, fixture, status)

    async def _execute(
        self, fixture: AnyFixture, change: Change, oid: int | None
    ) -> tuple[int | None, ZoneError | None]:
        """Make a change's API calls, record the attempt, and return the object's ID and any error.

        Calls continue after a refusal, and the first refusal is returned. Any other error stops
        them, and is returned instead. If ``oid`` is None, the ID is the answer of the first
        successful call.
        """
        assert isinstance(self.zone, Connection)
        error: ZoneError | None = None
        for call in change.calls:
            try:
                answer = await self.zone.objects.call(call)
                oid = int(answer) if oid is None else oid
            except ZoneRefused as refusal:
                error = error or refusal
            except ZoneError as failure:
                error = failure
                break
        last = self.attempts.get(fixture.metadata.uid)
        count = last.count + 1 if last and change.repeats(last.change) else 1
        self.attempts[fixture.metadata.uid] = Attempt(change, count, self.clock(), error)
        # The zone's text is in the status, where secrets are removed from it.
        outcome = "done" if error is None else type(error).__name__
        log.info(
            "fixture", kind=fixture.kind, name=fixture.name, step=change.sentence, outcome=outcome
        )
        return oid, error

    async def _read_pool(self, zone: Connection, noun: str) -> str | None:
        """Load the pool of ``noun`` into the cache ``zone.cloud``, unless that was already tried.

        Return None on success, or the error message, which is kept in ``self.failures``.
        """
        async with self._reading:
            if noun not in zone.cloud.pools and noun not in self.failures:
                try:
                    zone.cloud.pools[noun] = await (
                        self._read_vms(zone) if noun == "vm" else zone.objects.read_pool(noun)
                    )
                except ZoneError as error:
                    self.failures[noun] = f"The zone's {noun} pool cannot be read: {error}"
        return self.failures.get(noun)

    async def _read_vms(self, zone: Connection) -> Pool:
        """Read only the VMs that OneVM resources refer to, by ID or by name."""
        cloud = zone.cloud
        ids = set()
        names = set()
        for vm in (fixture for fixture in cloud.fixtures if isinstance(fixture, OneVM)):
            ids |= {vm_id for vm_id in (vm.status.id, vm.status.lost_id) if vm_id is not None}
            if vm.status.id is None or vm.status.history != cloud.history:
                names.add(vm.object_name)
        key = cloud.history, cloud.caller
        return await read_vms(
            zone.objects, ids, frozenset(names), searches=self.searches, key=key, now=self.clock()
        )

    async def _read_again(
        self, fixture: AnyFixture, oid: int | None, secrets: tuple[str, ...] = ()
    ) -> None:
        """Refresh the cached copies of the zone's object ``oid``, if any, and of ``secrets``.

        Each Secret is read at most once in a reconciliation.
        """
        assert isinstance(self.zone, Connection)
        cloud = self.zone.cloud
        noun = NOUNS[type(fixture)]
        for name in secrets:
            await self._load_secret(cloud, fixture, name, is_fresh=True)
        if oid is not None:
            if (current := await self.zone.objects.read(noun, oid)) is None:
                cloud.pool(noun).discard(oid)
            else:
                cloud.pool(noun).put(current)

    async def _load_secret(
        self, cloud: Cloud, fixture: AnyFixture, name: str, *, is_fresh: bool
    ) -> None:
        """Put a Secret's values into ``cloud.secrets``, from the cache or from Kubernetes.

        A value cached by an earlier reconciliation is read again if ``is_fresh`` is set, or if the
        fixture's spec has changed.
        """
        is_new = fixture.status.observed_generation != fixture.metadata.generation
        if name not in self.secrets or ((is_fresh or is_new) and name not in self._fresh_secrets):
            data = await read_secret_data(self.kube, fixture.metadata.namespace, name)
            self.secrets.pop(name, None)  # The order is that of reading.
            self.secrets[name] = data
            self._fresh_secrets.add(name)
        cloud.secrets[name] = self.secrets[name]

    async def _record(self, fixture: AnyFixture, notice: Notice | None) -> None:
        """Create a Kubernetes Event on the fixture for ``notice``, if any. Only log a failure."""
        if notice is None:
            return
        try:
            await create_event(
                self.kube,
                fixture,
                kind=notice.type,
                reason=str(notice.reason),
                message=notice.message,
                now=self.clock(),
            )
        except KubeError as error:
            log.warning("event was not written", error=str(error))
