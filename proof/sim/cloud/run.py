"""One seed with VMs: random operations under random faults of servers and hosts."""

import asyncio
import random
from collections.abc import Sequence

from proof.sim import faults
from proof.sim.cloud.catalogue import VERBS
from proof.sim.cloud.declarations import CEPH, LOCAL, MIXED, ON_SAN, OS_IMAGE, STORAGES
from proof.sim.cloud.faults import KINDS
from proof.sim.cloud.operations.storage_moves import INSTEAD
from proof.sim.cloud.tables import Vm
from proof.sim.cloud.trial import CloudTrial, run_cloud
from proof.sim.cloud.users import until
from proof.sim.run import Result
from proof.sim.trial import Fault

HOSTILE_SECONDS = 6.0
RECOVER_EVERY = 3
"""One seed in this many uses ``recover``. The others must succeed without it."""

_TERMINATE = ("terminate", "terminate-hard")
RECOVERIES = [name for name in VERBS if name.startswith("recover-")]
_STORAGES = [it for variant in ON_SAN for it in (*STORAGES * 2, LOCAL, MIXED, variant, CEPH)]
_ACTIONS = [name for name, verb in VERBS.items() if verb.states]
OPERATIONS = (
    *("create", "create-on-hold", *_ACTIONS, *RECOVERIES),
    *("image-create", "image-import", "image-clone", "image-delete"),
)


def plan(seed: int) -> list[Fault]:
    return faults.plan(seed, HOSTILE_SECONDS, KINDS, speed=2.5)


def simulate(
    seed: int, *, keep: Sequence[int] | None = None, notes: bool = False, verbose: bool = False
) -> Result:
    """Run one seed; the arguments are those of ``proof.sim.run.simulate``."""

    def live(trial: CloudTrial) -> None:
        world = trial.world
        for number in range(world.chance("users").randint(1, 3)):
            trial.begin(_Person(trial, world.chance(f"person {number}")).work())
        trial.suffer(
            [it for it in plan(seed) if keep is None or it.number in keep], KINDS, HOSTILE_SECONDS
        )

    return run_cloud(seed, live, _STORAGES[seed % len(_STORAGES)], notes=notes, verbose=verbose)


class _Person:
    """Works on one VM after another until the faults end, and does not always wait for it."""

    def __init__(self, trial: CloudTrial, chance: random.Random) -> None:
        self._world, self._judge, self._users = trial.world, trial.world.judge, trial.users
        self._chance = chance
        self._end = trial.world.agenda.now + HOSTILE_SECONDS
        self._name = ""

    async def work(self) -> None:
        while self._world.agenda.now < self._end:
            vm = self._judge.tables.vm_named(self._name)
            if vm and not self._is_busy():
                self._judge.require(self._judge.outcome(vm))
            if self._chance.random() < 0.1:
                await self._change_images()
            if vm is None or vm.state == "DONE" or self._chance.random() < 0.1:
                await self._create()
            else:
                await self._users.act(vm, self._choose(vm))
            await asyncio.sleep(self._chance.choice((0.01, 0.2, 1.0)) * self._chance.random())
            if self._chance.random() < 0.6:
                await until(lambda: not self._is_busy() or self._world.agenda.now > self._end)

    def _is_busy(self) -> bool:
        vm = self._judge.tables.vm_named(self._name)
        return vm is not None and self._judge.tables.is_busy(vm)

    def _choose(self, vm: Vm) -> str:
        chance, has_failed = self._chance, vm.has_failed
        if self._world.seed % RECOVER_EVERY == 0:
            if chance.random() < (0.7 if has_failed or self._is_busy() else 0.2):
                return chance.choice((*RECOVERIES, "recover-retry", "recover-recreate"))
        sensible = [name for name in _ACTIONS if vm.state in VERBS[name].states] or _TERMINATE
        name = chance.choice(sensible if chance.random() < 0.9 else _ACTIONS)
        if self._world.storage == MIXED and chance.random() < 0.5:
            return INSTEAD.get(name, name)
        return name

    async def _create(self) -> None:
        chance = self._chance
        self._name = await self._users.create(
            images=tuple(sorted({self._some_image(), self._some_image()})),
            cpu=chance.choice((0.5, 1, 3)),
            hold=chance.random() < 0.2,
            as_admin=chance.random() < 0.25,
        )

    async def _change_images(self) -> None:
        match self._chance.randrange(3):
            case 0:
                await self._users.create_image(empty=self._chance.random() < 0.5)
            case 1:
                await self._users.clone_image(self._some_image())
            case _:
                await self._users.delete_image(self._some_image())

    def _some_image(self) -> int:
        return self._chance.choice(list(self._judge.tables.images) or [OS_IMAGE])
