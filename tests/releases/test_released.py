"""The exported Python names and the XML elements of each release are still there."""

import re
import time
from dataclasses import dataclass
from enum import Enum

import pytest

from lab import history
from tools.releases import python_names, released, xml_elements

SECONDS = 40
"""For the second report of each host, on a busy machine."""


def advice(losses):
    lines = "".join(f"\n{' '.join(each)}" for each in sorted(losses))
    return f"keep these working (see oned.compat), or list them in the upgrade notes:{lines}"


def test_no_exported_name_member_or_parameter_is_lost():
    lost, excused = released.python_losses(), released.excused("Exported Python names")
    assert not lost - excused, advice(lost - excused)
    assert not excused - lost, "these work, so the upgrade notes should not list them"


def test_no_xml_element_is_lost():
    excused = released.excused("XML elements")
    with xml_elements.served(history.ROOT / "oned" / "src") as zone:
        assert zone.fill() == []
        end = time.monotonic() + SECONDS
        while (lost := released.xml_losses(zone.elements())) - excused and time.monotonic() < end:
            time.sleep(0.2)
    assert not lost - excused, advice(lost - excused)
    assert not excused - lost, "these are there, so the upgrade notes should not list them"


def test_each_info_method_of_a_release_is_recorded():
    names = "".join(path.read_text() for path in (released.RECORDS / "names").glob("*.txt"))
    groups = {group for each in released.recorded("xml").values() for group, _ in each}
    assert set(re.findall(r"^method (one\.\w+\.info\w*):", names, re.MULTILINE)) <= groups


def losses(former, present):
    described = [*python_names.describe_object(former)]
    assert described
    return {each for name in described for each in python_names.lost_of(present, name)}


@pytest.mark.parametrize(
    ("present", "expected"),
    [
        (lambda a, b=0, *, c=0: 0, set()),
        (lambda a=0, b=0, c=0, d=0: 0, set()),
        (lambda a, b=0, **_more: 0, set()),
        (lambda a, d=0, b=0, *, c=0: 0, {"(positions)"}),
        (lambda a, *, b=0, c=0: 0, {"(positions)"}),
        (lambda a, d=0, *, c=0: 0, {"(b)", "(positions)"}),
        (lambda a, /, b=0, *, c=0: 0, {"(a)"}),
        (lambda a, b, *, c=0: 0, {"(b)"}),
        (lambda a, b=0: 0, {"(c)"}),
        (lambda a, b=0, *, c=0, d: 0, {"(d)"}),
    ],
)
def test_a_call_that_would_fail_or_mean_something_else_is_a_loss(present, expected):
    assert losses(lambda a, b=0, *, c=0: 0, present) == expected


def ours(kind):
    kind.__module__ = "oned.example"
    return kind


def test_a_lost_or_changed_member_is_a_loss():
    @ours
    @dataclass
    class Former:
        kept: int
        field: int = 0

        @property
        def computed(self): ...
        async def awaited(self): ...
        def method(self, given): ...
        def __len__(self): ...

    @ours
    class Present:
        def __init__(self, kept, field=0):
            self.kept = kept

        def computed(self): ...
        def awaited(self): ...
        def method(self, given, more): ...

    assert losses(Former, Former) == set()
    assert losses(Former, Present) == {"field", "computed", "awaited()", "method(more)", "__len__"}
    assert losses(ours(Enum("Former", "A B")), ours(Enum("Present", "A C"))) == {"B"}
