"""A seeded history of one zone among the cluster's other tools, and what must hold in it.

Users, faults and tools act at random, mostly before the zone has recovered from the last event, and
the operator is killed at random calls. The model checks its own invariants at every call.
"""

import contextlib
import random

from onezone_operator import naming
from onezone_operator.errors import OperatorError
from onezone_operator.models.memo import read_memo
from tests.operator.support import nodes, returning
from tests.operator.support.admission import Refuse, RewriteImages
from tests.operator.support.convergence import check_truth
from tests.operator.support.lost_nodes import lose_node, reclaim_volumes, return_node
from tests.operator.support.reverts import VolumeSnapshots
from tests.operator.support.settling import settle
from tests.operator.support.world import ZONE, World

RECOVERY_PASSES_MAX = 150
REFUSAL = "denied by the test's policy"

_REFUSABLE = ("Service", "ConfigMap", "StatefulSet", "PodDisruptionBudget", "Job", "Pod")


class History:
    """One run. ``log`` has the events so far."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.world = World(pod_stays=self.random.randint(0, 2))
        self.nodes = [f"node-{number}" for number in range(self.random.randint(3, 5))]
        self.log: list[str] = []
        self._snapshots: VolumeSnapshots | None = None
        self._results: dict[str, object] = {}
        self._restores = 0
        self._settled_shape: object = None

    async def run(self) -> None:
        """Let every kind of event happen once, in random order, and check the recovery."""
        world = self.world
        for node in self.nodes:
            nodes.add_node(world, node)
        world.declare(replicas=3, replaceUnreachableAfterSeconds=30)
        await settle(world)
        self._check_placement()
        self._snapshots = VolumeSnapshots(world)
        events = [
            *(self._scale, self._scale, self._edit, self._back_up, self._ask, self._kill_leader),
            *(self._drain, self._drain, self._lose_node, self._revert, self._refuse, self._rewrite),
            *(self._return_requests, self._restore_namespace),
        ]
        self.random.shuffle(events)
        for event in events:
            self.log.append(f"{world.now:%T} {event.__name__}")
            if self.random.random() < 0.3:
                world.cut_after = len(world.requests) + self.random.randint(1, 150)
            await event()
            await self._wait(self.random.choice((0, 1, 3, 8)))
        await self._recover()
        await self._check_end()

    async def _scale(self) -> None:
        self.world.declare(replicas=5 if self.world.zone().spec.replicas == 3 else 3)

    async def _edit(self) -> None:
        edits = {"image": "oned:2"}, {"labels": {"team": "a"}}, {"logLevel": "debug"}
        self.world.declare(**self._choose(edits))

    async def _back_up(self) -> None:
        self.world.ask_backup("backup")

    async def _ask(self) -> None:
        restore = {"type": "Restore", "location": "s3://backups/zone.bck", "confirm": True}
        replacement = {"type": "ReplaceServer", "server": f"{ZONE}-1"}
        task = self._choose((restore, replacement, {"type": "HandOver"}))
        self._restores += task is restore
        self.world.ask("task", **task)

    async def _kill_leader(self) -> None:
        self.world.kill_pod(str(self.world.leader))

    async def _drain(self) -> None:
        node = await self._choose_spare_node()
        nodes.drain(self.world, node)
        await self._wait(self.random.randint(1, 6))
        nodes.uncordon(self.world, node)

    async def _lose_node(self) -> None:
        node = await self._choose_spare_node()
        lose_node(self.world, node)
        await self._wait(self.random.randint(2, 20), seconds=5)
        return_node(self.world, node)

    async def _revert(self) -> None:
        assert self._snapshots is not None
        if not self._snapshots.fits(self.world):
            await self._recover()
            self._snapshots = VolumeSnapshots(self.world)
            for _ in range(2):
                await self._kill_leader()
                await self._wait(1)
        self._snapshots.revert(self.world)

    async def _refuse(self) -> None:
        self.world.policies.append(Refuse(self._choose(_REFUSABLE), message=REFUSAL))

    async def _rewrite(self) -> None:
        self.world.policies.append(RewriteImages(kinds=self._choose((("StatefulSet",), ("Pod",)))))

    async def _return_requests(self) -> None:
        returning.return_objects(self.world)

    async def _restore_namespace(self) -> None:
        kinds = self._choose((None, (*returning.ESSENTIALS, *returning.REQUESTS)))
        returning.restore_namespace(self.world, returning.save(self.world, kinds))

    def _choose(self, options):
        choice = self.random.choice(options)
        self.log[-1] += f" {choice}"
        return choice

    async def _choose_spare_node(self) -> str:
        """Choose a server's node once all servers are ready, as a disruption budget requires."""
        members = {member.name for member in self.world.members}
        if not members <= self.world.ready_servers() or len(self.world.voters()) < 3:
            await self._recover()
        return self._choose(sorted(nodes.placement(self.world).values()))

    async def _wait(self, passes: int, *, seconds: int = 1) -> None:
        world = self.world
        for _ in range(passes):
            world.step(seconds)
            with contextlib.suppress(OperatorError):
                was_in_sync = world.is_in_sync()
                # A status is written before its step, whose template a policy may then rewrite.
                if await world.run_pass() is not None and was_in_sync == world.is_in_sync():
                    check_truth(world)
            self._check_placement()
            self._check_requests()

    async def _recover(self) -> None:
        """Wait until the zone is as desired. A refusal is lifted only once a status shows it."""
        world = self.world
        world.cut_after = None
        for _ in range(RECOVERY_PASSES_MAX):
            await self._wait(1, seconds=3)
            if world.is_as_desired():
                return
            if any(REFUSAL in condition.message for condition in world.zone().status.conditions):
                world.policies = [rule for rule in world.policies if not isinstance(rule, Refuse)]
        raise AssertionError(f"no recovery: {world.zone().status.plan}")

    def _check_placement(self) -> None:
        """Check that no node has a majority in a zone at rest, nor gets one afterwards.

        Only a change of the members or a new StatefulSet may leave one, until it is repaired.
        """
        world = self.world
        stateful_set = world.objects.get(("StatefulSet", ZONE))
        shape = (
            [member.id for member in world.members],
            stateful_set and stateful_set["metadata"]["uid"],
        )
        if world.is_as_desired():
            self._settled_shape = shape
        elif shape != self._settled_shape:
            self._settled_shape = None
            return
        assert nodes.most_in_one(world) <= len(world.members) // 2, nodes.placement(world)

    def _check_requests(self) -> None:
        world = self.world
        assert len(world.rebuilds) <= self._restores, "the zone was restored again"
        assert len(world.stored) <= 1, "the backup was taken again"
        results = {
            task.name: task.status.outcome.status
            for task in world.tasks()
            if task.is_finished and task.name == "task"
        }
        for backup in world.backups():
            if backup.is_finished:
                results[backup.name] = world.stored.get(backup.status.location)
        for name, result in results.items():
            # A request that is saved just before its result is recorded returns as NotRepeated.
            request = world.task(name) if name == "task" else world.backups()[0]
            memo = read_memo(request.metadata)
            if name not in self._results and not (memo and "conditions" in memo.status):
                continue
            assert self._results.setdefault(name, result) == result, f"{name} has a new result"

    async def _check_end(self) -> None:
        world = self.world
        await self._wait(4, seconds=30)
        await self._recover()
        route = world.objects["EndpointSlice", naming.leader_slice_name(ZONE)]
        address = world.objects["Pod", world.leader]["status"]["podIP"]
        assert [endpoint["addresses"] for endpoint in route["endpoints"]] == [[address]]
        assert route["metadata"]["annotations"][naming.TERM_ANNOTATION] == str(world.term)
        for key in (("StatefulSet", ZONE), ("Service", ZONE), ("Secret", f"{ZONE}-tls")):
            (owner,) = world.objects[key]["metadata"]["ownerReferences"]
            assert owner["uid"] == world.zone().metadata.uid
        assert not world.objects["Secret", f"{ZONE}-ca"]["metadata"].get("ownerReferences")
        kept = {task.status.kept_volume for task in world.tasks() if task.is_finished} - {None}
        reclaim_volumes(world)
        assert all(("PersistentVolume", volume) in world.objects for volume in kept)
        before = world.calls
        await self._wait(3, seconds=30)
        assert world.calls == before, "a zone at rest is written"
