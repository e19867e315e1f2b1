"""A ``KubeApi`` that reads from a ``Store`` and writes to the API server.

Three rules make stale data harmless (see docs/explanation/operator.md):

- Read your writes: a read waits until the store has seen this process's last write.
- A cache miss goes to the API server. The store has only objects with a zone's label, so it lacks
  users' Secrets, and foreign objects that have one of a zone's names.
- Destructive writes carry a uid or a version, so the API server refuses those that were planned on
  stale data.
"""

import time
from collections.abc import Callable
from typing import Any

from onezone_operator import naming
from onezone_operator.errors import NotFound, NotWatched, Unavailable
from onezone_operator.kube.cluster_cache import ClusterCache
from onezone_operator.kube.informer import WATCHED
from onezone_operator.kube.interface import KubeApi
from onezone_operator.kube.store import Store, version_of
from onezone_operator.models.observed import Manifest

CATCH_UP_SECONDS = 5.0
"""A watch normally lags by milliseconds.

After this long it is broken, and the reconciliation fails.
"""

ABSENT_SECONDS = 10.0
"""How long "not found" is cached.

That is safe: such an object is only ever created, not updated, so a concurrent creation causes a
conflict.
"""

RIGHTS_SECONDS = 60.0
"""How long it may take to notice that a right was granted or revoked."""

WARNINGS_SECONDS = 5.0
"""How long an object's Events are cached. They are not watched: a cluster has too many."""

REMEMBERED_MAX = 10_000
"""Pending writes and cached misses above which obsolete ones are pruned."""

Key = tuple[str, str, str]


class CachedKube:
    """A write-through cache of the Kubernetes API."""

    def __init__(
        self,
        api: KubeApi,
        store: Store,
        *,
        is_fresh: Callable[[], bool] = lambda: True,
        check: Callable[[str, str], None] = lambda *_: None,
        restart_watches: Callable[[], None] = lambda: None,
        may_write: Callable[[], None] = lambda: None,
        clock: Callable[[], float] = time.monotonic,
        cluster: ClusterCache | None = None,
    ) -> None:
        """Put a cache in front of ``api``.

        Args:
            api: the API server.
            store: the objects received from watches.
            is_fresh: whether the store is recent enough to use.
            check: raises if the store must not answer for a kind in a namespace.
            restart_watches: called when a write does not appear in the store in time.
            may_write: raises if this process must not write.
            clock: monotonic seconds.
            cluster: answers for Nodes and PersistentVolumes.
        """
        self._api = api
        self._store = store
        self._is_fresh = is_fresh
        self._check_watch = check
        self._restart_watches = restart_watches
        self._may_write = may_write
        self._clock = clock
        self._cluster = cluster
        self._awaited: dict[Key, Callable[[], bool]] = {}
        self._absent: dict[Key, float] = {}
        self._rights: dict[tuple[str, str], tuple[float, bool]] = {}
        self._warnings: dict[str, tuple[float, list[Manifest]]] = {}

    async def get(self, kind: str, namespace: str, name: str) -> Manifest:
        """Return an object from the cache, or from the API server after a miss.

        A miss of a watched OneZone is final. Raises ``NotFound``, which is cached briefly for
        watched kinds, or ``Unavailable`` if the cache is stale.
        """
        if kind == "PersistentVolume" and self._cluster is not None:
            return await self._cluster.get_volume(name)
        if not self._store.watches(kind, namespace):
            return await self._api.get(kind, namespace, name)
        key = (kind, namespace, name)
        try:
            await self._catch_up(key)
        except NotWatched as error:
            error.last = self._store.get(kind, namespace, name)
            raise
        cached = self._store.get(kind, namespace, name)
        if cached is not None:
            self._absent.pop(key, None)
            return cached
        if kind == naming.KIND:
            # All OneZones are watched, so a miss is final.
            raise NotFound(f"{kind} {name}")
        if self._clock() - self._absent.get(key, -ABSENT_SECONDS) < ABSENT_SECONDS:
            raise NotFound(f"{kind} {name}")
        try:
            return await self._api.get(kind, namespace, name)
        except NotFound:
            self._absent[key] = self._clock()
            raise

    async def list_objects(self, kind: str, namespace: str, *, selector: str) -> list[Manifest]:
        """List the objects that match a label selector.

        The store answers if the kind is watched, and the selector is empty or a zone's label. Of
        kinds that are watched by label, such as Secrets, it has only the objects with a zone's
        label. It raises ``Unavailable`` if it is stale. Other lists go to the API server, except
        that ``cluster``, if set, answers with all Nodes.
        """
        if kind == "Node" and self._cluster is not None:
            return await self._cluster.list_nodes()
        label, _, zone = selector.partition("=")
        if label not in {"", naming.ZONE_LABEL} or not self._store.watches(kind, namespace):
            return await self._api.list_objects(kind, namespace, selector=selector)
        for key in [each for each in self._awaited if each[:2] == (kind, namespace)]:
            await self._catch_up(key)
        self._check(kind, namespace)
        if not label:
            return self._store.in_namespace(kind, namespace)
        return self._store.of_zone(kind, namespace, zone)

    async def apply(self, manifest: Manifest, *, manager: str) -> Manifest:
        """Apply a manifest server-side, and return the result. Later reads reflect this write."""
        metadata = manifest["metadata"]
        key = (manifest["kind"], metadata["namespace"], metadata["name"])
        self._may_write()
        self._absent.pop(key, None)
        written = await self._api.apply(manifest, manager=manager)
        self._await_version(key, written)
        return written

    async def create(self, manifest: Manifest, *, manager: str) -> Manifest:
        """Create an object, and return it as stored. Later reads reflect this write."""
        metadata = manifest["metadata"]
        key = (manifest["kind"], metadata["namespace"], metadata["name"])
        self._may_write()
        self._absent.pop(key, None)
        written = await self._api.create(manifest, manager=manager)
        self._await_version(key, written)
        return written

    async def try_create(self, manifest: Manifest) -> None:
        """Create an object as a dry run: raise what ``create`` would, and store nothing."""
        await self._api.try_create(manifest)

    async def is_allowed(self, verb: str, kind: str) -> bool:
        """Return whether the operator may use ``verb`` on a kind, cached for ``RIGHTS_SECONDS``."""
        known = self._rights.get((verb, kind))
        if known is None or self._clock() - known[0] > RIGHTS_SECONDS:
            known = self._rights[verb, kind] = self._clock(), await self._api.is_allowed(verb, kind)
        return known[1]

    async def list_warnings(self, namespace: str, *, uid: str) -> list[Manifest]:
        """Return the Warning Events of the object with this uid, cached for a few seconds."""
        oldest = self._clock() - WARNINGS_SECONDS
        self._warnings = {key: entry for key, entry in self._warnings.items() if entry[0] > oldest}
        if uid not in self._warnings:
            events = await self._api.list_warnings(namespace, uid=uid)
            self._warnings[uid] = self._clock(), events
        return self._warnings[uid][1]

    async def patch(
        self,
        kind: str,
        namespace: str,
        name: str,
        change: dict[str, Any],
        *,
        manager: str,
        subresource: str | None = None,
    ) -> Manifest:
        """Send a JSON merge patch, and return the result.

        Later reads reflect this write, except those of Nodes and PersistentVolumes that ``cluster``
        answers.
        """
        self._may_write()
        written = await self._api.patch(
            kind, namespace, name, change, manager=manager, subresource=subresource
        )
        self._await_version((kind, namespace, name), written)
        return written

    async def delete(
        self,
        kind: str,
        namespace: str,
        name: str,
        *,
        uid: str,
        version: str | None = None,
        orphans: bool = False,
        force: bool = False,
    ) -> None:
        """Delete an object if its uid and any version match. Later reads reflect this write.

        With ``orphans``, its dependents are kept. With ``force``, a pod gets no grace period.
        """
        self._may_write()
        await self._api.delete(
            kind, namespace, name, uid=uid, version=version, orphans=orphans, force=force
        )
        if not self._store.watches(kind, namespace):
            return

        def is_known() -> bool:
            """Return True once the store shows the object as gone, replaced or being deleted."""
            live = self._store.get(kind, namespace, name)
            metadata = live["metadata"] if live is not None else {}
            if force:
                return metadata.get("uid") != uid or metadata.get("deletionGracePeriodSeconds") == 0
            return metadata.get("uid") != uid or metadata.get("deletionTimestamp") is not None

        self._awaited[kind, namespace, name] = is_known

    def _await_version(self, key: Key, written: Manifest) -> None:
        """Make later reads of ``key`` wait until the store has the version just ``written``.

        This call itself does not wait. Objects that no watch reports are skipped.
        """
        kind, namespace, _ = key
        version = version_of(written)
        self._prune()
        if WATCHED.get(kind) and naming.ZONE_LABEL not in (written["metadata"].get("labels") or {}):
            return  # The watch never reports a user's object, which is read from the API server.
        if self._store.watches(kind, namespace):
            self._awaited[key] = lambda: self._store.version(kind, namespace) >= version

    async def _catch_up(self, key: Key) -> None:
        """Wait until the store has seen this process's last write of an object.

        After ``CATCH_UP_SECONDS``, request a restart of the watches, and raise ``Unavailable``.
        """
        kind, namespace, name = key
        self._check(kind, namespace)
        condition = self._awaited.get(key)
        if condition is None or self._store.is_absent(kind, namespace):
            return
        if not await self._store.wait_until(kind, namespace, condition, CATCH_UP_SECONDS):
            self._restart_watches()
            raise Unavailable(
                f"the watch of {kind} is behind: {name} was written, and not heard of"
            )
        self._awaited.pop(key, None)

    def _prune(self) -> None:
        """Drop confirmed writes and expired misses, once there are over ``REMEMBERED_MAX``."""
        if len(self._awaited) + len(self._absent) <= REMEMBERED_MAX:
            return
        oldest = self._clock() - ABSENT_SECONDS
        self._awaited = {key: known for key, known in self._awaited.items() if not known()}
        self._absent = {key: since for key, since in self._absent.items() if since > oldest}

    def _check(self, kind: str, namespace: str) -> None:
        """Raise ``Unavailable`` if the store is too stale to answer for a kind in a namespace."""
        self._check_watch(kind, namespace)
        if not self._is_fresh():
            raise Unavailable("the watches of the API server have been silent for too long")
