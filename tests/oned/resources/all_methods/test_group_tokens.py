"""A token for one group is restricted in every method, also in those without a target."""

from dataclasses import replace

import pytest

from oned.model.access.acl import ALL, GROUP, INDIVIDUAL, ObjectType
from oned.model.access.callers import Caller
from oned.model.calls.failures import Code, Failure
from oned.model.common.lists import Listing, Stream
from oned.model.pools.objects import MODELS
from tests.oned.resources.support import every_method
from tests.oned.resources.support.decisions import ALICE, METHODS, ONEADMIN, decided

LAB, OTHER = 100, 101
MEMBER = Caller(50, LAB, "member", "lab", frozenset({LAB}), umask=0o177)
TOKEN = replace(MEMBER, uid=ALICE.uid, uname="alice", restricted=True)
NAMES = [name for name in METHODS.names() if name.startswith("one.")]

_VALID = {"username": "alice", "password": "a-secret", "login_id": "1700000000-0000000000000000"}
_OF_USERS = ("user_pool", "user_logouts", "user_quotas", "user_denials")


def grant(known, user, resources):
    for kind in resources:
        known(ONEADMIN, "one.acl.addrule", f"{user:x}", f"{kind | ALL:x}", "f", "")


def fill(known):
    """Alice may do everything: as an owner, by her own rules, and by those of another group."""
    every_method.fill(known)
    for gid in (LAB, OTHER):
        known(ONEADMIN, "one.user.addgroup", ALICE.uid, gid)
    for user in (INDIVIDUAL | ALICE.uid, GROUP | OTHER):
        grant(known, user, set(MODELS) - {ObjectType.HOOK})
    for noun in (it.split(".")[1] for it in NAMES if it.endswith(".chown")):
        known(ONEADMIN, f"one.{noun}.chown", every_method.IDS.get(noun, 0), ALICE.uid, OTHER)


@pytest.fixture
def filled(known):
    known.fill(lambda: fill(known))
    return known


def outcome(known, caller, name):
    """Return what a call answers and writes, or the code of its refusal."""
    method = METHODS.get(name)
    valid = _VALID | ({"username": "new"} if name == "one.user.allocate" else {})
    usual = zip(method.parameters, every_method.arguments(method), strict=True)
    arguments = [-2 if it.name == "filter" else valid.get(it.name, value) for it, value in usual]
    try:
        answer, changes = decided(known, caller, name, *arguments)
    except Failure as failure:
        return failure.code, ()
    if isinstance(answer, Listing):
        answer = known.rows(*answer.chosen.ids())
    return "".join(answer.parts()) if isinstance(answer, Stream) else answer, changes


@pytest.mark.parametrize("uid", [ALICE.uid, ONEADMIN.uid])
def test_a_token_gets_what_any_member_of_its_group_gets(filled, uid):
    token = replace(TOKEN, uid=uid)
    allowed = [it for it in NAMES if outcome(filled, token, it)[0] is not Code.AUTHORIZATION]
    more = [it for it in allowed if outcome(filled, token, it) != outcome(filled, MEMBER, it)]
    own = ["one.user.info"] * (uid == ALICE.uid)
    assert more == [*own, "one.userpool.info"]
    assert outcome(filled, token, "one.userpool.info") == ([(uid,)], ())


def test_a_token_changes_no_user_whatever_its_group_may_do(filled):
    grant(filled, GROUP | LAB, (ObjectType.USER, ObjectType.GROUP))
    written = {it: str([each.sql for each in outcome(filled, TOKEN, it)[1]]) for it in NAMES}
    assert "group_pool" in written["one.group.update"]
    assert [name for name, sql in written.items() if any(it in sql for it in _OF_USERS)] == []


def test_a_group_administrator_creates_users_only_without_such_a_token(filled):
    filled(ONEADMIN, "one.group.addadmin", LAB, ALICE.uid)
    for name in ("one.user.allocate", "one.user.logout"):
        assert outcome(filled, TOKEN, name) == (Code.AUTHORIZATION, ())
        assert outcome(filled, replace(TOKEN, restricted=False), name)[1]
