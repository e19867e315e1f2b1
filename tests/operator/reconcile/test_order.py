"""The table of steps: its rows fit their planners, and a pass derives each fact once."""

import inspect
from dataclasses import replace

import pytest

from onezone_operator.reconcile import quorum
from onezone_operator.reconcile.facts import Facts
from onezone_operator.reconcile.order import ORDER
from onezone_operator.reconcile.steps import DeleteObject, ReplacePod, SetReplicas
from tests.operator.support.settling import grown

ROWS = [row for group in ORDER for row in group.rows]


def test_each_planner_gets_facts_of_the_types_that_it_declares():
    offered = dict(Facts.__annotations__)
    for name, member in vars(Facts).items():
        if function := getattr(member, "func", None) or getattr(member, "fget", None):
            offered[name] = function.__annotations__["return"]
    for row in ROWS:
        for name, parameter in inspect.signature(row.planner).parameters.items():
            assert offered.get(name) == parameter.annotation, (row.purpose, name)


async def test_a_pass_diagnoses_the_zone_once(monkeypatch):
    world = await grown()
    calls = []
    real = quorum._diagnose
    monkeypatch.setattr(quorum, "_diagnose", lambda *given: calls.append(given) or real(*given))
    await world.run_pass()
    assert len(calls) == 1


SCALE = SetReplicas({"kind": "StatefulSet", "metadata": {"name": "zone"}}, 3, 4)


@pytest.mark.parametrize(
    ("step", "reworded", "other"),
    [
        (ReplacePod("zone-0", "a", False, "old"), {"reason": "broken"}, {"server": "zone-1"}),
        (DeleteObject("Job", "check", "a", "unused"), {"reason": "old"}, {"kind": "Secret"}),
        (SCALE, {"before": 2}, {"after": 2}),
    ],
)
def test_a_key_names_the_target_and_not_the_sentence(step, reworded, other):
    assert replace(step, **reworded).sentence != step.sentence
    assert replace(step, **reworded).key == step.key != replace(step, **other).key
