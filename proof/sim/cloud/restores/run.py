"""One seed: users work, the zone is restored once or twice, and they continue to work."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from oned.storage.store import BOOTSTRAP_INDEX
from proof.sim import faults
from proof.sim.cloud import faults as cloud_faults
from proof.sim.cloud import fencing
from proof.sim.cloud.catalogue import VERBS
from proof.sim.cloud.declarations import CEPH, LOCAL, ON_SAN, SHARED
from proof.sim.cloud.operations.networks import UPDATES
from proof.sim.cloud.restores import outcome
from proof.sim.cloud.restores.administrator import Administrator
from proof.sim.cloud.restores.people import People
from proof.sim.cloud.restores.world import Point, RestoreWorld
from proof.sim.cloud.tables import Placement
from proof.sim.cloud.trial import CloudTrial
from proof.sim.cloud.world import HYPERVISORS
from proof.sim.run import Result, run_world
from proof.sim.trial import CONVERGE_SECONDS, Fault

SPAN_SECONDS = 4.0
"""Users work for this long at a time."""
SPANS_MAX = 6
REST_SECONDS = 4.0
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
EVENTS = (
    "a disaster late in a move",
    *(
        "a disaster at rest",
        "later data",
        "a silent host",
        "reclaiming at once",
        "a forgotten disk",
    ),
    *("a second restore", "a restore after reclaiming", "automatic restarts", "a fenced host"),
    *(f"a leader dies while {doing}" for doing in ("comparing", "reclaiming")),
    *(f"reclaimed {kind}" for kind in ("later", "moved", "changed", "ended", "backups")),
)
_MOVES = ("stop", "undeploy-hard", "migrate", "migrate-disks", "live-migrate", "deploy-elsewhere")
_LEAVING = ("migrate-poweroff", "undeploy-hard", "poweroff-hard")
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
        self._administrator = Administrator(self.users, self.reached, world.note)
        self._chance = world.chance("restores")
        self._planned = planned

    def live(self) -> None:
        self.set_up()
        self.complete(self._furnish())
        first = self.world.present()
        self._work()
        self._work()
        self._restore(point := self._point_since(first))
        if self._happens("a second restore", 0.4):
            if self._happens("a restore after reclaiming", 0.5):
                self._reclaim()
                self._work()
            recent = self._point_since(replace(self.world.present(), index=BOOTSTRAP_INDEX))
            self._restore(self._chance.choice((point, self._point_since(first), recent)))
        self._reclaim()
        self._work()
        self._reclaim()
        if not self._administrator.obstacles:
            self._boot_all()
            self._forget_a_disk()

    def _happens(self, event: str, probability: float) -> bool:
        if happens := self._chance.random() < probability:
            self.reached[event] += 1
            self.world.note(event)
        return happens

    async def _furnish(self) -> None:
        call = self.users.administer
        await self.users.add_vault()
        await call("one.vn.update", 0, UPDATES["use-fw"], 1)
        await call("one.vn.add_ar", 0, "AR = [ TYPE = IP4, IP = 10.0.1.1, SIZE = 12 ]")
        await call("one.user.quota", 2, "VM = [ VMS = 4, CPU = 6 ]")
        if self._happens("automatic restarts", 0.5):
            await call("one.cluster.update", 0, "HA_POLICY = RESTART", 1)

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
        """Restore the zone, and let users work before its differences are reclaimed."""
        world = self.world
        if self._happens("a disaster at rest", 0.3):
            self.heal()
            world.run(REST_SECONDS)
        elif self._happens("a disaster late in a move", 0.5):
            self._move_all()
        world.restore(point, has_former=self._happens("later data", 0.5))
        if self._happens("a silent host", 0.5):
            name = self._chance.choice(list(world.hosts))
            world.note(f"{name} is silent")
            world.driver.routes[name].is_cut = True
            if world.storage == SHARED and name in HYPERVISORS:
                if self._happens("a fenced host", 0.5):
                    cloud_faults.lose_power(world, world.hosts[name])
                    self.begin(fencing.declare_fenced(self, world.hosts[name]))
        self.wait(CONVERGE_SECONDS, self.has_leader, "a leader is elected")
        self._endanger_leader("a leader dies while comparing")
        if self._happens("reclaiming at once", 0.3):
            self.begin(self._administrator.reclaim("WAITING", "COMPARED"))
        self._work()

    def _move_all(self) -> None:
        """Move all idle VMs, until shortly after one has a new home. Records lag most then."""
        judge, homes = self.world.judge, self._homes()
        for vm in judge.tables.live_vms:
            verbs = [verb for verb in _MOVES if vm.state in VERBS[verb].states]
            if verbs and not judge.is_in_operation(vm):
                self.begin(self._people.act(vm, self._chance.choice(verbs)))
        self.world.run(SPAN_SECONDS, lambda: self._homes() != homes)
        self.world.run(0.3 * self._chance.random())

    def _homes(self) -> list[Placement]:
        placements = self.world.judge.tables.placements.values()
        return [place for places in placements for place in places if place.role == "home"]

    def _endanger_leader(self, event: str) -> None:
        """Perhaps kill the leader after one of its next entries."""
        if self._happens(event, 0.3):
            world = self.world
            index = world.present().index + self._chance.randint(1, 8)
            world.run(1.0, lambda: world.rules.ledger.last_committed >= index)
            if leader := world.leader():
                leader.crash(power_lost=True)
                leader.start()

    def _reclaim(self) -> None:
        """Heal everything, take all differences in, and check the result."""
        judge, administrator = self.world.judge, self._administrator
        self.heal()
        self.complete(administrator.differences("COMPARED"))
        self.begin(administrator.reclaim("COMPARED"))
        self._endanger_leader("a leader dies while reclaiming")
        self.come_to_rest()
        self.complete(administrator.reclaim("COMPARED"))  # for VMs that waited for an order
        self.come_to_rest()
        for oid in list(administrator.obstacles):
            # A VM gets its first record when it boots.
            if f"one-{oid}" not in judge.guests.booted:
                self.complete(administrator.dismiss(oid))
        for consent in list(judge.guests.consents):
            vm = judge.tables.vm_named(consent.vm)
            if not (vm and judge.is_in_operation(vm)):
                judge.guests.use_up(consent)
        judge.require(outcome.check(self.world, administrator.obstacles))
        judge.require(
            ("a VM with a record is reclaimed", text) for text in administrator.obstacles.values()
        )

    def _boot_all(self) -> None:
        """Start each VM that is off, so that its guest checks its disks."""
        judge = self.world.judge
        for _ in range(2):
            for vm in judge.tables.live_vms:
                if vm.has_failed or vm.state in VERBS["resume"].states:
                    self.complete(
                        self._people.act(vm, "recover-retry" if vm.has_failed else "resume")
                    )
            self.come_to_rest()
        judge.require(outcome.unbootable(self.world))

    def _forget_a_disk(self) -> None:
        """Unlock a VM without reclaiming its later disk, and have its files deleted."""
        world, point = self.world, self.world.present()
        running = [vm for vm in world.judge.tables.live_vms if vm.state == "RUNNING"]
        if running and self._happens("a forgotten disk", 0.4):
            vm = self._chance.choice(running)
            self.complete(self._people.act(vm, "disk-attach"))
            self.come_to_rest()
            world.restore(point, has_former=False)
            self.complete(self._administrator.dismiss(vm.oid))
            for verb in (self._chance.choice(_LEAVING), "terminate-hard"):
                self.complete(self._people.act(vm, verb))
                self.come_to_rest()
