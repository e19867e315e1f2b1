"""Whose database differs: judged by a majority of all voters, and by nothing less."""

from hypothesis import given
from hypothesis import strategies as st

from oned.node.digests import Judgement, judge
from oned.raft.types import ServerId


def voters(count: int) -> frozenset[ServerId]:
    return frozenset(map(ServerId, range(count)))


def answers(digests: str) -> dict[ServerId, str]:
    """A letter for each server, a blank for one that did not answer."""
    return {ServerId(n): each for n, each in enumerate(digests) if each != " "}


def test_who_differs_from_a_majority_is_found():
    assert judge(answers("aba"), voters(3)) == Judgement(frozenset({ServerId(1)}), True)
    assert judge(answers("aab c"), voters(5)) is not None
    assert judge(answers("aaabc"), voters(5)) == Judgement(
        frozenset({ServerId(3), ServerId(4)}), True
    )


def test_a_majority_of_those_that_answer_is_not_enough():
    """Two of five that hold the same wrong text do not outvote a third."""
    assert judge(answers("aab  "), voters(5)) == Judgement(voters(3), has_majority=False)


def test_too_few_answers_say_nothing():
    assert judge(answers("a  "), voters(3)) is None


def test_a_learner_has_no_say():
    assert judge(answers("aabbb"), voters(3)) == Judgement(frozenset({ServerId(2)}), True)


@given(st.integers(1, 7), st.data())
def test_who_holds_what_the_majority_holds_is_never_named(count, data):
    letters = data.draw(st.lists(st.sampled_from("ab "), min_size=count, max_size=count))
    found = judge(answers("".join(letters)), voters(count))
    right = [n for n, each in enumerate(letters) if each == "a"]
    if len(right) > count // 2:
        assert found is not None
        assert found.has_majority
        assert not found.differing & set(right)
