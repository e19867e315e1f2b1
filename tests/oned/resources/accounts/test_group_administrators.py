"""A rule on a group's objects also lets its user create them in that group, as in OpenNebula."""

from dataclasses import replace

import pytest

from oned.model.accounts.users import User
from oned.model.calls.failures import Failure
from tests.oned.resources.support.decisions import ALICE, ONEADMIN


@pytest.fixture
def team(known):
    """The administrator and a member of group 100. Group 101 is another tenant's."""
    gid, _ = (known(ONEADMIN, "one.group.allocate", name) for name in ("team", "other"))
    uids = [known(ONEADMIN, "one.user.allocate", it, "a-secret", "", (gid,)) for it in ("a", "b")]
    known(ONEADMIN, "one.group.addadmin", gid, uids[0])
    return [replace(ALICE, uid=uid, gid=gid, groups=frozenset({gid})) for uid in uids]


def test_an_administrator_creates_users_in_the_group(known, team):
    oid = known(team[0], "one.user.allocate", "new", "a-secret", "", ())
    assert User.load(known, oid).groups == {100}


@pytest.mark.parametrize("groups", [(0,), (1,), (101,), (100, 101)])
def test_and_in_no_other_group(known, team, groups):
    with pytest.raises(Failure, match="MANAGE GROUP"):
        known(team[0], "one.user.allocate", "new", "a-secret", "", groups)


def test_the_rule_holds_only_for_its_user_and_primary_group(known, team):
    for caller in (team[1], replace(team[0], gid=1, groups=frozenset({1, 100}))):
        with pytest.raises(Failure, match="CREATE USER"):
            known(caller, "one.user.allocate", "new", "a-secret", "", ())
