"""Drives ``raft``: feeds it time, messages and proposals, and carries out its output.

A step is one iteration of this work, and a *write* is one database transaction that the core asks
for.
"""

from oned.node.admission import Admission
from oned.node.corruption import CorruptionCheck
from oned.node.disk_watch import DiskWatch
from oned.node.group_commit import GroupCommit
from oned.node.levels import Levels
from oned.node.mailbox import Mailbox
from oned.node.membership import Membership
from oned.node.metrics import Metrics
from oned.node.peer_handler import PeerHandler
from oned.node.pending_proposals import PendingProposals
from oned.node.pending_reads import PendingReads
from oned.node.removal import Removal
from oned.node.replica import Replica
from oned.node.role_changes import RoleChanges
from oned.node.snapshots import Snapshots
from oned.node.steps import Steps
from oned.raft.timing import NEVER
from oned.raft.types import Disk, Index
from oned.raft.writes import Write
from oned.storage.applying import Applied

RECONCILE_SECONDS = 0.02
RECONCILE_STEPS = 16
"""While entries are in flight, ``_reconcile`` runs only after this many seconds or steps."""


class Driver:
    """Runs the parts of a node in order, in each step and after each write."""

    def __init__(
        self,
        replica: Replica,
        disks: DiskWatch,
        steps: Steps,
        *,
        mailbox: Mailbox,
        proposals: PendingProposals,
        reads: PendingReads,
        roles: RoleChanges,
        commits: GroupCommit,
        membership: Membership,
        removal: Removal,
        admission: Admission,
        levels: Levels,
        corruption: CorruptionCheck,
        snapshots: Snapshots,
        peer_handler: PeerHandler,
        metrics: Metrics,
        purge_interval: float,
    ) -> None:
        self._replica = replica
        self._disks = disks
        self._steps = steps
        self._mailbox = mailbox
        self._proposals = proposals
        self._reads = reads
        self._roles = roles
        self._commits = commits
        self._membership = membership
        self._removal = removal
        self._admission = admission
        self._levels = levels
        self._corruption = corruption
        self._snapshots = snapshots
        self._peer_handler = peer_handler
        self._metrics = metrics
        self._purge_interval = purge_interval
        self._next_purge = steps.now() + purge_interval
        self._next_reconcile = steps.now()
        self._steps_left = 0

    def step(self, now: float) -> None:
        """Process input, advance the core, send its messages, and start the next write."""
        core = self._replica.core
        self._disks.step(now)
        self._mailbox.deliver(now)
        if is_slow := core.disk is not Disk.QUICK:
            self._disks.compare(now)
        if is_gathering := self._proposals.is_gathering(now):
            self._steps.schedule()  # no timer: the batch is written as soon as no more calls arrive
        elif not (self._commits.is_writing or self._commits.is_purge_behind or is_slow):
            # Group commit: proposals that queued during a write go to followers in one frame and
            # one transaction. That adds at most one sync of latency, and only under load.
            self._proposals.append_to(core)
        # The next batch carries the commit index, so while it gathers, tick only for a heartbeat.
        leadership = core.leadership
        if now >= (leadership.next_heartbeat if leadership and is_gathering else core.deadline()):
            core.tick(now)
        # Another step follows each one in which an entry is in flight.
        is_in_flight = core.applied < core.log.last_index or (
            leadership is not None and leadership.tell_commit_at != NEVER
        )
        self._steps_left -= 1
        if not is_in_flight or self._steps_left <= 0 or now >= self._next_reconcile:
            self._reconcile(now)
        self._roles.note()
        if messages := core.take_messages():
            self._mailbox.send(messages)
            # Send before writing locally, so that all servers write in parallel.
            self._steps.soon(self._write)
        else:
            self._write(now)

    def _reconcile(self, now: float) -> None:
        """Run periodic housekeeping: check whether this server was removed, and update its peer
        connections.

        A leader also starts whichever of these is due: a membership change, the creation of the
        members' shared secret, an upgrade of the stored formats, a corruption check, and snapshot
        transfers. All of them start from the current state, so a step may skip them.
        """
        core = self._replica.core
        self._next_reconcile = now + RECONCILE_SECONDS
        self._steps_left = RECONCILE_STEPS
        if core.leadership is not None:
            if core.serving:
                self._membership.reconcile(now)
                self._admission.reconcile()
                self._levels.reconcile()
                self._corruption.reconcile(now)
            # Also before it serves: committing its no-op may need the server that lacks a snapshot.
            self._snapshots.reconcile()
        elif core.is_leading:  # a solo server
            self._levels.reconcile()
        self._removal.reconcile()
        self._peer_handler.reach_members()
        self._peer_handler.tell_news(now)

    def _write(self, now: float) -> None:
        """Finish a step: start the next write, send messages, and release the ready reads.

        Also start a log purge if one is due, and set the timer for the next step.
        """
        core = self._replica.core
        self._commits.begin()
        if messages := core.take_messages():
            self._mailbox.send(messages)
        self._reads.release(core.leadership, core.applied)
        self._reads.release_index_reads(core.reads)
        if now >= self._next_purge:
            self._next_purge = now + self._purge_interval
            self._steps.spawn(self._commits.purge())
        self._steps.schedule_at(min(core.deadline(), self._disks.deadline(now)), now)

    def written(self, write: Write, applied: Applied, seconds: float) -> None:
        """Report a completed write to the core, the metrics and the waiting proposals.

        Also send the messages that had to wait for it, and schedule a step if work remains.
        """
        core = self._replica.core
        before = core.applied
        core.written(self._steps.now(), write)
        if write.messages:
            self._mailbox.send(write.messages)
        if write.entries:
            self._metrics.batch(len(write.entries), seconds)
        if write.apply_to > before:
            self._proposals.applied(
                Index(before + 1),
                write.apply_to,
                applied.rejected,
                self._metrics.commit,
                core.log.term_at,
            )
        if write.messages or core.change_pending or core.commit > core.applied:
            self._steps.schedule()
