"""Console views of the work in progress on the VMs and images that the user may see."""

import re
from collections.abc import Hashable, Iterator
from contextlib import suppress

from lxml import etree

from oned.console import peers, tasks
from oned.console.views.base import Json, View, numbers, texts
from oned.console.views.pools import POOLS
from oned.model import work_phrases
from oned.model.calls.failures import Failure
from oned.model.common import filters
from oned.model.common.lists import Chosen
from oned.model.tables import orders
from oned.resources.vms.lifecycle.store import OPERATIONS
from oned.transactions.fair_scheduling import pause

SHOWN = 50
"""How many objects of each kind are shown, lowest IDs first."""

PROGRESS_SECONDS = 0.9

_IMAGE_TASKS = {
    "adopt-image": "Take over from OpenNebula",
    **dict.fromkeys(("await-upload", "end-upload"), "Upload"),
    "create": "Create",
    "import": "Import",
    **dict.fromkeys(("remove", "delete-backups"), "Delete"),
    **dict.fromkeys(("store-backup", "merge-backups", "discard-backup"), "Back up"),
    "restore-image": "Restore backup",
}
"""The label of an image's task, by the action of its order."""

_SUBJECT = re.compile(r"(vm|image)-(\d+)")
_PERCENT = re.compile(r"\b(\d{1,3})(?:\.\d+)? ?%")


class LocalOperationsView(View):
    """The operations according to this server's tables. Only the leader has their progress."""

    _is_busy = False

    def stamp(self) -> Hashable:
        """Return a value that changes with the operations, and periodically while one runs."""
        viewer = self.viewer
        oid = self.query.id
        progress = self._is_busy and viewer.every(PROGRESS_SECONDS)
        if oid >= 0:
            return self.shared.journal.of("vm_pool", oid), progress
        return viewer.versions(orders.TABLE, OPERATIONS.name), progress

    async def read(self) -> Json:
        """Return the work in progress according to this server's database.

        ``rows`` lists the operations and orders. ``more`` counts the busy objects that are not
        listed.
        """
        return await self._describe(self._subjects())

    def _subjects(self) -> dict[str, list[int]]:
        """Return the IDs, by kind, of the visible VMs and images with an open operation or order.

        The query may limit them to one object. Sets ``_is_busy`` to whether there are any.
        """
        viewer = self.viewer
        reader = viewer.services.database.reader
        busy: dict[str, set[int]] = {"vm": set(), "image": set()}
        for (name,) in reader.rows(f"SELECT name FROM {orders.TABLE}"):  # noqa: S608 (a constant)
            if match := _SUBJECT.match(str(name)):
                busy[match[1]].add(int(match[2]))
        busy["vm"].update(int(oid or 0) for (oid,) in reader.rows("SELECT vm FROM operations"))
        if self.query.image >= 0:
            busy = {"image": busy["image"] & {self.query.image}}
        elif self.query.id >= 0:
            busy = {"vm": busy["vm"] & {self.query.id}}
        visible = {}
        for kind, ids in busy.items():
            if ids:
                # A VM that is DONE may still have a host to clean up.
                method = ("one.vmpool.info", -2, -1, -1, -2) if kind == "vm" else None
                chosen: Chosen = viewer.read(*(method or POOLS["images"].method)).chosen
                rows = reader.rows(*filters.only(reader, chosen, {"ID": ids}).ids())
                visible[kind] = [int(oid or 0) for (oid,) in rows]
        self._is_busy = any(visible.values())
        return visible

    async def _describe(self, subjects: dict[str, list[int]]) -> Json:
        """Return the work in progress on ``subjects``, which maps "vm" and "image" to IDs.

        ``rows`` lists the operations and orders, oldest first, of the first ``SHOWN`` objects of
        each kind. ``more`` counts the objects that were left out.
        """
        rows: list[Json] = []
        for kind, ids in subjects.items():
            for oid in ids[:SHOWN]:
                with suppress(Failure):  # It was deleted or given away meanwhile.
                    rows += self._of(kind, oid)
                await pause()
        more = sum(len(ids[SHOWN:]) for ids in subjects.values())
        return {"rows": sorted(rows, key=lambda row: row["since"]), "more": more}

    def _of(self, kind: str, oid: int) -> Iterator[Json]:
        """Yield a row for each operation of a VM, or each order of an image, as ``kind`` says."""
        viewer = self.viewer
        document = viewer.document("one.vm.operations" if kind == "vm" else "one.image.orders", oid)
        sql = f"SELECT name FROM {kind}_pool WHERE oid = ?"  # noqa: S608 (a constant)
        ((name,),) = viewer.services.database.reader.rows(sql, (oid,))
        for entry in document:
            row = {"subject": kind, "id": oid, "name": name} | numbers(entry, since="SINCE")
            if kind == "vm":
                row |= texts(entry, kind="KIND", step="STEP", user="USER")
                row |= {"has_failed": entry.findtext("FAILED") == "1"} | _order(entry.find("ORDER"))
                doing = work_phrases.of_step(str(row["kind"]), str(row["step"]))
                task = tasks.of_operation(str(row["kind"]))
            else:
                row |= texts(entry, kind="ACTION", step="ACTION") | _order(entry)
                doing = work_phrases.of_order(str(row["kind"]))
                task = _IMAGE_TASKS.get(str(row["kind"]), "Change image")
            yield row | {"task": task, "doing": work_phrases.capitalized(doing)}


def _order(order: etree._Element | None) -> Json:
    """Return an order's host, output, advice, attempts and percent done; {} for None."""
    if order is None:
        return {}
    fields = texts(order, host="HOST", output="OUTPUT", advice="NEXT")
    percent = _PERCENT.search(fields["output"])
    return fields | numbers(order, attempts="ATTEMPTS") | {"percent": percent and int(percent[1])}


class OperationsView(LocalOperationsView):
    """The operations as the leader sees them, if it answers."""

    async def read(self) -> Json:
        """Return the work in progress, as ``rows`` and a count of ``more`` busy objects.

        If there is any, a follower asks the leader, which alone has the progress. Without an answer
        it uses its own database.
        """
        subjects = self._subjects()
        viewer = self.viewer
        if self._is_busy and (leader := viewer.api.dispatcher.leader.followed()):
            query = self.query
            if answer := await peers.ask(
                viewer, leader.server_id, "operations", query.id, query.image
            ):
                return answer
        return await self._describe(subjects)
