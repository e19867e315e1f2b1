"""Each fault of a server, in each scope. Those that destroy data spare a majority of the disks."""

import random
from functools import partial

from proof.availability import SYNC_SECONDS_MAX
from proof.scope import Scope
from proof.sim import faults
from proof.sim.faults import Strike
from proof.sim.fitness.faults import IMPAIRMENTS
from proof.sim.machine import Machine
from proof.sim.network import Weather
from proof.sim.trial import Begin, Stop, Trial


def in_scope(strike: Strike, scope: Scope, trial: Trial, chance: random.Random) -> Stop:
    """Begin a fault on all servers of a scope, and return what ends it.

    They all get the same random numbers, as the fault has one cause: the same delay, the same date.
    """
    world = trial.world
    leader = world.leader()
    names = scope.choose(world.machines, leader.name if leader else None, chance)
    world.note(f"it hits {' '.join(names)}")
    cause = chance.random()
    stops = [strike(trial, world.machines[name], random.Random(cause)) for name in names]

    def stop_all() -> None:
        for stop in filter(None, stops):
            stop()

    return stop_all


def slow_syncs(trial: Trial, victim: Machine, chance: random.Random) -> Stop:
    """Make syncs take up to three seconds, from now on: all equally long, or jittering."""
    disk = victim.disk
    longest = chance.choice((SYNC_SECONDS_MAX, chance.uniform(0.5, SYNC_SECONDS_MAX)))
    disk.jitter = chance.choice((0.0, 0.1, 0.5))
    disk.sync_seconds = longest / (1 + disk.jitter)
    shortest = disk.sync_seconds * (1 - disk.jitter)
    trial.world.note(f"syncs of {victim.name} take {shortest:.2f} to {longest:.2f} s")
    return disk.mend


def stuck_disk(_trial: Trial, victim: Machine, _chance: random.Random) -> Stop:
    victim.disk.stuck = True
    return partial(setattr, victim.disk, "stuck", False)


def _silent_death(_trial: Trial, victim: Machine, _chance: random.Random) -> Stop:
    victim.die()
    return victim.start


def _weather(weather: Weather, trial: Trial, victim: Machine, _chance: random.Random) -> Stop:
    local_weather = trial.world.network.local_weather
    local_weather[victim.name] = weather
    return lambda: local_weather.pop(victim.name, None)


STRIKES: dict[str, Strike] = {
    "slow-syncs": slow_syncs,
    "hung-disk": stuck_disk,
    "silent-death": _silent_death,
    **IMPAIRMENTS,
    **faults.OF_A_SERVER,
    **{name: partial(_weather, weather) for name, weather in faults.WEATHERS.items()},
}

KINDS: dict[str, Begin] = {
    f"{name}/{scope}": partial(in_scope, strike, scope)
    for scope in reversed(Scope)
    for name, strike in STRIKES.items()
}
