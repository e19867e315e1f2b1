"""Servers take turns to restart, through changes of the leader and repeated requests."""

from oned.raft.types import Reign, ServerId, Term
from oned.transactions.restart_permits import AWAY_SECONDS, SETTLE_SECONDS, Restarts

A, B, C = map(ServerId, range(3))
SETTLED = SETTLE_SECONDS + 1


def reign(term):
    return Reign("disk", Term(term))


def led(term: int = 1) -> Restarts:
    """A leader's that has been asked before."""
    restarts = Restarts()
    assert restarts.refusal(A, {}, reign(term), 0.0) != ""
    return restarts


def test_one_at_a_time():
    restarts, term = led(), reign(1)
    assert restarts.refusal(A, {}, term, SETTLED) == ""
    assert restarts.refusal(B, {}, term, SETTLED) == "server 0 restarts"
    assert restarts.refusal(C, {}, term, SETTLED) == "server 0 restarts"
    assert restarts.refusal(B, {A: "server 0 is away"}, term, SETTLED + 2) == "server 0 is away"
    assert restarts.refusal(B, {}, term, SETTLED + 4) == ""
    assert restarts.refusal(C, {}, term, SETTLED + 4) == "server 1 restarts"


def test_nobody_goes_while_another_is_unwell():
    restarts = led()
    assert restarts.refusal(A, {B: "b", C: "c"}, reign(1), SETTLED) == "b; c"
    assert restarts.refusal(A, {}, reign(1), SETTLED) == ""


def test_one_that_nobody_saw_go_holds_the_others_up_for_a_time():
    restarts = led()
    assert restarts.refusal(A, {}, reign(1), SETTLED) == ""
    assert restarts.refusal(A, {}, reign(1), SETTLED) == "", "it may ask again"
    assert restarts.refusal(B, {}, reign(1), SETTLED + AWAY_SECONDS - 1) != ""
    assert restarts.refusal(B, {}, reign(1), SETTLED + AWAY_SECONDS) == ""


def test_new_leader_waits_for_what_it_cannot_know():
    restarts = led()
    assert restarts.refusal(A, {}, reign(2), SETTLED) != ""
    assert restarts.refusal(A, {}, reign(2), 2 * SETTLED) == ""
