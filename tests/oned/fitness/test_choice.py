"""Who leads, given each server's impairments."""

from dataclasses import replace

import pytest

from oned.fitness import impairments
from oned.fitness.choice import (
    Attempt,
    Choice,
    Rival,
    Situation,
    campaigns_last,
    choose,
    is_fitter,
    rank,
)


def found(names):
    return [impairments.ALL[name].found("is unwell") for name in names.split()]


def rival(server_id, names="", **more):
    return Rival(server_id, found(names), **more)


def after(seconds, own, *rivals, **more):
    """The choice when nothing has changed for this long."""
    situation = Situation(1000.0, found(own), rivals, **more)
    since = choose(situation).fitter_since
    return choose(replace(situation, now=situation.now + seconds, fitter_since=since))


@pytest.mark.parametrize("name", sorted(impairments.ALL.keys() - {"settings"}))
def test_every_impairment_moves_the_leader(name):
    assert after(2, name, rival(1, name), rival(2)).to == 2


@pytest.mark.parametrize("own", ["", "settings"])
def test_a_fit_leader_stays_without_a_reason(own):
    assert after(60, own, rival(1)) == Choice()


def test_a_successor_must_have_been_fitter_without_a_break():
    waiting = after(1, "cpu", rival(1))
    assert waiting.to is None
    equal = choose(
        Situation(1002, found("cpu"), [rival(1, "cpu")], fitter_since=waiting.fitter_since)
    )
    again = choose(Situation(1003, found("cpu"), [rival(1)], fitter_since=equal.fitter_since))
    assert (equal.to, again.to) == (None, None)


@pytest.mark.parametrize(
    "other",
    [rival(1, is_ready=False), rival(1, uptime=1.0), rival(1, "cpu")],
    ids=["behind", "just started", "equal"],
)
def test_an_unsuitable_server_gets_no_transfer(other):
    choice = after(60, "cpu", other)
    assert choice.to is None
    assert choice.stays


@pytest.mark.parametrize(
    ("these", "those", "expected"),
    [
        ("", "clock", True),
        ("settings", "clock", True),
        ("disk_space", "disk_space clock", True),
        ("disk_space hook_script", "address", True),
        ("address", "address clock", True),
        ("clock", "cpu", False),
        ("clock", "cpu disk_speed", False),
        ("address", "cpu disk_speed clock", False),
        ("", "settings", False),
    ],
)
def test_only_a_clear_gain_is_fitter(these, those, expected):
    assert is_fitter(found(these), found(those)) is expected
    assert not is_fitter(found(those), found(these)) or not expected


def test_the_fittest_is_chosen_and_then_the_one_that_was_troubled_longest_ago():
    assert after(2, "address", rival(1, "cpu"), rival(2, troubled_at=990.0)).to == 2
    assert after(2, "cpu", rival(1, troubled_at=990.0), rival(2, troubled_at=500.0)).to == 2


def moved(cause, *times):
    return [Attempt(at, (cause,)) for at in times]


def test_three_transfers_in_ten_minutes_are_the_limit():
    assert after(2, "cpu", rival(1), transfers=moved("cpu", 900, 950)).to == 1
    limited = after(2, "cpu", rival(1), transfers=moved("cpu", 500, 900, 950))
    assert limited.to is None
    assert "again in 98 s" in limited.stays
    assert after(2, "cpu", rival(1), transfers=moved("cpu", 400, 900, 950)).to == 1


@pytest.mark.parametrize(("own", "to"), [("address", 1), ("hosts clock", 1), ("no_hosts", None)])
def test_one_fault_does_not_use_up_the_transfers_of_another(own, to):
    assert after(2, own, rival(1), transfers=moved("hosts", 500, 900, 950)).to == to


def test_transfers_can_be_turned_off():
    choice = after(60, "address", rival(1), is_automatic=False)
    assert choice.to is None
    assert "AUTO_TRANSFER" in choice.stays


def test_a_leader_is_kept_despite_what_was_named_and_nothing_else():
    assert "server-release" in after(60, "clock", rival(1), despite=["clock"]).stays
    assert after(60, "clock address", rival(1), despite=["all"]).to is None
    assert after(60, "clock address", rival(1), despite=["clock"]).to == 1


def test_a_server_that_has_just_started_ranks_between_fit_and_impaired():
    rivals = [rival(0, "address"), rival(1, "cpu key"), rival(2, "cpu")]
    rivals += rival(3, uptime=1.0), rival(4)
    assert [it.server_id for it in sorted(rivals, key=rank)] == [4, 3, 2, 1, 0]


@pytest.mark.parametrize(
    ("own", "other", "expected"),
    [
        ("cpu", rival(1), True),
        ("cpu", rival(1, "cpu"), False),
        ("cpu", rival(1, is_ready=False), False),
        ("settings", rival(1), False),
    ],
)
def test_a_server_campaigns_last_only_for_a_better_one(own, other, expected):
    assert campaigns_last(found(own), [other]) is expected
