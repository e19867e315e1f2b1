"""The simulator with VMs: samples of its seeds and of the sweep, and what its hosts lose."""

import os
import random
import re
import subprocess
import sys

import pytest

from lab.results import ROOT
from oned.resources.vms import lifecycle
from proof.sim.cloud import catalogue, sweep
from proof.sim.cloud.files import FileSystem

pytestmark = pytest.mark.timeout(1500)

SEEDS = ("-m", "proof.sim", "--cloud", "--seeds")
MUTATED_SWEEP = """
import sys
from proof.mutants import catalogue, hook
hook.install(catalogue.named("interrupted-reboot-repeated"))
from proof.sim.cloud.sweep import main
sys.exit(main())
"""


def python(*arguments: str, hash_seed: str = "0", code: int = 0) -> str:
    done = subprocess.run(
        [sys.executable, *arguments],
        cwd=ROOT,
        env=os.environ | {"PYTHONHASHSEED": hash_seed},
        capture_output=True,
        text=True,
        check=False,
    )
    assert (done.returncode, done.stderr) == (code, ""), done.stdout + done.stderr
    return done.stdout


def test_the_first_seeds_break_no_rule() -> None:
    assert len(python(*SEEDS, "4998:5000", "--hashes", "--jobs", "1").splitlines()) == 2


def test_an_order_may_wait_for_a_forgotten_guest_to_close_a_ceph_image() -> None:
    assert "0 violations" in python(*SEEDS, "10023:10025", "--jobs", "1")


def test_a_forgotten_guest_may_keep_another_vm_from_its_ceph_image() -> None:
    assert "0 violations" in python(*SEEDS, "10143:10145", "--jobs", "1")


def test_a_backup_may_fail_when_its_datastore_is_full() -> None:
    assert "0 violations" in python(*SEEDS, "10067:10069", "--jobs", "1")


def test_a_sample_of_seeds_breaks_no_rule_and_repeats_in_another_process() -> None:
    once = python(*SEEDS, "5000:5010", "--hashes", "--jobs", "1").splitlines()
    again = python(*SEEDS, "5008:5010", "--hashes", "--jobs", "1", hash_seed="1").splitlines()
    assert once[8:] == again
    assert len({line.split()[1] for line in once}) == 10


@pytest.mark.parametrize("seeds", ["0:3", "3:40"], ids=["few", "many"])
def test_series_keep_to_their_targets(seeds: str) -> None:
    assert "0 violations" in python("-m", "proof.sim", "--series", "--seeds", seeds, "--jobs", "1")


@pytest.mark.parametrize("seeds", ["9:12", "1:65"], ids=["few", "many"])
def test_restores_lose_nothing(seeds: str) -> None:
    output = python("-m", "proof.sim", "--restores", "--seeds", seeds, "--jobs", "1")
    assert " 0 violations" in output
    assert "reclaimed later" in output


def test_a_guest_restarts_if_its_host_reboots_at_any_moment_of_its_deployment() -> None:
    assert "0 violations" in python("-m", "proof.sim.cloud.sweep", "create/host-fenced")


def test_a_live_migration_ends_if_the_guest_crashes_at_any_moment() -> None:
    series = "live-migrate:lvm/guest-crashes"
    assert " 0 violations" in python("-m", "proof.sim.cloud.sweep", series, "--jobs", "1")


def test_a_resize_holds_if_the_guest_stops_at_any_moment() -> None:
    assert "0 violations" in python("-m", "proof.sim.cloud.sweep", "resize-up/guest-crashes")


@pytest.mark.parametrize(
    "series",
    [
        "two-hosts-cancelled:lvm/agent-killed",
        "two-hosts:lvm-thick/agent-killed",
        "live-migrate-deleted:lvm/target-fenced",
        "live-migrate-deleted:ceph/target-fenced",
    ],
)
def test_an_order_ends_although_a_storage_command_lost_its_agent_or_host(series: str) -> None:
    assert "0 violations" in python("-m", "proof.sim.cloud.sweep", series)


def test_the_sweep_prints_a_command_that_repeats_its_violation() -> None:
    output = python("-c", MUTATED_SWEEP, "reboot/agent-killed", "--jobs", "1", code=1)
    found = re.search(r": (no VM reboots more often .*)\nagain: python -m \S+ (.*)", output)
    assert found is not None, output
    assert python("-c", MUTATED_SWEEP, *found[2].split(), code=1).splitlines()[-1] == found[1]


def test_every_declared_action_is_a_verb_and_every_verb_is_swept() -> None:
    actions = {action for kind in lifecycle.KINDS.values() for action in kind.KIND.actions}
    swept = {word for case, _ in catalogue.CASES.values() for word in case.calls.split()}
    swept.add("exec-endless")  # exec with a command that waits to be cancelled
    assert actions < set(catalogue.VERBS) < swept


def test_a_step_that_no_case_reaches_is_reported() -> None:
    first, *others = sweep.unreached(())
    assert ("deploy", "boot") in others
    assert sweep.unreached(others) == [first]


@pytest.mark.parametrize(
    ("synced", "possible"),
    [
        ((), {b"old", b"", b"ne", b"next"}),
        (("/d",), {b"", b"ne", b"next"}),
        (("/d/file",), {b"old", b"next"}),
        (("/d/file", "/d"), {b"next"}),
    ],
)
def test_a_power_failure_may_undo_exactly_what_was_not_synced(
    synced: tuple[str, ...], possible: set[bytes]
) -> None:
    found = set()
    for seed in range(100):
        files = FileSystem()
        files.put("/d/file", b"old")
        files.write("/d/new", b"next")
        files.rename("/d/new", "/d/file")
        for path in synced:
            files.sync(path)
        files.root.lose_power(random.Random(seed))
        found.add(files.read("/d/file"))
    assert found == possible
