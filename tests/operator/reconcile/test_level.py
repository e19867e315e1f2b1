"""A zone whose level is held can be upgraded and downgraded again."""

from dataclasses import replace

from onezone_operator.models.observed import ReportedLevel
from onezone_operator.plugin.view import Facts, build_view, render_table
from onezone_operator.reconcile import build_status, plan
from onezone_operator.reconcile.steps import HoldLevel, Nothing
from tests.operator.support.facts import NOW, build_observed, build_pod, build_reports, build_zone
from tests.operator.support.settling import grown, settle
from tests.operator.support.world import World

FORMER, PRESENT = "oned:1", "oned:2"
HELD, RELEASED = {"holdLevel": True}, {"holdLevel": False}


async def upgraded(**strategy) -> World:
    world = await grown(3)
    world.known_levels = {PRESENT: 9}
    world.declare(image=PRESENT, updateStrategy=strategy)
    await settle(world)
    return world


async def test_a_held_level_leaves_the_way_back():
    """The model refuses to start a former release once the level has risen."""
    world = await upgraded(**HELD)
    told = world.zone().status.level
    assert (told.current, told.latest, told.held, told.lagging) == (8, 9, True, [])
    for image in (FORMER, PRESENT):
        world.declare(image=image)
        await settle(world)
    world.declare(updateStrategy=RELEASED)
    await settle(world)
    assert world.level == 9


async def test_without_a_word_the_level_rises_and_what_was_held_by_hand_stays():
    world = await upgraded()
    assert world.level == 9
    world.is_level_held = True
    await settle(world)
    assert world.is_level_held


def observe(zone, *levels, **changes):
    """Servers that support these levels, in a zone at level 8."""
    reports = build_reports(len(levels))
    for name, known in zip(reports, levels, strict=True):
        held = False if name == "zone-0" else None
        level = ReportedLevel(8, known, held)
        reports[name] = replace(reports[name], level=level)
    return build_observed(zone, len(levels), reports=reports, **changes)


def test_it_is_held_before_a_pod_is_replaced():
    zone = build_zone(updateStrategy=HELD)
    pods = tuple(build_pod(each, revision="old" if each else "new") for each in range(3))
    assert plan(zone, observe(zone, 9, 8, 8, pods=pods), NOW) == HoldLevel("zone-0", True)


def test_who_lags_is_told():
    zone = build_zone()
    observed = observe(zone, 9, 8, 8)
    status = build_status(zone, observed, Nothing("AsDesired", ""), NOW)
    assert status.level.lagging == ["zone-1", "zone-2"]
    view = build_view(Facts(zone, observed, silent={}), NOW)
    assert "Level:    8 of 9; of a former release: zone-1, zone-2" in render_table(view)
    known = zone.model_copy(update={"status": status})
    silent = build_observed(known, reports={})
    assert build_status(known, silent, Nothing("AsDesired", ""), NOW).level == status.level
