"""Calls are decided without a server: what was read goes in, an answer and changes come out."""

import pytest

from oned.model.calls.failures import Code, Failure
from oned.model.calls.template_argument import TemplateArgument
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, decided


def test_equal_facts_give_equal_decisions(known):
    create = ("one.document.allocate", TemplateArgument.parse("NAME=a\nB=1"), 7)
    first, second = (decided(known, ALICE, *create) for _ in range(2))
    assert first == second
    assert first[0] == 0
    known.write(first[1])
    assert decided(known, ALICE, *create)[0] == 1


def test_a_refused_call_changes_nothing(known):
    _, changes = decided(
        known, ONEADMIN, "one.document.allocate", TemplateArgument.parse("NAME=a"), 7
    )
    known.write(changes)
    with pytest.raises(Failure) as refused:
        decided(known, ALICE, "one.document.delete", 0)
    assert refused.value.code is Code.AUTHORIZATION
    assert decided(known, ONEADMIN, "one.document.delete", 0)[0] == 0


def test_a_bad_template_is_told_after_what_matters_more(known):
    bad = TemplateArgument.parse("A=[")
    with pytest.raises(Failure) as refused:
        decided(known, ONEADMIN, "one.document.update", 5, bad, 0)
    assert refused.value.code is Code.NO_EXISTS
    with pytest.raises(Failure, match="Cannot update template") as refused:
        decided(known, ONEADMIN, "one.user.update", 0, bad, 0)
    assert refused.value.code is Code.INTERNAL
