"""One seed from the first event to the verdict."""

import gc
import multiprocessing
import random
import shutil
import tempfile
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from unittest.mock import patch

from oned.storage import server_state
from proof.linearizability import Outcome
from proof.sim import decoded, faults, liveness
from proof.sim.clients import RepeatingCaller
from proof.sim.limits import set_limits
from proof.sim.logs import configure_logs
from proof.sim.machine import PRETENDED
from proof.sim.rules import Broken, Violation
from proof.sim.scenarios import SCENARIOS as OTHERS
from proof.sim.scenarios.upgrades import downgrade_at_the_last_moment
from proof.sim.trial import CONVERGE_SECONDS, HOSTILE_SECONDS, Fault, Trial
from proof.sim.world import SESSION, OldWorld, World

SCENARIOS = {**liveness.SCENARIOS, **OTHERS}
SCENARIOS_A_SEED = 3
WARM_UP_SECONDS = 3.0
FIVE_SERVERS_EVERY = 4
"""One seed in this many has five servers, the others three."""

WORK = ("register", "set", "allocation", "register")


@dataclass(frozen=True, slots=True)
class Result:
    """What became of a seed.

    Attributes:
        trace: a number that is equal for runs in which the same things happened.
        simulated_seconds: how long the world lived.
        calls: answers to clients, by outcome.
        faults: faults that came, by kind.
        scenarios: those that it went through; with VMs, each operation that was accepted.
    """

    seed: int
    servers: int
    violation: Violation | None
    trace: int
    simulated_seconds: float
    events: int
    entries: int
    calls: Counter[Outcome]
    faults: Counter[str]
    scenarios: tuple[str, ...]
    notes: list[str] = field(default_factory=list)


@contextmanager
def _directory() -> Iterator[Path]:
    shared_memory = Path("/dev/shm")
    parent = shared_memory if shared_memory.is_dir() else None
    directory = Path(tempfile.mkdtemp(prefix="oned-sim-", dir=parent))
    try:
        yield directory
    finally:
        shutil.rmtree(directory, ignore_errors=True)


_opened = False


def simulate(
    seed: int,
    *,
    keep: Sequence[int] | None = None,
    scenario: str = "",
    notes: bool = False,
    verbose: bool = False,
) -> Result:
    """Run one seed.

    Args:
        seed: decides everything.
        keep: numbers of the faults of the plan that come; all when not given.
        scenario: run only this one, without faults before it.
        notes: keep a line for each thing worth telling.
        verbose: print the servers' logs, too; only in a process's first run.
    """
    servers = 5 if seed % FIVE_SERVERS_EVERY == 0 else 3
    kept = [fault for fault in plan(seed) if keep is None or fault.number in keep]
    # Changing this word changes the draws, and makes the mutants' recorded seeds stale.
    drawn = random.Random(f"{seed} exams").sample(sorted(SCENARIOS), SCENARIOS_A_SEED)
    if scenario:
        kept, drawn = [], [scenario]
    _, result = run_world(
        seed,
        lambda directory: Trial(
            (OldWorld if seed % 5 == 2 else World)(seed, servers, directory, tells=notes or verbose)
        ),
        lambda trial: _live(trial, kept, drawn, WARM_UP_SECONDS if scenario else HOSTILE_SECONDS),
        verbose=verbose,
    )
    return replace(result, scenarios=tuple(drawn))


def plan(seed: int) -> list[Fault]:
    return faults.plan(seed, HOSTILE_SECONDS)


def run_world[T: Trial](
    seed: int, build: Callable[[Path], T], live: Callable[[T], None], *, verbose: bool
) -> tuple[T, Result]:
    """Build a trial in a directory, and have it ``live`` to its end or its first violation."""
    global _opened  # noqa: PLW0603 (once a process)
    if not _opened:
        configure_logs(verbose=verbose)
        _opened = True
        gc.freeze()  # Scanning the modules would take a thirtieth of the time.
    set_limits(seed)
    violation = None
    with _directory() as directory, patch.object(server_state, "LATEST", PRETENDED):
        trial = build(directory)
        world = trial.world
        decoded.watch(lambda: world.rules)
        try:
            live(trial)
            decoded.check_all(world.rules)
        except Broken as broken:
            violation = broken.violation
            world.note(str(violation))
        finally:
            decoded.unwatch()
            world.end()
    return trial, Result(
        seed,
        len(world.machines),
        violation,
        hash((world.trace, world.network.digest, world.agenda.steps)) & 0xFFFFFFFF,
        world.agenda.now,
        world.agenda.steps,
        world.rules.ledger.last_committed,
        Counter(operation.outcome for operation in trial.crowd.records.all()),
        trial.faults,
        (),
        world.notes,
    )


def in_parallel[A, R](work: Callable[[A], R], items: Iterable[A], jobs: int) -> Iterator[R]:
    """The results as they come, from so many processes."""
    if jobs == 1:
        yield from map(work, items)
        return
    with multiprocessing.get_context("spawn").Pool(jobs) as pool:
        yield from pool.imap_unordered(work, items)


def _live(trial: Trial, plan: Sequence[Fault], drawn: Sequence[str], seconds: float) -> None:
    faults.set_clocks(trial)
    trial.world.network.is_proxied = trial.world.chance("proxies").random() < 0.5
    trial.crowd.start(WORK, RepeatingCaller(trial.world, SESSION))
    trial.suffer(plan, faults.KINDS, seconds)
    trial.heal()
    trial.wait(CONVERGE_SECONDS, trial.has_leader, "a leader is elected")
    trial.settle()
    for name in drawn:
        trial.world.note(f"scenario {name}")
        SCENARIOS[name](trial)
        trial.converge()
    if trial.world.level() < PRETENDED:
        downgrade_at_the_last_moment(trial)
        trial.converge()
    trial.judge()
