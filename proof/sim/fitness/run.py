"""One seed with impaired servers: even seeds take the scenarios in turn, odd ones are random."""

from collections.abc import Sequence
from dataclasses import replace

from oned.raft.timing import Options
from proof.sim import faults as zone_faults
from proof.sim.fitness import faults
from proof.sim.fitness.scenarios import SCENARIOS, turn_off
from proof.sim.fitness.transfers import HAND_OVER_SECONDS, Transfers, partitioned
from proof.sim.run import Result, run_world
from proof.sim.trial import ANSWERED_SECONDS, Fault, Trial
from proof.sim.world import World

HOSTILE_SECONDS = 40.0
WARM_UP_SECONDS = 4.0
WORK = ("register", "allocation")


def plan(seed: int) -> list[Fault]:
    return faults.plan(seed, HOSTILE_SECONDS, faults.KINDS) if seed % 2 else []


def simulate(
    seed: int,
    *,
    keep: Sequence[int] | None = None,
    scenario: str = "",
    notes: bool = False,
    verbose: bool = False,
) -> Result:
    """Run one seed; the arguments are those of ``proof.sim.run.simulate``."""
    if not scenario and seed % 2 == 0:
        scenario = list(SCENARIOS)[seed // 2 % len(SCENARIOS)]

    def live(trial: Trial) -> None:
        transfers = Transfers(trial)
        if scenario:
            _play(trial, transfers, scenario)
        else:
            _suffer(
                trial, transfers, [it for it in plan(seed) if keep is None or it.number in keep]
            )
        trial.heal()
        trial.settle()
        trial.judge()

    servers = 5 if seed % 7 == 3 else 3
    _, result = run_world(
        seed,
        lambda directory: Trial(World(seed, servers, directory, tells=notes or verbose)),
        live,
        verbose=verbose,
    )
    return replace(result, scenarios=(scenario,) if scenario else ())


def _play(trial: Trial, transfers: Transfers, name: str) -> None:
    """The deadlines are the product's, so these clocks do not drift."""
    world, chance = trial.world, trial.world.chance("scenario")
    for machine in world.machines.values():
        machine.release = Options
        machine.clock.offset = chance.uniform(0, 1000)
        machine.pause()  # so that the servers do not assess themselves in step
        world.later(chance.random(), machine.resume)
    world.run(WARM_UP_SECONDS + chance.random())
    trial.converge()
    world.note(f"scenario {name}")
    SCENARIOS[name](trial, transfers, chance)


def _suffer(trial: Trial, transfers: Transfers, kept: Sequence[Fault]) -> None:
    world = trial.world
    zone_faults.set_clocks(trial)
    is_automatic = world.chance("settings").random() > 0.1
    if not is_automatic:
        for machine in world.machines.values():
            turn_off(machine)
    trial.crowd.start(WORK)
    trial.suffer(kept, faults.KINDS, HOSTILE_SECONDS)
    trial.heal()
    trial.settle()
    trial.ask("one.zone.releaseleader", 0)
    transfers.expect_none("transfers stop", ANSWERED_SECONDS)
    _stay_impaired(trial, transfers, is_automatic=is_automatic)


def _stay_impaired(trial: Trial, transfers: Transfers, *, is_automatic: bool) -> None:
    """Impair some servers for good: a fit one must end up leading, and transfers must stop."""
    world, chance = trial.world, trial.world.chance("lasting")
    left, impaired = transfers.left, set()
    kinds = chance.sample(sorted(faults.OF_ONE_SERVER), 2)
    kinds[0] = chance.choice((kinds[0], "one-way-link", "partial-partition"))
    for kind in kinds[: chance.randint(1, 2)]:
        impaired.add(victim := zone_faults.leader_or_any(trial, chance))
        world.note(f"{kind} of {victim.name} lasts")
        faults.IMPAIRMENTS[kind](trial, victim, chance)
    impaired |= partitioned(trial)
    # Probes differ in speed, so the first successor may be found impaired later.
    world.run(2 * HAND_OVER_SECONDS)
    if is_automatic and left > 1 and len(impaired) < len(world.machines):
        transfers.until_another_leads(impaired, 0.0)
    transfers.expect_none("transfers stop")
