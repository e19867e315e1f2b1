"""What a zone must do about an impairment. Each scenario gets a new zone whose servers are fit."""

import random
from collections.abc import Callable
from dataclasses import replace
from functools import partial

from proof.linearizability import Outcome
from proof.sim.fitness import faults
from proof.sim.fitness.transfers import (
    HAND_OVER_SECONDS,
    MOVES_MAX,
    WINDOW_SECONDS,
    Transfers,
    partitioned,
)
from proof.sim.liveness import ELECTED
from proof.sim.machine import ELECTION_TIMEOUT, HEARTBEAT, Machine
from proof.sim.situations import another_leads, others
from proof.sim.trial import ANSWERED_SECONDS, Trial

Scenario = Callable[[Trial, Transfers, random.Random], None]

DEAD_SECONDS = 0.6
NOTICED_SECONDS = 2.5
"""Until all servers know that one has lost its link or its date."""


def impaired_leader(kind: str, trial: Trial, transfers: Transfers, chance: random.Random) -> None:
    """It hands over once, which fails no call, and does not take leadership back when it heals."""
    leader, records = trial.leader(), trial.crowd.records
    stop = faults.IMPAIRMENTS[kind](trial, leader, chance)
    impaired, before = {leader, *partitioned(trial)}, len(records.allocations)
    is_cut = bool(trial.world.network.cut)

    def call_meanwhile() -> None:
        for machine in trial.world.machines.values():
            if not (is_cut and machine in impaired):
                for seconds in (0.0, 0.002, 0.005, 0.05, 0.3):
                    trial.world.later(seconds, partial(trial.burst, machine, 1))

    transfers.on_begin = call_meanwhile
    transfers.until_another_leads(impaired)
    transfers.expect_none("transfers stop")
    if failed := [it for it in records.allocations[before:] if it.outcome is not Outcome.OK]:
        trial.world.rules.broken("a transfer fails no call", f"{failed[0]}: {set(records.texts)}")
    stop()
    transfers.expect_none("transfers stop", HAND_OVER_SECONDS / 2)


def fittest_successor(trial: Trial, transfers: Transfers, chance: random.Random) -> None:
    """Of the servers that are fitter than the leader, a fit one takes over."""
    leader = trial.leader()
    impaired = chance.choice(others(trial, leader))
    faults.jump_clock(trial, impaired, chance)
    faults.cut_clients(trial, leader, chance)
    transfers.until_another_leads({leader})
    if trial.leader() is impaired:
        trial.world.rules.broken("the fittest server takes over", impaired.name)


def all_impaired(trial: Trial, transfers: Transfers, chance: random.Random) -> None:
    """A zone whose servers all have the same fault keeps its leader."""
    for impair in faults.OF_ONE_SERVER.values():
        same = chance.random()
        stops = [impair(trial, it, random.Random(same)) for it in trial.world.machines.values()]
        transfers.expect_none("nobody moves among equals", HAND_OVER_SECONDS)
        if impair is not faults.cut_clients:
            trial.write()
        for stop in stops:
            stop()
        transfers.expect_none("nobody moves among equals", HAND_OVER_SECONDS / 2)


def busy_leader(trial: Trial, transfers: Transfers, _chance: random.Random) -> None:
    """A leader whose own work makes it late is not impaired: its successor would be as late."""
    trial.leader().set_limp(0.6, is_busy=True)
    transfers.expect_none("a busy leader stays")


def brief_faults(trial: Trial, transfers: Transfers, chance: random.Random) -> None:
    """A fault of a second moves no leader."""
    for impair in faults.IMPAIRMENTS.values():
        trial.world.later(1.0, impair(trial, trial.leader(), chance))
        transfers.expect_none("a brief fault moves no leader", 6.0)


def fault_follows_the_leader(trial: Trial, transfers: Transfers, chance: random.Random) -> None:
    """Each leader in turn loses its link. The zone counts the transfers, also across restarts."""
    for _ in range(MOVES_MAX):
        leader = trial.leader()
        stop = faults.cut_clients(trial, leader, chance)
        transfers.until_another_leads({leader})
        stop()
        _restart(trial, leader)
    faults.cut_clients(trial, trial.leader(), chance)
    transfers.expect_none("at most three transfers in ten minutes")


def ten_minutes_later(trial: Trial, transfers: Transfers, chance: random.Random) -> None:
    """A leader that the limit has held back hands over when the limit allows it."""
    fault_follows_the_leader(trial, transfers, chance)
    seconds = transfers.begun[0].at + WINDOW_SECONDS - trial.world.agenda.now
    transfers.until_another_leads({trial.leader()}, seconds + HAND_OVER_SECONDS)


def _restart(trial: Trial, machine: Machine) -> None:
    machine.crash(power_lost=False)
    machine.start()
    trial.converge()


def turned_off(trial: Trial, transfers: Transfers, chance: random.Random) -> None:
    """With AUTO_TRANSFER = NO, an impaired leader stays."""
    for machine in trial.world.machines.values():
        turn_off(machine)
        _restart(trial, machine)
    faults.cut_clients(trial, trial.leader(), chance)
    transfers.expect_none("transfers can be turned off")


def turn_off(machine: Machine) -> None:
    """Turn automatic transfers off from the next start on."""
    machine.config = replace(machine.config, raft=replace(machine.config.raft, auto_transfer=False))


def kept_leader(trial: Trial, transfers: Transfers, chance: random.Random) -> None:
    """A leader that is chosen despite its clock stays until its release, or another impairment."""
    kept = chance.choice(others(trial, trial.leader()))
    assert kept.node is not None
    faults.jump_clock(trial, kept, chance)
    for ending in (
        partial(trial.ask, "one.zone.releaseleader", 0),
        partial(faults.cut_clients, trial, kept, chance),
    ):
        trial.converge()
        trial.ask("one.zone.transferleader", 0, kept.node.core.server_id, "clock")
        trial.wait(ANSWERED_SECONDS, lambda: trial.leads(kept), "a chosen server leads")
        transfers.expect_none("a kept leader stays")
        ending()
        transfers.until_another_leads({kept})


def campaigns_last(trial: Trial, _transfers: Transfers, chance: random.Random) -> None:
    """However a leader ends, the one fit server succeeds it, although it has the highest ID."""
    for end in (partial(Machine.crash, power_lost=False), Machine.die, Machine.pause, Machine.stop):
        leader = trial.leader()
        *impaired, fit = others(trial, leader)
        for machine in impaired:
            faults.cut_clients(trial, machine, chance)
        trial.world.run(NOTICED_SECONDS)
        end(leader)
        another_leads(trial, leader)
        if trial.leader() is not fit:
            trial.world.rules.broken("an impaired server campaigns last", trial.leader().name)
        trial.heal()
        trial.settle()


def only_impaired_can_win(trial: Trial, transfers: Transfers, chance: random.Random) -> None:
    """Fitness is no veto: if the fit servers lack an entry, an impaired one is elected first."""
    leader = trial.leader()
    followers = others(trial, leader)
    impaired, behind = followers[: len(followers) // 2], followers[len(followers) // 2 :]
    for machine in impaired:
        faults.cut_clients(trial, machine, chance)
    trial.world.run(NOTICED_SECONDS)
    network = trial.world.network
    network.set_cut(network.cut | {(leader.name, it.name) for it in behind})
    trial.write()
    leader.crash(power_lost=False)
    trial.wait(ELECTED, trial.has_leader, "a leader is elected")
    transfers.until_another_leads(impaired)


def dead_machine(trial: Trial, _transfers: Transfers, chance: random.Random) -> None:
    """A leader that is frozen for less than an election timeout stays; a dead one is replaced."""
    leader, ledger = trial.leader(), trial.world.rules.ledger
    term = ledger.newest_term
    leader.pause()
    trial.world.run(ELECTION_TIMEOUT - 2 * HEARTBEAT)
    leader.resume()
    trial.world.run(ELECTION_TIMEOUT + chance.random())
    if ledger.newest_term != term:
        trial.world.rules.broken("a pause is not taken for a dead machine", trial.describe())
    before = len(trial.crowd.records.allocations)
    leader.die()
    for machine in others(trial, leader):
        trial.burst(machine, 1)
    trial.wait(
        DEAD_SECONDS,
        lambda: any(it.outcome is Outcome.OK for it in trial.crowd.records.allocations[before:]),
        "a dead machine costs half a second",
    )


SCENARIOS: dict[str, Scenario] = {
    **{f"leader-with-{kind}": partial(impaired_leader, kind) for kind in faults.IMPAIRMENTS},
    "fittest-successor": fittest_successor,
    "all-impaired": all_impaired,
    "busy-leader": busy_leader,
    "brief-faults": brief_faults,
    "fault-follows-the-leader": fault_follows_the_leader,
    "turned-off": turned_off,
    "kept-leader": kept_leader,
    "campaigns-last": campaigns_last,
    "only-impaired-can-win": only_impaired_can_win,
    "dead-machine": dead_machine,
    "ten-minutes-later": ten_minutes_later,
}
