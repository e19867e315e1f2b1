"""The in-memory cache of watched objects, and the latest resourceVersion of each kind.

It holds only the custom resources, and objects with a zone's label. A ``Place`` is a kind with the
namespace in which it is watched. A change *wakes* the object's zone: a callback queues its
reconciliation. ``kube.informer`` fills the cache; there is no I/O here.

A *silent place* wakes no zone, because kopf watches it and does that.
"""

import asyncio
import contextlib
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import dataclass, field

from onezone_operator import naming
from onezone_operator.kube.compaction import compacted
from onezone_operator.models.fixture import has_login
from onezone_operator.models.fixture_kinds import LOGIN_KINDS
from onezone_operator.models.observed import Manifest

Place = tuple[str, str | None]
"""A kind, and the namespace that is watched: None for all."""

WITH_LOGIN = "*"
"""The queue key, instead of a zone's name, for all of a namespace's fixtures with a login."""


def version_of(manifest: Manifest) -> int:
    """Return an object's resourceVersion. Kubernetes guarantees that it grows within a kind."""
    text = manifest["metadata"].get("resourceVersion", "0")
    return int(text) if str(text).isdecimal() else 0


@dataclass(slots=True)
class _Known:
    """The cached objects of one kind, in one namespace or in all."""

    objects: dict[tuple[str, str], Manifest] = field(default_factory=dict)
    zones: dict[tuple[str, str], dict[str, Manifest]] = field(default_factory=dict)
    """By namespace and zone, then by name."""
    version: int = -1
    """The store is complete up to this version; -1 before the first list."""
    is_absent: bool = False
    """The kind cannot be listed, and counts as empty."""


class Store:
    """The latest known state of the watched objects."""

    def __init__(
        self,
        kinds: Iterable[str],
        namespaces: tuple[str, ...],
        wake: Callable[[str, str], None] = lambda *_: None,
        *,
        silent: Collection[str] = (),
        wake_fixtures: Callable[[str, str], None] = lambda *_: None,
        tenants: Collection[str] = (),
    ) -> None:
        """Create an empty cache.

        Args:
            kinds: the kinds to watch.
            namespaces: the namespaces to watch; all if empty.
            wake: called with namespace and zone when one of the zone's objects changes.
            silent: kinds for which ``wake`` is not called, because kopf watches them.
            wake_fixtures: called instead of ``wake`` when a fixture changes.
            tenants: further namespaces, in which only the kinds that take a login are watched.
        """
        places: tuple[str | None, ...] = namespaces or (None,)
        self._is_everywhere = not namespaces
        self._known: dict[Place, _Known] = {
            (kind, place): _Known() for kind in kinds for place in places
        }
        if namespaces:
            self._known |= {(kind, place): _Known() for kind in LOGIN_KINDS for place in tenants}
        self._wake = wake
        self._wake_fixtures = wake_fixtures
        self._silent = {place for place in self._known if place[0] in silent}
        self._changed: dict[Place, asyncio.Event] = {}

    def places(self) -> tuple[Place, ...]:
        """Return the kinds and namespaces to watch."""
        return tuple(self._known)

    def place(self, kind: str, namespace: str) -> Place:
        """Return the place that would cache this kind for this namespace."""
        return (kind, None if self._is_everywhere else namespace)

    def is_silent(self, place: Place) -> bool:
        """Whether changes in this place wake no zone."""
        return place in self._silent

    def unmute(self, place: Place) -> None:
        """Stop treating a place as silent, so that its changes wake zones from now on.

        This is for a place whose watch has failed, since kopf's watch may have failed too.
        """
        self._silent.discard(place)

    def watches(self, kind: str, namespace: str) -> bool:
        """Whether this kind is cached for this namespace."""
        return self.place(kind, namespace) in self._known

    def replace(self, place: Place, items: Iterable[Manifest], version: str) -> None:
        """Replace a place's cached objects with ``items``, a list at resourceVersion ``version``.

        Unless the place is silent, wake the zones whose objects changed. An empty ``version``
        records that the kind cannot be listed.
        """
        known = self._known[place]
        known.is_absent = not version
        before = known.objects
        known.objects = {}
        known.zones = {}
        for item in items:
            self._put(known, item)
        changed = [
            live
            for key in before.keys() | known.objects.keys()
            if (live := known.objects.get(key) or before[key]) is not before.get(key)
            and (key not in before or version_of(before[key]) != version_of(live))
        ]
        changed += [live for key, live in before.items() if key not in known.objects]
        self._advance(place, known, int(version) if version.isdecimal() else 0)
        for live in changed:
            self._notify(place, live)

    def handle(self, place: Place, event: Manifest) -> None:
        """Apply a watch event to the cache, and wake the object's zone unless the place is silent.

        A bookmark only advances the place's version.
        """
        known = self._known[place]
        live = event["object"]
        if event["type"] in {"ADDED", "MODIFIED"}:
            self._put(known, live)
        elif event["type"] == "DELETED":
            self._remove(known, (live["metadata"].get("namespace", ""), live["metadata"]["name"]))
        self._advance(place, known, version_of(live))
        if event["type"] != "BOOKMARK":
            self._notify(place, live)

    def get(self, kind: str, namespace: str, name: str) -> Manifest | None:
        """Return a cached object, or None. The kind must be watched in this namespace."""
        return self._known[self.place(kind, namespace)].objects.get((namespace, name))

    def of_zone(self, kind: str, namespace: str, zone: str) -> list[Manifest]:
        """Return the cached objects of a kind whose label or ``zoneRef`` names this zone."""
        known = self._known[self.place(kind, namespace)]
        return list(known.zones.get((namespace, zone), {}).values())

    def in_namespace(self, kind: str, namespace: str) -> list[Manifest]:
        """Every object of a kind in a namespace."""
        known = self._known[self.place(kind, namespace)]
        return [live for (place, _), live in known.objects.items() if place == namespace]

    def all_of(self, kind: str) -> Iterator[Manifest]:
        """Every object of a kind."""
        for (watched_kind, _), known in self._known.items():
            if watched_kind == kind:
                yield from known.objects.values()

    def count(self) -> int:
        """Return the number of cached objects of all kinds."""
        return sum(len(known.objects) for known in self._known.values())

    def version(self, kind: str, namespace: str) -> int:
        """Return the resourceVersion up to which this kind is cached."""
        return self._known[self.place(kind, namespace)].version

    def is_absent(self, kind: str, namespace: str) -> bool:
        """Return True if the kind cannot be listed, so that no write will appear in the cache."""
        return self._known[self.place(kind, namespace)].is_absent

    def heard(self, place: Place) -> str:
        """Return the version to resume a watch from; empty before the first list."""
        version = self._known[place].version
        return str(version) if version > 0 else ""

    async def wait_until(
        self, kind: str, namespace: str, condition: Callable[[], bool], seconds: float
    ) -> bool:
        """Wait until a change of this kind makes ``condition`` true. Return False on timeout."""
        place = self.place(kind, namespace)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while not condition():
                    await self._changed.setdefault(place, asyncio.Event()).wait()
        return condition()

    async def wait_until_listed(self) -> None:
        """Wait until every kind was listed once."""
        for place, known in self._known.items():
            while known.version < 0:
                await self._changed.setdefault(place, asyncio.Event()).wait()

    def _put(self, known: _Known, live: Manifest) -> None:
        """Add or replace a compact copy of an object in ``known``, and index it by zone."""
        live = compacted(live)
        metadata = live["metadata"]
        key = (metadata.get("namespace", ""), metadata["name"])
        self._remove(known, key)
        known.objects[key] = live
        zone = _zone_of(live)
        if zone is not None:
            known.zones.setdefault((key[0], zone), {})[key[1]] = live

    def _remove(self, known: _Known, key: tuple[str, str]) -> None:
        """Remove the object (namespace, name) from ``known`` and its index, if it is there."""
        old = known.objects.pop(key, None)
        zone = _zone_of(old) if old is not None else None
        of_zone = known.zones.get((key[0], zone)) if zone is not None else None
        if zone is not None and of_zone is not None:
            of_zone.pop(key[1], None)
            if not of_zone:
                del known.zones[key[0], zone]

    def _advance(self, place: Place, known: _Known, version: int) -> None:
        """Raise a place's version to at least ``version``, and resume the tasks waiting for it."""
        known.version = max(known.version, version)
        event = self._changed.pop(place, None)
        if event is not None:
            event.set()

    def _notify(self, place: Place, live: Manifest) -> None:
        """Wake the zone or the fixtures that an object belongs to, unless the place is silent."""
        kind = place[0]
        if (zone := zone_of(kind, live)) and not self.is_silent(place):
            wake = self._wake_fixtures if kind in naming.FIXTURE_PLURALS else self._wake
            wake(live["metadata"].get("namespace", ""), zone)


def zone_of(kind: str, live: Manifest) -> str | None:
    """Return the name of the zone that an object belongs to, or None if it names none.

    A fixture with a ``loginSecretRef`` gives the placeholder ``WITH_LOGIN`` instead, because those
    are reconciled by namespace. ``kind`` is needed because list items have none.
    """
    if kind in naming.FIXTURE_PLURALS:
        return WITH_LOGIN if has_login(live) else str(live["spec"]["zoneRef"]["name"])
    return str(live["metadata"]["name"]) if kind == naming.KIND else _zone_of(live)


def _zone_of(live: Manifest) -> str | None:
    """Return the zone from an object's label, or from the zoneRef of a task or backup."""
    label = (live["metadata"].get("labels") or {}).get(naming.ZONE_LABEL)
    reference = (live.get("spec") or {}).get("zoneRef") or {}
    return label or reference.get("name")
