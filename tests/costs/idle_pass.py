"""Counts what the operator does for an idle zone, in the model of a cluster behind its cache."""

import asyncio
from collections.abc import Iterator
from pathlib import Path
from types import FrameType

import onezone_operator
from tests.costs.budgets import Cost
from tests.costs.calls import counted
from tests.operator.support.cache import CachedWorld
from tests.operator.support.nodes import add_node
from tests.operator.support.settling import settle, with_fitness
from tests.operator.support.world import SETTINGS

_OPERATOR = str(Path(onezone_operator.__file__).parent)
_TESTS = str(Path(__file__).parents[1])


def measure() -> Iterator[tuple[str, Cost]]:
    """Yield the cost of a reconciliation that finds nothing to do, and of a poll after it."""
    yield from asyncio.run(_measure()).items()


async def _measure() -> dict[str, Cost]:
    world = CachedWorld()
    for name in "abc":
        add_node(world, name)
    world.declare(replicas=3)
    await settle(world)
    await with_fitness(world)
    for _ in range(30):  # until the status has settled, and the zone's turn has just passed
        world.step(SETTINGS.steady_seconds)
        is_idle = (await world.run_pass()).is_idle
    assert is_idle, "the zone is not idle"
    await is_idle()  # The first poll also looks ahead.
    costs = {}
    for name, work in ("poll", is_idle), ("pass", world.run_pass):
        world.requests.clear()
        with counted(_is_operator) as calls:
            assert await work(), "the zone is not idle"
        costs[f"an idle zone's {name}"] = Cost.of(calls, {"requests": len(world.requests)})
    return costs


def _is_operator(frame: FrameType | None) -> bool:
    """Whether a frame is the operator's, or that of a library which the operator has called."""
    while frame and not frame.f_code.co_filename.startswith((_OPERATOR, _TESTS)):
        frame = frame.f_back
    return frame is not None and frame.f_code.co_filename.startswith(_OPERATOR)
