"""Declares the console's lists: how each is searched, grouped, sorted and shown.

A ``Pool`` describes one list. Backups and other images are in separate lists.
"""

from collections.abc import Callable, Hashable, Iterator, Mapping
from dataclasses import replace
from functools import cached_property
from itertools import filterfalse, islice
from typing import Any

from lxml import etree

from oned.console import search, vm_usage
from oned.console.cache import Column
from oned.console.names import Names
from oned.console.selection import Classifier, Figure, Pool, Selection
from oned.console.views import columns, figures, summaries
from oned.console.views.base import Json, View
from oned.console.views.columns import by_number, by_text, grouped
from oned.model.accounts import quotas
from oned.model.accounts.denials import DENIALS
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.pools.objects import PoolObject
from oned.resources.datastores.model import Datastore
from oned.resources.hosts.model import Host
from oned.resources.images import model as images
from oned.resources.markets.model import App
from oned.resources.networks.model import Network
from oned.resources.secgroups.model import SecurityGroup
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vms.model import Vm

_EVERYONES = (-2, -1, -1)
_NOT_DONE = -1
_BY_NAME = {"name": by_text("NAME"), "owner": by_text("UNAME")}
_BY_SIZE_AND_AGE = {"size_mb": by_number("SIZE"), "created": by_number("REGTIME")}
QUOTA_TABLES = ("user_quotas", "group_quotas", "quota_usage", "system_attributes")

_TYPE = by_number("TYPE")
_VROUTER = columns.text_of("TEMPLATE/VROUTER", VmTemplate.KIND)
_IMAGE_GROUP = grouped("STATE", summaries.IMAGE_GROUPS, "busy")


def _images(*, are_backups: bool) -> Column:
    """Return a column that maps an image's XML to its state group, such as "ready".

    The column returns None, which hides the image, for non-backups if ``are_backups`` is set, and
    for backups otherwise.
    """

    def group_of(body: str) -> Any:
        """Return the image's state group, or None if it belongs in the other list."""
        return _IMAGE_GROUP(body) if (_TYPE(body) == images.Type.BACKUP) == are_backups else None

    return group_of


def _ungrouped(_body: str) -> str:
    """Return "all", the only group of a list that has no filters."""
    return "all"


def _pool(
    model: type[PoolObject],
    method: tuple[Any, ...],
    row: Callable[[etree._Element], Json],
    row_sorts: str,
    *,
    groups: tuple[str, ...] = ("all",),
    group_of: Column = _ungrouped,
    sorts: Mapping[str, Column] = {},
    **more: Any,
) -> Pool:
    """Build a ``Pool`` that is searched by names, and sortable by name, owner and group.

    Args:
        model: the class of the listed objects.
        method: the API's list method, followed by its parameters.
        row: converts an object's XML into the dict that the list shows.
        row_sorts: keys of that dict to sort by, separated by spaces.
        groups: the names of the groups.
        group_of: the column that gives an object's group.
        sorts: further columns to sort by, by name.
        more: other attributes of ``Pool``.
    """
    sorts = {**_BY_NAME, "group": group_of, **sorts}
    fields = tuple(row_sorts.split())
    text = columns.searched_head
    return Pool(model.KIND, method, groups, group_of, row, text, sorts, fields, **more)


def _of_images(row_sorts: str, *, are_backups: bool) -> Pool:
    """Build the ``Pool`` of backups, or of all other images."""
    return _pool(
        images.Image,
        ("one.imagepool.info", *_EVERYONES),
        summaries.image_row,
        row_sorts,
        groups=("ready", "used", "busy", "disabled", "error"),
        group_of=_images(are_backups=are_backups),
        sorts={**_BY_SIZE_AND_AGE, "datastore": by_text("DATASTORE"), "group": _IMAGE_GROUP},
        figures={"vms": figures.members("IMAGE/VMS"), "vm": figures.first_member("IMAGE/VMS")},
        only={} if are_backups else {"TYPE": sorted(set(images.Type) - {images.Type.BACKUP})},
        joined=("object_references",),
        newest_first=True,
    )


def _usage(holder: quotas.Holder) -> dict[str, Figure]:
    """Return the figures for the VMs and the memory that users or groups use."""
    return {"vms": figures.used(holder, "VMS"), "memory_mb": figures.used(holder, "MEMORY")}


POOLS = {
    "vms": Pool(
        Vm.KIND,
        ("one.vmpool.info", *_EVERYONES, _NOT_DONE),
        ("running", "busy", "waiting", "stopped", "failed"),
        summaries.VM_GROUP_OF_CODES,
        summaries.vm_row,
        columns.searched,
        _BY_NAME
        | {
            "state": columns.vm_state,
            "address": columns.vm_address,
            "host": columns.vm_host,
            "memory_mb": by_number("TEMPLATE/MEMORY", Vm.KIND),
            "created": by_number("STIME"),
        },
        newest_first=True,
    ),
    "hosts": _pool(
        Host,
        ("one.hostpool.info",),
        summaries.host_row,
        "vms cpu_booked memory_booked_kb",
        groups=(*summaries.HOST_GROUPS.values(), "checking"),
        group_of=grouped("STATE", summaries.HOST_GROUPS, "checking"),
    ),
    "datastores": _pool(
        Datastore,
        ("one.datastorepool.info",),
        summaries.datastore_row,
        "state images free_mb",
        groups=tuple(summaries.DATASTORE_GROUPS.values()),
        group_of=grouped("TYPE", summaries.DATASTORE_GROUPS, "image"),
        figures={"images": figures.members("DATASTORE/IMAGES")},
        joined=("image_pool",),
    ),
    "images": _of_images("type vms", are_backups=False),
    "backups": _of_images("vm increments", are_backups=True),
    "apps": _pool(
        App,
        ("one.marketapppool.info", *_EVERYONES),
        summaries.app_row,
        "type version",
        groups=(*summaries.APP_GROUPS.values(), "busy"),
        group_of=grouped("STATE", summaries.APP_GROUPS, "busy"),
        sorts={**_BY_SIZE_AND_AGE, "market": by_text("MARKETPLACE")},
    ),
    "networks": _pool(
        Network,
        ("one.vnpool.info", *_EVERYONES),
        summaries.network_row,
        "first driver bridge used",
        figures={"used": figures.leases},
        joined=("leases",),
    ),
    "secgroups": _pool(
        SecurityGroup,
        ("one.secgrouppool.info", *_EVERYONES),
        summaries.secgroup_row,
        "inbound outbound",
        is_stored=True,  # The API would list the state of each group's VMs.
    ),
    "templates": _pool(
        VmTemplate,
        ("one.templatepool.info", *_EVERYONES),
        summaries.template_row,
        "description memory_mb",
        groups=("machines", "routers"),
        group_of=lambda body: "routers" if _VROUTER(body).upper() == "YES" else "machines",
        sorts={"created": by_number("REGTIME")},
    ),
    "users": _pool(
        User,
        ("one.userpool.info",),
        summaries.user_row,
        "group_name driver vms memory_mb",
        groups=("enabled", "disabled"),
        group_of=grouped("ENABLED", {1: "enabled"}, "disabled"),
        figures=_usage(quotas.USERS),
        joined=(*QUOTA_TABLES, DENIALS.name),
    ),
    "groups": _pool(
        Group,
        ("one.grouppool.info",),
        summaries.group_row,
        "users vms memory_mb",
        figures=_usage(quotas.GROUPS) | {"users": figures.members("GROUP/USERS")},
        joined=QUOTA_TABLES,
    ),
}


class ListView(View):
    """A page of a list, with the number of matches in each group."""

    @cached_property
    def _selection(self) -> Selection:
        """The user's objects in the queried list, filtered and sorted as the query asks."""
        query = self.query
        pool = POOLS[query.view]
        asked = {"HID": query.host if query.view == "vms" else -1, "DATASTORE_ID": query.datastore}
        only = {name: [oid] for name, oid in asked.items() if oid >= 0}
        pool = replace(pool, only={**only, **pool.only})
        filters = list(self._filters())
        return Selection(self.viewer, self.shared.cache, pool, filters, self._stored_sort())

    def _stored_sort(self) -> str:
        """Return the name of the order that the selection maintains; "" for the default."""
        return self.query.sort

    def _ordered_ids(self) -> Iterator[int]:
        """Iterate over the IDs of all matches. In the default order, a searched ID comes first."""
        query = self.query
        ids = self._selection.ordered(query.group)
        wanted = search.parse_id(query.search)
        if wanted is None or query.sort:
            return ids
        return iter(sorted(ids, key=lambda oid: oid != wanted))

    def _filters(self) -> Iterator[tuple[Column, Classifier]]:
        """Yield a column and its predicate for each filter in the query, such as a search."""
        query = self.query
        if query.image >= 0:
            yield columns.vm_images, lambda _oid, used: query.image in used
        if query.gid >= 0:
            yield columns.group_ids, lambda _oid, gids: query.gid in gids
        if query.search.strip():
            yield POOLS[query.view].text, search.predicate(query.search)

    def stamp(self) -> Hashable:
        """Return a value that changes with the list's objects, its joined tables, and clusters."""
        return self._selection.stamp(), self.viewer.versions("cluster_pool")

    async def read(self) -> Json:
        """Refresh the list, and return one page of rows, the total, and the count of each group."""
        query = self.query
        selection = self._selection
        await selection.refresh()
        counts = selection.counts()
        ids = islice(self._ordered_ids(), query.offset, query.offset + query.limit)
        rows = await selection.rows(list(ids))
        if query.view == "backups":
            Names(self.viewer).add(rows, vm="vm")
        return {
            "counts": counts,
            "total": counts.get(query.group, 0) if query.group else sum(counts.values()),
            "rows": rows,
        }


class VmListView(ListView):
    """A page of the list of VMs, with their CPU and memory use."""

    _MEASURED = ("running", "busy")
    """The groups whose use is shown. A VM's last sample remains for a while after it stops."""

    def _stored_sort(self) -> str:
        """Return the queried order, or "" if it is by use, which is not stored."""
        return "" if self.query.sort.removeprefix("-") in vm_usage.FIGURES else self.query.sort

    def _ordered_ids(self) -> Iterator[int]:
        """Iterate over the IDs of all matches. In an order by use, unmeasured VMs come last."""
        query = self.query
        figure = query.sort.removeprefix("-")
        if figure not in vm_usage.FIGURES:
            yield from super()._ordered_ids()
            return
        groups = [group for group in self._MEASURED if query.group in ("", group)]
        active = set(self._selection.ordered(*groups))
        ranking = self.shared.vm_usage.ranking(figure)
        # Lazily, since the first page of a long list needs only the end of the ranking.
        yield from filter(
            active.__contains__, ranking if query.sort == figure else reversed(ranking)
        )
        yield from filterfalse(active.intersection(ranking).__contains__, super()._ordered_ids())

    def stamp(self) -> Hashable:
        """Return a value that changes with the list, and whenever the figures are due again."""
        return super().stamp(), self.viewer.every(vm_usage.PERIOD_SECONDS)

    async def read(self) -> Json:
        """Return one page of the list, with the use of each VM that is measured."""
        viewer = self.viewer
        usage = self.shared.vm_usage
        usage.renew(viewer.every(vm_usage.PERIOD_SECONDS), viewer.services.observed.samples.vms)
        page = await super().read()
        rows = [
            row | usage.figures(row["id"]) if row["group"] in self._MEASURED else row
            for row in page["rows"]
        ]
        return page | {"rows": rows, "has_usage": True}
