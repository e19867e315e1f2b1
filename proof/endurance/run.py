"""The order of events in a run, and its final checks.

The administrator's steps are spread over the first sixth. *Rounds* follow until the end, each with
a fault, a change of the leader and a sample, and some with a backup. Those of the first third let
the caches fill. Only the samples of the rest, the *steady phase*, are judged.
"""

import asyncio
import json
import random
import shutil
import time
import traceback
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager
from dataclasses import asdict
from functools import partial
from pathlib import Path

from lab import history
from lab.cloudlab.contact import in_touch, start_lax_guests
from lab.cloudlab.servers import Servers
from lab.hostlab.lab import Lab, removed_afterwards
from lab.processes import BenchmarkError
from lab.zonelab.cables import Cables
from proof.chaos.clients import Caller
from proof.chaos.fault import Fault
from proof.chaos.nemesis import FAULTS, Nemesis, plan_round
from proof.endurance import ledger, sampling, trends
from proof.endurance.administrator import Administrator
from proof.endurance.tenants import Records, Tenant, create_cloud
from proof.endurance.zone import FIRST, NAMES, InstalledZone
from proof.linearizability import Outcome, told
from proof.scope import Scope

FORMER_RELEASE = history.LAST_RELEASE

_SHARED_FAULTS = ("slow-election", "dead-resolver", "full-disk", "clock-step")
"""Each hits all servers once, before the restore. The first two restart them."""

_STEADY_FAULTS = (
    *("pause", "partition", "one-way", "bridge", "slow-network", "transfer"),
    *("slow-disk", "full-disk", "broken-disk", "stuck-disk", "clock-step"),
)
"""None of these restarts a server."""

_TENANTS = 3
_PING_PAUSE_SECONDS = 1.0
_ROUND_SECONDS = 30.0
_ROUNDS_PER_BACKUP = 4
_WARM_UP_ROUNDS_MIN = 6
"""By then each server has led, and has vacuumed its restored database."""

_MISSED_SAMPLES_MAX = 3
"""An election may spoil a sample. So many in a row fail the run."""

_FAILED_CHECKS_MAX = 5
_OVERTIME_SECONDS = 1200.0
_INSPECTIONS_MAX = 30


class Run:
    """One run, whose files are in ``directory``.

    Attributes:
        wrong: the violations so far.
        samples: those of the steady phase.
    """

    def __init__(self, directory: Path, cables: Cables, *, seconds: float, seed: int) -> None:
        self._directory = directory
        self._seconds = seconds
        self._seed = seed
        self._began = time.monotonic()
        self._zone = InstalledZone(directory / "zone", cables)
        self._lab = Lab(directory / "lab")
        self._administrator = Administrator(self._zone, self._lab, directory)
        self._records = Records()
        self._tenants: list[Tenant] = []
        self._faults = 0
        self._plan = _plan_faults(seed)
        self._rounds = 0
        self._missed_samples = 0
        self.wrong: list[str] = []
        self.samples: list[trends.Sample] = []

    async def execute(self) -> None:
        """Create the zone, run to the end or to a fatal error, stop the zone, and judge it."""
        try:
            async with AsyncExitStack() as stack:
                stack.enter_context(removed_afterwards(self._lab.folder))
                await asyncio.to_thread(self._lab.up, 1)
                stack.push_async_callback(self._zone.close)
                await stack.enter_async_context(asyncio.timeout(self._seconds + _OVERTIME_SECONDS))
                await self._live(stack)
        except Exception:  # noqa: BLE001 (what was recorded so far is still judged)
            self.wrong.append(f"the run ended early: {traceback.format_exc()}")
        finally:
            errors = (f"{count} x {text}\n" for text, count in self._records.errors.most_common())
            (self._directory / "errors").write_text("".join(errors))
            (self._directory / "history").write_text(f"{told(self._records.history)}\n")
        self.wrong += ledger.judge(self._records.history, self._administrator.restored)
        self.wrong += trends.judge(self.samples)
        if len(self._zone.processes()) == len(NAMES):
            exceptions = Servers(self._zone, asyncio.get_running_loop()).exceptions()
            self.wrong += [f"a server logged: {line}" for line in exceptions]

    def summary(self) -> str:
        """Describe the finished run in one sentence."""
        writes = [call for call in self._records.history if call.action != ledger.LIST]
        acknowledged = [call for call in writes if call.outcome is Outcome.OK]
        restored = self._administrator.restored
        undone = sum(map(restored.undoes, acknowledged)) if restored else 0
        return (
            f"{self._elapsed() / 60:.0f} minutes, from release {FORMER_RELEASE}:"
            f" {len(acknowledged)} of {len(writes)} writes acknowledged,"
            f" {undone} undone by the restore; {self._faults} faults,"
            f" {self._administrator.backups} backups, {len(self.samples)} samples;"
            f" {len(self.wrong)} violations."
        )

    async def _live(self, stack: AsyncExitStack) -> None:
        """Create the zone, its tenants and guests, and go through all phases and checks."""
        zone = self._zone
        history.extract(history.RELEASES[FORMER_RELEASE], self._directory, "oned/src")
        # The servers run a copy, so that the checkout may change meanwhile.
        present = shutil.copytree(history.ROOT / "oned/src", self._directory / "present")
        self._say(f"installing release {FORMER_RELEASE} in {self._directory}")
        await zone.create(self._directory / "oned/src")
        caller = Caller(zone.endpoints(), zone.session, trust=zone.trust)
        stack.push_async_callback(caller.close)
        self._tenants = [
            Tenant(number, caller, self._records, self._seed) for number in range(_TENANTS)
        ]
        users = [sampling.USER, *(tenant.name for tenant in self._tenants)]
        await asyncio.to_thread(create_cloud, zone, users)
        cloud = await self._administrator.add_hypervisor()
        guests = await asyncio.to_thread(start_lax_guests, cloud)
        await asyncio.to_thread(stack.enter_context, in_touch(guests, _PING_PAUSE_SECONDS))
        nemesis = Nemesis(zone, [*_SHARED_FAULTS, *_STEADY_FAULTS], self._seed, self._say)
        async with asyncio.TaskGroup() as tasks:
            working = [tasks.create_task(tenant.work()) for tenant in self._tenants]
            await self._maintain(nemesis, present, caller)
            await self._endure(nemesis, sampling.Sampler(zone, caller))
            async with self._tenants_paused():
                for task in working:
                    task.cancel()
        await self._inspect()

    async def _maintain(self, nemesis: Nemesis, present: Path, caller: Caller) -> None:
        """Take the administrator's steps, with equal pauses in which only the tenants work."""
        administrator = self._administrator

        async def use_https() -> None:
            self._zone.use_https()
            caller.endpoints = list(self._zone.endpoints().values())

        async def inject_shared_faults() -> None:
            for name in _SHARED_FAULTS:
                await self._inject(nemesis, FAULTS[name], Scope.ALL)

        steps: dict[str, Callable[[], Awaitable[None]]] = {
            "upgrading": partial(administrator.upgrade, present),
            "giving the clients HTTPS": use_https,
            "releasing the level": administrator.release_level,
            "creating a recovery key": administrator.create_recovery_key,
            "replacing the CA": administrator.replace_authority,
            "replacing two servers": administrator.replace_servers,
            "injecting shared faults": inject_shared_faults,
            "restoring a backup": partial(administrator.restore, self._tenants_paused()),
        }
        for title, step in steps.items():
            await asyncio.sleep(self._seconds / 9 / len(steps))
            self._say(title)
            await step()

    async def _endure(self, nemesis: Nemesis, sampler: sampling.Sampler) -> None:
        """Run the rounds. The steady phase gets its full length even if it begins late."""
        while self._elapsed() < self._seconds / 3 or self._rounds < _WARM_UP_ROUNDS_MIN:
            await self._round(nemesis, sampler)
        if ledger.judge(self._records.history, self._administrator.restored):
            raise BenchmarkError("the history is already wrong")
        self._say("the steady phase begins")
        end = time.monotonic() + self._seconds * 2 / 3
        while time.monotonic() < end or len(self.samples) < trends.SAMPLES_MIN:
            if sample := await self._round(nemesis, sampler):
                self.samples.append(sample)
        since = time.monotonic() - trends.SAMPLES_MIN * _ROUND_SECONDS
        self.wrong += ledger.idle_keys(self._records.history, since)

    async def _round(self, nemesis: Nemesis, sampler: sampling.Sampler) -> trends.Sample | None:
        """Run one round, and return its sample, or None if a failed call has spoilt that."""
        end = time.monotonic() + _ROUND_SECONDS
        self._rounds += 1
        with self._checking():
            await self._inject(nemesis, *next(self._plan))
            await self._administrator.promote(NAMES[self._rounds % len(NAMES)])
            if self._rounds % _ROUNDS_PER_BACKUP == 0:
                await self._administrator.back_up()
        await asyncio.sleep(end - time.monotonic())
        try:
            async with self._tenants_paused():
                sample = await sampler.sample()
        except BenchmarkError as error:
            self._missed_samples += 1
            if self._missed_samples == _MISSED_SAMPLES_MAX:
                raise
            self._say(f"no sample: {error}")
            return None
        self._missed_samples = 0
        self._publish(sample)
        return sample

    async def _inject(self, nemesis: Nemesis, kind: type[Fault], scope: Scope | None) -> None:
        """Inject and heal one fault, note its violations, and wait until the zone is healthy."""
        self._say(await nemesis.inject(kind, scope))
        self._faults += 1
        self.wrong += nemesis.wrong
        nemesis.wrong.clear()
        await self._zone.heal()
        await self._zone.wait_until_healthy()

    async def _inspect(self) -> None:
        """Check the idle zone's objects, problems and databases, and note what is wrong."""
        self._say("checking the zone")
        for tenant in self._tenants:
            for _ in range(_INSPECTIONS_MAX):  # Its last operations may still be open.
                if not (wrong := await tenant.inspect()):
                    break
                await asyncio.sleep(1.0)
            self.wrong += wrong
        with self._checking():
            await self._zone.wait_until_healthy()
            await self._zone.command(FIRST, "onezone", "check", "--all")
        for name in NAMES:
            with self._checking():
                await self._zone.command(name, "onedb", "fsck")
        await self._zone.converged()

    @contextmanager
    def _checking(self) -> Iterator[None]:
        """Note a BenchmarkError of the block as a violation, and go on unless there are many."""
        try:
            yield
        except BenchmarkError as error:
            if len(self.wrong) >= _FAILED_CHECKS_MAX:
                raise
            self._say(f"FAIL: {error}")
            self.wrong.append(str(error))

    @asynccontextmanager
    async def _tenants_paused(self) -> AsyncIterator[None]:
        async with AsyncExitStack() as stack:
            for tenant in self._tenants:
                await stack.enter_async_context(tenant.lock)
            yield

    def _publish(self, sample: trends.Sample) -> None:
        """Print a sample, and append it to samples.jsonl."""
        with (self._directory / "samples.jsonl").open("a") as file:
            print(json.dumps({"seconds": round(self._elapsed()), **asdict(sample)}), file=file)
        memory = " ".join(f"{server.memory_mib:.1f}" for server in sample.servers.values())
        descriptors = " ".join(str(server.descriptors) for server in sample.servers.values())
        costs = " ".join(f"{cost.ratio:.1f}" for cost in sample.costs.values())
        calls = len(self._records.history)
        self._say(f"{calls} calls; MiB {memory}; descriptors {descriptors}; costs {costs}")

    def _elapsed(self) -> float:
        return time.monotonic() - self._began

    def _say(self, text: str) -> None:
        """Print a line of progress, and append it to progress.log."""
        line = f"{time.strftime('%T')} {self._elapsed() / 60:5.1f} min  {text}"
        print(line, flush=True)
        with (self._directory / "progress.log").open("a") as file:
            print(line, file=file)


def _plan_faults(seed: int) -> Iterator[tuple[type[Fault], Scope | None]]:
    """Yield the rounds' faults for ever, each in every scope before any is repeated."""
    chance = random.Random(f"faults of {seed}")
    kinds = [FAULTS[name] for name in _STEADY_FAULTS]
    while True:
        yield from plan_round(kinds, list(Scope), len(NAMES), chance)
