"""The lists of the console: how each is searched, grouped and shown."""

from __future__ import annotations

import re
from collections.abc import Callable, Hashable, Mapping
from functools import cached_property, partial

from oned.console.selection import Classifier, Pool, Selection, first_rows
from oned.console.views import summaries
from oned.console.views.base import Json, View
from oned.model.common.lists import Listing
from oned.model.pools import xml
from oned.model.tables.entry import Reader
from oned.model.vm_states import State
from oned.resources.datastores import model as datastores
from oned.resources.hosts import model as hosts
from oned.resources.images import model as images
from oned.resources.networks.model import Network
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vms.model import Vm

_EVERYONES = (-2, -1, -1)
_NOT_DONE = -1
_SEARCHED = "NAME|UNAME|GNAME|CLUSTER|HOSTNAME|LABELS|MAC|IP|IP6|IP6_GLOBAL|IP6_ULA"
_STATE = re.compile(r"<STATE>(\d+)</STATE>(?:<LCM_STATE>(\d+)<)?")
_TYPE = re.compile(r"<TYPE>(\d+)<")


def _matcher(words: list[str]) -> Callable[[int, str], bool]:
    """Each word must be the ID, or a part of a name, an address or a label."""
    start = rf"<(?:{_SEARCHED})>(?:<!\[CDATA\[)?+[^<\]]*?"
    escaped = [xml.escape(word) for word in words]
    patterns = [re.compile(f"{start}(?i:{re.escape(word)})") for word in escaped]

    def matches(oid: int, body: str) -> bool:
        lowered = body.lower()
        return all(
            word == str(oid) or (word in lowered and pattern.search(body))
            for word, pattern in zip(escaped, patterns, strict=True)
        )

    return matches


def _by_head(group_of: Callable[[str], str], words: list[str], _host: int) -> Classifier:
    """Classify objects by the part of their bodies that precedes the template."""
    matches = _matcher(words)

    def classify(reader: Reader, listing: Listing) -> list[tuple[int, str | None]]:
        rows = first_rows(reader, listing)
        heads = [(int(oid or 0), str(body).partition("<TEMPLATE>")[0]) for oid, body in rows]
        return [(oid, group_of(head) if matches(oid, head) else None) for oid, head in heads]

    return classify


def _grouped(
    pattern: re.Pattern[str], groups: Mapping[int, str], other: str
) -> Callable[[list[str], int], Classifier]:
    def group_of(head: str) -> str:
        found = pattern.search(head)
        return groups.get(int(found[1]), other) if found else other

    return partial(_by_head, group_of)


def _vms_by_state(reader: Reader, listing: Listing) -> list[tuple[int, str | None]]:
    """Classify VMs from the index alone."""
    sql, parameters = listing.chosen.ids()
    rows = reader.rows(sql.replace("SELECT oid", "SELECT oid, state, lcm_state", 1), parameters)
    return [(int(row[0] or 0), summaries.VM_GROUP_OF_CODES.get(row[1:], "busy")) for row in rows]


def _vm_classifier(words: list[str], host: int) -> Classifier:
    if not words and host < 0:
        return _vms_by_state
    matches, on_host = _matcher(words), f"<HID>{host}</HID>"

    def group_of(oid: int, body: str) -> str | None:
        if (host >= 0 and on_host not in body) or (words and not matches(oid, body)):
            return None
        found = _STATE.search(body)
        assert found
        codes = int(found[1]), int(found[2])
        return summaries.VM_GROUP_OF_CODES[codes] if host < 0 or State(codes).is_on_host else None

    def classify(reader: Reader, listing: Listing) -> list[tuple[int, str | None]]:
        rows = first_rows(reader, listing)
        return [(oid := int(row[0] or 0), group_of(oid, listing.show([row]))) for row in rows]

    return classify


_UNGROUPED = partial(_by_head, lambda _head: "all")

POOLS = {
    "vms": Pool(
        Vm.KIND,
        ("one.vmpool.info", *_EVERYONES, _NOT_DONE),
        ("running", "busy", "waiting", "stopped", "failed"),
        _vm_classifier,
        summaries.vm_row,
        newest_first=True,
    ),
    "hosts": Pool(
        hosts.Host.KIND,
        ("one.hostpool.info",),
        (*summaries.HOST_GROUPS.values(), "checking"),
        _grouped(_STATE, summaries.HOST_GROUPS, "checking"),
        summaries.host_row,
    ),
    "datastores": Pool(
        datastores.Datastore.KIND,
        ("one.datastorepool.info",),
        tuple(summaries.DATASTORE_GROUPS.values()),
        _grouped(_TYPE, summaries.DATASTORE_GROUPS, "image"),
        summaries.datastore_row,
        joined=("image_pool",),
    ),
    "images": Pool(
        images.Image.KIND,
        ("one.imagepool.info", *_EVERYONES),
        ("ready", "used", "busy", "disabled", "error"),
        _grouped(_STATE, summaries.IMAGE_GROUPS, "busy"),
        summaries.image_row,
        joined=("object_references",),
        newest_first=True,
    ),
    "networks": Pool(
        Network.KIND,
        ("one.vnpool.info", *_EVERYONES),
        ("all",),
        _UNGROUPED,
        summaries.network_row,
        joined=("leases",),
    ),
    "templates": Pool(
        VmTemplate.KIND,
        ("one.templatepool.info", *_EVERYONES),
        ("all",),
        _UNGROUPED,
        summaries.template_row,
    ),
}


class ListView(View):
    """A page of a list, with the number of matches in each group."""

    @cached_property
    def _selection(self) -> Selection:
        query = self.query
        pool = POOLS[query.view]
        return Selection(self.viewer, self.shared.journal, pool, query.search, query.host)

    def stamp(self) -> Hashable:
        return self._selection.stamp(), self.viewer.versions("cluster_pool")

    async def read(self) -> Json:
        query, selection = self.query, self._selection
        await selection.refresh()
        counts = selection.counts()
        return {
            "counts": counts,
            "total": counts.get(query.group, 0) if query.group else sum(counts.values()),
            "rows": await selection.page(query.group, query.offset, query.limit),
        }
