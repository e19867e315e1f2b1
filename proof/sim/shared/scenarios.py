"""What a zone must do about shared faults. Each scenario gets a healthy zone under a ``Watch``."""

import random
from collections.abc import Callable
from functools import partial

from proof.availability import (
    OUTAGE_IS_REPORTED,
    REPORT_SECONDS,
    SYNC_SECONDS_MAX,
    WRITES_GO_ON,
    resume_seconds,
)
from proof.scope import Scope
from proof.sim.fitness.transfers import HAND_OVER_SECONDS, QUIET_SECONDS
from proof.sim.machine import Machine
from proof.sim.shared.faults import in_scope, slow_syncs, stuck_disk
from proof.sim.shared.trial import SharedTrial
from proof.sim.shared.verdicts import verdict_of_a_failover
from proof.sim.shared.watch import problems
from proof.sim.situations import another_leads, others
from proof.sim.trial import Stop

Scenario = Callable[[SharedTrial, random.Random], None]

STEP_DOWN_SECONDS = 2.0
REMEMBERED_SECONDS = 10.0
"""The manual says that a follower's slow sync counts against it for this long."""
STEADY_SECONDS = 25.0
NO_ELECTION = "equally slow disks cause no election"


def _slow_down_all(trial: SharedTrial, chance: random.Random) -> Stop:
    """Make all disks of a busy or an idle zone slow, and return at once or some syncs later."""
    if is_idle := chance.random() < 0.5:
        trial.watch.stop()
        trial.world.run(1.0)
    stop = in_scope(slow_syncs, Scope.ALL, trial, chance)
    seconds = chance.choice((0.0, chance.uniform(0, 3 * SYNC_SECONDS_MAX)))
    trial.expect_same_leader(seconds, NO_ELECTION)
    if is_idle:
        trial.watch.start()
    return stop


def equally_slow_disks(trial: SharedTrial, chance: random.Random) -> None:
    """The leader stays while all disks suddenly become slow, and when they recover."""
    stop = _slow_down_all(trial, chance)
    trial.expect_same_leader(STEADY_SECONDS, NO_ELECTION)
    trial.wait_until_written()
    stop()
    trial.expect_same_leader(2 * SYNC_SECONDS_MAX, NO_ELECTION)


def election_on_slow_disks(scope: Scope, trial: SharedTrial, chance: random.Random) -> None:
    """Slow disks elect a leader and keep it, also if no server has yet seen a slow sync."""
    _slow_down_all(trial, chance)
    world = trial.world
    end = chance.choice((Machine.die, partial(Machine.crash, power_lost=False)))
    for name in scope.choose(world.machines, trial.leader().name, chance):
        world.note(f"{name} dies")
        end(world.machines[name])
        if scope is Scope.ALL:
            world.later(chance.random(), world.machines[name].start)
    trial.watch.availability.note_fault()
    trial.wait(resume_seconds(SYNC_SECONDS_MAX), lambda: bool(world.leader()), WRITES_GO_ON)
    trial.expect_same_leader(STEADY_SECONDS, NO_ELECTION)
    trial.wait_until_written()


def leaders_disk_stuck(trial: SharedTrial, chance: random.Random) -> None:
    """A leader whose disk alone is stuck steps down in time.

    If all disks were slow before, that time starts when the last slow sync is forgotten.
    """
    seconds = STEP_DOWN_SECONDS
    if chance.random() < 0.5:
        stop = in_scope(slow_syncs, Scope.ALL, trial, chance)
        trial.world.run(3 * SYNC_SECONDS_MAX)
        stop()
        trial.world.run(SYNC_SECONDS_MAX)  # The last slow sync ends.
        pause = chance.choice((SYNC_SECONDS_MAX, REMEMBERED_SECONDS))
        trial.world.run(pause)
        seconds += REMEMBERED_SECONDS - pause
    leader = trial.leader()
    in_scope(stuck_disk, Scope.ONE, trial, chance)
    trial.burst(leader, 1)
    trial.wait(seconds, lambda: not trial.leads(leader), "a stuck leader steps down")
    another_leads(trial, leader)
    trial.wait_until_written()


def all_disks_stuck(trial: SharedTrial, chance: random.Random) -> None:
    """A zone that cannot sync says so, and writes again as soon as it can."""
    stop = in_scope(stuck_disk, Scope.ALL, trial, chance)
    trial.world.run(REPORT_SECONDS + 2)
    # The missing quorum is listed too, but only while the followers wait for their disks.
    if not any("writes_stalled" in problems(node) for _, node in trial.world.nodes()):
        trial.world.rules.broken(OUTAGE_IS_REPORTED, "no server lists writes_stalled")
    stop()
    trial.wait_until_written()


def election_after_a_stall(trial: SharedTrial, chance: random.Random) -> None:
    """A new leader does not take the outage before its election for a stall of its own."""
    world = trial.world
    in_scope(slow_syncs, Scope.ALL, trial, chance)
    stop = in_scope(stuck_disk, Scope.ALL, trial, chance)
    world.run(1.0)
    trial.leader().die()
    world.run(REPORT_SECONDS + 2)
    stop()
    trial.wait(resume_seconds(SYNC_SECONDS_MAX), lambda: bool(world.leader()), WRITES_GO_ON)
    node = trial.leader().node
    assert node is not None
    if world.run(SYNC_SECONDS_MAX, lambda: "writes_stalled" in problems(node)):
        world.rules.broken("an election is no stall", trial.describe())


def leaders_site_cut_off(trial: SharedTrial, _chance: random.Random) -> None:
    """The floating IP leaves a site that has a minority, in one switchover."""
    leader = trial.leader()
    site = [leader, *others(trial, leader)][: len(trial.world.machines) // 2]
    trial.lan.sites = {machine.name: "small" for machine in site}
    rule = "the floating IP moves to the majority"
    trial.wait(HAND_OVER_SECONDS, lambda: trial.has_leader() and not trial.leads(leader), rule)
    if trial.leader() in site:
        trial.world.rules.broken(rule, f"{trial.leader().name} is cut off, too")
    trial.expect_same_leader(QUIET_SECONDS, "transfers stop")
    trial.lan.sites = {}


def routed_sites(trial: SharedTrial, _chance: random.Random) -> None:
    """Servers that have never shared the floating IP's network cause no switchover."""
    trial.lan.sites = {name: name for name in trial.world.machines}
    trial.restart_all()
    rule = "routed sites are no fault"
    trial.expect_same_leader(REPORT_SECONDS, rule)
    trial.watch.expect_no_problem(rule)


def idle_hooks(trial: SharedTrial, _chance: random.Random) -> None:
    """If no server's hook adds the floating IP, all say so, and writes go on."""
    trial.lan.idle_hooks = set(trial.world.machines)
    trial.world.run(REPORT_SECONDS)
    for machine, node in trial.world.nodes():
        if not {"address", "floating_ip"}.intersection(problems(node)):
            trial.world.rules.broken("a missing floating IP is reported", f"not by {machine.name}")
    trial.lan.idle_hooks = set()
    trial.restart_all()


SCENARIOS: dict[str, Scenario] = {
    "equally-slow-disks": equally_slow_disks,
    "leader-dies-on-slow-disks": partial(election_on_slow_disks, Scope.ONE),
    "cold-start-on-slow-disks": partial(election_on_slow_disks, Scope.ALL),
    "leaders-disk-stuck": leaders_disk_stuck,
    "all-disks-stuck": all_disks_stuck,
    "leaders-site-cut-off": leaders_site_cut_off,
    "routed-sites": routed_sites,
    "idle-hooks": idle_hooks,
    "election-after-a-stall": election_after_a_stall,
    "verdict-of-a-failover": verdict_of_a_failover,
}
