"""A zone whose level is held can be upgraded and downgraded again."""

from dataclasses import replace

import pytest

from onezone_operator.models.observed import ReportedLevel
from onezone_operator.plugin.view import Facts, build_view, render_table
from onezone_operator.reconcile import build_status, plan
from onezone_operator.reconcile.steps import HoldLevel, Nothing, ReplacePod
from tests.operator.support.facts import NOW, build_observed, build_pod, build_reports, build_zone
from tests.operator.support.settling import grown, settle
from tests.operator.support.world import World

FORMER, PRESENT = "oned:1", "oned:2"
HELD, RELEASED = {"holdLevel": True}, {"holdLevel": False}


async def upgraded(**strategy) -> World:
    world = await grown(3)
    world.known_levels = {PRESENT: 2}
    world.declare(image=PRESENT, updateStrategy=strategy)
    await settle(world)
    return world


async def test_a_held_level_leaves_the_way_back():
    """The model refuses to start a former release once the level has risen."""
    world = await upgraded(**HELD)
    told = world.zone().status.level
    assert (told.current, told.latest, told.held, told.lagging) == (1, 2, True, [])
    for image in (FORMER, PRESENT):
        world.declare(image=image)
        await settle(world)
    world.declare(updateStrategy=RELEASED)
    await settle(world)
    assert world.level == 2


async def test_without_a_word_the_level_rises_and_what_was_held_by_hand_stays():
    world = await upgraded()
    assert world.level == 2
    world.is_level_held = True
    await settle(world)
    assert world.is_level_held


def observe(zone, *levels, **changes):
    """Servers with these levels; None is a server that reports no level."""
    reports = build_reports(len(levels))
    for name, known in zip(reports, levels, strict=True):
        held = False if name == "zone-0" else None
        level = None if known is None else ReportedLevel(1, known, held)
        reports[name] = replace(reports[name], level=level)
    return build_observed(zone, len(levels), reports=reports, **changes)


def test_it_is_held_before_a_pod_is_replaced():
    zone = build_zone(updateStrategy=HELD)
    pods = tuple(build_pod(each, revision="old" if each else "new") for each in range(3))
    assert plan(zone, observe(zone, 2, None, None, pods=pods), NOW) == HoldLevel("zone-0", True)
    assert isinstance(plan(zone, observe(zone, None, None, None, pods=pods), NOW), ReplacePod)


def test_who_lags_is_told():
    zone = build_zone()
    observed = observe(zone, 2, None, 1)
    status = build_status(zone, observed, Nothing("AsDesired", ""), NOW)
    assert status.level.lagging == ["zone-1", "zone-2"]
    view = build_view(Facts(zone, observed, silent={}), NOW)
    assert "Level:    1 of 2; of a former release: zone-1, zone-2" in render_table(view)
    assert build_status(zone, build_observed(zone), Nothing("AsDesired", ""), NOW).level is None


@pytest.mark.parametrize(("strategy", "waits"), [(HELD, True), (RELEASED, False), ({}, False)])
def test_a_lone_server_that_cannot_hold_its_level_stays(strategy, waits):
    zone = build_zone(replicas=1, updateStrategy=strategy)
    step = plan(zone, observe(zone, None, pods=(build_pod(0, revision="old"),)), NOW)
    assert step.awaited == ("LevelNotHeld" if waits else None)
