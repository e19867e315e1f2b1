"""The safety invariants, which are checked after every event of a server.

Each rule has a name, by which violations and mutants are reported. The first violation ends a run.
"""

import sqlite3
import traceback
import zlib
from dataclasses import dataclass
from pathlib import Path

from oned.node.transport import codec
from oned.raft.machine import Raft
from oned.raft.messages import AppendReply, AppendRequest, VoteReply, VoteRequest
from oned.raft.timing import NEVER
from oned.raft.types import Entry, Index, Member, Role, ServerId
from oned.raft.writes import Write
from proof.sim.disk import Image
from proof.sim.ledger import Ledger, digest
from proof.sim.machine import Machine, Surroundings
from proof.sim.network import GREETING_KINDS

INSTANT = 1e-6
"""Times that differ by less are equal: clocks are converted to and fro."""


@dataclass(frozen=True, slots=True)
class Violation:
    """A rule that did not hold, and what was seen."""

    rule: str
    text: str
    at: float

    def __str__(self) -> str:
        return f"{self.rule} at {self.at:.4f} s: {self.text}"


class Broken(Exception):
    """Raised at the first violation; ends the run."""

    def __init__(self, violation: Violation) -> None:
        super().__init__(str(violation))
        self.violation = violation


_Seen = tuple[Role, int, int, int, int]


class Rules:
    """Checks the invariants of one world."""

    def __init__(self, world: Surroundings, ledger: Ledger) -> None:
        self._world = world
        self.ledger = ledger
        self.violation: Violation | None = None
        self._seen: dict[str, tuple[Raft, _Seen]] = {}
        self._counted: dict[tuple[int, ServerId], Index] = {}
        self._were_altered = False
        self._checked: dict[str, tuple[sqlite3.Connection | None, int | None]] = {}

    def broken(self, rule: str, text: str) -> None:
        """A rule does not hold.

        Raises:
            Broken: always; where a server's own code catches it, the world looks at ``violation``.
        """
        if self.violation is None:
            self.violation = Violation(rule, text, self._world.agenda.now)
        raise Broken(self.violation)

    # --- what a server's process does --------------------------------------------------

    def process_failed(self, name: str, error: BaseException) -> None:
        """An exception that nobody caught: no server may have one."""
        if not isinstance(error, Broken):
            rule = "assertion" if isinstance(error, AssertionError) else "unhandled"
            self.broken(rule, f"{name}: {error!r} {_places(error)}")

    def server_failed(self, machine: Machine, error: BaseException) -> None:
        """Report a server that gives up. Disk trouble is no valid reason for that."""
        if isinstance(error, Broken):
            raise error
        rule = "assertion" if isinstance(error, AssertionError) else "server fails"
        self.broken(rule, f"{machine.name}: {error!r} {_places(error)}")

    def crashed(self, machine: Machine) -> None:
        self._seen.pop(machine.name, None)
        self._checked.pop(machine.name, None)

    def observe(self, machine: Machine) -> None:
        """Look at a server, if anything about its core has changed."""
        if machine.node is None:
            return
        core = machine.node.core
        if machine.disk.foreign:
            if core.role is Role.LEADER:
                self.broken("who leads has the zone's data", machine.name)
            return
        if machine.node.corruption.disagreement and not self._altered():
            self.broken("healthy databases agree", machine.node.corruption.disagreement)
        if core.leadership is not None:
            self._counts(core)
            if core.term < self.ledger.newest_term:
                self._has_no_lease(machine, core)
        seen = (core.role, core.term, core.commit, core.applied, core.log.last_index)
        before = self._seen.get(machine.name)
        if before is not None and before[0] is core and before[1] == seen:
            return
        self._seen[machine.name] = (core, seen)
        if core.role is Role.LEADER:
            self._leads(machine, core)
        led = before is not None and before[0] is core and before[1][:2] == (Role.LEADER, core.term)
        if core.role is Role.LEADER or led:  # one that commits its own removal leads no more
            self._commits(machine, core)
            self.ledger.acknowledge(self._world.agenda.now, core.applied)
        if core.commit > self.ledger.last_committed:
            self.broken(
                "commit is proven",
                f"{machine.name} commits {core.commit}, no leader more than"
                f" {self.ledger.last_committed}",
            )
        if core.initialised and core.server_id in core.voters and core.deadline() == NEVER:
            self.broken("a voter has a deadline", f"{machine.name} would never stand for election")
        if core.applied > core.commit:
            self.broken("applied is committed", f"{machine.name}: {core.applied} > {core.commit}")
        self._is_as_fresh_as_it_says(machine, core)

    def _altered(self) -> bool:
        """Whether a disk has ever held anything but the zone's rows."""
        disks = [machine.disk for machine in self._world.machines.values()]
        self._were_altered |= any(disk.altered or disk.foreign for disk in disks)
        return self._were_altered

    def _is_as_fresh_as_it_says(self, machine: Machine, core: Raft) -> None:
        """What was acknowledged before the bound on staleness must be in the server's tables."""
        now = self._world.agenda.now
        seconds = core.staleness(machine.clock.monotonic(now))
        if seconds is None:
            return
        shown = self.ledger.acknowledged_at(now - seconds / machine.clock.rate - INSTANT)
        if core.applied < shown:
            self.broken(
                "staleness is bounded",
                f"{machine.name} says {seconds:.4f} s and has applied {core.applied}, {shown} was"
                " acknowledged before",
            )

    def _leads(self, machine: Machine, core: Raft) -> None:
        first = self.ledger.leaders.get(core.term)
        if first == machine.name:
            return
        if first is not None:
            self.broken("one leader a term", f"term {core.term}: {first} and {machine.name}")
        self.ledger.leaders[core.term] = machine.name
        self.ledger.newest_term = max(self.ledger.newest_term, core.term)
        for other in self._world.machines.values():
            if other.node is not None and other.node.core.term < core.term:
                self._has_no_lease(other, other.node.core)
        member = core.configuration.get(core.server_id)
        if member is None or not member.voter:
            self.broken("only a voter is elected", f"{machine.name} leads term {core.term}")
        voters = [m for m in core.configuration.members if m.voter]
        votes = self.ledger.votes
        others = sum(
            votes.get((m.disk, core.term)) == core.server_id for m in voters if m is not member
        )
        if 2 * (others + 1) <= len(voters):
            self.broken(
                "a majority elects", f"{machine.name} leads term {core.term} by {others + 1} votes"
            )
        self._world.note(f"{machine.name} leads term {core.term}")
        for index, (term, _) in self.ledger.committed.items():
            if term < core.term and index > core.log.base_index:
                if core.log.term_at(Index(index)) != term:
                    self.broken(
                        "leader completeness",
                        f"{machine.name} leads term {core.term} without entry {index} of {term}",
                    )

    def _has_no_lease(self, machine: Machine, core: Raft) -> None:
        """Check that a leader with an elected successor serves no lease read."""
        if core.lease_read(machine.clock.monotonic(self._world.agenda.now) + INSTANT):
            self.broken(
                "nobody is elected while a lease lasts",
                f"{machine.name} holds one in term {core.term}, and there is a leader of"
                f" {self.ledger.newest_term}",
            )

    def _counts(self, core: Raft) -> None:
        """Check the newest leader's match indexes against its voters' disks and its own log."""
        assert core.leadership is not None
        for peer, progress in core.leadership.progress.items():
            if progress.match <= self._counted.get((core.term, peer), 0):
                continue
            self._counted[core.term, peer] = progress.match
            if progress.match > core.log.last_index:
                self.broken(
                    "what counts is durable and equal",
                    f"the leader of {core.term} counts on {progress.match} at {peer}, and has"
                    f" {core.log.last_index} itself",
                )
            member, term = core.configuration.get(peer), core.log.term_at(progress.match)
            if member is None or not member.voter or term is None:
                continue
            image = self._world.machines[member.name].disk.durable
            newest = core.term == max(self.ledger.leaders, default=core.term)
            if newest and image.disk == member.disk and not image.holds(progress.match, term):
                self.broken(
                    "what counts is durable and equal",
                    f"the leader of {core.term} counts on {member.name} for"
                    f" {progress.match}/{term}, which ends at {image.last}",
                )

    def _commits(self, machine: Machine, core: Raft) -> None:
        """A leader's commit index: what is new must be durable on a quorum of its voters."""
        ledger = self.ledger
        if core.commit <= ledger.last_committed:
            return
        first = Index(ledger.last_committed + 1)
        entries: list[Entry] = []
        while first + len(entries) <= core.commit:
            found = core.log.slice(
                Index(first + len(entries)), core.commit - first - len(entries) + 1, 1 << 62
            )
            if not found:
                self.broken("commit is proven", f"{machine.name} commits {core.commit} unseen")
                return
            entries.extend(found)
        last = entries[-1]
        members = [m for m in core.configuration.members if m.voter]
        holding = {m.server_id for m in members if self._counts_for(machine, m, last)}
        # Counted here, and not by the source that is judged.
        if 2 * len(holding) <= len(members):
            self.broken(
                "committed is durable on a quorum",
                f"{machine.name} commits {last.index} of term {last.term}, durable on"
                f" {sorted(holding)} of {[m.server_id for m in members]}",
            )
        if last.term != core.term:
            self.broken(
                "commits its own term", f"{machine.name} in {core.term}: {last.index}/{last.term}"
            )
        for entry in entries:
            ledger.commit(entry)
            named = [m.name for m in entry.configuration.members] if entry.configuration else []
            if len(named) > len(set(named)):
                self.broken("a server is a member once", f"{named} at {entry.index}")
        for other in self._world.machines.values():
            # A leader of a later term had to have it, if it was elected before this commit.
            if other.node is not None and other.node.core.role is Role.LEADER:
                if other.node.core.term > core.term and (
                    last.index > other.node.core.log.base_index
                    and other.node.core.log.term_at(last.index) != last.term
                ):
                    self.broken("leader completeness", f"{other.name} lacks {last.index}")

    def _counts_for(self, leader: Machine, member: Member, entry: Entry) -> bool:
        """Whether a voter's disk may count for an entry.

        A disk that was lost or rolled back after it acknowledged the entry still counts until its
        restarted server has greeted the leader: until then, the leader cannot know.
        """
        voter = self._world.machines[member.name]

        def holds(image: Image) -> bool:
            return image.disk == member.disk and image.holds(entry.index, entry.term)

        if holds(voter.disk.durable):
            return True
        if not any(holds(image) for image in voter.disk.lost):
            return False
        assert leader.peers is not None
        link = leader.peers.link(member.name)
        hello = None if link is None else link.hello
        if hello is None or hello.disk != member.disk:
            return hello is None
        assert hello.holds is not None
        return voter.node is None or hello.holds.run != voter.node.lineage.run

    def nobody_is_refused_for_nothing(self) -> None:
        """Check that a server rejects data, its own or another's, only with a reason."""
        for machine, node in self._world.nodes():
            if machine.disk.foreign or machine.disk.forgetful:
                continue  # to such a server everybody else looks wrong
            if node.database == "foreign":
                self.broken("nobody is refused for nothing", f"{machine.name} refuses its own data")
            if node.database != "ok":
                continue  # it takes no part, and judges new greetings when its database works
            for link in machine.peers.greeted() if machine.peers else ():
                disk = self._world.machines[link.name].disk
                is_there = link.hello is not None and link.hello.disk == disk.durable.disk
                if link.refused and is_there and not (disk.foreign or disk.forgetful):
                    self.broken(
                        "nobody is refused for nothing",
                        f"{machine.name} refuses {link.name}: {link.refused}",
                    )

    # --- the database ------------------------------------------------------------------

    def before_write(self, machine: Machine, write: Write) -> None:
        """The driver is about to make this write."""
        self.observe(machine)
        if machine.disk.foreign:
            return
        ledger = self.ledger
        assert machine.node is not None
        state = machine.node.store.state
        if write.truncate_from is not None and write.truncate_from <= state.applied:
            self.broken(
                "no truncation of what is applied",
                f"{machine.name} cuts from {write.truncate_from}, applied {state.applied}",
            )
        if write.truncate_from is not None:
            first = write.truncate_from
            known = ledger.committed.get(first)
            if known is not None and machine.disk.newest.term_at(first) == known[0]:
                self.broken(
                    "no truncation of what is committed", f"{machine.name} cuts from {first}"
                )
        latest = machine.node.settings.latest_level
        if any(each.configuration and each.configuration.level > latest for each in write.entries):
            self.broken("a server is sent what it knows", f"{machine.name} is of a former release")
        previous: int | None = None
        for entry in write.entries:
            if previous is None:
                at = entry.index - 1
                image = machine.disk.newest
                previous = image.term_at(at)
            stored = ledger.entries.get((entry.index, entry.term))
            content = zlib.crc32(entry.data)
            if stored is None:
                ledger.entries[entry.index, entry.term] = (content, previous or -1)
            elif stored[0] != content or (previous is not None and stored[1] not in (-1, previous)):
                self.broken(
                    "log matching", f"{machine.name}: two entries at {entry.index}/{entry.term}"
                )
            previous = entry.term

    def after_write(self, machine: Machine) -> None:
        """The write was made: what it applied must be what is committed."""
        assert machine.node is not None
        connection = machine.disk.connection
        assert connection is not None
        state = machine.node.store.state
        applied = state.applied
        if not state.initialised or machine.disk.foreign or machine.disk.altered:
            return
        known_connection, before = self._checked.get(machine.name, (None, None))
        if known_connection is not connection:
            before = None
        if before is not None and applied <= before:
            return
        self._checked[machine.name] = (connection, applied)
        if applied > self.ledger.last_committed:
            self.broken("applied is committed", f"{machine.name} applied {applied}")
        for index, term, data in connection.query(
            "SELECT log_index, term, sqlcmd FROM logdb WHERE log_index>? AND log_index<=?",
            before or 0,
            applied,
        ):
            known = self.ledger.committed.get(index)
            if known is not None and known != (term, zlib.crc32(data.encode())):
                self.broken("state machine safety", f"{machine.name} applied {index}/{term}")
        self.compare(machine, applied, since=before)

    def image_made(self, machine: Machine, before: Image, image: Image) -> None:
        """Check that a commit on a machine's disk removes no committed entry."""
        if before.disk != image.disk:
            return
        committed = self.ledger.committed
        for index in range(image.last + 1, before.last + 1):
            if index in committed and before.term_at(index) == committed[index][0]:
                self.broken("what is committed stays", f"{machine.name} has lost {index}")
        if image.base != before.base and image.terms and image.base in committed:
            stored = self.ledger.entries.get((image.base + 1, image.terms[0]))
            if stored is not None and stored[1] not in (-1, committed[image.base][0]):
                self.broken("log matching", f"{machine.name}: behind {image.base}")

    def compare(self, machine: Machine, applied: int, since: int | None = None) -> None:
        """The server's tables must be the reference's at the same index.

        ``since`` is an index up to which they were compared before.
        """
        connection = machine.disk.connection
        assert connection is not None
        for table, expected in self.ledger.reference.at(applied, since).items():
            if digest(connection, table) != expected:
                self.broken("equal tables at equal index", f"{machine.name}: {table} at {applied}")

    # --- what is said --------------------------------------------------------------------

    def frame_sent(self, name: str, data: bytes) -> None:
        """Check that what an outgoing frame claims is durable on its sender."""
        if data[0] in GREETING_KINDS or name not in self._world.machines:
            return
        machine = self._world.machines[name]
        image = machine.disk.durable
        message = codec.decode(data)
        if getattr(message, "term", 0) > image.term and not getattr(message, "pre", False):
            self.broken(
                "what is said is of a durable term",
                f"{name} says {message}, durable is term {image.term}",
            )
        match message:
            case VoteReply(granted=True, pre=False) as reply:
                self._vote(machine, reply.term, reply.to)
            case VoteRequest(pre=False) as request:
                self._vote(machine, request.term, request.sender)
            case AppendReply(success=True) as reply if reply.index > image.last:
                self.broken(
                    "said is durable",
                    f"{name} acknowledges {reply.index}, durable {image.last}",
                )
            case AppendRequest() as append if append.promised > image.last:
                self.broken(
                    "said is durable", f"{name} promises {append.promised}, durable {image.last}"
                )

    def _vote(self, machine: Machine, term: int, candidate: ServerId) -> None:
        image = machine.disk.durable
        if image.term < term or (image.term == term and image.voted_for != candidate):
            self.broken(
                "a vote is durable before it is said",
                f"{machine.name} votes for {candidate} in {term}, durable"
                f" {image.voted_for} in {image.term}",
            )
        first = self.ledger.votes.setdefault((image.disk, term), candidate)
        if first != candidate:
            self.broken("one vote a term", f"{machine.name} in {term}: {first} and {candidate}")


def _places(error: BaseException) -> str:
    """Where an exception came from."""
    frames = traceback.extract_tb(error.__traceback__)[-4:]
    return "in " + ", ".join(f"{Path(frame.filename).name}:{frame.lineno}" for frame in frames)
