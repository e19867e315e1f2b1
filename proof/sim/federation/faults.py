"""Faults between zones, promotions, and the faults of a zone's servers."""

import random
from collections.abc import Callable
from functools import partial
from typing import Any

from proof.sim import faults
from proof.sim.federation import recoveries
from proof.sim.federation.trial import FederationTrial
from proof.sim.trial import Stop

_OF_A_ZONE = (
    *("crash", "kill", "stop", "pause", "isolate", "transfer"),
    *("reset", "slow-network", "slow-disk", "clock-step"),
)


def _in_a_zone(kind: str, trial: FederationTrial, chance: random.Random) -> Stop | None:
    return faults.KINDS[kind](trial.trials[chance.choice(trial.sites.alive)], chance)


def _zone_down(trial: FederationTrial, chance: random.Random) -> Stop:
    servers = chance.choice(trial.zones).machines.values()
    for each in servers:
        each.crash(power_lost=True)

    def start() -> None:
        for each in servers:
            each.start()

    return start


def _zone_cut_off(trial: FederationTrial, chance: random.Random) -> Stop:
    return faults.cut_off(trial, chance, trial.cut_off(chance.choice(trial.zones)))


def _two_zones_cut(trial: FederationTrial, chance: random.Random) -> Stop:
    """The third zone still reaches both."""
    one, other = chance.sample(trial.zones, 2)
    return faults.cut_off(trial, chance, trial.cut_off(one) & trial.cut_off(other))


def _bad_link(what: str, trial: FederationTrial, _chance: random.Random) -> Stop:
    setattr(trial.sites.route, what, 0.25)
    return partial(setattr, trial.sites.route, what, 0.0)


def _promote(trial: FederationTrial, chance: random.Random, *, force: bool) -> None:
    trial.promote(trial.a_slave(chance), force=force)


def _handover_disturbed(trial: FederationTrial, chance: random.Random) -> Stop:
    """Kill a leader or cut a zone off while the role moves. Sometimes a slave then takes it."""
    successor = trial.a_slave(chance)
    victim = chance.choice((successor, trial.a_master(chance)))
    trial.promote(successor, force=False)
    stops: list[Stop] = []

    def disturb() -> None:
        if chance.random() < 0.5 and (leader := victim.leader()):
            leader.crash(power_lost=True)
            stops.append(leader.start)
        else:
            stops.append(faults.cut_off(trial, chance, trial.cut_off(victim)))
        if chance.random() < 0.3:
            _promote(trial, chance, force=True)

    def stop() -> None:
        stops[0]()

    trial.world.later(chance.uniform(0.0, 0.02), disturb)
    return stop


def _master_replaced(trial: FederationTrial, chance: random.Random) -> Stop:
    """The master is cut off and goes on writing, while a slave takes its role."""
    trial.world.later(chance.random(), partial(_promote, trial, chance, force=True))
    return faults.cut_off(trial, chance, trial.cut_off(trial.a_master(chance)))


def _three_masters(trial: FederationTrial, chance: random.Random) -> Stop:
    for zone in trial.zones:
        trial.promote(zone, force=True)
    return faults.cut_off(trial, chance, trial.cut_off(*trial.zones))


KINDS: dict[str, Callable[[Any, random.Random], Stop | None]] = {
    **{kind: partial(_in_a_zone, kind) for kind in _OF_A_ZONE},
    "zone-down": _zone_down,
    "zone-cut-off": _zone_cut_off,
    "two-zones-cut": _two_zones_cut,
    "lossy-link": partial(_bad_link, "loss"),
    "late-link": partial(_bad_link, "lateness"),
    "promote": partial(_promote, force=False),
    "force": partial(_promote, force=True),
    "handover-disturbed": _handover_disturbed,
    "master-replaced": _master_replaced,
    "three-masters": _three_masters,
    **recoveries.KINDS,
}
