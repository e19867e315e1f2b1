"""A server whose node is lost is replaced when that is safe, and its old volume is kept."""

import contextlib
from dataclasses import replace
from datetime import timedelta

import pytest

from onezone_operator import naming
from onezone_operator.errors import Forbidden, OperatorError
from onezone_operator.kube.kept_volumes import KEPT_MAX
from tests.operator.support import nodes
from tests.operator.support.lost_nodes import lose_node, reclaim_volumes, return_node
from tests.operator.support.settling import settle
from tests.operator.support.world import World

AFTER = 300
NO_VOLUME_RIGHT = frozenset({("patch", "PersistentVolume")})


class Failover(World):
    """As after an election: the leader has never heard of the servers that are down."""

    forbidden: tuple[str, ...] = ()
    tells_time = False

    def _member(self, member, told_by_leader):
        told = super()._member(member, told_by_leader)
        return told if member.name in self.running() else replace(told, last_contact_seconds=None)

    def _report(self, name):
        return replace(super()._report(name), time=self.now if self.tells_time else None)

    def _begin(self, request, *, writes=False):
        super()._begin(request, writes=writes)
        if request.startswith(self.forbidden):
            raise Forbidden(request, "no such right")


async def zone_on(count=4, *, replicas=3, after=AFTER, bound_to=nodes.HOSTNAME, kind=Failover):
    world = kind(volumes_bound_to=bound_to)
    for number in range(count):
        nodes.add_node(world, f"node-{number}")
    world.declare(replicas=replicas, replaceUnreachableAfterSeconds=after)
    await settle(world)
    return world


async def wait(world: World, seconds: float, passes: int = 4) -> None:
    for _ in range(passes):
        world.step(seconds / passes)
        with contextlib.suppress(OperatorError):
            await world.run_pass()


async def lose(world: World, server: str) -> str:
    node = nodes.placement(world)[server]
    lose_node(world, node)
    await wait(world, 1, passes=1)
    return node


async def run_until(world: World, holds) -> None:
    for _ in range(30):
        if holds():
            return
        await wait(world, 30, passes=1)
    raise AssertionError(world.zone().status.plan)


def volume_of(world: World, server: str) -> str:
    return world.objects["PersistentVolumeClaim", f"data-{server}"]["spec"]["volumeName"]


def complaint(world: World) -> str:
    degraded = world.zone().status.condition("Degraded")
    assert (degraded.status, degraded.reason) == ("True", "NodeLost")
    return degraded.message


@pytest.mark.parametrize(
    ("server", "bound_to", "fate"),
    [
        ("zone-0", nodes.HOSTNAME, "down"),
        ("zone-1", nodes.HOSTNAME, "deleted"),
        ("zone-2", "", "evicted"),
    ],
)
async def test_it_is_replaced_after_the_stated_time(server, bound_to, fate):
    world = await zone_on(bound_to=bound_to)
    volume = volume_of(world, server)
    node = await lose(world, server)
    if fate == "deleted":
        nodes.remove_node(world, node)
    if fate == "evicted":
        world._terminate(server)
    await wait(world, AFTER - 10)
    assert not world.tasks()
    assert "unreachable for 300 seconds" in complaint(world)
    await wait(world, 100)
    await settle(world)
    (task,) = world.tasks()
    assert task.has_succeeded
    assert reclaim_volumes(world) == [volume] == [task.status.kept_volume]
    assert node not in nodes.placement(world).values()
    assert nodes.most_in_one(world) == 1


async def test_the_leaders_own_count_decides_if_it_has_one():
    world = await zone_on(kind=World, after=2 * 86_400)  # Its last contacts are a day old.
    await lose(world, "zone-1")
    await wait(world, 80_000)
    assert not world.tasks()
    await wait(world, 20_000)
    assert world.tasks()


@pytest.mark.parametrize("can_read_nodes", [True, False])
async def test_without_the_field_the_status_gives_the_command(can_read_nodes):
    world = await zone_on(after=None)
    world.forbidden = () if can_read_nodes else ("list Node",)
    world.denied = frozenset() if can_read_nodes else NO_VOLUME_RIGHT
    await lose(world, "zone-1")
    await wait(world, 3600)
    assert not world.tasks()
    assert world.zone().status.attention.message == complaint(world)
    option = " --keep-volume" if can_read_nodes else ""
    assert complaint(world).endswith(f": kubectl onezone replace zone zone-1 -n front{option}")
    world.ask("by-hand", type="ReplaceServer", server="zone-1", keepVolume=can_read_nodes)
    await settle(world)
    assert len(reclaim_volumes(world)) == int(can_read_nodes)


@pytest.mark.parametrize(
    "cause", ["crash", "drain", "kubelet", "fence", "hibernation", "no quorum", "clock"]
)
async def test_nothing_is_replaced_for(cause):
    world = await zone_on()
    node = nodes.placement(world)["zone-1"]
    if cause == "crash":
        world.down.add("zone-1")
    elif cause == "drain":
        nodes.drain(world, node)
    else:
        await lose(world, "zone-1")
    match cause:
        case "kubelet":  # Neither Kubernetes nor the operator reaches it, but the leader does.
            del world.objects["Pod", "zone-1"]["stranded"]
            world.objects["Pod", "zone-1"]["status"]["podIP"] = None
        case "fence":
            world.declare(fencedServers=["zone-1"])
        case "hibernation":
            world.declare(hibernated=True)
        case "no quorum":
            await lose(world, "zone-2")
        case "clock":
            world.tells_time = True
            world.reconciler().clock = lambda: world.now + timedelta(days=1)
    await wait(world, 10 if cause == "clock" else 3600, passes=8)
    assert not world.tasks()


async def test_it_waits_for_a_node():
    world = await zone_on(3)
    await lose(world, "zone-1")
    await wait(world, 3600)
    assert "waits for a node" in complaint(world)
    nodes.add_node(world, "spare")
    await settle(world)
    assert nodes.placement(world)["zone-1"] == "spare"


async def test_two_of_five_are_replaced_in_turn():
    world = await zone_on(7, replicas=5)
    await lose(world, "zone-0")
    await lose(world, "zone-3")
    await wait(world, 2 * AFTER)
    await settle(world)
    first, second = world.tasks()
    assert first.status.completed_at <= second.status.started_at
    assert len(reclaim_volumes(world)) == 2


async def test_a_server_that_returns_before_its_removal_stays():
    world = await zone_on()
    node = await lose(world, "zone-1")
    await run_until(world, lambda: any(task.is_started for task in world.tasks()))
    return_node(world, node)
    await wait(world, 4)
    await settle(world)
    assert not world.replaced
    assert world.tasks()[0].status.message.startswith("Cancelled")


async def test_a_successor_whose_node_is_lost_is_replaced_too():
    world = await zone_on(5)
    await lose(world, "zone-1")
    await run_until(world, lambda: "zone-1" in world.running() and len(world.members) == 3)
    await lose(world, "zone-1")
    await wait(world, 2 * AFTER)
    await settle(world)
    assert [task.has_succeeded for task in world.tasks()] == [False, True]


async def test_a_replacement_gives_way_to_the_recovery_of_the_quorum():
    world = await zone_on()
    await lose(world, "zone-1")
    await run_until(world, lambda: world.replaced)
    world.lose_volume("zone-2")
    world.ask("rescue", type="RecoverQuorum", confirm=True)
    await settle(world)
    assert world.task("rescue").has_succeeded


async def test_a_volume_that_cannot_be_kept_is_not_given_up():
    world = await zone_on()
    world.forbidden = ("patch PersistentVolume ",)
    await lose(world, "zone-1")
    await run_until(world, world.tasks)
    await wait(world, 10)
    assert "cannot be kept: no such right" in complaint(world)
    assert len(world.voters()) == 3
    world.forbidden = ()
    await wait(world, 600)
    await settle(world)
    assert len(reclaim_volumes(world)) == 1


async def test_a_missing_right_is_reported_before_a_node_dies_and_granting_it_heals():
    world = await zone_on()
    world.denied = NO_VOLUME_RIGHT
    await wait(world, 10)
    assert "rbac.keepVolumes to true" in world.zone().status.attention.message
    assert world.recorded_events.count(("Warning", "VolumeRightMissing")) == 1
    assert world.says_in_force()
    await lose(world, "zone-1")
    await wait(world, 2 * AFTER)
    assert not world.tasks()
    advice = world.zone().status.attention.message
    assert "rbac.keepVolumes to true" in advice
    assert advice.endswith("kubectl onezone replace zone zone-1 -n front")
    world.denied = frozenset()
    await settle(world)
    assert len(reclaim_volumes(world)) == 1
    assert "keepVolumes" not in str(world.zone().status.attention)


async def test_only_the_newest_volumes_of_a_server_are_kept():
    world = await zone_on(kind=World)
    volumes = []
    for _ in range(KEPT_MAX + 1):
        volumes.append(volume_of(world, "zone-1"))
        node = await lose(world, "zone-1")
        await settle(world)
        return_node(world, node)
        assert reclaim_volumes(world) == volumes[-KEPT_MAX:]
    labels = world.objects["PersistentVolume", volumes[-1]]["metadata"]["labels"]
    assert labels == {naming.KEPT_FROM_LABEL: "zone"}


async def test_an_operator_that_is_killed_after_any_write_finishes_the_replacement():
    world = await zone_on()
    volume = volume_of(world, "zone-1")
    await lose(world, "zone-1")
    world.step(AFTER)
    undisturbed = world.fork()
    await settle(undisturbed)
    writes = ("create OneZoneTask", "patch PersistentVolume", "delete", "add")
    for number, request in enumerate(undisturbed.requests, 1):
        if number > len(world.requests) and request.startswith(writes):
            other = world.fork()
            other.cut_after = number
            await settle(other)
            assert (other.cuts, len(other.tasks()), reclaim_volumes(other)) == (1, 1, [volume])
