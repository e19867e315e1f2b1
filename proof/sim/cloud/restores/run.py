"""One seed: users work, the zone is restored once or twice, and they continue to work."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from proof.sim import faults
from proof.sim.cloud import faults as cloud_faults
from proof.sim.cloud.declarations import CEPH, LOCAL, ON_SAN, SHARED
from proof.sim.cloud.operations.networks import UPDATES
from proof.sim.cloud.restores.people import People
from proof.sim.cloud.restores.world import Point, RestoreWorld
from proof.sim.cloud.trial import CloudTrial
from proof.sim.run import Result, run_world
from proof.sim.trial import Fault

SPAN_SECONDS = 4.0
"""Users work for this long at a time."""
SPANS_MAX = 6
THREE_SERVERS_EVERY = 5
"""One seed in this many has three servers. The others have one, which is much faster."""

KINDS = {
    name: cloud_faults.KINDS[name]
    for name in (
        *("crash", "kill", "pause", "agent-killed", "agent-stalled", "power-lost", "guest-stops"),
        *("libvirt-down", "host-cut-off", "slow-copies", "late-results", "late-reports"),
        *("doubled-messages", "lost-messages"),
    )
}
_STORAGES = [storage for variant in ON_SAN for storage in (LOCAL, SHARED, CEPH, variant)]


def plan(seed: int) -> list[Fault]:
    return faults.plan(seed, SPANS_MAX * SPAN_SECONDS, KINDS, speed=0.3)


def simulate(
    seed: int, *, keep: Sequence[int] | None = None, notes: bool = False, verbose: bool = False
) -> Result:
    """Run one seed; the arguments are those of ``proof.sim.run.simulate``."""

    def build(directory: Path) -> RestoreTrial:
        storage = _STORAGES[seed % len(_STORAGES)]
        servers = 1 if seed % THREE_SERVERS_EVERY else 3
        world = RestoreWorld(seed, directory, storage, tells=notes or verbose, servers=servers)
        return RestoreTrial(
            world, [fault for fault in plan(seed) if keep is None or fault.number in keep]
        )

    trial, result = run_world(seed, build, RestoreTrial.live, verbose=verbose)
    reached = tuple((trial.users.accepted + trial.reached).elements())
    return replace(result, calls=Counter(trial.users.outcomes), scenarios=reached)


class RestoreTrial(CloudTrial):
    """``reached`` counts the ``EVENTS`` of this seed."""

    world: RestoreWorld

    def __init__(self, world: RestoreWorld, planned: list[Fault]) -> None:
        super().__init__(world)
        self.reached: Counter[str] = Counter()
        self._people = People(world, self.users)
        self._chance = world.chance("restores")
        self._planned = planned

    def live(self) -> None:
        self.set_up()
        self.complete(self._furnish())
        first = self.world.present()
        self._work()
        self._work()
        point = self._point_since(first)
        self._restore(point)
        self._work()
        self.heal()
        self.come_to_rest()

    async def _furnish(self) -> None:
        call = self.users.administer
        await self.users.add_vault()
        await call("one.vn.update", 0, UPDATES["use-fw"], 1)
        await call("one.vn.add_ar", 0, "AR = [ TYPE = IP4, IP = 10.0.1.1, SIZE = 12 ]")
        await call("one.user.quota", 2, "VM = [ VMS = 4, CPU = 6 ]")

    def _work(self) -> None:
        """Let two users work for one span, under the next faults of the plan."""
        due = [fault for fault in self._planned if fault.at < SPAN_SECONDS]
        self._planned = [
            replace(fault, at=fault.at - SPAN_SECONDS) for fault in self._planned[len(due) :]
        ]
        for number in range(2):
            self.begin(self._people.work(self.world.chance(f"person {number}"), SPAN_SECONDS))
        self.suffer(due, KINDS, SPAN_SECONDS)

    def _point_since(self, first: Point) -> Point:
        return replace(first, index=self._chance.randint(first.index, first.ledger.last_committed))

    def _restore(self, point: Point) -> None:
        self.world.restore(point, has_former=self._chance.random() < 0.5)
