"""Detects a slow or stuck disk, and acts on the rules of ``oned.fitness.stalls``.

A *disk wait* is a sync or other disk work in progress that blocks this server's writes. The core is
the Raft state machine, which extends its timeouts while disks are slow.
"""

from collections.abc import Callable, Iterator, Mapping

from oned.fitness import problems, stalls
from oned.fitness.impairments import DISK_SPEED, Finding
from oned.fitness.pace import SYNC_SECONDS, DiskProbe
from oned.fitness.probe import Probe
from oned.fitness.stalls import Verdict, Voter
from oned.node.fitness.watch import FitnessWatch
from oned.node.pending_reads import PendingReads
from oned.node.replica import Replica
from oned.node.server_status import ServerStatus
from oned.node.steps import Steps
from oned.raft.leader_state import Leadership
from oned.raft.progress import Flow
from oned.raft.timing import NEVER
from oned.raft.types import Disk, ServerId


class DiskWatch(Probe[float]):
    """Tells the Raft core how slow the disks are, and deposes a leader whose disk alone is stuck.

    As a probe, it reads the sync times that the peers' ``DiskProbe`` shares, and reports a stall.

    Args:
        resign: steps down, and asks the given server to campaign.
    """

    name = DiskProbe.name
    shares = float

    def __init__(
        self,
        replica: Replica,
        status: ServerStatus,
        steps: Steps,
        *,
        fitness: FitnessWatch,
        reads: PendingReads,
        resign: Callable[[ServerId], None],
    ) -> None:
        self._replica = replica
        self._status = status
        self._steps = steps
        self._fitness = fitness
        self._reads = reads
        self._resign = resign
        self._comparison = stalls.DiskComparison()
        self._peers_seconds: list[float] = []
        self._applied = replica.core.applied
        self._progressed_at = steps.now()

    def step(self, now: float) -> None:
        """Set the core's disk state (quick, slow or stuck) and its expected sync time.

        A wait that exceeds its limit is marked as stuck, which fails all pending reads. Call this
        before the core gets its input.
        """
        core = self._replica.core
        wait = self._status.wait
        if wait is None or now - wait.began < SYNC_SECONDS:
            core.disk = Disk.QUICK
            if core.sync_seconds or self._status.last_sync_seconds >= SYNC_SECONDS:
                self._set_expectation(now, waited=0.0)
            return
        self._set_expectation(now, waited=now - wait.began)
        is_outpaced = not core.is_leading and self._fitness.has(DISK_SPEED.name)
        limit = stalls.MAX_WAIT_SECONDS if is_outpaced else stalls.STALL_SECONDS
        if now - wait.began >= wait.syncs * limit and not wait.is_stuck:
            wait.is_stuck = True
            self._reads.fail()
        core.disk = Disk.STUCK if wait.is_stuck else Disk.SLOW

    def compare(self, now: float) -> None:
        """Make a leader that waits for its disk step down if its followers sync much faster.

        To time their disks, it first appends an empty entry. This does nothing on other servers, or
        during a leadership transfer.
        """
        core = self._replica.core
        wait = self._status.wait
        if wait is None or core.leadership is None or core.leadership.transfer is not None:
            return
        successors = self._successors(now, core.leadership)
        verdict = self._comparison.judge(
            now, began=wait.began, syncs=wait.syncs, has_successor=bool(successors)
        )
        if verdict is Verdict.TEST:
            core.propose([(b"", None)])
        elif verdict is Verdict.STEP_DOWN:
            wait.is_stuck = True
            fittest = self._fitness.successor()
            self._resign(
                fittest if fittest is not None and fittest in successors else successors[0]
            )

    def deadline(self, now: float) -> float:
        """Return when the current wait must be checked for being stuck.

        That is its start, plus ``MAX_WAIT_SECONDS`` for each sync that it includes. Return
        ``NEVER`` if there is no wait, or that time has passed.
        """
        wait = self._status.wait
        due = NEVER if wait is None else wait.began + wait.syncs * stalls.MAX_WAIT_SECONDS
        return due if due > now else NEVER

    def judge(self, peers: Mapping[str, float]) -> Iterator[Finding]:
        """Yield ``WRITES_STALLED`` if this server leads and its log has stopped being applied.

        A stall also fails all pending reads. Each call records ``peers``, the sync seconds by
        server name, and updates the core's expected sync time and the status's ``stalled_seconds``.
        """
        core = self._replica.core
        now = self._steps.now()
        voters = [member.name for member in core.configuration.members if member.voter]
        self._peers_seconds = [peers[name] for name in voters if name in peers]
        expected = core.sync_seconds
        self._set_expectation(now, waited=0.0)
        if core.sync_seconds != expected or self._status.wait is not None:
            self._steps.schedule()
        is_idle = core.applied == core.log.last_index and core.disk is Disk.QUICK
        if core.applied != self._applied or is_idle or not core.is_leading:
            self._applied = core.applied
            self._progressed_at = now
        self._status.stalled_seconds = now - self._progressed_at if core.is_leading else 0.0
        if self._status.stalled_seconds >= stalls.STALL_SECONDS:
            self._reads.fail()
            is_synced = core.disk is Disk.QUICK
            awaited = "its followers" if is_synced else "its disk, and no majority syncs faster"
            yield problems.WRITES_STALLED.found(
                f"The zone completes no changes: the leader waits for {awaited}"
            )

    def _set_expectation(self, now: float, *, waited: float) -> None:
        """Set ``core.sync_seconds`` to the sync time of a majority that includes this server.

        The value is 0 if syncs are quick, and has an upper limit. This server's own time is
        ``waited``, the seconds of its current wait, or the duration of its last sync if that was
        recent and longer.
        """
        core = self._replica.core
        status = self._status
        if now - status.last_sync_at < stalls.MEMORY_SECONDS:
            waited = max(waited, status.last_sync_seconds)
        core.sync_seconds = stalls.expected_seconds(
            waited, self._peers_seconds, voters=len(core.voters)
        )

    def _successors(self, now: float, leadership: Leadership) -> list[ServerId]:
        """Return the voters that have synced all entries, and are electable without this leader."""
        core = self._replica.core
        reports = self._fitness.exchange.fresh()
        ids = {}
        others = []
        for member in core.configuration.members:
            if member.voter and (progress := leadership.progress.get(member.server_id)):
                silence = now - progress.last_contact(otherwise=leadership.started)
                is_heard = silence <= core.options.election_timeout
                ids[member.name] = member.server_id
                others.append(
                    Voter(
                        member.name,
                        has_log=progress.match == core.log.last_index,
                        gets_entries=is_heard and progress.flow is not Flow.SNAPSHOT,
                        hears=reports[member.name].hears if member.name in reports else (),
                    )
                )
        return [ids[name] for name in stalls.successors(others)]
