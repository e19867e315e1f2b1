"""Reads the VMs that OneVM resources refer to, by ID or name. A zone may have too many to list.

A ``Search`` collects in ``found`` the IDs of one user's VMs that have one of the wanted names. Its
``last_id`` is the highest VM ID that it has seen.
"""

from collections.abc import Collection
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from onezone_operator.models.zone_objects import Pool, ZoneObject
from onezone_operator.zone.objects import ZoneObjects

SEARCH_SECONDS = 300
"""How often all of a user's VMs are listed while a fixture has none, to notice renamed ones."""

_PAGE = 2000
_ANY_ID = -1


@dataclass(slots=True)
class Search:
    """A search by name among one user's VMs. After a first full list, it lists only newer VMs.

    Attributes:
        found: the IDs of the VMs that had one of the names.
    """

    names: frozenset[str]
    time: datetime
    last_id: int | None = None
    found: set[int] = field(default_factory=set)

    def is_stale(self, now: datetime) -> bool:
        """Return True if the search is ``SEARCH_SECONDS`` old, and must start over."""
        return now >= self.time + timedelta(seconds=SEARCH_SECONDS)

    async def update(self, objects: ZoneObjects) -> None:
        """List the user's VMs, or only new ones after the first time, and add matches to
        ``found``.
        """
        if self.last_id is not None:
            self._note(await objects.list_own_vms(self.last_id + 1, _ANY_ID))
            return
        listed: list[ZoneObject] = []
        while page := await objects.list_own_vms(len(listed), -_PAGE):
            listed += page
            if len(page) < _PAGE:
                break
        self._note(listed)

    def _note(self, listed: list[ZoneObject]) -> None:
        """Add the IDs of VMs with a wanted name to ``found``, and advance ``last_id``."""
        self.found.update(vm.id for vm in listed if vm.name in self.names)
        self.last_id = max(
            [-1 if self.last_id is None else self.last_id, *(vm.id for vm in listed)]
        )


Searches = dict[object, Search]


async def read_vms(
    objects: ZoneObjects,
    ids: Collection[int],
    names: frozenset[str],
    *,
    searches: Searches,
    key: object,
    now: datetime,
) -> Pool:
    """Read the VMs with these IDs, and the user's own with these names.

    Terminated VMs, and those that the user cannot see, are left out. ``searches`` caches the
    searches by name between calls, and is updated in place. ``key`` identifies the user and the
    zone's database in it. The result may also have VMs that a cached search found for other names.
    """
    for stale in [cached_key for cached_key, search in searches.items() if search.is_stale(now)]:
        del searches[stale]
    if not names:
        searches.pop(key, None)
        return Pool(await objects.read_vms(ids))
    if (search := searches.get(key)) is None or not names <= search.names:
        search = searches[key] = Search(names, now)
    await search.update(objects)
    return Pool(await objects.read_vms({*ids, *search.found}))
