"""Creating users does not multiply what one group can take."""

from dataclasses import replace

import pytest

from oned.config import parse_config
from oned.model.accounts.groups import Group
from oned.model.calls.failures import Code, Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.accounts import directory_users
from oned.transactions.shares import Payer, Shares
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, Known

parse = TemplateArgument.parse
SHOP = 100
LEAD = replace(ALICE, gid=SHOP, gname="shop", groups=frozenset({SHOP}))


def fill(shares, gid):
    """Let ever new users of a group take all they can, and return how much that is."""
    taken = 0
    while not shares.refusal(payer := Payer(1000 * (gid or 0) + taken, gid)):
        shares.add(payer)
        taken += 1
    return taken


def test_each_group_leaves_room_for_the_next_and_all_leave_the_reserve():
    shares = Shares(256, 64)
    assert [fill(shares, gid) for gid in (1, 2, 3, 4, 5, None)] == [168, 42, 11, 3, 0, 32]
    assert "your group" in Shares(4, 4).refusal(Payer(2, 1), 4)


def test_what_is_given_back_is_free_again():
    shares = Shares(256, 64)
    with shares.holding(Payer(7, 2)), shares.holding(Payer.of(ONEADMIN)):
        pass
    assert (fill(shares, 1), fill(shares, None)) == (168, 88)


def test_a_user_has_one_share_whatever_the_group_of_the_session():
    shares = Shares(256, 1)
    shares.add(Payer(2, 1))
    assert "1 for each user" in shares.refusal(Payer(2, SHOP))


@pytest.mark.parametrize("total", range(1, 9))
def test_a_small_total_serves_a_group_too(total):
    shares = Shares(total, 64)
    assert fill(shares, 1) >= 1
    assert fill(shares, None) >= min(total - 1, 1)


@pytest.fixture
def known():
    made = Known()
    made(ONEADMIN, "one.group.allocate", "shop")
    made(ONEADMIN, "one.user.allocate", "alice", "a-secret", "core", (SHOP,))
    made(ONEADMIN, "one.group.addadmin", SHOP, LEAD.uid)
    made(ONEADMIN, "one.acl.addrule", "200000064", "400400000000", "8", "")
    return made


def limit(known, text):
    known(ONEADMIN, "one.group.update", SHOP, parse(text), 1)


def test_every_way_into_a_full_group_is_refused(known):
    other = known(ONEADMIN, "one.user.allocate", "other", "a-secret", "core", ())
    limit(known, "USER_QUOTA=2")
    member = known(LEAD, "one.user.allocate", "member", "a-secret", "core", ())
    for caller, method, *arguments in (
        (LEAD, "allocate", "more", "a-secret", "core", ()),
        (ONEADMIN, "allocate", "more", "a-secret", "core", (1, SHOP)),
        (ONEADMIN, "addgroup", other, SHOP),
        (ONEADMIN, "chgrp", other, SHOP),
    ):
        with pytest.raises(Failure, match=r"group \[100\] limit of 2 reached") as refused:
            known(caller, f"one.user.{method}", *arguments)
        assert refused.value.code is Code.AUTHORIZATION
    account = directory_users.Account("new", "cn=new", frozenset({SHOP}), None)
    with pytest.raises(Failure, match="limit of 2 reached"):
        known.decide(directory_users.synchronize, account)
    known(LEAD, "one.user.delete", member)
    assert known.decide(directory_users.synchronize, account)


def test_members_above_a_new_quota_stay_and_its_administrator_cannot_lift_it(known):
    known(ONEADMIN, "one.user.addgroup", LEAD.uid, 1)
    known(ONEADMIN, "one.user.chgrp", LEAD.uid, 1)
    limit(known, "USER_QUOTA=0")
    known(ONEADMIN, "one.user.chgrp", LEAD.uid, SHOP)
    assert set(Group.load(known, SHOP).users) == {LEAD.uid}
    with pytest.raises(Failure, match="Not authorized"):
        known(LEAD, "one.group.update", SHOP, parse("USER_QUOTA=-1"), 1)
    limit(known, "USER_QUOTA=-1")
    assert known(LEAD, "one.user.allocate", "member", "a-secret", "core", ())


@pytest.mark.parametrize("text", ["USER_QUOTA=many", "USER_QUOTA=[USERS=5]", "USERS_QUOTA=5"])
def test_a_quota_of_users_that_would_not_apply_is_refused(known, text):
    with pytest.raises(Failure, match="USER_QUOTA"):
        limit(known, text)


@pytest.mark.parametrize(
    ("quota", "name"), [("DOCUMENTS=1", "DOCUMENTS"), ("DOCUMENTS=-1, SIZE=1", "SIZE")]
)
def test_a_group_has_a_share_of_documents(known, quota, name):
    known.config = parse_config(f"DOCUMENT_QUOTA=[{quota}, GROUP_FACTOR=2]")
    text = parse(f"A={'x' * 900_000}")
    first, second, third = (replace(LEAD, uid=it) for it in (2, 3, 4))
    for member in (first, second):
        known(member, "one.document.allocate", text, 0)
    refusal = rf"group \[100\] limit of 2 reached for {name}"
    with pytest.raises(Failure, match=refusal):
        known(third, "one.document.allocate", text, 0)
    elsewhere = replace(third, gid=1, groups=frozenset({1, SHOP}))
    oid = known(elsewhere, "one.document.allocate", text, 0)
    with pytest.raises(Failure, match=refusal):
        known(elsewhere, "one.document.chown", oid, -1, SHOP)
    known(ONEADMIN, "one.document.chown", oid, -1, SHOP)
    known(third, "one.document.update", oid, parse("A=less"), 0)
    known(third, "one.document.delete", oid)
