"""Keeps a ``Store`` up to date, with one list and one watch for each kind.

A ``Place`` is a kind in a namespace. A ``Gap`` is a place whose watch keeps failing.

Whenever a watch cannot resume, the kind is listed again, so that no deletion is missed. Each kind
in each namespace fails and recovers by itself. ``check`` says whether the store may answer for it.
"""

import asyncio
import math
import random
import time
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Self

import structlog

from onezone_operator import naming
from onezone_operator.background import Supervisor
from onezone_operator.backoff import Backoff
from onezone_operator.errors import Forbidden, Gone, KubeError, NotFound, NotWatched, Unavailable
from onezone_operator.kube.client import KubeClient
from onezone_operator.kube.store import Place, Store

_ZONES = [("labelSelector", naming.ZONE_LABEL)]
"""Only objects that belong to a zone are watched and cached."""

WATCHED: Mapping[str, list[tuple[str, str]]] = {
    naming.KIND: [],
    naming.TASK_KIND: [],
    naming.BACKUP_KIND: [],
    **{kind: [] for kind in naming.FIXTURE_PLURALS},
    "ConfigMap": _ZONES,
    "Deployment": _ZONES,
    # Exclude the slices that Kubernetes creates for the other Services.
    "EndpointSlice": [
        ("labelSelector", f"{naming.ZONE_LABEL},{naming.SLICE_MANAGED_BY_LABEL}={naming.OPERATOR}")
    ],
    "Job": _ZONES,
    "NetworkPolicy": _ZONES,
    "PersistentVolumeClaim": _ZONES,
    "Pod": _ZONES,
    "PodDisruptionBudget": _ZONES,
    "Role": _ZONES,
    "RoleBinding": _ZONES,
    "Secret": _ZONES,
    "Service": _ZONES,
    "ServiceAccount": _ZONES,
    "StatefulSet": _ZONES,
}
"""The watched kinds and their selectors. A new kind also needs a rule in ``rbac.RBAC_RULES``."""

WATCH_SECONDS = 90.0
"""The length of a watch. Its end proves that it was alive: a quiet kind gets no bookmarks."""

SILENCE_SECONDS = 120.0
"""After this long without an event or the end of a watch, the store is stale."""

RESTART_INTERVAL_SECONDS = 10.0
"""Shortest interval between forced restarts of the watches, to spare a slow API server."""

ABSENT_KIND_SECONDS = 30.0
"""Longest polling interval for a kind that is not installed, or is forbidden."""

REFUSALS_MAX = 3
"""Refusals in a row that are tolerated: a starting API server refuses until it knows the roles."""

_TRIAL_SECONDS = 1.0
"""Length of the first watch after a failure. Its end proves that watching works again."""

_BACKOFF = Backoff(0.5, 5.0, jitter=0.5)
_REFUSAL_BACKOFF = Backoff(0.5, ABSENT_KIND_SECONDS, jitter=0.5)

log = structlog.get_logger()


class Cause(StrEnum):
    """Why a watch fails."""

    FORBIDDEN = "Forbidden"
    NOT_INSTALLED = "NotInstalled"
    UNAVAILABLE = "Unavailable"


_ADVICE = {
    Cause.FORBIDDEN: "the operator's role does not allow it, or the namespace is gone",
    Cause.NOT_INSTALLED: "the CRD is not installed; apply the CRDs of the operator's release",
    Cause.UNAVAILABLE: "the requests fail; see the operator's log",
}


@dataclass(frozen=True, slots=True)
class Gap:
    """A kind that cannot be watched in a namespace, or in any if that is None."""

    kind: str
    namespace: str | None
    cause: Cause

    @property
    def is_blocking(self) -> bool:
        """Whether this gap prevents the reconciliation of the zones in its namespace."""
        is_optional = self.kind != naming.KIND and self.counts_as_empty
        return not is_optional and self.kind not in naming.FIXTURE_PLURALS

    @property
    def counts_as_empty(self) -> bool:
        """Whether the kind is treated as having no objects, instead of causing errors.

        That applies to a missing CRD, and to a kind of fixture (such as OneHost) that the operator
        may not read, because `helm upgrade` updates no CRD and no custom role.
        """
        is_refused_fixture = self.cause is Cause.FORBIDDEN and self.kind in naming.FIXTURE_PLURALS
        return is_refused_fixture or self.cause is Cause.NOT_INSTALLED


def describe(gaps: Iterable[Gap]) -> list[str]:
    """Return messages that explain the gaps, one for each namespace and cause."""
    kinds: dict[tuple[str, Cause], list[str]] = {}
    for gap in gaps:
        where = f"namespace {gap.namespace}" if gap.namespace else "any namespace"
        kinds.setdefault((where, gap.cause), []).append(gap.kind)
    return [
        f"Cannot watch {', '.join(sorted(names))} in {where}: {_ADVICE[cause]}"
        for (where, cause), names in sorted(kinds.items())
    ]


@dataclass(slots=True)
class _Watch:
    """The state of one watch. Times are monotonic seconds.

    Attributes:
        failures: in a row.
        gap: set once the failures are no longer tolerated.
        tried: set after the first list, whether or not it succeeded.
    """

    heard_at: float = -math.inf
    failed_at: float = -math.inf
    recovered_at: float = -math.inf
    failures: int = 0
    gap: Gap | None = None
    tried: asyncio.Event = field(default_factory=asyncio.Event)


class Informers:
    """Async context manager that fills ``store`` from watches."""

    def __init__(
        self,
        client: KubeClient,
        store: Store,
        clock: Callable[[], float] = time.monotonic,
        *,
        note_gap: Callable[[Gap, bool], None] = lambda *_: None,
    ) -> None:
        """Prepare a watch for each place of ``store``. Entering the context starts them.

        ``clock`` returns monotonic seconds. ``note_gap`` is called with True when a gap opens, and
        with False when it closes or the context exits.
        """
        self._client = client
        self._store = store
        self._clock = clock
        self._note_gap = note_gap
        self._watches = {place: _Watch() for place in store.places()}
        self._tasks: dict[Place, asyncio.Task[None]] = {}
        self._supervisor = Supervisor()
        self._restarted_at = -RESTART_INTERVAL_SECONDS

    async def __aenter__(self) -> Self:
        """Start a background task for each watch, without waiting for its first list."""
        for place in self._watches:
            self._start(place)
        return self

    async def __aexit__(self, *_: object) -> None:
        """Stop all watches, and report their gaps as closed."""
        await self._supervisor.stop()
        for watch in self._watches.values():
            self._set_gap(watch, None)

    async def wait_until_tried(self) -> None:
        """Wait until the first list of every kind has succeeded or failed."""
        for watch in self._watches.values():
            await watch.tried.wait()

    def is_fresh(self) -> bool:
        """Whether every watch has been active recently."""
        return not any(map(self._is_silent, self._watches.values()))

    def check(self, kind: str, namespace: str) -> None:
        """Check that the store may answer for a watched kind in this namespace.

        Raises:
            NotWatched: the watch keeps failing, unless the kind then counts as having no objects,
                as when its CRD is missing.
            Unavailable: the watch is silent, or may be about to recover.
        """
        watch = self._watches[self._store.place(kind, namespace)]
        if watch.gap is not None and not watch.gap.counts_as_empty:
            (text,) = describe([watch.gap])
            zones = self._watches.get(self._store.place(naming.KIND, namespace), watch)
            # After an outage, watches recover one by one. That must not reach a zone's status.
            raise NotWatched(text) if watch.failed_at >= zones.recovered_at else Unavailable(text)
        if self._is_silent(watch):
            raise Unavailable(f"the watch of {kind} has been silent for too long")

    def gaps(self) -> list[Gap]:
        """Return a gap for each watch that keeps failing."""
        return [watch.gap for watch in self._watches.values() if watch.gap is not None]

    def gaps_in(self, namespace: str) -> list[Gap]:
        """Return the gaps that affect one namespace."""
        watches = (self._watches.get(self._store.place(kind, namespace)) for kind in WATCHED)
        return [watch.gap for watch in watches if watch is not None and watch.gap is not None]

    def can_work(self) -> bool:
        """Whether the zones of at least one namespace can be managed."""
        blocked = {gap.namespace for gap in self.gaps() if gap.is_blocking}
        return any(kind == naming.KIND and where not in blocked for kind, where in self._watches)

    def restart_watches(self) -> None:
        """Restart the watches from their last version, because a write did not appear.

        A connection that died silently, as in a short network outage, looks like an idle one. Calls
        within ten seconds of the last restart do nothing.
        """
        if self._clock() - self._restarted_at < RESTART_INTERVAL_SECONDS:
            return
        self._restarted_at = self._clock()
        log.warning("watches are restarted: something that was written was not heard of")
        for place, watch in self._watches.items():
            if not watch.failures:  # Otherwise it is about to list again.
                self._start(place)

    def _is_silent(self, watch: _Watch) -> bool:
        """Return True if a watch has had no activity for ``SILENCE_SECONDS``."""
        return self._clock() - watch.heard_at >= SILENCE_SECONDS

    def _start(self, place: Place) -> None:
        """Start the task that watches a place, and cancel its previous one."""
        before = self._tasks.get(place)
        if before is not None:
            before.cancel()
        self._tasks[place] = self._supervisor.keep(
            f"watch {place[0]}", lambda: self._follow(place, before)
        )

    async def _follow(self, place: Place, before: asyncio.Task[None] | None = None) -> None:
        """List and watch a place until cancelled, with backoff after failures.

        It first waits for ``before``, the task that it replaces. A successful watch closes the gap.
        """
        if before is not None:
            await asyncio.wait({before})
        watch = self._watches[place]
        version = self._store.heard(place)
        while True:
            try:
                version = await self._watch(place, version or await self._list(place))
            except Gone:
                version = ""
            except Exception as error:  # noqa: BLE001 - every failure counts towards a gap
                version = ""
                await asyncio.sleep(self._fail(place, error))
            else:
                if watch.gap is not None:
                    log.info("watch recovered", kind=place[0], namespace=place[1])
                    watch.recovered_at = self._clock()
                watch.failures = 0
                self._set_gap(watch, None)

    def _fail(self, place: Place, error: Exception) -> float:
        """Record a failed list or watch, and return the seconds until the next attempt.

        A lasting failure opens a gap. It also clears the place's cached objects if the CRD is
        missing, or an optional kind such as OneHost is forbidden.
        """
        watch = self._watches[place]
        gap = Gap(*place, _cause(error))
        watch.failures += 1
        watch.failed_at = self._clock()
        watch.tried.set()
        self._store.unmute(place)
        is_refused = gap.cause is not Cause.UNAVAILABLE
        is_lasting = self._is_silent(watch) or (is_refused and watch.failures > REFUSALS_MAX)
        if (is_lasting and gap != watch.gap) or (watch.failures > 1 and not is_refused):
            log.warning(
                "watch failed",
                kind=gap.kind,
                namespace=gap.namespace,
                reason=str(error),
                exc_info=None if isinstance(error, KubeError) else error,
            )
        if is_lasting:
            self._set_gap(watch, gap)
            if gap.counts_as_empty:
                self._store.replace(place, (), "")
                watch.heard_at = self._clock()
        return (_REFUSAL_BACKOFF if is_refused else _BACKOFF).seconds(watch.failures)

    def _set_gap(self, watch: _Watch, gap: Gap | None) -> None:
        """Set or clear a watch's gap, and report it to the ``note_gap`` callback."""
        before = watch.gap
        watch.gap = gap
        if before is not None and before != gap:
            self._note_gap(before, False)
        if gap is not None:
            self._note_gap(gap, True)

    async def _list(self, place: Place) -> str:
        """Replace the store's objects of a place with a fresh list, and return its version."""
        kind, namespace = place
        items, version = await self._client.list_all(kind, namespace, WATCHED.get(kind, []))
        self._store.replace(place, items, version)
        self._watches[place].heard_at = self._clock()
        self._watches[place].tried.set()
        return version

    async def _watch(self, place: Place, version: str) -> str:
        """Feed the events after ``version`` to the store, and return the version to resume from."""
        kind, namespace = place
        watch = self._watches[place]
        seconds = WATCH_SECONDS * random.uniform(0.8, 1.0)  # noqa: S311 - jitter is no secret
        async for event in self._client.watch(
            kind,
            namespace,
            WATCHED.get(kind, []),
            version=version,
            seconds=_TRIAL_SECONDS if watch.failures else seconds,
        ):
            watch.heard_at = self._clock()
            self._store.handle(place, event)
            version = str(event["object"]["metadata"]["resourceVersion"])
        watch.heard_at = self._clock()
        return version


def _cause(error: Exception) -> Cause:
    """Classify the error of a list or watch."""
    if isinstance(error, Forbidden):
        return Cause.FORBIDDEN
    return Cause.NOT_INSTALLED if isinstance(error, NotFound) else Cause.UNAVAILABLE
