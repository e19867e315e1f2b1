"""Scenarios: a deposed leader that does not know it yet serves no stale read."""

import random
from typing import TYPE_CHECKING, override

from oned.raft.timing import Options
from proof.sim.faults import DRIFT
from proof.sim.liveness import TIMEOUT
from proof.sim.machine import ELECTION_TIMEOUT, HEARTBEAT, Machine
from proof.sim.situations import cut_between, others, transfer

if TYPE_CHECKING:
    from proof.sim.trial import Trial

LEASE = Options(ELECTION_TIMEOUT, HEARTBEAT).lease
LOW_DRAWS = 0.03
READ_SECONDS = 0.008
READS_AT_ONCE = 6
ROUNDS = 3


class _LowDraws(random.Random):
    """A generator of low random values, so that elections start as early as possible."""

    @override
    def random(self) -> float:
        return LOW_DRAWS * super().random()


def end_of_a_lease(trial: Trial) -> None:
    """Even with the slowest allowed clock, a lease ends before another leader can be elected."""
    registers = trial.crowd.records.registers
    if not registers:
        return
    leader = trial.leader()
    _set_clocks(trial, leader)
    before = trial.world.set_chance("process", _LowDraws(trial.world.seed))
    try:
        trial.world.run(3 * HEARTBEAT)
        refuse_all(trial, leader)
        trial.world.run(0.8 * LEASE)
        _read_and_write(trial, leader, int(str(registers[-1].key)), 0.4 * TIMEOUT)
    finally:
        trial.world.set_chance("process", before)
    trial.world.network.refuse(set())
    trial.wait(10 * TIMEOUT, lambda: trial.crowd.done, "a call is answered")


def _set_clocks(trial: Trial, leader: Machine) -> None:
    """The leader's clock is as slow as may be, the others' as fast."""
    for machine in trial.world.machines.values():
        rate = 1 - DRIFT if machine is leader else 1 + DRIFT
        machine.clock.set_rate(rate, trial.world.agenda.now)


def refuse_all(trial: Trial, machine: Machine) -> None:
    """Refuse all connections to and from a live machine, as if the processes had exited."""
    trial.world.network.refuse(cut_between([machine], others(trial, machine)))


def word_of_the_last_follower(trial: Trial) -> None:
    """The last follower in contact does not campaign when its connections to the leader close.

    The leader's lease rests on a bare quorum. The other servers have not heard from it for longer
    than a lease, and would elect anybody.
    """
    leader = trial.leader()
    *needed, last = others(trial, leader)[: len(trial.world.machines) // 2]
    rest = [m for m in others(trial, leader) if m not in (last, *needed)]
    _set_clocks(trial, leader)
    before = trial.world.set_chance("process", _LowDraws(trial.world.seed))
    try:
        trial.world.run(3 * HEARTBEAT)
        trial.world.network.set_cut(cut_between([leader], rest))
        trial.world.run(1.3 * LEASE)
        trial.world.network.refuse(cut_between([leader], [last]))
        trial.world.run(TIMEOUT)
    finally:
        trial.world.set_chance("process", before)
    trial.world.network.set_cut(set())
    trial.world.network.refuse(set())


def reads_at_a_former_leader(trial: Trial) -> None:
    """A leader that is deposed by a partition, a pause or a transfer serves no stale read."""
    registers = trial.crowd.records.registers
    if not registers:
        return
    document = int(str(registers[-1].key))
    for seed in range(trial.world.seed, trial.world.seed + ROUNDS):
        _read_at_a_former_leader(trial, document, seed)
        trial.converge()


def _read_at_a_former_leader(trial: Trial, document: int, seed: int) -> None:
    leader = trial.leader()
    _set_clocks(trial, leader)
    match seed % 4:
        case 0:
            trial.world.run(HEARTBEAT * 1.1)
            leader.pause()
            trial.world.run(1.5 * TIMEOUT)
            trial.isolate(leader)
            leader.resume()
            _read_and_write(trial, leader, document, 0.5 * TIMEOUT)
        case 1:
            transfer(leader, others(trial, leader)[seed // 4 % 2])
            trial.world.run(0.0003)
            trial.world.network.set_cut({(o.name, leader.name) for o in others(trial, leader)})
            _read_and_write(trial, leader, document, 1.2 * TIMEOUT)
        case _:
            refuse_all(trial, leader)
            trial.world.run(0.8 * LEASE)
            _read_and_write(trial, leader, document, 0.8 * TIMEOUT)
    trial.world.network.set_cut(set())
    trial.world.network.refuse(set())
    trial.wait(10 * TIMEOUT, lambda: trial.crowd.done, "a call is answered")


def _read_and_write(trial: Trial, former: Machine, document: int, seconds: float) -> None:
    """Read at one server all the time, and write at whoever leads beside it."""
    world = trial.world
    reader, writer = trial.crowd.client(), trial.crowd.client()
    end, reading, writes = world.agenda.now + seconds, [0], [0, 0]

    async def read() -> None:
        reading[0] += 1
        await reader.read(document)
        reading[0] -= 1

    async def write() -> None:
        writes[0] += 1
        await writer.write(document, f"{writer.number}y{writes[0]}")
        writes[1] += 1

    while world.agenda.now < end:
        if reading[0] < READS_AT_ONCE:
            reader.stay_at(former.endpoint)
            trial.crowd.begin(read())
        leader = world.leader()
        serves = leader is not None and leader is not former and trial.has_leader()
        if leader is not None and serves and writes[0] == writes[1]:
            writer.stay_at(leader.endpoint)
            trial.crowd.begin(write())
        world.run(READ_SECONDS)


SCENARIOS = {
    "end-of-a-lease": end_of_a_lease,
    "word-of-the-last-follower": word_of_the_last_follower,
    "reads-at-a-former-leader": reads_at_a_former_leader,
}
