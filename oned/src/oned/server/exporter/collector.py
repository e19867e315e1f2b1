"""Collects the Prometheus series of all hosts, datastores and VMs on the zone's leader.

It works in short time slices, between which the event loop runs.
"""

import asyncio
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress

from oned.base.errors import StorageError
from oned.model.observed import Observed
from oned.model.pools import reference_sets
from oned.model.tables import rows
from oned.model.tables.row_changes import RowChange
from oned.model.vm_states import State
from oned.resources.datastores.model import Datastore
from oned.resources.hosts.model import Host
from oned.resources.vms.model import Vm
from oned.server.exporter import gauges
from oned.server.exporter.gauges import Row, VmRows
from oned.telemetry.series import Series
from oned.transactions.database import ReplicatedDatabase

SLICE_SECONDS = 0.005
PAGE_ROWS = 2000

_DONE = State.DONE.value[0]
_RARELY_CHANGED = "db_versioning"
_LIVE_VMS = f"SELECT oid FROM {Vm.KIND.live_rows} AND oid > ? ORDER BY oid LIMIT ?"  # noqa: S608


class Collector:
    """Collects for ``CloudScrapes``.

    Parsing 20,000 VMs takes seconds. So every server does it in advance, and then reads a VM's
    body only after a change.

    Args:
        database: this server's tables.
        observed: the samples and reports of hosts.
        may_export: whether this server speaks for the zone now.
    """

    FOLLOWED = (Vm.KIND.table,)

    def __init__(
        self, database: ReplicatedDatabase, observed: Observed, may_export: Callable[[], bool]
    ) -> None:
        self._database = database
        self._observed = observed
        self._may_export = may_export
        self._content = -1
        self._vms: dict[int, VmRows | None] = {}
        """The VMs that are not DONE; None for one that has to be read."""
        self._listed = -1
        """The highest ID that was listed since the tables were replaced."""

    def changed(self, changes: Sequence[RowChange]) -> None:
        """Invalidate the cached metrics of changed VMs, and drop those of deleted or DONE ones."""
        for change in changes:
            oid = int(change.key or 0)
            if change.after is None or change.after["state"] == _DONE:
                self._vms.pop(oid, None)
            else:
                self._vms[oid] = None

    async def prepare(self) -> None:
        """Parse and cache the VMs that are not cached yet, so that the next scrape is quick."""
        with suppress(StorageError):  # The node reports and repairs its database.
            await _run(self._each_vm())

    async def collect(self) -> Series:
        """Return the series of all hosts, datastores and VMs.

        Returns {} unless this server leads an active zone both before and after collecting. The
        cache of VMs is refreshed either way.
        """
        if not self._may_export():
            await self.prepare()
            return {}
        series: Series = {family: {} for family in gauges.ALL}

        def add(of_object: Sequence[Row]) -> None:
            """Add one object's metric rows to the result."""
            for group, labels, values in of_object:
                series[group][labels] = values

        await _run(map(add, self._rows()))
        counted = (gauges.HOSTS, gauges.DATASTORES, gauges.VMS)
        series[gauges.TOTALS][""] = tuple(len(series[family]) for family in counted)
        return series if self._may_export() else {}

    def _rows(self) -> Iterator[Sequence[Row]]:
        """Yield the metric rows of each host, datastore and VM, one object at a time."""
        for body in self._bodies(Host.KIND.table):
            yield [*gauges.of_host(Host.parse(body), self._observed)]
        for store in map(Datastore.parse, self._bodies(Datastore.KIND.table)):
            with_rows = reference_sets.count(self._database.reader, "DATASTORE/IMAGES", store.oid)
            yield [gauges.of_datastore(store, len(store.images) + with_rows)]
        for vm in self._each_vm():
            yield vm.with_sample(self._observed.samples.vms.get(vm.oid)) if vm else ()

    def _each_vm(self) -> Iterator[VmRows | None]:
        """Yield the metrics of each VM that is not DONE, reading and caching them if necessary.

        None is yielded after steps without a result, so that the caller can pause there.
        """
        # A snapshot reports no rows, but raises the versions of all tables.
        if (content := self._database.table_version(_RARELY_CHANGED)) != self._content:
            self._content = content
            self._vms = {}
            self._listed = -1
        while page := self._database.reader.rows(_LIVE_VMS, (self._listed, PAGE_ROWS)):
            for (oid,) in page:
                self._listed = int(oid or 0)
                self._vms.setdefault(self._listed, None)
            yield None
        for oid in list(self._vms):
            yield self._vms.get(oid) or self._read_vm(oid)

    def _read_vm(self, oid: int) -> VmRows | None:
        """Read a VM, and cache and return its metrics. Return None if it is missing or DONE."""
        body = self._body(Vm.KIND.table, oid)
        if body is None or (vm := Vm.parse(body)).state == _DONE:
            return None
        vm_rows = self._vms[oid] = VmRows.of(vm)
        return vm_rows

    def _bodies(self, table: str) -> Iterator[str]:
        """Yield the XML body of each object in ``table``."""
        for (oid,) in self._database.reader.rows(f"SELECT oid FROM {table}"):  # noqa: S608  # a constant
            if body := self._body(table, int(oid or 0)):
                yield body

    def _body(self, table: str, oid: int) -> str | None:
        """Return an object's XML body, or None if it does not exist.

        Unlike ``load``, this does not push the objects of API calls out of the store's cache.
        """
        matches = self._database.reader.rows(*rows.select(table, "body", by="oid")(oid))
        return str(matches[0][0]) if matches else None


async def _run(steps: Iterator[object]) -> None:
    """Exhaust an iterator, and let the event loop run after each ``SLICE_SECONDS``."""
    pause_at = time.monotonic() + SLICE_SECONDS
    for _ in steps:
        if time.monotonic() >= pause_at:
            await asyncio.sleep(0)
            pause_at = time.monotonic() + SLICE_SECONDS
