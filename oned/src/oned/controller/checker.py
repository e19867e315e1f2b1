"""Checks the setup of hosts: on request, and when the zone's requirements for a host have changed.

A *check plan* lists what to verify on one host, such as its networks and datastores. A check's
findings are stored with the plan's *basis*, which identifies the requirements that were checked. So
a new leader runs only the missing checks, and an unchanged zone runs none.

The *check planner* builds the plans from the zone's hosts, networks and datastores. A host is
*reporting* while the leader has a current monitoring report from it.
"""

import asyncio
import math
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from weakref import WeakValueDictionary

from oned.agent.protocol import Result
from oned.agent.protocol.checks import FenceDevice
from oned.base.errors import OnedError
from oned.controller.drivers.interface import Unreachable
from oned.controller.examination import Examination, ask
from oned.controller.key_remover import KeyRemover
from oned.controller.links import Links
from oned.controller.monitor import Monitor
from oned.controller.tasks import Tasks
from oned.controller.witnesses import SURVEY_SECONDS, Shell
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.tables.levels import Level
from oned.model.tables.orders import SSH, Target
from oned.model.tables.row_changes import RowChange
from oned.resources.checks import guests, needs
from oned.resources.checks.methods import Outcome, Request
from oned.resources.checks.plans import Plan, Planner
from oned.resources.clusters import Cluster
from oned.resources.datastores import Datastore
from oned.resources.hosts import findings, ssh_keys
from oned.resources.hosts.findings import Findings
from oned.resources.hosts.model import ERROR, INIT, Host
from oned.resources.networks.model import Network
from oned.resources.reactions.fencing import jobs
from oned.transactions.changes import Changes

_NETWORKS = Network.KIND.table
_DATASTORES = Datastore.KIND.table
TABLES = (_NETWORKS, _DATASTORES, Cluster.KIND.table)

CHECK_SECONDS = 85
"""The timeout of a requested check, shorter than that of a forwarded call.

It grows with TIMEOUTS.
"""
SETTLE_SECONDS = 5.0
"""Changes that come within this time cause one check."""
RECHECK_SECONDS = (30, 120, 480, 1920)
"""The pauses after which a host with findings is checked again. Then it is left alone."""
STORAGE_SECONDS = 60
"""The pause between checks of a host that lacks shared storage, for as long as it does.

The scheduler and the forecast rely on that finding, so it must not outlast its cause.
"""
CONCURRENT_MAX = 4
PAUSE_SECONDS = 2.0
"""The pause after each automatic check, so that at most two begin in a second."""


class Checker:
    """Checks hosts during one term.

    Only a requested check runs a fence agent: a site's own script might power off for any action.
    """

    def __init__(
        self,
        changes: Changes,
        links: Links,
        tasks: Tasks,
        monitor: Monitor,
        shell: Shell,
        *,
        is_automatic: bool,
    ) -> None:
        self._changes = changes
        self._links = links
        self._tasks = tasks
        self._monitor = monitor
        self._is_automatic = is_automatic
        self._reports = changes.services.observed.hosts
        timeouts = changes.services.config.timeouts
        factor = max(timeouts.factor("libvirt"), timeouts.factor("mount"))
        self._ask = partial(ask, links, factor)
        self._seconds = round(CHECK_SECONDS * factor)
        self._key_remover = KeyRemover(shell, SURVEY_SECONDS * timeouts.factor("ssh"))
        self._planner = Planner()
        self._is_loaded = asyncio.Event()
        self._has_changes = asyncio.Event()
        self._unread: set[tuple[str, int]] = set()
        """The changed rows that the planner has not seen. They are read only for real hosts."""
        self._states: dict[int, int] = {}
        self._returned: set[int] = set()
        """Hosts that were enabled or have recovered, perhaps with another configuration."""
        self._begun: dict[int, str] = {}
        """The basis of each host's latest check in this term."""
        self._locks: WeakValueDictionary[int, asyncio.Lock] = WeakValueDictionary()
        self._slots = asyncio.Semaphore(CONCURRENT_MAX)

    def load(self) -> None:
        """Queue all networks and datastores for the planner, and allow checks to begin.

        Call this after ``follow_host`` was called for every host.
        """
        for table in (_NETWORKS, _DATASTORES):
            rows = self._changes.services.database.reader.rows(f"SELECT oid FROM {table}")  # noqa: S608
            self._unread.update((table, int(oid or 0)) for (oid,) in rows)
        self._is_loaded.set()
        if self._is_automatic:
            self._tasks.start("checks", self._run)

    def follow_host(self, oid: int, host: Host | None) -> None:
        """Pass a changed host to the planner, and wake the automatic checks if one may be due.

        ``host`` is None if it was deleted. The automatic check of a host that the planner no longer
        includes is cancelled.
        """
        former = self._states.pop(oid, None)
        if host:
            self._states[oid] = host.state
            if former in (INIT, ERROR) and host.state not in (INIT, former):
                self._returned.add(oid)
        self._planner.put_host(oid, host)
        if self._planner.has_changed or oid in self._returned:
            self._has_changes.set()
        if oid not in self._planner.hosts:
            self._returned.discard(oid)
            self._begun.pop(oid, None)
            self._tasks.cancel(("check", oid))

    def row_changed(self, change: RowChange) -> None:
        """Mark a changed network, datastore or cluster for rereading, and wake the automatic
        checks.
        """
        if change.table == Cluster.KIND.table:
            self._planner.forget_clusters()
        else:
            self._unread.add((change.table, int(change.key or 0)))
        self._has_changes.set()

    def level_raised(self) -> None:
        """Wake the automatic checks, since a host's requirements depend on the zone's level."""
        self._planner.has_changed = True
        self._has_changes.set()

    async def answer(self, request: Request) -> Result:
        """Run a requested check, and return a result whose details are its ``Outcome``.

        The result is ``failed`` after a timeout or an error, or if the term ends first.
        """
        result = Result(outcome="failed", message="The leader changed during the check")

        async def check() -> None:
            """Run the check with a timeout, and write its outcome or error into ``result``."""
            try:
                async with asyncio.timeout(self._seconds):
                    result["details"] = {**await self._check_now(request)}
                result["outcome"] = "done"
            except TimeoutError:
                result["message"] = f"The check did not finish within {self._seconds} seconds"
            except (OnedError, Failure) as error:
                result["message"] = str(error)

        await self._tasks.wait_for(check)
        return result

    def _shown_time(self) -> int:
        """Return the time of day, in Unix seconds, with which hosts' clocks are compared."""
        return int(self._changes.services.sources.shown_time())

    async def _check_now(self, request: Request) -> Outcome:
        """Check the requested host, after testing a new SSH login to it.

        For a registered host, this asks for a new monitoring report and restarts any automatic
        rechecks. If the host reports, it is checked and the findings are stored. The returned
        outcome lists only the skipped tests. A negative ID means a machine that only a datastore
        names: its findings are returned, not stored. In both cases the connection is replaced if a
        new login has more Unix groups.
        """
        oid = request["id"]
        await self._is_loaded.wait()
        await self._read_rows()
        if oid < 0:
            return await self._check_storage_host(request["name"])
        self._tasks.cancel(("check", oid))
        try:
            refused, has_new_groups = await self._try_login(oid)
            await self._monitor.refresh(oid, reconnects=has_new_groups)
            if oid in self._reports:
                skipped = await self._check(oid, refused)
            else:
                skipped = [
                    "anything else, because the zone cannot reach it. Warnings are earlier ones"
                ]
        finally:
            if self._is_automatic and not self._links.is_closed:
                self._tasks.start(("check", oid), partial(self._recheck, oid, RECHECK_SECONDS))
        return Outcome(errors=[], warnings=[], skipped=skipped)

    async def _try_login(self, oid: int) -> tuple[list[str], bool]:
        """Test a new login to a host that is reporting.

        Returns:
            A list with the login's error, if any, and whether a new login has Unix groups that the
            current connection lacks. Only then should that connection be replaced: a host that
            accepts no new one could be fenced.
        """
        if oid not in self._reports or (host := self._planner.hosts.get(oid)) is None:
            return [], False
        try:
            await self._links.try_login(Target(SSH, host.name))
            return [], (await self._ask(host.name, {}))["has_new_groups"]
        except Unreachable as error:
            return [f"A new connection fails, as that of the next leader will: {error}"], False

    async def _check_storage_host(self, name: str) -> Outcome:
        """Check a machine that a datastore names, and return the findings without storing them.

        Its connection is replaced if a new login has more Unix groups. Raises ``OnedError`` if no
        datastore names the machine.
        """
        if (plan := self._planner.plan_storage_host(name)) is None:
            raise OnedError(f"HOST named {name} not found, nor does a datastore name it.")
        examination = Examination(self._ask, self._shown_time, plan)
        try:
            await self._links.try_login(target := Target(SSH, name))
            if (await self._ask(name, {}))["has_new_groups"]:
                self._links.disconnect(target)
            await examination.run()
        except Unreachable as error:
            return Outcome(errors=[str(error)], warnings=[], skipped=[])
        return Outcome(errors=[], warnings=examination.findings, skipped=examination.skipped)

    async def _run(self) -> None:
        """Start the automatic checks that are due after each burst of changes, until cancelled."""
        while True:
            await self._has_changes.wait()
            await asyncio.sleep(SETTLE_SECONDS)
            self._has_changes.clear()
            if self._planner.hosts:
                await self._read_rows()
                has_changed = self._planner.has_changed
                self._planner.has_changed = False
                for oid in sorted(self._planner.hosts if has_changed else self._returned):
                    self._begin_if_due(oid)
                    await asyncio.sleep(0)

    def _begin_if_due(self, oid: int) -> None:
        """Start an automatic check if the host's plan has changed, or the host was enabled or
        recovered.

        A host that has never reported is skipped.
        """
        plan = self._changes.read(self._planner.plan, oid)
        if plan is None or plan.host is None or not plan.host.has_reported:
            return
        if (begun := self._begun.get(oid)) is None:
            stored = self._changes.read(findings.load, oid)
            begun = "" if stored.unmounted or stored.unshared else stored.basis
        self._begun[oid] = plan.basis
        if begun != plan.basis or oid in self._returned:
            self._returned.discard(oid)
            self._tasks.start(("check", oid), partial(self._recheck, oid, (0, *RECHECK_SECONDS)))

    async def _recheck(self, oid: int, pauses: Sequence[float]) -> None:
        """Check a host repeatedly, sleeping for the next of ``pauses`` seconds before each attempt.

        Stops early once the host's current plan has no findings, except that an attempt with a
        pause of 0 is always made. An attempt is skipped while the host is down. A host that lacks
        shared storage is checked until it has it.
        """
        planned = iter(pauses)
        while True:
            stored = self._changes.read(findings.load, oid)
            pause = next(planned, math.inf)
            if stored.unmounted or stored.unshared:
                pause = min(pause, STORAGE_SECONDS)
            if pause == math.inf:
                return
            if pause and not stored.lines and stored.basis == self._begun.get(oid):
                return
            await asyncio.sleep(pause)
            if not self._changes.read(self._is_down, oid):
                async with self._slots:
                    with suppress(Unreachable):
                        await self._check(oid, None)
                    await asyncio.sleep(PAUSE_SECONDS)

    async def _check(self, oid: int, on_request: list[str] | None) -> list[str]:
        """Check a registered host, store the findings, and return a line for each skipped test.

        ``on_request`` is None for an automatic check. For a requested one, it has the findings so
        far. Raises ``Unreachable`` if the host does not answer or is gone.
        """
        async with self._locks.setdefault(oid, asyncio.Lock()):
            if (plan := self._changes.read(self._planner.plan, oid)) is None:
                raise Unreachable(f"Host [{oid}] was deleted or taken offline during the check")
            self._begun[oid] = plan.basis
            self._returned.discard(oid)
            examination = self._changes.read(self._prepare, oid, plan, on_request)
            await examination.run()
            examination.findings += await self._bar_storage_hosts(plan)
            await self._changes.decide(self._record, oid, examination, on_request is not None)
        return examination.skipped

    async def _bar_storage_hosts(self, plan: Plan) -> list[str]:
        """Remove storage hosts' keys from a host, and return a finding for each that is left."""
        machines = self._changes.read(_unregistered)
        return [
            f"It may still accept logins from the storage host {name}. If that is a hypervisor,"
            f" register it under this name. Otherwise run: onehost trust {plan.name}"
            for name in sorted(await self._key_remover.run(plan.name, machines))
            if self._planner.plan_storage_host(name)
        ]

    def _prepare(
        self, call: Call, oid: int, plan: Plan, on_request: list[str] | None
    ) -> Examination:
        """Return an ``Examination``, ready to run, that checks the host ``oid`` against ``plan``.

        Other hosts help with some tests; those that are down are left out. ``on_request`` is None
        for an automatic check. For a requested check it has the findings so far, and the host's
        fence device will be tested too.
        """
        peers = [it.name for it in plan.peers if not self._is_down(call, it.oid)]
        host = call.load(Host, oid)
        plan = plan._replace(subjects={**plan.subjects, "domains": guests.trials(call, host)})
        examination = Examination(self._ask, self._shown_time, plan, peers)
        examination.on_request += on_request or ()
        if on_request is not None and plan.host and plan.host.fence_agent:
            try:
                work = jobs.with_device(call, {"host": oid})
                examination.device = FenceDevice(agent=work["agent"], options=work["options"])
            except Failure as failure:
                examination.on_request.append(f"It cannot be fenced: {failure.text}")
        return examination

    def _record(self, call: Call, oid: int, done: Examination, is_requested: bool) -> None:
        """Store a finished check's findings, or raise ``Unreachable`` if the host no longer
        reports.

        An automatic check keeps the findings that only a requested one can produce, unless the
        fence device has changed.
        """
        if oid not in self._reports or done.plan.host is None:
            raise Unreachable(f"Host [{oid}] has stopped reporting during the check")
        before = findings.load(call, oid)
        device = done.plan.host.device
        kept = before.on_request if before.device == device and not is_requested else ()
        new_findings = Findings(
            done.plan.basis,
            tuple(done.findings),
            device,
            (*kept, *done.on_request),
            done.unmounted,
            done.unshared,
        )
        findings.record(call, oid, new_findings, self._reports[oid][1]["warnings"])

    def _is_down(self, call: Call, oid: int) -> bool:
        """Return True if a host has no current report, and is deleted or has an ERROR.

        A missing report is not enough: just after a failover, a working host has not reported yet.
        """
        if oid in self._reports:
            return False
        return (host := Host.load(call.reader, oid)) is None or bool(host.template.get("ERROR"))

    async def _read_rows(self) -> None:
        """Load the networks and datastores that have changed, and pass their needs to the
        planner.
        """
        while self._unread:
            table, oid = self._unread.pop()
            reader = self._changes.services.database.reader
            if table == _NETWORKS:
                self._planner.put_network(oid, needs.of_network(Network.load(reader, oid)))
            else:
                self._planner.put_datastore(oid, needs.of_datastore(Datastore.load(reader, oid)))
            await asyncio.sleep(0)


def _unregistered(call: Call) -> list[str]:
    """Return the trusted machines that are not hosts; none while storage hosts still pull clones
    from hypervisors.
    """
    return ssh_keys.unregistered(call.reader) if call.has(Level.SAFE_DEFAULTS) else []
