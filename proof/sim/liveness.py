"""Liveness scenarios: what a healed zone must achieve, each within a time limit.

Limits are in election timeouts and heartbeats, on the slowest machine's clock.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING

from oned.node.corruption import ANSWER_SECONDS
from oned.node.transport import codec
from oned.raft.messages import AppendReply
from oned.storage import tables
from proof.sim.faults import DRIFT
from proof.sim.machine import (
    DIGEST_PASS_SECONDS,
    ELECTION_TIMEOUT,
    HEARTBEAT,
    LOG_RETENTION,
    PURGE_SECONDS,
    Machine,
)

if TYPE_CHECKING:
    from proof.sim.trial import Trial

TIMEOUT = ELECTION_TIMEOUT / (1 - DRIFT)
ELECTED = 6 * TIMEOUT
"""An election among healthy servers: the timeout, its random part, and sometimes a second round."""

SUCCEEDED = 0.9
"""The same after the leader's process has exited, which its peers notice: the rest of its lease."""

STEPPED_DOWN = TIMEOUT + 2 * HEARTBEAT
HANDED_OVER = 0.4
DIGEST_PASS = max(DIGEST_PASS_SECONDS, len(tables.REPLICATED) * HEARTBEAT / (1 - DRIFT))
"""The corruption check sets no timer of its own, so a quiet zone compares one table a heartbeat."""

ALTERED = 2 * DIGEST_PASS + 2 * TIMEOUT
"""A pass over all tables that is about to reach the row when the leader changes, and the next."""

REFUSALS_MAX = 12
"""Refused appends while one leader repairs one log: one a term, not one an entry."""


_APPEND_REPLY = codec.encode(AppendReply(0, 0, 0, False, 0, 0))[:1]  # type: ignore[arg-type]
_DIGEST_REPLY = codec.encode(codec.DigestReply(0, ""))[:1]


def _followers(trial: Trial) -> list[Machine]:
    leader = trial.leader()
    return [m for _, m in sorted(trial.world.machines.items()) if m is not leader]


def _nothing_changes(trial: Trial, rule: str, term: int, leader: Machine) -> None:
    now = trial.leader()
    assert now.node is not None
    if now is not leader or now.node.core.term != term:
        trial.world.rules.broken(
            rule, f"{leader.name} led term {term}, now {now.name} leads {now.node.core.term}"
        )


def _term(leader: Machine) -> int:
    assert leader.node is not None
    return leader.node.core.term


def calm(trial: Trial) -> None:
    """Without faults, the leader stays and every call is answered."""
    leader = trial.leader()
    term = _term(leader)
    for _ in range(10):
        trial.world.run(0.5)
        trial.write()
    _nothing_changes(trial, "a healthy zone keeps its leader", term, leader)


def leader_killed(trial: Trial) -> None:
    """A successor is elected as soon as the lease has expired, before any election timeout."""
    leader = trial.leader()
    assert leader.node is not None
    knows_of_leases = leader.node.core.options.lease < ELECTION_TIMEOUT
    # A snapshot names no lease: its receiver promises a whole timeout, until the next heartbeat.
    cores = [machine.node.core for machine in _followers(trial) if machine.node]
    trial.world.run(2 * HEARTBEAT, lambda: all(core.promised_round for core in cores))
    leader.crash(power_lost=False)
    if knows_of_leases:
        trial.wait(SUCCEEDED, trial.has_leader, "a killed leader is succeeded at once")
    trial.wait(ELECTED, trial.has_leader, "a leader is elected")
    trial.write()
    leader.start()


def leader_cut_off(trial: Trial) -> None:
    """It stops leading within an election timeout, and the others elect one."""
    leader = trial.leader()
    trial.isolate(leader)
    trial.wait(STEPPED_DOWN, lambda: not trial.leads(leader), "a cut-off leader steps down")
    trial.wait(ELECTED, trial.has_leader, "a leader is elected")
    trial.write()
    trial.world.network.set_cut(set())


def diverged_leader(trial: Trial) -> None:
    """A leader that is cut off with many entries of its own is repaired in few steps."""
    leader = trial.leader()
    trial.isolate(leader)
    trial.burst(leader, 40)
    trial.wait(ELECTED, lambda: trial.has_leader() and trial.leader() is not leader, "is elected")
    for _ in range(5):
        trial.write()
    refused = trial.count(refusals_of(leader))
    trial.world.network.set_cut(set())
    trial.converge()
    if refused() > REFUSALS_MAX:
        trial.world.rules.broken("a log is repaired in few steps", f"{refused()} refusals")


def refusals_of(machine: Machine) -> Callable[[bytes], bool]:
    """Whether a frame is an append that this server refuses for its log, not for an old term."""
    assert machine.node is not None
    sender = machine.node.core.server_id

    def refuses(data: bytes) -> bool:
        frame = codec.decode(data) if data[0] in _APPEND_REPLY else None
        if not isinstance(frame, AppendReply):
            return False
        return frame.sender == sender and not frame.success and frame.rejected > 0

    return refuses


def follower_cut_off(trial: Trial) -> None:
    """It comes back without a higher term and deposes nobody."""
    leader, follower = trial.leader(), _followers(trial)[0]
    term = _term(leader)
    trial.isolate(follower)
    trial.world.run(4 * TIMEOUT)
    trial.world.network.set_cut(set())
    trial.world.run(2 * TIMEOUT)
    _nothing_changes(trial, "who comes back deposes nobody", term, leader)


def follower_hears_nothing(trial: Trial) -> None:
    """A follower that can send, but receives nothing, deposes no leader."""
    leader, follower = trial.leader(), _followers(trial)[-1]
    term = _term(leader)
    trial.world.network.set_cut({(leader.name, follower.name)})
    trial.world.run(4 * TIMEOUT)
    _nothing_changes(trial, "who hears nothing deposes nobody", term, leader)
    trial.world.network.set_cut(set())


def leadership_transfer(trial: Trial) -> None:
    """A leader that stops has a successor before an election timeout is over."""
    leader = trial.leader()
    leader.stop()
    trial.wait(
        HANDED_OVER,
        lambda: trial.has_leader() and trial.leader() is not leader,
        "a leadership transfer needs no election timeout",
    )
    trial.write()
    trial.wait(TIMEOUT * 2, lambda: not leader.up, "a server that is told to stop stops")
    leader.start()


def quiet_catch_up(trial: Trial) -> None:
    """A follower that was away catches up although nobody writes any more."""
    follower = _followers(trial)[0]
    follower.crash(power_lost=False)
    for _ in range(3):
        trial.write()
    trial.world.run(0.2)
    follower.start()
    trial.wait(2 * TIMEOUT + 10 * HEARTBEAT, trial.is_one, "a follower catches up in a quiet zone")


def far_behind(trial: Trial) -> None:
    """A follower whose entries are compacted catches up by a snapshot."""
    follower = _followers(trial)[0]
    follower.crash(power_lost=True)
    for _ in range(LOG_RETENTION // 8 + 3):
        trial.burst(trial.leader(), 8)
        trial.world.run(0.1)
    trial.world.run(2 * PURGE_SECONDS)
    trial.write()
    follower.start()
    trial.wait(12.0, trial.is_one, "a server that is far behind catches up")


def lost_disk(trial: Trial) -> None:
    """A server with an empty disk copies the zone and votes again."""
    victim = trial.leader() if trial.world.seed % 2 else _followers(trial)[0]
    victim.wipe()
    trial.wait(ELECTED, trial.has_leader, "a leader is elected")
    victim.start()
    trial.wait(15.0, trial.is_one, "a lost disk is replaced")


def altered_row(trial: Trial) -> None:
    """A row that a disk has changed is noticed, and the database is replaced."""
    victim = trial.leader() if trial.world.seed % 2 else _followers(trial)[0]
    trial.wait(12.0, trial.is_one, "a healed zone becomes one")
    disk = victim.disk
    disk.alter()
    trial.write()
    trial.wait(ALTERED, lambda: not disk.altered, "an altered row is noticed")
    trial.wait(15.0, trial.is_one, "an altered database is replaced")


def lost_digest_request(trial: Trial) -> None:
    """In a quiet zone, a request that is lost delays the corruption check by one timeout only."""
    leader, network = trial.leader(), trial.world.network
    network.set_cut({(leader.name, follower.name) for follower in _followers(trial)})
    trial.world.run(DIGEST_PASS_SECONDS / 10)  # longer than the pause between two ranges
    network.reset(lambda _connection: True)
    network.set_cut(set())
    trial.world.run(HEARTBEAT)
    replies = trial.count(lambda data: data.startswith(_DIGEST_REPLY))
    trial.wait(2 * ANSWER_SECONDS + TIMEOUT, lambda: replies() > 0, "digests are compared")


def power_cut(trial: Trial) -> None:
    """All servers at once: they come back and serve."""
    for machine in trial.world.machines.values():
        machine.crash(power_lost=True)
    for machine in trial.world.machines.values():
        machine.start()
    trial.wait(ELECTED, trial.has_leader, "a leader is elected")
    trial.write()


SCENARIOS: dict[str, Callable[[Trial], None]] = {
    "calm": calm,
    "leader-killed": leader_killed,
    "leader-cut-off": leader_cut_off,
    "diverged-leader": diverged_leader,
    "follower-cut-off": follower_cut_off,
    "follower-hears-nothing": follower_hears_nothing,
    "leadership-transfer": leadership_transfer,
    "quiet-catch-up": quiet_catch_up,
    "far-behind": far_behind,
    "lost-disk": lost_disk,
    "altered-row": altered_row,
    "lost-digest-request": lost_digest_request,
    "power-cut": power_cut,
}
