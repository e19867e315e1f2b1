"""What a zone must do about shared faults. Each scenario gets a healthy zone under a ``Watch``."""

from __future__ import annotations

import random
from collections.abc import Callable
from functools import partial

from proof.availability import (
    REPORT_SECONDS,
    SYNC_SECONDS_MAX,
    WRITES_GO_ON,
    Availability,
    resume_seconds,
)
from proof.scope import Scope
from proof.sim.machine import Machine
from proof.sim.shared.faults import in_scope, slow_syncs, stuck_disk
from proof.sim.situations import another_leads
from proof.sim.trial import Trial

Scenario = Callable[[Trial, Availability, random.Random], None]

STEP_DOWN_SECONDS = 2.0
STEADY_SECONDS = 25.0
NO_ELECTION = "equally slow disks cause no election"


def _expect_same_leader(trial: Trial, seconds: float, rule: str) -> None:
    leader = trial.leader()
    if trial.world.run(seconds, lambda: not trial.leads(leader)):
        trial.world.rules.broken(rule, f"{leader.name} steps down; {trial.describe()}")


def _wait_until_written(trial: Trial, availability: Availability) -> None:
    availability.note_fault()
    trial.world.run(0.1)  # for the answers that are on their way
    before = availability.written_at
    seconds = resume_seconds(SYNC_SECONDS_MAX)
    trial.wait(seconds, lambda: availability.written_at > before, WRITES_GO_ON)


def equally_slow_disks(trial: Trial, availability: Availability, chance: random.Random) -> None:
    """The leader stays while all disks suddenly become slow, and when they recover."""
    stop = in_scope(slow_syncs, Scope.ALL, trial, chance)
    _expect_same_leader(trial, STEADY_SECONDS, NO_ELECTION)
    _wait_until_written(trial, availability)
    stop()
    _expect_same_leader(trial, 2 * SYNC_SECONDS_MAX, NO_ELECTION)


def election_on_slow_disks(
    scope: Scope, trial: Trial, availability: Availability, chance: random.Random
) -> None:
    """Slow disks elect a leader and keep it, also if no server has yet seen a slow sync."""
    in_scope(slow_syncs, Scope.ALL, trial, chance)
    world = trial.world
    world.run(chance.choice((0.0, chance.uniform(0, 3 * SYNC_SECONDS_MAX))))
    end = chance.choice((Machine.die, partial(Machine.crash, power_lost=False)))
    for name in scope.choose(world.machines, trial.leader().name, chance):
        world.note(f"{name} dies")
        end(world.machines[name])
        if scope is Scope.ALL:
            world.later(chance.random(), world.machines[name].start)
    _wait_until_written(trial, availability)
    _expect_same_leader(trial, STEADY_SECONDS / 2, NO_ELECTION)


def leaders_disk_stuck(trial: Trial, availability: Availability, chance: random.Random) -> None:
    """A leader whose disk alone is stuck steps down in time, also soon after all were slow."""
    if chance.random() < 0.5:
        stop = in_scope(slow_syncs, Scope.ALL, trial, chance)
        trial.world.run(3 * SYNC_SECONDS_MAX)
        stop()
        trial.world.run(2 * SYNC_SECONDS_MAX)
    leader = trial.leader()
    in_scope(stuck_disk, Scope.ONE, trial, chance)
    trial.burst(leader, 1)
    trial.wait(STEP_DOWN_SECONDS, lambda: not trial.leads(leader), "a stuck leader steps down")
    another_leads(trial, leader)
    _wait_until_written(trial, availability)


def all_disks_stuck(trial: Trial, availability: Availability, chance: random.Random) -> None:
    """A zone that cannot sync says so, and writes again as soon as it can."""
    stop = in_scope(stuck_disk, Scope.ALL, trial, chance)
    trial.world.run(REPORT_SECONDS + 2)
    stop()
    _wait_until_written(trial, availability)


SCENARIOS: dict[str, Scenario] = {
    "equally-slow-disks": equally_slow_disks,
    "leader-dies-on-slow-disks": partial(election_on_slow_disks, Scope.ONE),
    "cold-start-on-slow-disks": partial(election_on_slow_disks, Scope.ALL),
    "leaders-disk-stuck": leaders_disk_stuck,
    "all-disks-stuck": all_disks_stuck,
}
