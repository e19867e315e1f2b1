"""The faults, and a seed's plan of them. A plan is data, so it can be printed, replayed and shrunk.

A seed enables only some kinds ("swarm testing", Groce and others, 2012): many bugs need the absence
of one fault as much as the presence of another. Each fault has its own random generator, so
omitting one does not change the others' draws.
"""

import random
from collections.abc import Callable, Iterable, Sequence

from proof.sim.disk import NOTHING
from proof.sim.machine import Machine
from proof.sim.network import Weather
from proof.sim.trial import Begin, Fault, Stop, Trial

REMEMBERED_SECONDS = 3.0
"""Until a server that was rolled back has been greeted by all."""

DRIFT = 0.05
"""The most that a machine's clock runs fast or slow: two of them stay within CLOCK_DRIFT."""

Strike = Callable[[Trial, Machine, random.Random], Stop | None]
"""Begins a fault on one server, and returns what ends it."""


def plan(seed: int, seconds: float, among: Iterable[str] = (), speed: float = 1) -> list[Fault]:
    """The faults of a seed, in the order of their times; ``among`` these kinds, or ``KINDS``."""
    chance = random.Random(f"{seed} plan")
    kinds = sorted(chance.sample(sorted(among or KINDS), chance.randint(2, 7)))
    faults: list[Fault] = []
    at, pace = chance.uniform(0.5, 2.0) / speed, chance.choice((0.4, 0.8, 1.6)) / speed
    while at < seconds:
        faults.append(
            Fault(len(faults), chance.choice(kinds), at, chance.choice((0.1, 0.5, 1.3, 2.5, 4.0)))
        )
        at += chance.expovariate(1 / pace)
    return faults


def set_clocks(trial: Trial) -> None:
    """Give each machine a clock of its own."""
    chance = trial.world.chance("clocks")
    for machine in trial.world.machines.values():
        machine.clock.rate = 1 + chance.uniform(-DRIFT, DRIFT)
        machine.clock.offset = chance.uniform(0, 1000)


# --- whom ----------------------------------------------------------------------------------


def _any(trial: Trial, chance: random.Random) -> Machine:
    return trial.world.machines[chance.choice(sorted(trial.world.machines))]


def leader_or_any(trial: Trial, chance: random.Random) -> Machine:
    leader = trial.world.leader()
    return leader if leader is not None and chance.random() < 0.7 else _any(trial, chance)


def on_some_server(strike: Strike) -> Begin:
    return lambda trial, chance: strike(trial, leader_or_any(trial, chance), chance)


# --- processes -----------------------------------------------------------------------------


def _crash(_trial: Trial, victim: Machine, _chance: random.Random) -> Stop:
    victim.crash(power_lost=True)
    return victim.start


def _power_cut(trial: Trial, chance: random.Random) -> Stop:
    victims = sorted(trial.world.machines)
    chance.shuffle(victims)
    for name in victims[: chance.randint(2, len(victims))]:
        trial.world.machines[name].crash(power_lost=True)

    def start() -> None:
        for name in victims:
            trial.world.machines[name].start()

    return start


def _kill(_trial: Trial, victim: Machine, _chance: random.Random) -> Stop:
    victim.crash(power_lost=False)
    return victim.start


def _stop(_trial: Trial, victim: Machine, _chance: random.Random) -> Stop:
    victim.stop()
    return victim.start


def _pause(_trial: Trial, victim: Machine, _chance: random.Random) -> Stop:
    victim.pause()
    return victim.resume


# --- network -------------------------------------------------------------------------------


def cut_off(trial: Trial, chance: random.Random, cut: set[tuple[str, str]]) -> Stop:
    """Cut these directions, and sometimes reset their connections."""
    network = trial.world.network
    network.set_cut(network.cut | cut)
    if chance.random() < 0.3:
        network.reset(lambda c: not network.passes(c.near.host, c.far.host))
    return lambda: network.set_cut(network.cut - cut)


def _between(some: Sequence[str], others: Sequence[str]) -> set[tuple[str, str]]:
    return {(a, b) for a in some for b in others} | {(b, a) for a in some for b in others}


def _partition(trial: Trial, chance: random.Random) -> Stop:
    names = sorted(trial.world.machines)
    chance.shuffle(names)
    size = chance.randint(1, len(names) - 1)
    return cut_off(trial, chance, _between(names[:size], names[size:]))


def _isolate(trial: Trial, victim: Machine, chance: random.Random) -> Stop:
    others = [name for name in sorted(trial.world.machines) if name != victim.name]
    return cut_off(trial, chance, _between([victim.name], others))


def _one_way(trial: Trial, victim: Machine, chance: random.Random) -> Stop:
    others = [name for name in sorted(trial.world.machines) if name != victim.name]
    deaf = chance.random() < 0.5
    some = chance.sample(others, chance.randint(1, len(others)))
    return cut_off(trial, chance, {(o, victim.name) if deaf else (victim.name, o) for o in some})


def _bridge(trial: Trial, chance: random.Random) -> Stop:
    names = sorted(trial.world.machines)
    chance.shuffle(names)
    half = len(names) // 2
    return cut_off(trial, chance, _between(names[:half], names[half + 1 :]))


def _refuse(trial: Trial, victim: Machine, chance: random.Random) -> Stop:
    """Close and refuse connections to a live server, and sometimes also those from it."""
    network = trial.world.network
    others = [name for name in sorted(trial.world.machines) if name != victim.name]
    some = chance.sample(others, chance.randint(1, len(others)))
    to = {(other, victim.name) for other in some}
    refused = to if chance.random() < 0.5 else _between([victim.name], some)
    network.refuse(network.refused | refused)
    return lambda: network.refuse(network.refused - refused)


def _reset(trial: Trial, chance: random.Random) -> None:
    trial.world.network.reset(lambda _connection: chance.random() < 0.5)


def _weather(weather: Weather) -> Begin:
    def begin(trial: Trial, _chance: random.Random) -> Stop:
        network = trial.world.network
        network.weather = weather

        def clear() -> None:
            network.weather = Weather()

        return clear

    return begin


# --- disks and clocks ------------------------------------------------------------------------


def _slow_disk(seconds: tuple[float, float]) -> Strike:
    def begin(_trial: Trial, victim: Machine, chance: random.Random) -> Stop:
        disk = victim.disk
        before, disk.sync_seconds = disk.sync_seconds, chance.uniform(*seconds)

        def mend() -> None:
            disk.sync_seconds = before

        return mend

    return begin


def _full_disk(_trial: Trial, victim: Machine, _chance: random.Random) -> Stop:
    victim.disk.full = True
    return victim.disk.mend


def _broken_disk(_trial: Trial, victim: Machine, _chance: random.Random) -> Stop:
    victim.disk.broken = True
    return victim.disk.mend


def _lost_disk(trial: Trial, victim: Machine, _chance: random.Random) -> Stop | None:
    """Replace a disk with an empty one, if the zone can tolerate that now."""
    if not trial.world.can_lose(victim):
        return None
    victim.wipe()
    return victim.start


def _rolled_back_disk(trial: Trial, victim: Machine, _chance: random.Random) -> Stop | None:
    """Restore a machine from a snapshot, if its peers can detect the rollback.

    They remember its progress only in memory, so all must be up and reachable. Nor can they know a
    leader's commit in the milliseconds before its next message.
    """
    if not victim.up or victim.disk.durable is NOTHING:
        return None
    restore = victim.snapshot()

    def go_back() -> None:
        if trial.is_calm() and trial.world.can_lose(victim) and not _alone_knows(trial, victim):
            victim.crash(power_lost=True)
            restore()
            victim.start()
            trial.spare(REMEMBERED_SECONDS)

    return go_back


def _alone_knows(trial: Trial, victim: Machine) -> bool:
    """Whether no other server has heard of the last commit yet."""
    world = trial.world
    heard: int = max(node.core.commit for machine, node in world.nodes() if machine is not victim)
    return heard < world.rules.ledger.last_committed


def _lying_disk(trial: Trial, victim: Machine, _chance: random.Random) -> Stop | None:
    """Let a disk acknowledge syncs without doing them, and then cut the power.

    The durability note next to the database survives, and reveals the loss. Losing both would be
    indistinguishable from a rollback.
    """
    if any(machine.disk.lying for machine in trial.world.machines.values()):
        return None
    victim.disk.lying = True

    def cut() -> None:
        victim.crash(power_lost=True)
        victim.disk.mend()
        victim.start()

    return cut


def _rotten_disk(trial: Trial, victim: Machine, chance: random.Random) -> Stop | None:
    """A bit of a stored log record flips while the server is down."""
    if not trial.world.can_lose(victim):
        return None
    victim.crash(power_lost=True)
    victim.disk.rot(chance)
    return victim.start


def _clock_step(_trial: Trial, victim: Machine, chance: random.Random) -> None:
    victim.clock.wall_step += chance.choice((-1, 1)) * chance.choice((0.4, 3.0, 3600.0))


# --- what administrators and clients do ------------------------------------------------------


def _transfer(trial: Trial, chance: random.Random) -> None:
    leader = trial.world.leader()
    if leader is None or leader.node is None:
        return
    to = chance.choice((None, *sorted(leader.node.core.voters)))
    node = leader.node
    leader.run(lambda: node.transfer_leadership(to))


def _reset_server(trial: Trial, chance: random.Random) -> None:
    trial.ask("one.zone.resetserver", 0, chance.randrange(len(trial.world.machines)))


def _remove_server(trial: Trial, chance: random.Random) -> Stop | None:
    """Remove a server and add it again later, unless the zone is already short of a disk."""
    world = trial.world
    leader, victim = world.leader(), _any(trial, chance)
    if leader is None or leader.node is None or not world.can_lose(victim):
        return None
    name, member = victim.name, leader.node.core.configuration.named(victim.name)
    if member is None or any(m.disk.rotten or m.disk.lying for m in world.machines.values()):
        return None
    world.removed_at = world.agenda.now
    trial.ask("one.zone.delserver", 0, member.server_id)
    return lambda: trial.add_server(name)


def _burst(trial: Trial, victim: Machine, chance: random.Random) -> None:
    """Send many calls at once."""
    trial.burst(victim, chance.randint(10, 40))


OF_A_SERVER: dict[str, Strike] = {
    "crash": _crash,
    "kill": _kill,
    "stop": _stop,
    "pause": _pause,
    "isolate": _isolate,
    "one-way": _one_way,
    "refuse": _refuse,
    "slow-disk": _slow_disk((0.02, 0.6)),
    "stuck-disk": _slow_disk((2.0, 8.0)),
    "full-disk": _full_disk,
    "broken-disk": _broken_disk,
    "lost-disk": _lost_disk,
    "lying-disk": _lying_disk,
    "rolled-back-disk": _rolled_back_disk,
    "rotten-disk": _rotten_disk,
    "clock-step": _clock_step,
    "burst": _burst,
}
"""``proof.sim.shared`` applies each of these in every scope."""

WEATHERS = {
    "slow-network": Weather(delay=(0.02, 0.4)),
    "lossy-network": Weather(loss=0.15, double=0.1, overtake=0.2),
}

KINDS: dict[str, Begin] = {
    **{name: on_some_server(strike) for name, strike in OF_A_SERVER.items()},
    **{name: _weather(weather) for name, weather in WEATHERS.items()},
    # A leader can seldom be rolled back, so it is not preferred.
    "rolled-back-disk": lambda trial, chance: _rolled_back_disk(trial, _any(trial, chance), chance),
    "power-cut": _power_cut,
    "partition": _partition,
    "bridge": _bridge,
    "reset": _reset,
    "transfer": _transfer,
    "reset-server": _reset_server,
    "remove-server": _remove_server,
}
