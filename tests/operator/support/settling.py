"""Brings a modelled zone to rest, and watches it."""

import contextlib

from oned.fitness.impairments import CLOCK
from onezone_operator.errors import OperatorError
from tests.operator.support.world import World

LATE = CLOCK.found("has a clock that is 61 s behind the majority's")


async def with_fitness(world: World, *impaired: str) -> World:
    """Impair these servers, and let the zone react."""
    world.findings = {name: [LATE] for name in impaired}
    await watch(world)
    return world


async def watch(world: World) -> None:
    """Let more time pass than an impaired leader needs to hand over."""
    for _ in range(5):
        world.step()
        await world.run_pass()


PASSES_MAX = 120


async def settle(world: World, passes: int = PASSES_MAX) -> int:
    """Reconcile until the zone is as desired, and return the number of passes."""
    for count in range(passes):
        with contextlib.suppress(OperatorError):
            await world.run_pass()
        world.step()
        if world.is_as_desired():
            return count
    status = world.zone().status
    raise AssertionError(f"not settled: {status.plan} {world.members} {status.conditions}")


_GROWN: dict[int, World] = {}


async def grown(replicas: int = 3) -> World:
    """Return a copy of a zone at rest. All copies of one size have the same keys."""
    if replicas not in _GROWN:
        _GROWN[replicas] = await grow(replicas)
    return _GROWN[replicas].fork()


async def grow(replicas: int = 3) -> World:
    """Create a zone and bring it to rest. Use this while the operator is patched."""
    world = World()
    world.declare(replicas=replicas)
    await settle(world)
    keys = world.objects["Secret", "onezone-zone-sealing"]
    del keys["data"]["recovery_key"]  # as 'kubectl onezone take-key' does
    world.touch(keys)
    await world.run_pass()
    return world
