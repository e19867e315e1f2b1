"""Scenarios of elections, logs, disks and learners."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from oned.node import membership
from oned.raft.messages import AppendRequest
from oned.raft.progress import Flow
from oned.raft.types import Entry, Index
from proof.sim.faults import DRIFT
from proof.sim.liveness import ELECTED, HANDED_OVER, STEPPED_DOWN, TIMEOUT, refusals_of
from proof.sim.machine import HEARTBEAT, LOG_RETENTION, Machine
from proof.sim.network import Weather
from proof.sim.situations import another_leads, cut_between, others, transfer

if TYPE_CHECKING:
    from proof.sim.trial import Trial

TAIL_ENTRIES = 24
"""Entries of an isolated leader: few enough not to be compacted before it is back."""

REFUSALS_MAX = 8
NEVER_CAUGHT_UP = 0
"""In place of CAUGHT_UP_ENTRIES: a learner stays one."""

RESIGNED = 1.0 / (1 - DRIFT) + HEARTBEAT
"""A leader whose disk does not answer resigns within a second by its clock."""


def _cut_off_with_a_tail(trial: Trial) -> Machine:
    """Isolate the leader with many unreplicated entries, and return it once it is replaced."""
    leader = trial.leader()
    trial.isolate(leader)
    trial.burst(leader, TAIL_ENTRIES + 12)
    trial.wait(STEPPED_DOWN, lambda: not trial.leads(leader), "a cut-off leader steps down")
    another_leads(trial, leader)
    return leader


def long_divergence(trial: Trial) -> None:
    """A long divergence of two logs is found with few refusals."""
    former = _cut_off_with_a_tail(trial)
    second = trial.leader()
    trial.burst(second, TAIL_ENTRIES)
    trial.world.run(0.3)
    third = next(m for m in others(trial, second) if m is not former)
    transfer(second, third)
    trial.wait(
        TIMEOUT + HANDED_OVER,
        lambda: trial.has_leader() and trial.leader() is not second,
        "a leader is elected",
    )
    refused = trial.count(refusals_of(former))
    trial.world.network.set_cut(set())
    trial.converge()
    if refused() > REFUSALS_MAX:
        trial.world.rules.broken("a log is repaired in few steps", f"{refused()} refusals")


def longer_log(trial: Trial) -> None:
    """A log that is only longer wins no election against one that ends in a later term."""
    former = _cut_off_with_a_tail(trial)
    second = trial.leader()
    for _ in range(3):
        trial.write()
    second.crash(power_lost=False)
    trial.world.network.set_cut(set())
    trial.wait(ELECTED, trial.has_leader, "a leader is elected")
    trial.write()
    second.start()
    assert former.up


def unfinished_entry(trial: Trial) -> None:
    """A leader dies with an entry that few have; it is committed by a later one, or never."""
    leader = trial.leader()
    trial.isolate(leader)
    trial.burst(leader, 3)
    trial.world.run(0.05)
    leader.crash(power_lost=False)
    trial.world.network.set_cut(set())
    leader.start()
    trial.wait(ELECTED, trial.has_leader, "a leader is elected")
    trial.world.run(TIMEOUT)


def disk_of_the_leader(trial: Trial) -> None:
    """A leader whose disk is full, broken or stuck gives way to one whose disk works."""
    leader = trial.leader()
    match trial.world.seed // 7 % 3:
        case 0:
            leader.disk.full = True
        case 1:
            leader.disk.broken = True
        case _:
            leader.disk.sync_seconds = 4.0
    trial.burst(leader, 1)
    trial.wait(RESIGNED, lambda: not trial.leads(leader), "a leader without its disk resigns")
    another_leads(trial, leader)
    trial.write()
    leader.disk.mend()
    leader.start()


def purge_on_a_stuck_disk(trial: Trial) -> None:
    """A leader whose disk is stuck resigns also when it is a purge of the log that hangs."""
    leader = trial.leader()
    assert leader.node is not None
    node = leader.node
    # A purge that has begun on the healthy disk would leave nothing to purge.
    while leader.loop.is_working or not node.store.has_records_beyond(LOG_RETENTION):
        trial.write()
    leader.disk.sync_seconds = 4.0
    leader.run(node.commits.purge)
    trial.wait(RESIGNED, lambda: not trial.leads(leader), "a leader without its disk resigns")
    another_leads(trial, leader)
    trial.write()
    leader.disk.mend()


def successor_behind(trial: Trial) -> None:
    """A successor that is behind is given the log first, and then takes over at once."""
    leader = trial.leader()
    successor = others(trial, leader)[0]
    trial.isolate(successor)
    for _ in range(5):
        trial.write()
    network = trial.world.network
    network.reset(lambda c: successor.name in (c.near.host, c.far.host))
    network.set_cut(set())

    def meet() -> bool:
        assert leader.peers is not None
        return leader.peers.link(successor.name) is not None

    trial.wait(2 * TIMEOUT, meet, "servers meet again")
    transfer(leader, successor)
    trial.wait(
        HANDED_OVER,
        lambda: trial.has_leader() and trial.leader() is not leader,
        "a leadership transfer needs no election timeout",
    )


def failed_transfer(trial: Trial) -> None:
    """A leader whose successor does not take over stays the leader."""
    leader = trial.leader()
    successor = others(trial, leader)[0]
    successor.pause()
    transfer(leader, successor)
    trial.world.run(1.2 * TIMEOUT)
    trial.write()
    successor.resume()


def alike_machines(trial: Trial) -> None:
    """With equal clocks and network delays, split votes do not repeat for ever."""
    for machine in trial.world.machines.values():
        machine.clock.set_rate(1.0, trial.world.agenda.now)
    trial.world.network.weather = Weather(delay=(0.005, 0.005))
    trial.world.run(2 * TIMEOUT)
    leader = trial.leader()
    leader.pause()  # one that is killed or cut off is succeeded before any election timeout
    another_leads(trial, leader)
    trial.write()
    trial.heal()


@contextmanager
def _learner(trial: Trial) -> Iterator[Machine]:
    """A server that has copied the zone after its disk was lost, and gets no vote meanwhile."""
    victim = others(trial, trial.leader())[0]
    victim.wipe()
    victim.start()

    def is_learner() -> bool:
        leader = trial.world.leader()
        core = None if leader is None or leader.node is None else leader.node.core
        if core is None or core.leadership is None or victim.node is None:
            return False
        own = victim.node.core
        progress = core.leadership.progress.get(own.server_id)
        return (
            own.initialised
            and own.server_id not in own.voters | core.voters
            and progress is not None
            and progress.flow is Flow.REPLICATE
        )

    shipped, membership.CAUGHT_UP_ENTRIES = membership.CAUGHT_UP_ENTRIES, NEVER_CAUGHT_UP
    try:
        trial.wait(15.0, is_learner, "a lost disk is replaced")
        yield victim
    finally:
        membership.CAUGHT_UP_ENTRIES = shipped


def learner_without_a_leader(trial: Trial) -> None:
    """A learner does not stand for election, however long there is no leader."""
    with _learner(trial):
        leader = trial.leader()
        leader.crash(power_lost=False)
        trial.world.run(0.3)
        leader.start()
        trial.wait(2 * ELECTED, trial.has_leader, "a leader is elected")


def learner_and_no_quorum(trial: Trial) -> None:
    """Nothing is committed by a leader and learners alone."""
    with _learner(trial) as learner:
        leader = trial.leader()
        voters = [m for m in others(trial, leader) if m is not learner]
        trial.world.network.set_cut(cut_between([leader], voters))
        trial.burst(leader, 2)
        trial.world.run(TIMEOUT)
        trial.world.network.set_cut(set())


def impostor(trial: Trial) -> None:
    """A member that impersonates the leader is ignored."""
    leader = trial.leader()
    liar, victim = others(trial, leader)[:2]
    assert leader.node is not None
    assert liar.peers is not None
    assert victim.node is not None
    core = leader.node.core
    link = liar.peers.link(victim.name)
    if link is None:
        return
    last = core.log.last_index
    forged = AppendRequest(
        term=core.term,
        sender=core.server_id,
        to=victim.node.core.server_id,
        prev_index=last,
        prev_term=core.log.last_term,
        entries=(Entry(Index(last + 1), core.term, b""),),
        commit=Index(last + 1),
        round=0,
    )
    liar.do(lambda: link.send(forged))
    trial.world.run(3 * HEARTBEAT)
    trial.write()


def added_again(trial: Trial) -> None:
    """A server that is a member already is not added once more."""
    for machine in others(trial, trial.leader()):
        trial.ask(
            "one.zone.addserver",
            0,
            f'SERVER = [ NAME = "{machine.name}", ENDPOINT = "{machine.endpoint}",'
            f' ENDPOINT_PEER = "{machine.peer_endpoint}" ]',
        )
        trial.world.run(0.5)


SCENARIOS: dict[str, Callable[[Trial], None]] = {
    "long-divergence": long_divergence,
    "longer-log": longer_log,
    "unfinished-entry": unfinished_entry,
    "disk-of-the-leader": disk_of_the_leader,
    "purge-on-a-stuck-disk": purge_on_a_stuck_disk,
    "successor-behind": successor_behind,
    "failed-transfer": failed_transfer,
    "alike-machines": alike_machines,
    "learner-without-a-leader": learner_without_a_leader,
    "learner-and-no-quorum": learner_and_no_quorum,
    "impostor": impostor,
    "added-again": added_again,
}
