"""`make bench WHAT=wide` finds its features by itself, and judges them by their growth."""

from benchmarks.wide import features
from benchmarks.wide.report import Cost, Row
from oned.console.forms.base import FORMS
from oned.console.live import VIEWS
from oned.resources.catalogue import all_methods


def test_every_read_view_and_form_is_timed_once():
    found = [*features.find()]
    names = {it.name for it in found}
    assert len(names) == len(found)
    methods = all_methods()
    reads = {it for it in methods.names() if it.startswith("one.") and not methods.get(it).writes}
    assert reads | {f"page {it}" for it in VIEWS} | {f"form {it}" for it in FORMS} <= names
    assert {"onevm show probe", "onevm list -f HOST=probe", "page users sort=-vms"} <= names
    assert not {"one.vm.action", "onevm terminate probe", "onevm ssh probe"} & names


def test_a_cost_may_grow_only_with_its_answer():
    def passes(ms, size):
        return Row("it", Cost(0, 10, 100), Cost(0, ms, size)).passes

    assert passes(20, 100)
    assert not passes(25, 100)
    assert not passes(25, 10)
    assert passes(100, 1000)
    assert not passes(1000, 1000)
