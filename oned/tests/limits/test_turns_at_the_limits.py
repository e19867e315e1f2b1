"""No call within the limits, nor a loop of the leader, holds the event loop for 100 ms."""

import pytest
from full_objects import METHODS, NOT_RUN, SCENARIOS
from metered_server import MILLISECOND
from metered_zone import Zone

from oned.console.live import VIEWS

TURN_MAX = 100 * MILLISECOND

_EXCUSED = {name for names in NOT_RUN for name in names.split()}


def noun_of(method):
    return method.partition(".")[0]


def test_every_resource_and_view_has_a_scenario():
    nouns = {noun for it in SCENARIOS.values() for noun in it.nouns} | _EXCUSED
    assert {noun_of(it).removesuffix("pool") for it in METHODS} - nouns == set()
    assert {view for it in SCENARIOS.values() for view in it.views} == VIEWS.keys()


@pytest.fixture
def zone(tmp_path):
    made = Zone(tmp_path)
    try:
        made.start()
        yield made
    finally:
        made.stop()


@pytest.mark.integration
@pytest.mark.spread
@pytest.mark.parametrize("name", SCENARIOS)
def test_no_turn_is_long(zone, name):
    run, nouns, views = SCENARIOS[name]
    run(zone)
    zone.finish()
    wanted = {it for it in METHODS if noun_of(it).removesuffix("pool") in nouns}
    wanted |= {f"view {it}" for it in views}
    assert wanted - zone.turns.keys() - _EXCUSED == set()
    longest = sorted(zone.turns.items(), key=lambda item: item[1], reverse=True)
    print(*[f"{subject}: {work // MILLISECOND} ms" for subject, (work, _) in longest[:4]], sep=", ")
    assert not [f"{subject}: {where}" for subject, (work, where) in longest if work > TURN_MAX]
