"""Creates and wires the parts of a node, and provides their public interface.

Everything here runs on the event loop.

A *Raft node* is one server's Raft state machine (the core), with its database and peer connections.
"""

import asyncio
from collections.abc import Coroutine
from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from pathlib import Path
from typing import Any

import msgspec

from oned.base.errors import Busy, MembershipPending, NotLeader, OutcomeUnknown, StorageError
from oned.fitness import problem_list
from oned.fitness.overview import Overview
from oned.model.tables.entry import Change, Reader, encode
from oned.node.admission import Admission
from oned.node.adoption import Adoption
from oned.node.call_channel import CallChannel
from oned.node.client_channel import ClientChannel
from oned.node.connections import Connections
from oned.node.corruption import CorruptionCheck
from oned.node.database_jobs import DatabaseJobs
from oned.node.disk_watch import DiskWatch
from oned.node.driver import Driver
from oned.node.fitness.watch import FitnessWatch
from oned.node.group_commit import GroupCommit
from oned.node.leaderless import Leaderless
from oned.node.levels import Levels
from oned.node.lineage import Lineage
from oned.node.mailbox import Mailbox
from oned.node.membership import Membership
from oned.node.metrics import Metrics
from oned.node.mirror_wait import MirrorWait
from oned.node.peer_handler import PeerHandler
from oned.node.pending_proposals import PendingProposals
from oned.node.pending_reads import READ_SECONDS, PendingReads
from oned.node.recovery import Recovery
from oned.node.removal import Removal
from oned.node.replica import Replica
from oned.node.report import Report
from oned.node.role_changes import RoleChanges
from oned.node.runtime import Runtime
from oned.node.sample_channel import SampleChannel
from oned.node.server_status import ServerStatus, State
from oned.node.settings import Observers, Settings
from oned.node.snapshots import Snapshots
from oned.node.steps import Steps
from oned.node.transport.peers import PeerEvents, Peers
from oned.raft.errors import NotLeading
from oned.raft.machine import Raft
from oned.raft.types import (
    NO_SERVER,
    Configuration,
    Follower,
    RaftStatus,
    Reign,
    Role,
    ServerId,
    Term,
)
from oned.raft.writes import Write
from oned.storage.applying import Applied
from oned.storage.export import Export
from oned.storage.store import Store


class Node:
    """One server's Raft core, database and peers, and the callers that wait for them."""

    def __init__(
        self,
        store: Store,
        settings: Settings,
        snapshot_directory: Path,
        *,
        observers: Observers | None = None,
        metrics: Metrics | None = None,
        runtime: Runtime | None = None,
    ) -> None:
        """Create and connect all parts of the node. This needs a running event loop."""
        runtime = runtime or Runtime()
        self.settings = settings
        self.observers = observers or Observers()
        self._metrics = metrics or Metrics()
        self._now = runtime.now
        self._replica = Replica(store, settings, runtime)
        self._status = ServerStatus(runtime.now)
        self._steps = Steps(
            self._status,
            runtime.now,
            step=self._step,
            database_failed=self._database_failed,
        )
        self._connections = Connections()
        self.mailbox = Mailbox(self._replica, self._connections)
        self.samples = SampleChannel(self._replica, self._connections)
        self.calls = CallChannel(self._replica, self._connections)
        self.clients = ClientChannel(self._replica, self._connections)
        self.fitness = FitnessWatch(
            self._replica,
            self._status,
            self._connections,
            settings=settings,
            runtime=runtime,
            transfer=self.transfer_leadership,
        )
        clock = self.fitness.clock
        self.sources = replace(
            runtime, wall=clock.wall, is_sure=clock.is_sure, offsets=clock.offsets
        )
        """What decisions use instead of ``runtime``: it has the zone's time."""
        self._make_roles()
        self._make_membership(runtime)
        self._make_database(runtime, snapshot_directory)
        self._make_driver()
        # A read in any thread may hit a storage error.
        loop = asyncio.get_running_loop()
        store.trouble = lambda error: loop.call_soon_threadsafe(self._database_failed, error)
        store.followed = self.observers.followed

    def _make_roles(self) -> None:
        """Create the parts that depend on leadership: proposals, reads and notifications."""
        self._proposals = PendingProposals(self._now)
        self._reads = PendingReads()
        store = self._replica.store
        self._mirror = store.mirror and MirrorWait(store.mirror, lambda: store.state.applied)
        self._leaderless = Leaderless(self._replica, self._connections, self.settings.name)
        self.roles = RoleChanges(
            self._replica,
            self._status,
            self._steps,
            mailbox=self.mailbox,
            proposals=self._proposals,
            reads=self._reads,
            successor=self.fitness.successor,
            leaderless=self._leaderless,
            observers=self.observers,
            metrics=self._metrics,
        )

    def _make_membership(self, runtime: Runtime) -> None:
        """Create the parts that verify peers and manage membership."""
        replica = self._replica
        connections = self._connections
        settings = self.settings
        self.lineage = Lineage(replica, runtime.token)
        self._admission = Admission(replica, self.propose, settings.name, runtime.token)
        self._removal = Removal(replica, self.lineage, settings.name, self.observers.membership)
        self._levels = Levels(
            replica,
            connections,
            settings,
            self._proposals,
            propose=self.propose,
            transfer=self.transfer_leadership,
        )
        self._membership = Membership(
            replica,
            connections,
            admission=self._admission,
            lineage=self.lineage,
            propose=self.propose,
        )

    def _make_database(self, runtime: Runtime, snapshot_directory: Path) -> None:
        """Create the parts that write, check, replace and recover the database."""
        self._jobs = DatabaseJobs()
        self.corruption = CorruptionCheck(
            self._replica,
            self._connections,
            self._steps,
            self._jobs,
            pass_seconds=self.settings.digest_pass_seconds,
            database_failed=self._database_failed,
        )
        self.commits = GroupCommit(
            self._replica,
            self._status,
            self._steps,
            self._jobs,
            settings=self.settings,
            metrics=self._metrics,
            apply=self.corruption.write,
            written=self._written,
            observers=self.observers,
            database_failed=self._database_failed,
        )
        self.snapshots = Snapshots(
            self._replica,
            self._status,
            self._connections,
            mailbox=self.mailbox,
            commits=self.commits,
            metrics=self._metrics,
            directory=snapshot_directory,
            runtime=runtime,
            installed=self._installed,
            database_failed=self._database_failed,
        )
        self._recovery = Recovery(
            self._replica,
            self._status,
            self._steps,
            self._jobs,
            lineage=self.lineage,
            resign=self.roles.resign,
            release=self.snapshots.close,
            restart=self.restart,
        )

    def _make_driver(self) -> None:
        """Create the parts that react to peers, timers and API calls."""
        adoption = Adoption(
            self._replica,
            self._status,
            commits=self.commits,
            lineage=self.lineage,
            restart=self.restart,
            replace=self._recovery.replace,
        )
        self._peer_handler = PeerHandler(
            self._replica,
            self._status,
            self._steps,
            self._connections,
            settings=self.settings,
            mailbox=self.mailbox,
            admission=self._admission,
            adoption=adoption,
            lineage=self.lineage,
            membership=self._membership,
            removal=self._removal,
            corruption=self.corruption,
            snapshots=self.snapshots,
            samples=self.samples,
            calls=self.calls,
            clients=self.clients,
            fitness=self.fitness.exchange,
            database_failed=self._database_failed,
        )
        disks = DiskWatch(
            self._replica,
            self._status,
            self._steps,
            fitness=self.fitness,
            reads=self._reads,
            resign=self.roles.resign,
        )
        self.fitness.add(disks)
        self._driver = Driver(
            self._replica,
            disks,
            self._steps,
            mailbox=self.mailbox,
            proposals=self._proposals,
            reads=self._reads,
            roles=self.roles,
            commits=self.commits,
            membership=self._membership,
            removal=self._removal,
            admission=self._admission,
            levels=self._levels,
            corruption=self.corruption,
            snapshots=self.snapshots,
            peer_handler=self._peer_handler,
            metrics=self._metrics,
            purge_interval=self.settings.purge_interval,
        )
        self._report = Report(
            self._replica,
            self._status,
            membership=self._membership,
            removal=self._removal,
            corruption=self.corruption,
            snapshots=self.snapshots,
            levels=self._levels,
            observers=self.observers,
            name=self.settings.name,
            now=self._now,
        )

    # --- start and stop -----------------------------------------------------------

    @property
    def peer_events(self) -> PeerEvents:
        """The event handler for the ``Peers`` that are passed to ``start``."""
        return self._peer_handler

    async def start(self, peers: Peers | None) -> None:
        """Start the node. A solo server has no peers."""
        self._connections.peers = peers
        self._recovery.recall()
        if peers is not None:
            await peers.start()
        self.fitness.start()
        self._steps.schedule()

    def restart(self) -> None:
        """Rebuild the Raft core from the database, which must be idle.

        Pending reads fail, and all peers get a new handshake.
        """
        self._replica.restart()
        self._reads.fail()
        self.lineage.begin()
        self._peer_handler.begin_anew()

    async def hand_over(self) -> None:
        """Transfer leadership, so that a shutdown does not cost an election timeout."""
        await self.roles.hand_over()

    async def stop(self) -> None:
        """Transfer leadership if possible, then stop."""
        await self.fitness.stop()
        await self.roles.hand_over()
        self._status.stop()
        self._steps.stop()
        self._recovery.close()
        self.roles.give_up(OutcomeUnknown("this server stops"))
        await self.snapshots.close()
        if self._connections.peers is not None:
            await self._connections.peers.stop()
        await self._steps.ended()
        await self._jobs.close()

    @property
    def failed(self) -> asyncio.Future[None]:
        """A future that fails when the server hits an error that it cannot recover from."""
        return self._status.failed

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        """Start a background task; ``stop`` waits for it."""
        self._steps.spawn(work)

    # --- ReplicatedDatabase -------------------------------------------------------

    @property
    def store(self) -> Store:
        return self._replica.store

    @property
    def core(self) -> Raft:
        """The current Raft core, which ``restart`` replaces."""
        return self._replica.core

    @property
    def reader(self) -> Reader:
        return self._replica.store

    def configuration(self) -> Configuration:
        """Return the members, at the addresses where this server calls them."""
        return self.settings.relocated(self._replica.core.configuration)

    def table_version(self, table: str, *others: str) -> int:
        """Return a counter that grows whenever one of the tables changes, to validate caches."""
        versions = self._replica.store.table_versions
        total = versions[table]
        for other in others:
            total += versions[other]
        return total

    def status(self) -> RaftStatus:
        """Return this server's Raft role, term, log indexes and members."""
        status = self._report.of_raft()
        if self._status.trouble is None or self.settings.solo:
            return status
        # The Raft core has stopped, so only the peers' reports tell who leads now.
        leader = problem_list.leader_of(self.overview())
        leader_id = NO_SERVER if leader is None else ServerId(leader.id)
        return status._replace(role=Role.FOLLOWER, leader_id=leader_id, knows_term=False)

    def is_stalled(self) -> bool:
        """Return True if this server leads, but has completed no change for too long."""
        return self._status.is_stalled

    def leaderless_seconds(self) -> float:
        """Return for how long this server has known no leader; 0 if it knows one."""
        return self._leaderless.seconds(self._now())

    def serves(self) -> bool:
        """Return True if this server may answer calls from its tables."""
        return self._report.serves()

    def leads(self, *, is_confirmed: bool = False) -> bool:
        """Return True if this server is the leader and ready for calls.

        With ``is_confirmed``, also require that ``read_barrier`` would return without waiting.
        """
        core = self._replica.core
        if is_confirmed and not (core.applied >= core.commit and core.lease_read(self._now())):
            return False
        if is_confirmed and self._mirror and self._mirror.is_needed:
            return False
        is_leading = core.is_leading and core.serving
        return is_leading and self._status.trouble is None and not self._removal.is_removed

    @property
    def term(self) -> Term:
        return self._replica.core.term

    @property
    def reign(self) -> Reign:
        return self._replica.reign

    @property
    def leader_id(self) -> ServerId:
        """The same as ``status().leader_id``, but cheaper."""
        is_running = self._status.trouble is None
        return self._replica.core.leader_id if is_running else self.status().leader_id

    @property
    def is_removed(self) -> bool:
        """Whether this server has detected that it was removed from its zone."""
        return self._removal.is_removed

    @property
    def database(self) -> str:
        """The database's health: ``ok``, or a word such as ``full``. See ``ServerStatus``."""
        return self._status.database

    def has_current_tables(self) -> bool:
        """Return True if this server's tables can be read, and show the zone's problems.

        A full database is readable, but falls behind while another server leads.
        """
        if self.database == "full":
            return self.settings.solo or problem_list.leader_of(self.overview()) is None
        return self.database == "ok"

    def propose(
        self, change: Change, *, term: Term, configuration: Configuration | None = None
    ) -> asyncio.Future[None]:
        """Queue a change for the log, and return a future that is done once it is applied here.

        ``configuration`` is the new set of members, if that changes. For the future's errors, see
        ``oned.transactions.database.ReplicatedDatabase.propose``.

        Raises:
            NotLeader: this server does not lead in ``term``, or its database has failed.
            MembershipPending: too few voters of ``configuration`` are reachable.
            Busy: too many proposals are waiting, or the key for its credentials is missing.
        """
        core = self._replica.core
        if not core.is_leading or core.term != term:
            raise NotLeader("this server does not lead")
        if self._status.trouble is not None:
            raise NotLeader("the database of this server cannot be written")
        if configuration is not None and not core.keeps_quorum(self._now(), configuration):
            raise MembershipPending(
                "too few voters would be reachable after this change: restore the others first"
            )
        store = self._replica.store
        change = store.credentials.encrypted(change, store)
        data = encode(change, self.observers.stamp()) if change.statements else b""
        done = self._proposals.add(data, configuration, term)
        self._steps.schedule()
        return self._mirror.after(done) if self._mirror else done

    async def wait_until_mirrored(self) -> None:
        """Wait until the MySQL mirror, if there is a healthy one, has all changes applied here."""
        if self._mirror:
            await self._mirror.copied()

    async def read_barrier(self) -> None:
        """Wait until ``reader`` shows every change that was acknowledged before this call.

        Then wait for the MySQL mirror, if there is a healthy one.

        Raises:
            NotLeader: no leader confirmed the read, or the database has failed.
            Busy: too many reads are waiting, or this server is too far behind.
        """
        await self._confirm_read()
        await self.wait_until_mirrored()

    async def _confirm_read(self) -> None:
        """Wait until a read of the local tables is linearizable.

        A leader uses its lease or a round of heartbeats. A follower asks the leader for the read
        index, and waits until that is applied.

        Raises:
            NotLeader: no leader confirmed the read, or the database has failed.
            Busy: too many reads are waiting, or this server is too far behind.
        """
        now = self._now()
        core = self._replica.core
        if core.lease_read(now):
            if core.leadership is not None and core.applied < core.commit:
                # A follower may already have served entries that are not yet applied here.
                done = self._reads.add(0, core.commit)
                self._steps.schedule()
                await done
            return
        if self._status.trouble is not None:
            raise NotLeader("the database of this server does not work")
        if core.leadership is None and not core.hears_leader(now):
            raise NotLeader("no leader is heard")
        self._steps.schedule()
        try:
            if core.leadership is None:
                await self._reads.add_index_read(core.read_index(now))
            else:
                async with asyncio.timeout(READ_SECONDS):
                    await self._reads.add(*core.read_round(now))
        except NotLeading as error:
            raise NotLeader("no leader confirms what is true now") from error
        except TimeoutError:
            if self._replica.core.hears_leader(self._now()):
                raise Busy("this server is too far behind its leader") from None
            raise NotLeader("this server cannot show in time what is true now") from None

    async def transfer_leadership(self, to: ServerId | None = None) -> bool:
        """Transfer leadership to ``to`` or the best follower; return True once stepped down.

        Return False on a timeout, or if no transfer is possible.
        """
        return await self.roles.transfer(to)

    def hands_over(self) -> bool:
        """Return True if this server is transferring leadership, or last lost it that way."""
        return self.roles.hands_over()

    def backup(self) -> AbstractAsyncContextManager[tuple[Path, Export]]:
        """Return a context manager that yields a temporary backup file's path and metadata.

        Entering it raises ``StorageError`` if this server has no zone, or cannot export it.
        """
        return self.snapshots.backup()

    def successor(self) -> ServerId | None:
        """Return the best server to take over leadership; None if none can, or on a non-leader."""
        return self.fitness.successor()

    def overview(self) -> Overview:
        """Return this server's view of each member's fitness to lead."""
        return self.fitness.overview()

    def accept_clock(self) -> bool:
        """Make this server's clock the zone's time, and tell the peers.

        Return False if a majority of the servers contradicts that clock.
        """
        is_accepted = self.fitness.clock.accept()
        self.fitness.exchange.broadcast()  # so that it outlasts this leader
        return is_accepted

    def lagging(self, level: int) -> tuple[str, ...]:
        """Return the names of the members that do not support the zone level ``level``, or are
        not connected.
        """
        return self._levels.lagging(level)

    def conversion_obstacle(self) -> str:
        """Say which servers keep a closed zone from reaching the floor's level; "" if none."""
        return self._levels.obstacle()

    def level_change(self) -> asyncio.Future[None] | None:
        """Return the task that is raising the zone's level, or None. Writes must wait for it."""
        return self._levels.change

    def follower(self, server_id: ServerId) -> Follower | None:
        """Return a follower's lag in log entries, and the seconds since its last reply.

        Return None if the follower is unknown, or this server does not lead.
        """
        return self._report.of_follower(server_id)

    def troubles(self) -> list[str]:
        """Describe problems of this server or its peers, as phrases to follow the server's name."""
        return list(self._report.of_troubles())

    def conflicts(self) -> list[str]:
        """Return ``troubles`` without the state of this server's database."""
        return list(self._report.of_conflicts())

    async def reset_server(self, server_id: ServerId) -> None:
        """Request that a follower be sent a new snapshot, regardless of its log.

        Do not wait for the transfer.
        """
        self._replica.core.force_snapshot(server_id)
        self._steps.schedule()

    def report(self) -> dict[str, Any]:
        """Return ``/status``: see docs/reference/admin-api.md."""
        overview = self.overview()
        return self._report.of_all() | {
            "fitness": msgspec.to_builtins(overview),
            "problems": msgspec.to_builtins(problem_list.standing(overview)),
            "time": int(self.sources.wall()),
        }

    # --- callbacks of the parts ---------------------------------------------------

    def _step(self, now: float) -> None:
        """Run one step of the driver: feed the Raft core its input, and carry out its output."""
        self._driver.step(now)

    def _written(self, write: Write, applied: Applied, seconds: float) -> None:
        """Report a completed database write to the driver, and its row changes to the observers."""
        self._driver.written(write, applied, seconds)
        if applied.rows:
            self.observers.changed(applied.rows)

    def _installed(self) -> None:
        """After a snapshot is installed, reload the zone's history ID, repeat all handshakes and
        notify observers.
        """
        self.lineage.read_history()
        self._peer_handler.meet_again()
        self.observers.installed()

    def _database_failed(self, error: StorageError) -> None:
        """Step down after a storage error, start the database's recovery, and tell the peers."""
        is_new = self._status.state is State.RUNNING
        self._recovery.begin(error)
        if is_new:
            self.fitness.assess_now()
