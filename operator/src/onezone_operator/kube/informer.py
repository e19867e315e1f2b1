"""Keeps a ``Store`` up to date, with one list and one watch for each kind.

Whenever a watch cannot resume, the kind is listed again, so that no deletion is missed. After too
long a silence, ``is_fresh`` is false and the store must not be used.
"""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Callable, Mapping
from typing import Self

import structlog

from onezone_operator import naming
from onezone_operator.backoff import Backoff
from onezone_operator.errors import Forbidden, Gone, KubeError, NotFound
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
"""The watched kinds and their selectors. A new kind also needs a rule in ``naming.RBAC_RULES``."""

WATCH_SECONDS = 240.0
"""A watch is restarted after this time, which also detects a dead connection."""

SILENCE_SECONDS = 120.0
"""After this long without an event or a bookmark (one a minute), the store is stale."""

DOUBT_SECONDS = 10.0
"""Shortest interval between forced restarts of the watches, to spare a slow API server."""

ABSENT_KIND_SECONDS = 30.0
"""Polling interval for a kind that is not installed."""

_BACKOFF = Backoff(0.5, 5.0, jitter=0.5)

log = structlog.get_logger()


class Informers:
    """Async context manager that fills ``store`` from watches. ``clock`` is monotonic seconds."""

    def __init__(
        self, client: KubeClient, store: Store, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._client = client
        self._store = store
        self._clock = clock
        self._heard: dict[Place, float] = {}
        self._tasks: dict[Place, asyncio.Task[None]] = {}
        self._doubted = -DOUBT_SECONDS

    async def __aenter__(self) -> Self:
        for place in self._store.places():
            self._start(place)
        return self

    async def __aexit__(self, *_: object) -> None:
        for task in self._tasks.values():
            task.cancel()
        await asyncio.gather(*self._tasks.values(), return_exceptions=True)

    def is_fresh(self) -> bool:
        """Whether every watch has been active recently."""
        oldest = self._clock() - SILENCE_SECONDS
        return all(self._heard.get(place, oldest) > oldest for place in self._store.places())

    def doubt(self) -> None:
        """Restart all watches from their last version, because a write did not appear.

        A connection that died silently, as in a short network outage, looks like an idle one.
        """
        if self._clock() - self._doubted < DOUBT_SECONDS:
            return
        self._doubted = self._clock()
        log.warning("watches are restarted: something that was written was not heard of")
        for place in self._store.places():
            self._start(place)

    def _start(self, place: Place) -> None:
        before = self._tasks.get(place)
        if before is not None:
            before.cancel()
        self._tasks[place] = asyncio.create_task(
            self._follow(place, before), name=f"watch {place[0]}"
        )

    async def _follow(self, place: Place, before: asyncio.Task[None] | None = None) -> None:
        if before is not None:
            await asyncio.wait({before})
        failures, version = 0, self._store.heard(place)
        while True:
            try:
                if not version:
                    version = await self._list(place)
                    failures = 0
                version = await self._watch(place, version)
            except Gone:
                version = ""
            except KubeError as error:
                version = ""
                if _is_absent(place[0], error):
                    self._store.replace(place, (), "")
                    self._heard[place] = self._clock()
                    await asyncio.sleep(ABSENT_KIND_SECONDS)
                    continue
                failures += 1
                if failures > 1:
                    log.warning("watch failed", kind=place[0], reason=str(error))
                await asyncio.sleep(_BACKOFF.seconds(failures))

    async def _list(self, place: Place) -> str:
        kind, namespace = place
        items, version = await self._client.list_all(kind, namespace, WATCHED[kind])
        self._store.replace(place, items, version)
        self._heard[place] = self._clock()
        return version

    async def _watch(self, place: Place, version: str) -> str:
        """Watch from a version until the watch ends, and return the version to resume from."""
        kind, namespace = place
        seconds = WATCH_SECONDS * random.uniform(0.8, 1.0)  # noqa: S311 - jitter is no secret
        async for event in self._client.watch(
            kind, namespace, WATCHED[kind], version=version, seconds=seconds
        ):
            self._heard[place] = self._clock()
            self._store.handle(place, event)
            version = str(event["object"]["metadata"]["resourceVersion"])
        self._heard[place] = self._clock()
        return version


def _is_absent(kind: str, error: KubeError) -> bool:
    """Whether to treat a kind as empty: `helm upgrade` updates neither CRDs nor a user's roles."""
    if isinstance(error, Forbidden) and kind in naming.FIXTURE_PLURALS:
        log.warning("the operator's role lacks a kind", kind=kind, reason=str(error))
        return True
    return isinstance(error, NotFound)
