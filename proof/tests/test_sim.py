"""The simulator: a sample of seeds, their determinism, and reporting and shrinking of a failure."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from proof.scope import Scope
from proof.sim import faults, liveness
from proof.sim.shared import faults as shared_faults
from proof.sim.shared import run as shared_run

ROOT = Path(__file__).parents[2]
SAMPLES = {
    "first": "5000:5004",
    "few": os.environ.get("SIM_SEEDS", "5004:5024"),
    "many": "5024:5120",
}
"""Other seeds than those of ``make sim``, so that both together see more."""

REPEATED = {"few": "0:4", "many": "4:8"}


def run(*arguments: str, hash_seed: str = "0", code: str = "") -> subprocess.CompletedProcess[str]:
    command = ["-c", code, *arguments] if code else ["-m", "proof.sim", *arguments]
    return subprocess.run(
        [sys.executable, *command],
        cwd=ROOT,
        env=os.environ | {"PYTHONHASHSEED": hash_seed},
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.timeout(900)
@pytest.mark.parametrize("sample", SAMPLES)
def test_no_rule_is_broken_in_a_sample_of_seeds(
    sample: str, capsys: pytest.CaptureFixture[str]
) -> None:
    done = run("--seeds", SAMPLES[sample])
    with capsys.disabled():
        print(f"\n{done.stdout.strip().splitlines()[-1]}")
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.timeout(300)
@pytest.mark.parametrize("sample", REPEATED)
def test_a_seed_does_the_same_whatever_the_order_of_hashes(sample: str) -> None:
    once = run("--seeds", REPEATED[sample], "--hashes", "--jobs", "2")
    again = run("--seeds", REPEATED[sample], "--hashes", "--jobs", "1", hash_seed="1")
    assert once.returncode == again.returncode == 0, once.stderr + again.stderr
    assert sorted(once.stdout.splitlines()) == sorted(again.stdout.splitlines())
    assert len(set(again.stdout.split())) == 2 * len(again.stdout.splitlines())


FEDERATED = {"two": "5000:5002", "many": "5002:5021"}


@pytest.mark.timeout(900)
@pytest.mark.parametrize("sample", FEDERATED)
def test_no_rule_is_broken_in_a_sample_of_federations(sample: str) -> None:
    done = run("--federation", "--seeds", FEDERATED[sample], "--jobs", "1")
    assert done.returncode == 0, done.stdout + done.stderr
    assert "joins" in done.stdout
    assert "revoked tokens" in done.stdout


@pytest.mark.timeout(300)
@pytest.mark.parametrize("seeds", ["0:3"], ids=["many"])
def test_a_federation_does_the_same_whatever_the_order_of_hashes(seeds: str) -> None:
    once = run("--federation", "--seeds", seeds, "--hashes", "--jobs", "2")
    again = run("--federation", "--seeds", seeds, "--hashes", "--jobs", "1", hash_seed="1")
    assert once.returncode == again.returncode == 0, once.stderr + again.stderr
    assert sorted(once.stdout.splitlines()) == sorted(again.stdout.splitlines())


def test_a_zone_of_two_releases_heals_after_a_clock_has_jumped() -> None:
    done = run("--seeds", "106:108", "--jobs", "1")
    assert done.returncode == 0, done.stdout + done.stderr


IMPAIRED = {
    "few": ("--seeds", "0:6"),
    "vms": ("--cloud", "--seeds", "4:5"),
    "many": ("--seeds", "6:38"),
    "many-vms": ("--cloud", "--seeds", "0:10"),
}


@pytest.mark.timeout(900)
@pytest.mark.parametrize("sample", IMPAIRED)
def test_no_rule_is_broken_in_a_sample_with_impaired_servers(sample: str) -> None:
    done = run("--fitness", *IMPAIRED[sample], "--jobs", "1")
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    "kind",
    [("--fitness",), ("--fitness", "--cloud"), ("--shared",)],
    ids=["many", "many-vms", "many-shared"],
)
def test_impaired_servers_do_the_same_whatever_the_order_of_hashes(kind: tuple[str, ...]) -> None:
    arguments = (*kind, "--seeds", "1:4", "--hashes", "--jobs", "1")
    once, again = run(*arguments), run(*arguments, hash_seed="1")
    assert once.returncode == again.returncode == 0, once.stderr + again.stderr
    assert once.stdout == again.stdout


SHARED = {"few": "0:1", "many": "1:34"}


@pytest.mark.timeout(900)
@pytest.mark.parametrize("sample", SHARED)
def test_no_rule_is_broken_in_a_sample_with_shared_faults(sample: str) -> None:
    done = run("--shared", "--seeds", SHARED[sample], "--jobs", "1")
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.timeout(900)
@pytest.mark.parametrize("seeds", [range(40)], ids=["many"])
def test_the_list_of_problems_foretells_a_failover(seeds: range) -> None:
    results = [
        shared_run.simulate(seed, scenario="verdict-of-a-failover", notes=True) for seed in seeds
    ]
    assert [(result.seed, result.violation) for result in results if result.violation] == []
    told = "\n".join(note for result in results for note in result.notes)
    for outcome in ("survives, and listed []", "['quorum']", "['no_successor']", "['no_quorum']"):
        assert outcome in told


def test_each_fault_of_a_server_lasts_in_each_scope_within_the_seeds_of_make_sim() -> None:
    lasting = {shared_run.plan(seed)[0].kind for seed in range(1, 500, 2)}
    assert lasting >= {f"{name}/{scope}" for name in faults.OF_A_SERVER for scope in Scope}
    assert lasting == shared_faults.KINDS.keys()


BROKEN = """
import sys
from proof.mutants import catalogue, hook
hook.install(catalogue.named("several-votes-a-term"))
from proof.sim.__main__ import main
sys.exit(main())
"""


@pytest.mark.timeout(300)
def test_a_broken_rule_is_told_with_fewer_faults_and_the_command_that_shows_it_again() -> None:
    # Seed 26 breaks the rule early and with few faults, so its plan shrinks quickly.
    done = run("--seeds", "26:66", "--jobs", "1", code=BROKEN)
    assert done.returncode == 1
    assert " 1 violations" in done.stdout
    told = re.search(r"again: python -m proof\.sim (.*)", done.stdout)
    assert told is not None, done.stdout
    again = run(*told.group(1).split(), code=BROKEN)
    rule = re.search(r"^seed (\d+): (.*?) at ", done.stdout, re.MULTILINE)
    assert rule is not None
    assert again.returncode == 1
    assert rule[2] in again.stdout.splitlines()[-1]
    kept = told[1].split("--keep=")[1].split(",")
    assert len(kept) < len(faults.plan(int(rule[1]), 14.0))


def test_every_kind_of_fault_is_in_some_plan_and_every_plan_repeats() -> None:
    plans = [faults.plan(seed, 14.0) for seed in range(200)]
    assert {fault.kind for plan in plans for fault in plan} == set(faults.KINDS)
    assert plans[7] == faults.plan(7, 14.0)
    assert all(fault.number == place for plan in plans for place, fault in enumerate(plan))


def test_every_scenario_says_what_it_asks() -> None:
    assert all(scenario.__doc__ for scenario in liveness.SCENARIOS.values())


RECONNECT = """
from proof.sim import liveness
from proof.sim.run import run_world
from proof.sim.situations import cut_between, others
from proof.sim.trial import Trial
from proof.sim.world import World

def live(trial):
    trial.converge()
    first, second = others(trial, trial.leader())
    trial.world.network.refuse(cut_between([first], [second]))
    trial.world.run(tenths / 10)
    trial.world.network.refuse(set())
    liveness.leader_killed(trial)

for tenths in range(20, 30):
    _, result = run_world(223, lambda place: Trial(World(223, 3, place)), live, verbose=False)
    assert result.violation is None, result.violation
"""


def test_followers_that_lost_each_other_reconnect_at_once_when_the_leader_dies() -> None:
    """They must not wait for their next connection attempt, up to a second, before they elect."""
    done = run(code=RECONNECT)
    assert done.returncode == 0, done.stderr


IN_A_WORLD = """
from oned.raft.timing import Options
from proof.sim.machine import PRETENDED
from proof.sim.run import run_world
from proof.sim.trial import Trial
from proof.sim.world import World

def live(trial):
    world, machines = trial.world, trial.world.machines.values()
{}
_, result = run_world(1, lambda place: Trial(World(1, 3, place)), live, verbose=False)
assert result.violation is None, result.violation
"""


def run_in_a_world(steps: str) -> None:
    """Run these lines with three servers of mixed releases, in a process of their own."""
    done = run(code=IN_A_WORLD.format(steps))
    assert done.returncode == 0, done.stderr


def test_no_second_disk_of_three_is_lost_while_one_is_rolled_back() -> None:
    """Without a majority of disks no leader is elected, which is no violation."""
    run_in_a_world("""
    trial.wait(5, trial.is_one, "a leader is elected")
    one, other = (m for m in machines if m is not trial.leader())
    assert world.can_lose(other)
    one.disk.roll_back(one.disk.durable)
    assert not world.can_lose(other)
    """)


def test_a_raised_level_is_known_while_all_servers_are_down() -> None:
    """Else one of them may be started with the former release, which no administrator can do."""
    run_in_a_world("""
    for machine in machines:
        machine.release = Options
        machine.crash(power_lost=False)
        machine.start()
    world.run(5)
    for machine in machines:
        machine.crash(power_lost=False)
    assert world.level() == PRETENDED
    """)


def test_a_purge_that_began_on_the_healthy_disk_is_not_expected_to_hang() -> None:
    run_in_a_world("""
    from proof.sim.machine import LOG_RETENTION
    from proof.sim.scenarios.basics import purge_on_a_stuck_disk

    trial.wait(5, trial.is_one, "a leader is elected")
    leader = trial.leader()
    while leader.loop.is_working or not leader.node.store.has_records_beyond(LOG_RETENTION):
        trial.write()
    leader.run(leader.node.commits.purge)
    assert world.run(0.1, lambda: leader.loop.is_working)
    purge_on_a_stuck_disk(trial)
    """)


def test_a_removed_server_learns_of_it_and_can_be_added_again() -> None:
    run_in_a_world("""
    from proof.sim.scenarios.members import remove

    trial.wait(5, trial.is_one, "a leader is elected")
    removed = next(m for m in machines if m is not trial.leader())
    remove(trial, removed)
    assert world.run(2, lambda: removed.node.is_removed)
    trial.converge()
    """)
