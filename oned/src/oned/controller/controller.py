"""Starts the leader's loops in each term, passes them row changes, and stops them.

The *loops* are background tasks, such as the scheduler and the host monitor.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from itertools import batched
from typing import Any, cast

from oned.agent.protocol import Query, Report, Result, Token
from oned.base.constants import LEVEL
from oned.base.errors import NotLeader
from oned.controller import (
    activator,
    checker,
    comparer,
    firewalls,
    gateways,
    journal_cleaner,
    leap_recorder,
    maintainer,
    markets,
    network_updater,
    planner,
    price_recorder,
    retention,
)
from oned.controller.backup_survey import BackupSurveys
from oned.controller.backups import BackupQueue
from oned.controller.data_migrations import DataMigrator
from oned.controller.drivers.interface import Driver
from oned.controller.group_locks import GroupLocks
from oned.controller.guest_commands import GuestCommands
from oned.controller.hook_runner import Execute, HookRunner, no_commands
from oned.controller.host_fencing import HostFencer, Summary
from oned.controller.host_probe import HostProbe
from oned.controller.links import Links
from oned.controller.monitor import Monitor
from oned.controller.records import agenda
from oned.controller.records.roster_writer import RosterWriter
from oned.controller.records.writer import RecordWriter
from oned.controller.rescheduler import Rescheduler
from oned.controller.scheduled_actions import Timetable
from oned.controller.scheduler import Scheduler
from oned.controller.sender import Sender
from oned.controller.tasks import Tasks
from oned.controller.witnesses import AskingDriver, Shell, Witnesses
from oned.model import comparison, takeover
from oned.model.activation import SURVEY, Phase
from oned.model.calls.data_migrations import PROGRESS
from oned.model.federation import membership
from oned.model.tables import attributes, orders, rows, zone_history
from oned.model.tables.entry import Value
from oned.model.tables.orders import SSH, OpenOrder, Target
from oned.model.tables.row_changes import RowChange
from oned.raft.types import Term
from oned.resources.backups.job_runs import schedules as job_schedules
from oned.resources.backups.job_runs.members import FOR_ALL
from oned.resources.checks.methods import CHECK_HOST, Request
from oned.resources.datastores import Datastore
from oned.resources.hooks.queue import QUEUE
from oned.resources.hosts import fences
from oned.resources.hosts.fences import FENCES
from oned.resources.hosts.gateway_placements import State as GatewayState
from oned.resources.hosts.model import Host
from oned.resources.images import Image
from oned.resources.trust.methods import SCAN
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms.backups.moves import MOVES
from oned.resources.vms.backups.rows import BACKUPS
from oned.resources.vms.guest.guest_commands import RUNNING
from oned.resources.vms.ha import guarded_hosts
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import scheduling
from oned.resources.vms.scheduler.offers import Offers
from oned.resources.vms.schedules.model import JOB_SCHEDULES, SCHEDULES
from oned.resources.vms.steps.migration.tables import MARKS
from oned.transactions import slicing
from oned.transactions.changes import Changes

_HOSTS = Host.KIND.table
_DATASTORES = Datastore.KIND.table
_VMS = Vm.KIND.table
_IMAGES = Image.KIND.table
_QUEUED_TOGETHER = 64

FOLLOWED = frozenset(
    {
        attributes.TABLE,
        orders.TABLE,
        _HOSTS,
        _DATASTORES,
        _IMAGES,
        _VMS,
        PROGRESS.name,
        MARKS.name,
        maintainer.TABLE,
        *markets.TABLES,
        planner.TABLE,
        FENCES.name,
        RUNNING.name,
        SCHEDULES.name,
        *(BACKUPS.name, FOR_ALL.name, MOVES.name, BackupJob.KIND.table, JOB_SCHEDULES.name),
        QUEUE.name,
        *network_updater.TABLES,
        *firewalls.TABLES,
        *gateways.TABLES,
        *checker.TABLES,
        *agenda.TABLES,
    }
)
"""The tables whose changes ``Controller.changed`` must get."""


class _Leadership:
    """The loops of one term."""

    def __init__(
        self,
        changes: Changes,
        links: Links,
        tasks: Tasks,
        execute: Execute,
        *,
        shell: Shell,
        checks_hosts: bool,
        host_probe: HostProbe | None,
        due_records: agenda.Agenda,
    ) -> None:
        """Create the loops of one term and load the hosts' fencing state.

        ``load`` starts the loops.
        """
        self._changes = changes
        self._database = changes.services.database
        self._tasks = tasks
        self._offers = Offers()
        self._scheduler = Scheduler(changes, self._offers)
        self._rescheduler = Rescheduler(changes, self._offers)
        self._maintainer = maintainer.Maintainer(changes, self._offers)
        self._planner = planner.Planner(changes, self._offers, tasks)
        self.host_fencer = HostFencer(changes, self._offers, tasks, host_probe)
        self._firewalls = firewalls.Firewalls(changes, links, tasks)
        self.gateways = gateways.Gateways(changes, links, tasks)
        self._monitor = Monitor(changes, links, tasks, self.host_fencer, self._reported)
        self.checker = checker.Checker(
            changes, links, tasks, self._monitor, shell, is_automatic=checks_hosts
        )
        self.comparer = comparer.Comparer(changes, links, tasks, self._wake_queues)
        self._data_migrator = DataMigrator(changes, tasks)
        self._timetable = Timetable(changes)
        self._retain = partial(retention.run, changes)
        self._record_prices = partial(price_recorder.run, changes)
        self._record_leaps = partial(leap_recorder.run, changes)
        self._job_timetable = Timetable(changes, JOB_SCHEDULES, job_schedules.run_due)
        self._backups = BackupQueue(changes)
        self._backup_surveys = BackupSurveys(changes, links, tasks, self._backups.rows_changed)
        self._commands = GuestCommands(changes, links, tasks)
        self._networks = network_updater.NetworkUpdater(changes)
        self._hooks = HookRunner(changes, tasks, execute)
        self._markets = markets.Markets(changes, links, tasks)
        self.links = links
        self._locks = GroupLocks(changes, links, tasks)
        self._records = RecordWriter(changes, links, tasks, due_records)
        self.rosters = RosterWriter(changes, links, tasks)
        self.sender = Sender(
            changes,
            links,
            tasks,
            self._firewalls,
            locks=self._locks,
            closed=self._monitor.order_closed,
            allowed=self.host_fencer.wait_until_allowed,
            attach=self._records.attach,
        )
        self._clean_journals = partial(journal_cleaner.run, changes, links, self.sender.open)
        for fence in FENCES.find(self._database.reader):  # before any order is sent
            self._follow_fence(fence.body, exists=True)

    async def load(self) -> None:
        """Pass the stored orders, hosts, datastores and waiting VMs to the loops, and start the
        loops.

        It yields to the event loop after each order, host and datastore, so that Raft is not
        delayed. The logins follow this sequence: hosts with open orders, guarded hosts, the rest.
        """
        for table, column in ((orders.TABLE, "name"), (_HOSTS, "oid"), (_DATASTORES, "oid")):
            if table == _HOSTS:
                await self._queue_guarded_hosts()
            body_of = rows.select(table, "body", by=column)
            for (key,) in self._database.reader.rows(f"SELECT {column} FROM {table}"):  # noqa: S608
                for (body,) in self._database.reader.rows(*body_of(key)):
                    self._follow(table, key, str(body))
                await asyncio.sleep(0)
        for row in scheduling.waiting(self._database.reader):
            self._scheduler.follow(*row)
        self.host_fencer.is_loaded = True
        self._tasks.start("firewalls", self._firewalls.load)
        self._tasks.start("gateway placements", self.gateways.run)
        self._tasks.start("new VMs", self._scheduler.place_new)
        self._tasks.start("scheduling windows", self._scheduler.close_windows)
        self._tasks.start("waiting VMs", self._scheduler.retry_waiting)
        self._tasks.start("marked VMs", self._rescheduler.run)
        self._tasks.start("maintenance", self._maintainer.run)
        self._tasks.start("scheduled actions", self._timetable.run)
        self._tasks.start("leaps of the clocks", self._record_leaps)
        self._tasks.start("backup jobs", self._job_timetable.run)
        self._tasks.start("backups", self._backups.run)
        self._tasks.start("VMs of backup jobs", self._backups.move_vms)
        self._tasks.start("network updates", self._networks.run)
        self._tasks.start("prices", self._record_prices)
        self._tasks.start("retention", self._retain)
        self._tasks.start("records", self._records.run)
        self._tasks.start("rosters", self.rosters.run)
        self._tasks.start("journals", self._clean_journals)
        self.comparer.load()
        self.checker.load()
        self._commands.load()
        self._locks.load()
        self._hooks.load()
        self._markets.load()
        self._planner.load()
        self._data_migrator.resume()

    async def _queue_guarded_hosts(self) -> None:
        """Put the hosts whose VMs would be restarted into the login queue.

        Only a login shows that such a host has failed or rebooted.
        """
        targets = await slicing.finish(self._changes.read(guarded_hosts.find))
        for some in batched(targets, _QUEUED_TOGETHER, strict=False):
            for target in some:
                self.links.queue(target)
            await asyncio.sleep(0)

    def changed(self, change: RowChange) -> None:  # noqa: C901, PLR0912  # one for each table
        """Pass a row change to the loops that depend on its table."""
        after = change.after or {}
        if change.table in checker.TABLES:
            self.checker.row_changed(change)
        if change.table in gateways.TABLES:
            self.gateways.follow(change)
        if change.table == _VMS:
            self._networks.vm_changed(int(change.key or 0))
            self._backups.zone_changed()
            self._timetable.vm_changed(int(change.key or 0))
            self._scheduler.follow(
                int(change.key or 0), after.get("state"), int(after.get("uid") or 0)
            )
        elif change.table == SCHEDULES.name:
            self._timetable.actions_changed(int((change.before or after).get("vm") or 0))
        elif change.table == JOB_SCHEDULES.name:
            self._job_timetable.actions_changed(int((change.before or after).get("vm") or 0))
        elif change.table == BackupJob.KIND.table:
            self._job_timetable.vm_changed(int(change.key or 0))
            self._backups.zone_changed()
        elif change.table in (BACKUPS.name, FOR_ALL.name):
            self._backups.rows_changed()
        elif change.table == MOVES.name:
            self._backups.moves_changed()
        elif change.table in network_updater.TABLES:
            self._networks.row_changed(change)
        elif change.table in firewalls.TABLES:
            self._firewalls.follow(change)
        elif change.table == QUEUE.name:
            self._hooks.row_changed(change)
        elif change.table == RUNNING.name:
            self._commands.follow(int(change.key or 0))
        elif change.table == FENCES.name:
            if fence := after or change.before:
                self._follow_fence(str(fence["body"]), exists=bool(after))
        elif change.table == planner.TABLE:
            self._planner.follow(int(change.key or 0))
        elif change.table in markets.TABLES:
            self._markets.row_changed(change)
        elif change.table == MARKS.name:
            self._rescheduler.marks_changed()
        elif change.table == maintainer.TABLE:
            self._maintainer.rows_changed()
        elif change.table == PROGRESS.name:
            if change.before is None:  # the level was raised
                self._data_migrator.resume()
        elif change.table == _IMAGES:
            if (row := change.before or after) and not (change.before and after):
                self._monitor.measure_again(Image.parse(str(row["body"])).datastore_id)
        elif change.table in (orders.TABLE, _HOSTS, _DATASTORES):
            self._follow(change.table, change.key, str(after.get("body", "")))

    def _reported(self, host_id: int, report: Report) -> None:
        """Pass a host's report to the loops that keep its rules and gateways current."""
        self._firewalls.follow_report(host_id, report)
        self.gateways.follow_report(host_id, report)

    def _wake_queues(self) -> None:
        """Wake the loops whose work may have waited for the comparison with the hosts."""
        self.rosters.wake()
        self._scheduler.zone_changed()
        self._backups.zone_changed()

    def role_changed(self) -> None:
        """Reload the marketplaces to monitor, after the zone's federation membership has changed.

        Only the master of a federation lists the marketplaces of the driver ``one``.
        """
        self._markets.load()

    def _follow_fence(self, body: str, *, exists: bool) -> None:
        """Pass a host's fencing row to the sender and the fencer, and wake the backup queue.

        ``exists`` is False if the row was deleted; ``body`` is then its last content.
        """
        fence = fences.parse(body)
        self._backups.zone_changed()
        self.sender.follow_fence(fence.hostname, fence.phase if exists else None)
        self.host_fencer.follow_fence(fence.host_id, fence if exists else None)

    def _follow(self, table: str, key: Value, body: str) -> None:
        """Parse an order, host or datastore, pass it to its loops, and wake the scheduler.

        An empty ``body`` means that the row was deleted.
        """
        if table == orders.TABLE:
            self.sender.follow(str(key), OpenOrder.parse(body) if body else None)
        elif table == _HOSTS:
            oid = int(key or 0)
            host = Host.parse(body) if body else None
            self._monitor.follow_host(oid, host)
            self.host_fencer.follow_host(oid, host)
            self.checker.follow_host(oid, host)
            self.rosters.follow_host(oid, host)
            self.gateways.follow_host(oid, host)
            self._offers.put_host(oid, host)
        else:
            oid = int(key or 0)
            datastore = Datastore.parse(body) if body else None
            self._monitor.follow_datastore(oid, datastore)
            self._backup_surveys.follow_datastore(oid)
            self.rosters.follow_datastore(oid, datastore)
            self._offers.put_datastore(oid, datastore)
        self._scheduler.zone_changed()


class Controller:
    """Runs the loops while this server leads. Call ``leading``, ``following`` and ``changed``.

    Without ``checks_hosts``, a host is checked only on request. ``host_probe`` is the driver of
    real hosts unless ``drivers`` wraps it, and asks the other servers before one is fenced.
    """

    def __init__(
        self,
        changes: Changes,
        drivers: Mapping[str, Driver],
        execute: Execute = no_commands,
        shell: Shell = activator.no_shell,
        probe: activator.Probe = activator.no_probe,
        *,
        endpoint: str = "",
        checks_hosts: bool = False,
        host_probe: HostProbe | None = None,
        scan: Callable[[str, bool], Awaitable[Result]] | None = None,
        witnesses: Witnesses | None = None,
    ) -> None:
        """Set up the controller, and register it in ``changes`` as the handler of queries to hosts.

        ``execute`` runs the commands of hooks. ``shell`` and ``probe`` inspect hosts and other
        servers before a zone is activated. Without ``checks_hosts``, a host's setup is checked only
        on request. ``scan`` fetches the SSH keys of the zone and of a machine. Only with
        ``witnesses`` do orders carry marks.
        """
        self._scan = scan
        self._checks_hosts = checks_hosts
        self._host_probe = host_probe
        if host_probe:
            drivers = {SSH: host_probe, **drivers}
        self._shell = shell
        self._probe = probe
        self._endpoint = endpoint
        self._changes = changes
        self._services = changes.services
        witnesses = witnesses or Witnesses(None, changes, shell)
        self._drivers = {
            name: AskingDriver(witnesses, driver) if name == SSH else driver
            for name, driver in drivers.items()
        }
        self._execute = execute
        self._tasks = Tasks(changes.services.sources.now, changes.services.turns)
        self._term: Term | None = None
        self._leadership: _Leadership | None = None
        self._due_records = agenda.Agenda(changes.services.sources.now)
        changes.ask = self._ask

    def leading(self, term: Term) -> None:
        """Start the loops. This server leads, and has applied all entries of earlier terms."""
        self._end()
        self._term = term
        self._tasks.start("copy", partial(activator.settle_copy, self._changes))
        self._tasks.start("begin", self._begin)

    def following(self, _term: Term) -> None:
        """Stop the loops, because this server does not lead."""
        self._end()

    def changed(self, changes: Sequence[RowChange]) -> None:
        """Pass the row changes of applied log entries to the loops.

        On the leader, this also stops the loops if the zone has become inactive, and tries to start
        them if they are not running.
        """
        self._due_records.follow(changes)
        if self._leadership is not None and self._services.phase is not Phase.ACTIVE:
            assert self._term is not None
            self.leading(self._term)  # a copy has found its original after all
        elif self._leadership is not None:
            for change in changes:
                self._leadership.comparer.row_changed(change)
                if change.table == attributes.TABLE:
                    self._leadership.gateways.follow_attribute(str(change.key))
                if change.table != attributes.TABLE:
                    self._leadership.changed(change)
                elif change.key == membership.NAME:
                    self._leadership.role_changed()
                elif change.key == LEVEL:
                    self._leadership.checker.level_raised()
                elif change.key == takeover.NAME:
                    self._confirm_takeover()
        elif self._term is not None:
            # The zone may have been activated.
            self._tasks.start("begin", self._begin)

    def ages(self) -> list[int]:
        """Return the age of each open order, in seconds."""
        open_orders = self._leadership.sender.open.values() if self._leadership else ()
        return [max(self._services.now() - row.since, 0) for row in open_orders]

    def fencing(self) -> Summary:
        """Return the figures of host fencing for metrics; all zero unless the loops are running."""
        return self._leadership.host_fencer.summary() if self._leadership else Summary()

    def gateway_states(self) -> Mapping[GatewayState, int]:
        """Count the gateways in each state, for metrics; none unless the loops are running."""
        return self._leadership.gateways.states() if self._leadership else {}

    async def close(self) -> None:
        """Stop the loops. Hosts continue the orders that they have."""
        self._end()
        await self._tasks.ended()

    async def _begin(self) -> None:
        """Create and start this term's loops, if the zone is active.

        An inactive zone runs only its data migrations, unless it is a standby, and its activation
        once that has begun.
        """
        reader = self._services.database.reader
        if self._term is None:
            return
        if self._services.phase is not Phase.ACTIVE:
            if not self._services.is_read_only:  # a standby gets them from its primary
                DataMigrator(self._changes, self._tasks).resume()
            if self._services.phase is Phase.ACTIVATING and "activation" not in self._tasks:
                self._tasks.start("activation", partial(activator.run, self._changes))
            return
        token = Token(history=zone_history.read(reader), term=self._term)
        if self._endpoint and zone_history.was_rebuilt(token["history"]):
            token["endpoint"] = self._endpoint
        links = Links(self._drivers, token, self._tasks)
        self._leadership = _Leadership(
            self._changes,
            links,
            self._tasks,
            self._execute,
            shell=self._shell,
            checks_hosts=self._checks_hosts,
            host_probe=self._host_probe,
            due_records=self._due_records,
        )
        self._tasks.start("load", self._leadership.load)
        self._confirm_takeover()

    def _confirm_takeover(self) -> None:
        """If a host has reported that another zone took over, start a task that verifies this."""
        if takeover.is_reported(self._services.database.reader):
            self._tasks.start("takeover", partial(activator.confirm_takeover, self._changes))

    def _end(self) -> None:
        """Close the connections to hosts, cancel all tasks, and discard the term's in-memory
        state.
        """
        if self._leadership is not None:
            self._leadership.links.close()
        self._tasks.cancel_all()
        if self._host_probe:
            self._host_probe.withdraw()
        self._term = self._leadership = None
        self._changes.outbox.backlog.clear()
        self._due_records.reset()
        self._services.observed.end_term()

    async def _ask(self, target: Target, query: Query, uid: int) -> Result:
        """Answer a query that an API call of the user ``uid`` needs, usually by asking ``target``.

        Surveys, SSH scans and waits for a restore's comparison are handled here. Host checks and
        all other queries raise ``NotLeader`` unless the loops are running.
        """
        if query["query"] == SURVEY:
            factor = self._services.config.timeouts.factor("ssh")
            return await activator.survey(self._shell, query, self._probe, factor)
        if query["query"] == SCAN:
            if self._scan is None:
                return Result(outcome="failed", message="This server has no SSH driver")
            arguments = cast("dict[str, Any]", query)
            return await self._scan(arguments["name"], arguments["connects"])
        if query["query"] == comparison.AWAIT_QUERY:
            return await comparer.wait_for_rest(self._changes)
        if self._leadership is None:
            raise NotLeader("this server does not lead")
        if query["query"] == CHECK_HOST:
            return await self._leadership.checker.answer(cast("Request", query))
        return await self._leadership.links.ask(target, query, uid)
