"""One seed with shared faults: even seeds take the scenarios in turn, odd ones the faults."""

import random
from collections.abc import Sequence
from dataclasses import replace

from oned.raft.timing import Options
from proof.availability import REPORT_SECONDS, SYNC_SECONDS_MAX, resume_seconds
from proof.sim.faults import set_clocks
from proof.sim.limits import restore_limits
from proof.sim.run import Result, run_world
from proof.sim.shared.faults import KINDS
from proof.sim.shared.scenarios import SCENARIOS
from proof.sim.shared.trial import SharedTrial
from proof.sim.trial import Fault
from proof.sim.world import World

WARM_UP_SECONDS = 4.0
BRIEF_SECONDS = 4.0
WORK = ("register", "set")


def plan(seed: int) -> list[Fault]:
    """Return one lasting fault, and up to two brief ones that come on top of it."""
    if seed % 2 == 0:
        return []
    chance = random.Random(f"{seed} plan")
    kinds = list(KINDS)
    kind = kinds[seed // 2 % len(kinds)]
    # It must outlast the brief faults by more than the deadlines, or no rule could break.
    deadline = resume_seconds(SYNC_SECONDS_MAX) if kind.startswith("slow-") else REPORT_SECONDS
    faults = [Fault(0, kind, 0.0, 2 * BRIEF_SECONDS + deadline + 1)]
    for at in sorted(chance.uniform(0, BRIEF_SECONDS) for _ in range(chance.randint(0, 2))):
        faults.append(
            Fault(len(faults), chance.choice(kinds), at, chance.uniform(0, BRIEF_SECONDS))
        )
    return faults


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

    def live(trial: SharedTrial) -> None:
        world = trial.world
        chance = world.chance("scenario")
        restore_limits()  # With tiny batches, slow disks could not keep up with the client.
        set_clocks(trial)
        for machine in world.machines.values():
            machine.release = Options
        world.run(WARM_UP_SECONDS)
        trial.converge()
        # Otherwise any outage would pass as reported.
        trial.watch.expect_no_problem("a healthy zone lists no problem")
        trial.watch.start()
        world.run(1 + chance.random())
        if scenario:
            world.note(f"scenario {scenario}")
            SCENARIOS[scenario](trial, chance)
        else:
            trial.crowd.start(WORK)
            kept = [fault for fault in plan(seed) if keep is None or fault.number in keep]
            trial.suffer(kept, KINDS, plan(seed)[0].seconds + 1)
        trial.heal()
        trial.wait_until_written()
        trial.watch.stop()
        trial.settle()
        trial.judge()

    servers = random.Random(f"{seed} servers").choice((3, 3, 5))
    _, result = run_world(
        seed,
        lambda directory: SharedTrial(World(seed, servers, directory, tells=notes or verbose)),
        live,
        verbose=verbose,
    )
    return replace(result, scenarios=(scenario,) if scenario else ())
