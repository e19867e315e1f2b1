"""Faults that leave a server alive, and last long enough for its probes to find them."""

import random
from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import partial

from proof.sim import faults
from proof.sim.faults import on_some_server
from proof.sim.machine import Machine
from proof.sim.network import CLIENTS
from proof.sim.situations import others
from proof.sim.trial import Begin, Fault, Stop, Trial

DAY = 86_400.0
STRETCH = 4.0
"""These faults are so many times as long, and as far apart, as those of ``proof.sim.faults``."""

Impair = Callable[[Trial, Machine, random.Random], Stop]


def plan(seed: int, seconds: float, kinds: Iterable[str]) -> list[Fault]:
    drawn = faults.plan(seed, seconds, kinds, speed=1 / STRETCH)
    return [replace(it, seconds=it.seconds * STRETCH) for it in drawn]


def jump_clock(_trial: Trial, victim: Machine, chance: random.Random) -> Stop:
    victim.clock.wall_step = chance.choice((-1, 1)) * chance.choice((40, 400, 4000)) * DAY
    return partial(setattr, victim.clock, "wall_step", 0.0)


def limp(_trial: Trial, victim: Machine, chance: random.Random) -> Stop:
    victim.set_limp(chance.uniform(0.6, 0.9))
    return partial(victim.set_limp, 0.0)


def slow_disk(_trial: Trial, victim: Machine, chance: random.Random) -> Stop:
    victim.disk.sync_seconds = chance.uniform(0.11, 0.3)
    return victim.disk.mend


def _cut(trial: Trial, cut: set[tuple[str, str]]) -> Stop:
    network = trial.world.network
    network.set_cut(network.cut | cut)
    return lambda: network.set_cut(network.cut - cut)


def cut_clients(trial: Trial, victim: Machine, _chance: random.Random) -> Stop:
    return _cut(trial, {(victim.name, CLIENTS), (CLIENTS, victim.name)})


def cut_one_way(trial: Trial, victim: Machine, chance: random.Random) -> Stop:
    pair = victim.name, chance.choice(others(trial, victim)).name
    return _cut(trial, {chance.choice((pair, pair[::-1]))})


def cut_one_peer(trial: Trial, victim: Machine, chance: random.Random) -> Stop:
    pair = victim.name, chance.choice(others(trial, victim)).name
    return _cut(trial, {pair, pair[::-1]})


OF_ONE_SERVER: dict[str, Impair] = {
    "clock-jump": jump_clock,
    "limp": limp,
    "slow-disk": slow_disk,
    "client-link": cut_clients,
}
IMPAIRMENTS = OF_ONE_SERVER | {"one-way-link": cut_one_way, "partial-partition": cut_one_peer}


def _comes_and_goes(trial: Trial, chance: random.Random) -> Stop:
    """An impairment that recurs every few seconds, usually on the current leader."""
    begin = on_some_server(IMPAIRMENTS[chance.choice(sorted(IMPAIRMENTS))])
    stops: list[Stop | None] = []
    is_over = False

    def go() -> None:
        if (stop := stops.pop()) and trial.is_hostile:
            stop()

    def come() -> None:
        if trial.is_hostile and not is_over:
            stops.append(begin(trial, chance))
            seconds = chance.uniform(1.0, 6.0)
            trial.world.later(seconds, go)
            trial.world.later(seconds + chance.uniform(0.5, 2.0), come)

    def end() -> None:
        nonlocal is_over
        is_over = True

    come()
    return end


def _one_at_a_time(fail: Callable[[Machine], None]) -> Begin:
    """Servers remember the zone's transfers only in memory, so one of them must stay up."""

    def begin(trial: Trial, chance: random.Random) -> Stop | None:
        if any(it.node is None or it.stopping for it in trial.world.machines.values()):
            return None
        fail(victim := faults.leader_or_any(trial, chance))
        return victim.start

    return begin


def _keep(trial: Trial, chance: random.Random) -> Stop:
    trial.ask("one.zone.transferleader", 0, chance.randrange(len(trial.world.machines)), "all")
    return partial(trial.ask, "one.zone.releaseleader", 0)


KINDS: dict[str, Begin] = {
    **{name: on_some_server(impair) for name, impair in IMPAIRMENTS.items()},
    "comes-and-goes": _comes_and_goes,
    "silent-death": _one_at_a_time(Machine.die),
    "stop": _one_at_a_time(Machine.stop),
    "keep": _keep,
    **{name: faults.KINDS[name] for name in ("pause", "transfer", "reset")},
}
