"""Receives the monitoring reports of hosts, and measures the space of datastores.

Reports are kept in memory, and only changes are written to the database. A *lost host* is one that
cannot be reached.
"""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from oned.agent.protocol import Report
from oned.controller import comparer
from oned.controller.drivers.interface import Silent, Unreachable
from oned.controller.host_fencing import HostFencer
from oned.controller.links import Links
from oned.controller.lost_vms import LostVms
from oned.controller.tasks import Tasks
from oned.model import comparison
from oned.model.access.callers import SERVER
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure, not_supported
from oned.model.tables.orders import DUMMY, OpenOrder, Target
from oned.resources import datastores
from oned.resources.datastores import Datastore, measurements
from oned.resources.hosts import inventory, records, reports
from oned.resources.hosts.model import INIT, OFFLINE, Host
from oned.resources.usage import sampling, simulation
from oned.resources.vms.guest import halts, monitoring
from oned.resources.vms.ha import autostart
from oned.resources.vms.model import Vm
from oned.transactions.changes import Changes

LATE_SECONDS = 10.0
"""How late a report may be before the connection is dropped."""

SECOND_CHANCE_SECONDS = 4.0
"""A host that reports again this soon after a broken connection is not marked as lost."""

SETTLE_SECONDS = 3.0
"""This long after an order, the host's report shows its effect."""

_GATHER_SECONDS = 0.5

UNMEASURED_SECONDS = 10.0
"""The retry interval for a datastore that could not be measured."""

SYSTEM_SECONDS = 30.0
"""The longest pause for a shared system datastore, whose volumes grow without any call, and for a
simulated datastore."""

_SECONDS_PER_IMAGE = 0.001
"""Measuring a simulated datastore reads all its images. It first waits this long for each, so that
a burst of new images shares one measurement."""

_RESAMPLED_MAX = 100
"""Up to this many hosts and sampled VMs, a dummy host is also sampled after its orders."""


@dataclass(slots=True)
class _Watched:
    """One version of a host's row.

    Attributes:
        shown: the last report's content that it reflects, with the other rows that went into that.
        sources: those rows, as of the ``version`` of their tables.
    """

    host: Host
    shown: object = None
    sources: object = None
    version: object = None


class Monitor:
    """Monitors hosts and datastores during one term. ``reported`` gets each host's reports."""

    def __init__(
        self,
        changes: Changes,
        links: Links,
        tasks: Tasks,
        host_fencer: HostFencer,
        reported: Callable[[int, Report], None] = lambda _oid, _report: None,
    ) -> None:
        self._reported = reported
        self._host_fencer = host_fencer
        self._changes = changes
        self._links = links
        self._tasks = tasks
        self._config = changes.services.config
        self._reports = changes.services.observed.hosts
        self._samples = changes.services.observed.samples
        self._watched: dict[int, _Watched] = {}
        self._ids: dict[str, int] = {}
        self._measured: dict[int, object] = {}
        self._image_counts: Counter[int] = Counter()
        """The number of images in each simulated datastore at its last measurement."""
        self._turns: Counter[int] = Counter()
        """Failed measurements by datastore. After each, another host is asked."""
        self._without_halts: set[int] = set()
        """Hosts none of whose VMs is shown as halted, so that their bodies need no search."""
        self._closed: list[tuple[int, int | None]] = []
        """The host and VM of each closed order that the next ``_settle`` takes."""
        self._settling: dict[int | None, object] = {}
        """VMs whose last order may be newer than their host's report, each with the ``_closed``
        list that has that order."""
        self._outdated: defaultdict[int, set[int | None]] = defaultdict(set)
        """By host, the VMs of the orders that have closed since its last report arrived."""
        self._refreshing: dict[int, asyncio.Event] = {}
        self._lost_vms = LostVms(changes, tasks)

    def follow_host(self, oid: int, host: Host | None) -> None:
        """Cache a changed host (None if deleted), and start or stop monitoring it as needed.

        An offline host is not monitored. Any other is asked for a report immediately if it is in
        INIT, or has a new name or driver.
        """
        former = self._watched[oid].host if oid in self._watched else None
        is_same = host and former and (former.name, former.vm_mad) == (host.name, host.vm_mad)
        if host and is_same and host.state not in (INIT, OFFLINE):
            self._watched[oid] = _Watched(host)
            return
        if former:
            del self._watched[oid], self._ids[former.name]
            self._reports.pop(oid, None)
            self._without_halts.discard(oid)
            self._outdated.pop(oid, None)
            for task in ("host", "lost"):
                self._tasks.cancel((task, oid))
        if host and host.state != OFFLINE:
            self._watched[oid] = _Watched(host)
            self._ids[host.name] = oid
            self._tasks.start(("host", oid), partial(self._watch, host))
        else:
            self._end_refresh(oid)

    async def refresh(self, oid: int, *, reconnects: bool) -> None:
        """Ask a monitored host for a new report, and wait until that or an error is stored.

        With ``reconnects``, its connection is replaced first.
        """
        host = self._changes.read(lambda call: Host.load(call.reader, oid))
        if host and oid in self._watched:
            if reconnects and host.target:
                self._links.disconnect(host.target)
            self._tasks.start(("host", oid), partial(self._watch, host))
            await self._refreshing.setdefault(oid, asyncio.Event()).wait()

    def _end_refresh(self, oid: int) -> None:
        """Wake the callers of ``refresh`` that wait for this host."""
        if waiting := self._refreshing.pop(oid, None):
            waiting.set()

    def follow_datastore(self, oid: int, datastore: Datastore | None) -> None:
        """Measure a datastore if it is new or its settings have changed.

        Measuring stops if it is deleted (None), is read-only, or has no space of its own.
        """
        if datastore is None or datastore.read_only or not datastore.has_own_space:
            self._measured.pop(oid, None)
            del self._turns[oid], self._image_counts[oid]
            self._tasks.cancel(("datastore", oid))
        elif self._measured.get(oid) != (settings := measurements.settings(datastore)):
            self._measured[oid] = settings
            self.measure_again(oid)

    def measure_again(self, oid: int) -> None:
        """Start a new measurement of a datastore's space now, if it is one that is measured at all.

        Called, for example, when it has gained or lost an image.
        """
        if oid in self._measured:
            self._tasks.start(("datastore", oid), partial(self._measure, oid))

    def order_closed(self, row: OpenOrder) -> None:
        """Schedule a comparison of a host's VMs with its report, after one of its orders has ended.

        Reports are ignored for a VM while it has an open order.
        """
        if (oid := self._ids.get(row.target.host)) is not None:
            vm_id = row.oid if row.kind == Vm.KIND.root else None
            self._settling[vm_id] = self._closed
            self._outdated[oid].add(vm_id)
            if not self._closed:
                self._tasks.start(("settle", object()), self._settle)
            self._closed.append((oid, vm_id))

    async def _watch(self, host: Host) -> None:
        """Process a host's reports until cancelled, and reconnect after each failure.

        A failure marks the host as lost unless it soon reports again. Only silence counts towards
        fencing: a refused login, for example, does not. With an unsupported VM_MAD, this marks the
        host as lost and returns.
        """
        oid = host.oid
        target = host.target
        if target is None:
            reason = f"{not_supported(f'VM_MAD {host.vm_mad}').text}: use kvm, qemu or dummy"
            await self._lose(oid, reason, 0)
            return
        while True:
            try:
                await self._listen(host, target)
            except Unreachable as error:
                if (failure := self._links.last_failure(target)) in (None, Silent):
                    self._host_fencer.note_silence(oid, is_confirmed=failure is Silent)
                else:
                    self._host_fencer.note_answer(oid)
                chance = SECOND_CHANCE_SECONDS * self._config.timeouts.factor("ssh")
                wait = chance if self._reports.pop(oid, None) else 0
                if ("lost", oid) not in self._tasks:
                    self._tasks.start(("lost", oid), partial(self._lose, oid, str(error), wait))

    async def _listen(self, host: Host, target: Target) -> None:
        """Process each report on one connection, until that fails with ``Unreachable``.

        This handles a reboot, caches the report, publishes its samples, stores what has changed
        about the host, and compares its VMs' states with the report.
        """
        interval = self._config.monitoring_interval_host_seconds
        timeouts = self._config.timeouts
        late = LATE_SECONDS * max(timeouts.factor(name) for name in ("ssh", "libvirt", "mount"))
        async with self._links.to(target, can_wait=True) as connection:
            self._host_fencer.note_answer(host.oid)
            stream = connection.reports(
                hypervisor=host.vm_mad,
                datastores=str(self._config.datastore_location),
                interval_seconds=interval,
            )
            stored = None
            while True:
                async with asyncio.timeout(interval + late):
                    report = await anext(stream)
                # Only reports change these rows.
                facts = report.get("inventory"), report.get("addresses")
                is_new = facts != stored
                stored = facts
                self._tasks.cancel(("lost", host.oid))
                self._reported(host.oid, report)
                await self._notice_reboot(host.oid, report)
                self._keep(host.oid, report)
                current = self._watched[host.oid].host
                self._samples.publish(self._changes.read(sampling.take, current, report))
                if is_new and (hardware := report.get("inventory")):
                    await self._changes.decide(inventory.record, host.oid, hardware)
                await self._record(self._watched[host.oid], report)
                self._end_refresh(host.oid)
                if is_new and (addresses := report.get("addresses")):
                    await self._changes.decide(records.record_addresses, host.oid, addresses)
                await self._compare(host.oid)

    def _keep(self, oid: int, report: Report) -> None:
        """Cache ``report`` as the latest one of host ``oid``."""
        self._reports[oid] = self._changes.services.now(), report
        self._outdated.pop(oid, None)

    async def _record(self, watched: _Watched, report: Report) -> None:
        """Write a host's report to the database.

        This is skipped if the report's relevant content, the host's row and the other rows that the
        result depends on are all unchanged since the last write.
        """
        services = self._changes.services
        version = services.database.table_version(*reports.SOURCES)
        if version != watched.version:
            watched.sources = self._changes.read(reports.source_rows, watched.host)
            watched.version = version
        facts = reports.essence(watched.host, report), watched.sources
        if facts != watched.shown:
            await self._changes.decide(reports.record, watched.host.oid, report)
            watched.shown = facts  # If the row has changed meanwhile, it has a new ``_Watched``.

    async def _notice_reboot(self, oid: int, report: Report) -> None:
        """If a report shows a new boot ID, autostart the host's guests and store that ID.

        This must happen before monitoring finds them powered off.
        """
        if "boot_id" not in report or report["domains"] is None:
            return
        if (vms := self._changes.read(autostart.candidates, oid, report["boot_id"])) is not None:
            name = self._watched[oid].host.name
            database = self._changes.services.database
            if vms:  # After a restore, they may have left this host.
                await comparer.wait_until(
                    lambda: not comparison.holds_orders(database.reader, name)
                )
            for vm_id in vms:
                try:
                    await self._changes.decide(autostart.start, vm_id, oid)
                except Failure as failure:
                    await self._changes.decide(autostart.explain, vm_id, failure.text)
            await self._changes.decide(autostart.record, oid, report["boot_id"])

    async def _lose(self, oid: int, reason: str, after_seconds: float) -> None:
        """After a delay, store that a host is unreachable, and mark its running VMs as UNKNOWN."""
        await asyncio.sleep(after_seconds)
        await self._changes.decide(reports.record_error, oid, reason)
        self._end_refresh(oid)
        await self._lost_vms.mark(oid)

    async def _compare(self, oid: int) -> None:
        """Order an inspection of each VM whose state disagrees with the last report of host
        ``oid``.

        If the host cannot list its domains, its running VMs become UNKNOWN instead. It also updates
        the ERROR of halted VMs. Without a report, it does nothing.
        """
        if oid in self._reports:
            _, report = self._reports[oid]
            if monitoring.is_lost(report):
                await self._lost_vms.mark(oid)
            else:
                vms = self._watched[oid].host.vms
                for vm_id in self._changes.read(monitoring.differing, vms, report):
                    await self._changes.decide(monitoring.compare, vm_id, oid, report)
            await self._compare_halts(oid, report)

    async def _compare_halts(self, oid: int, report: Report) -> None:
        """Add or remove the halt message in the ERROR of each VM of host ``oid``, to match a
        report.
        """
        if "halted" not in report or (not report["halted"] and oid in self._without_halts):
            return
        suspects = self._changes.read(halts.suspects, oid, report)
        if not suspects:
            self._without_halts.add(oid)
        for vm_id in suspects:
            try:
                await self._changes.decide(self._compare_halt, vm_id, oid, report)
            finally:
                self._without_halts.discard(oid)

    def _compare_halt(self, call: Call, vm_id: int, oid: int, report: Report) -> None:
        """Add or remove the halt message in the ERROR of the VM ``vm_id``, to match a report of
        host ``oid``.

        Does nothing if one of the VM's orders has just closed, because the report may be older than
        that. A halt in a report that is known to be older waits for the next report: a migration
        or a snapshot pauses its guest, and a slow host may take long to report the end of that.
        """
        # Checked in the decision, which may have waited for the end of the order.
        is_outdated = vm_id in self._outdated.get(oid, ()) and f"one-{vm_id}" in report["halted"]
        if vm_id not in self._settling and not is_outdated:
            halts.compare(call, vm_id, oid, report)

    async def _settle(self) -> None:
        """After a delay, compare VM states with the latest report of each host where an order just
        closed.

        The delay lets the reports show the orders' effects. Orders that close within
        ``_GATHER_SECONDS`` share this task, and one comparison per host. Dummy hosts may also be
        sampled again.
        """
        await asyncio.sleep(_GATHER_SECONDS)
        closed, self._closed = self._closed, []
        host_ids = dict.fromkeys(oid for oid, _ in closed)
        for oid in host_ids:
            self._resample(oid)
        await asyncio.sleep(SETTLE_SECONDS)
        for _, vm_id in closed:
            if self._settling.get(vm_id) is closed:
                del self._settling[vm_id]
        for oid in host_ids:
            self._tasks.start(("compare", oid, object()), partial(self._compare, oid))

    def _resample(self, oid: int) -> None:
        """Publish new samples of host ``oid`` and its VMs, if it is a dummy host in a small zone.

        A demo then shows the load of a new VM without waiting for the next report.
        """
        if oid in self._reports and (host := self._watched[oid].host).vm_mad == DUMMY:
            _, report = self._reports[oid]
            if max(len(self._watched), len(self._samples.vms), len(host.vms)) <= _RESAMPLED_MAX:
                self._samples.publish(self._changes.read(sampling.take, host, report))

    async def _measure(self, oid: int) -> None:
        """Measure a datastore periodically and store the result, for as long as it exists.

        After a failure, the next of its hosts is asked. The usage of a simulated datastore is
        computed from its images or VMs.
        """
        if image_count := self._image_counts[oid]:
            await asyncio.sleep(image_count * _SECONDS_PER_IMAGE)
        while datastore := self._changes.read(lambda call: Datastore.load(call.reader, oid)):
            pause = UNMEASURED_SECONDS
            if target := self._changes.read(datastores.target, datastore, self._turns[oid]):
                query = self._changes.read(measurements.query, datastore)
                result = await self._links.ask(target, query, SERVER.uid)
                if "space" in result:
                    pause = self._config.monitoring_interval_datastore_seconds
                    if target.driver == DUMMY:
                        pause = min(pause, SYSTEM_SECONDS)
                        result["space"], self._image_counts[oid] = self._changes.read(
                            simulation.space, datastore
                        )
                else:
                    self._turns[oid] += 1
                await self._changes.decide(measurements.record, oid, result)
            await asyncio.sleep(min(pause, SYSTEM_SECONDS) if datastore.is_system else pause)
