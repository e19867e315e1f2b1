"""Caches the objects outside namespaces: Nodes, and the PersistentVolumes that are asked for.

They are optional, so they have a watch of their own, whose failure stops no zone.
"""

import time
from collections.abc import Callable
from typing import Self

from onezone_operator.errors import Forbidden, NotFound
from onezone_operator.kube.client import KubeClient
from onezone_operator.kube.compaction import compacted
from onezone_operator.kube.informer import Informers
from onezone_operator.kube.store import Store
from onezone_operator.models.observed import Manifest

VOLUME_SECONDS = 600.0
"""How long a PersistentVolume is cached at most. Its node affinity does not change."""


class ClusterCache:
    """Async context manager that watches the Nodes. Unless it is enabled, it makes no request."""

    def __init__(
        self, client: KubeClient, *, is_enabled: bool, clock: Callable[[], float] = time.monotonic
    ) -> None:
        """Create an empty cache. Without ``is_enabled``, it makes no request and finds nothing."""
        self._client = client
        self._is_enabled = is_enabled
        self._clock = clock
        self._store = Store(["Node"] if is_enabled else [], ())
        self._informers = Informers(client, self._store, clock)
        self._volumes: dict[str, Manifest | None] = {}
        self._cleared_at = clock()

    async def __aenter__(self) -> Self:
        """Start watching the Nodes in the background, if the cache is enabled."""
        await self._informers.__aenter__()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._informers.__aexit__()

    async def list_nodes(self) -> list[Manifest]:
        """Return all Nodes, or [] if the cache is disabled.

        Waits for their first list, and raises a ``KubeError`` if their watch fails.
        """
        if not self._is_enabled:
            return []
        await self._informers.wait_until_tried()
        self._informers.check("Node", "")
        return list(self._store.all_of("Node"))

    async def get_volume(self, name: str) -> Manifest:
        """Return a PersistentVolume, cached for up to ``VOLUME_SECONDS``.

        Raises ``NotFound`` if it is missing or forbidden, or the cache is disabled.
        """
        if self._clock() - self._cleared_at > VOLUME_SECONDS:
            self._volumes.clear()
            self._cleared_at = self._clock()
        if self._is_enabled and name not in self._volumes:
            try:
                self._volumes[name] = compacted(
                    await self._client.get("PersistentVolume", "", name)
                )
            except Forbidden, NotFound:
                self._volumes[name] = None
        if (volume := self._volumes.get(name)) is None:
            raise NotFound(f"PersistentVolume {name}")
        return volume
