"""No node or availability zone gets a majority, and no limit strands or restarts a server."""

import pytest

from onezone_operator import naming
from onezone_operator.errors import Forbidden
from tests.operator.support.nodes import (
    AVAILABILITY_ZONE,
    HOSTNAME,
    add_node,
    bind_volume,
    drain,
    most_in_one,
    placement,
    remove_node,
    uncordon,
)
from tests.operator.support.settling import settle
from tests.operator.support.world import World


class ConfinedWorld(World):
    """Its operator may not read Nodes."""

    async def list_objects(self, kind, namespace, *, selector):
        if kind == "Node":
            raise Forbidden("nodes is forbidden")
        return await super().list_objects(kind, namespace, selector=selector)


def add_nodes(world: World, names: str) -> None:
    """Add nodes. One that is named like a1 is in the availability zone a."""
    for name in names.split():
        add_node(world, name, name[:-1])


async def zone_on(nodes: str, replicas: int = 3, world: World | None = None, **spec) -> World:
    world = world or World()
    add_node(world, "control", taint="node-role.kubernetes.io/control-plane")
    add_nodes(world, nodes)
    world.declare(replicas=replicas, **spec)
    await settle(world)
    return world


async def wait(world: World, minutes: float, passes: int = 12) -> None:
    for _ in range(passes):
        world.step(minutes * 60 / passes)
        await world.run_pass()


def deletions(world: World) -> int:
    return sum(request.startswith("delete Pod") for request in world.requests)


def spread(world: World):
    return world.zone().status.condition("ServersSpread")


@pytest.mark.parametrize(
    ("nodes", "replicas", "on_a_node", "in_a_zone", "reason"),
    [
        ("a", 3, 3, 0, "MajorityOnOneNode"),
        ("a b", 3, 2, 0, "MajorityOnOneNode"),
        ("a b", 5, 3, 0, "MajorityOnOneNode"),
        ("a b c", 1, 1, 0, "SpreadNotRequested"),
        ("a b c d e", 5, 1, 0, "NoMajority"),
        ("a1 a2 a3", 3, 1, 3, "NoMajority"),
        ("a1 a2 b1", 3, 1, 2, "NoMajority"),
        ("a1 b c", 3, 1, 1, "NoMajority"),
        ("a1 a2 a3 x b1 c1", 3, 1, 1, "NoMajority"),
        ("a1 a2 a3 b1 c1", 5, 2, 2, "NoMajority"),
    ],
)
async def test_new_zone(nodes, replicas, on_a_node, in_a_zone, reason):
    world = await zone_on(nodes, replicas)
    assert (most_in_one(world), most_in_one(world, AVAILABILITY_ZONE)) == (on_a_node, in_a_zone)
    assert spread(world).reason == reason
    calls = world.calls
    await wait(world, 120, passes=3)
    assert (world.calls, deletions(world)) == (calls, 0)


@pytest.mark.parametrize("replicas", [3, 5])
@pytest.mark.parametrize(
    ("nodes", "kind"),
    [("a b c", World), ("a b c d", World), ("a1 a2 b1 c1", World), ("a b c", ConfinedWorld)],
)
async def test_drains_never_gather_a_majority(nodes, kind, replicas):
    world = await zone_on(nodes, replicas, kind())
    for node in nodes.split():
        drain(world, node)
        await wait(world, 30, passes=5)
        assert max(most_in_one(world), most_in_one(world, AVAILABILITY_ZONE)) <= replicas // 2
        assert nodes != "a b c d" or len(placement(world)) == replicas
        uncordon(world, node)
        await settle(world)
    assert deletions(world) == 0


async def test_a_server_restarts_during_a_drain_without_the_operator():
    world = await zone_on("a b c", 5)
    drain(world, "c")
    world.kill_pod("zone-0")
    world.step()
    assert sorted(placement(world).values()) == ["a", "a", "b", "b"]


async def test_a_server_waits_for_the_successor_of_its_node():
    world = await zone_on("a b c")
    remove_node(world, "c")
    await wait(world, 4)
    assert spread(world).reason == "WaitingForNode"
    add_nodes(world, "d")
    await settle(world)
    assert (most_in_one(world), deletions(world)) == (1, 0)


async def test_a_cluster_shrinks_to_two_nodes_and_grows_again():
    world = await zone_on("a b c")
    remove_node(world, "c")
    await wait(world, 6)
    await settle(world)
    assert (spread(world).reason, deletions(world)) == ("MajorityOnOneNode", 1)
    add_nodes(world, "d")
    await wait(world, 1)
    assert (spread(world).status, most_in_one(world), deletions(world)) == ("True", 1, 2)


async def test_a_confined_operator_gives_up_after_an_hour():
    world = await zone_on("a b c", world=ConfinedWorld())
    remove_node(world, "c")
    await wait(world, 240, passes=20)
    assert (world.is_as_desired(), deletions(world)) == (True, 1)
    assert "rbac.readNodes" in spread(world).message


async def test_the_quorum_comes_before_the_limit():
    world = await zone_on("a b c")
    drain(world, "b")
    drain(world, "c")
    await wait(world, 1.5, passes=18)
    assert world.is_as_desired()


async def test_a_limit_stays_if_lifting_it_would_not_help():
    world = await zone_on("a b c", world=World(volumes_bound_to=HOSTNAME))
    generation = world.objects["StatefulSet", "zone"]["metadata"]["generation"]
    drain(world, "c")
    await wait(world, 180)
    assert world.objects["StatefulSet", "zone"]["metadata"]["generation"] == generation


@pytest.mark.parametrize(
    ("before", "added", "replicas", "moves"),
    [("a", "b c", 3, 2), ("a b", "c", 5, 1), ("a1 a2 a3", "b1 c1", 3, 2), ("a1", "a2 b1 c1", 3, 2)],
)
async def test_followers_move_to_new_domains(before, added, replicas, moves):
    world = await zone_on(before, replicas)
    term = world.term
    add_nodes(world, added)
    await wait(world, 1, passes=25)
    assert max(most_in_one(world), most_in_one(world, AVAILABILITY_ZONE)) == replicas // 2
    assert (world.is_as_desired(), deletions(world), world.term) == (True, moves, term)


async def test_a_move_survives_the_operators_death_at_every_write():
    start = await zone_on("a b")
    add_nodes(start, "c")
    whole = start.fork()
    await wait(whole, 0.1, passes=3)
    writes = [
        number
        for number, request in enumerate(whole.requests, 1)
        if number > len(start.requests) and request.startswith(("patch Pod", "apply", "delete"))
    ]
    assert len(writes) >= 5
    for number in writes:
        world = start.fork()
        world.cut_after = number
        await wait(world, 0.2)
        assert (world.cuts, most_in_one(world), deletions(world)) == (1, 1, 1)


@pytest.mark.parametrize(
    ("nodes", "key", "reason"),
    [
        ("a1 b1", HOSTNAME, "MajorityOnOneNode"),
        ("a1 a2 b1", AVAILABILITY_ZONE, "MajorityInOneDomain"),
    ],
)
async def test_bound_volumes_are_reported_and_not_stranded(nodes, key, reason):
    world = await zone_on(nodes, world=World(volumes_bound_to=key))
    add_nodes(world, "c1")
    await wait(world, 120, passes=4)
    assert (spread(world).reason, deletions(world)) == (reason, 0)
    assert "A majority" in world.zone().status.plan.message
    world.kill_pod("zone-0")
    world.step()
    assert "zone-0" in placement(world)


async def test_a_new_volume_leaves_the_crowded_availability_zone():
    world = await zone_on("a1 a2 b1", world=World(volumes_bound_to=AVAILABILITY_ZONE))
    add_nodes(world, "c1")
    world.ask("replace", type="ReplaceServer", server="zone-1", confirm=True)
    await settle(world)
    assert most_in_one(world, AVAILABILITY_ZONE) == 1


async def test_the_leader_hands_over_if_only_its_volume_can_move():
    world = await zone_on("a b")
    assert placement(world)[world.leader] == placement(world)["zone-2"]
    bind_volume(world, "zone-2", HOSTNAME)
    add_nodes(world, "c")
    await wait(world, 1)
    assert (placement(world)["zone-0"], deletions(world)) == ("c", 1)


async def test_a_move_that_fails_is_not_repeated_until_the_nodes_change():
    world = await zone_on("a1 a2 b1")
    add_node(world, "c1", "c")["full"] = True
    await wait(world, 600, passes=25)
    assert (world.is_as_desired(), deletions(world)) == (True, 2)  # The second pod never ran.
    assert "no better node" in spread(world).message
    add_nodes(world, "c2")
    await wait(world, 1)
    assert most_in_one(world, AVAILABILITY_ZONE) == 1


async def test_a_move_waits_for_health_and_a_window():
    window = {"schedule": "0 2 * * *", "durationMinutes": 60}
    world = await zone_on("a b", updateStrategy={"maintenanceWindows": [window]})
    add_nodes(world, "c")
    await wait(world, 100, passes=4)
    assert "maintenance window" in spread(world).message
    world.down.add("zone-1")
    await wait(world, 40, passes=8)
    assert deletions(world) == 0
    world.down.clear()
    await wait(world, 1)
    assert most_in_one(world) == 1


async def test_a_lost_statefulset_returns_with_its_limits():
    world = await zone_on("a1 a2 a3 b1 c1")
    del world.objects["StatefulSet", "zone"]
    for server in placement(world):
        world.kill_pod(server)
    await settle(world)
    assert (most_in_one(world, AVAILABILITY_ZONE), deletions(world)) == (1, 0)


async def test_nothing_moves_with_spread_off():
    world = await zone_on("a b c", scheduling={"spread": "Off"})
    assert (most_in_one(world), spread(world).reason) == (3, "SpreadNotRequested")


async def test_the_three_that_stay_have_a_node_each():
    world = await zone_on("a b c", 5, World(volumes_bound_to=HOSTNAME))
    for replicas in (3, 5, 3):
        world.declare(replicas=replicas)
        await settle(world)
        assert (most_in_one(world), deletions(world)) == (replicas // 2, 0)


async def test_new_limits_restart_nothing_and_hide_no_other_change():
    world = await zone_on("a b c", world=ConfinedWorld())  # Its pods are older than its limit.
    assert (
        naming.PLACEMENT_ANNOTATION
        in world.objects["StatefulSet", "zone"]["metadata"]["annotations"]
    )
    assert deletions(world) == 0
    world.declare(image="oned:2")
    await settle(world)
    assert deletions(world) == 3
    world.declare(storage={"size": "20Gi"})  # The StatefulSet is recreated.
    await settle(world)
    assert deletions(world) == 3
    world.declare(scheduling={"spread": "Preferred"})
    await settle(world)
    assert deletions(world) == 6
