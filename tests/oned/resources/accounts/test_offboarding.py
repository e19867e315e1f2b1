"""The access of LDAP and OpenID Connect users ends with their provider's consent."""

from dataclasses import replace

import pytest

from oned.config.oidc import OidcSettings
from oned.conversion.history import Level
from oned.model.accounts.groups import Group
from oned.model.accounts.users import NEVER, NO_EGID, Factor, LoginToken, User
from oned.model.calls.failures import Failure
from oned.resources.accounts import suspensions
from oned.resources.vms import callers
from tests.oned.resources.support.decisions import ONEADMIN, Known

TEAM = 100
LEAD, PEER, LOCAL, ADMIN = 2, 3, 4, 5


@pytest.fixture(params=["ldap", "oidc"], autouse=True)
def driver(known, request):
    """Create a team with its administrator. All users but LOCAL have the returned driver."""
    known(ONEADMIN, "one.group.allocate", "team")
    for name in ("lead", "peer", "local", "admin"):
        groups = (0, TEAM) if name == "admin" else (TEAM,)
        driver = "core" if name == "local" else request.param
        known(ONEADMIN, "one.user.allocate", name, f"word-of-{name}", driver, groups)
    known(ONEADMIN, "one.group.addadmin", TEAM, LEAD)
    return request.param


def session(known, uid, *, is_verified=True):
    return replace(known.decide(callers.caller, uid), gets_tokens=is_verified)


def test_no_credential_escapes_the_provider(known):
    known(ONEADMIN, "one.group.addadmin", TEAM, LOCAL)
    for uid, method, *arguments in [
        (LEAD, "chauth", LEAD, "core", "a-secret"),
        (LEAD, "chauth", LEAD, "public", ""),
        (LEAD, "chauth", PEER, "core", "a-secret"),
        (LEAD, "allocate", "spare", "a-secret", "", ()),
        (LEAD, "passwd", LOCAL, "a-secret"),
        (LEAD, "login", "local", "", -1, -1),
        (LEAD, "login", "peer", "", 60, -1),
        (LOCAL, "chauth", LEAD, "core", "a-secret"),
        (ADMIN, "chauth", ADMIN, "core", "a-secret"),
        (ADMIN, "chauth", ADMIN, "oidc", "another"),
        (ADMIN, "chauth", PEER, "core", "a-secret"),
    ]:
        with pytest.raises(Failure, match="provider"):
            known(session(known, uid), f"one.user.{method}", *arguments)


def test_ordinary_administration_is_allowed(known):
    lead = session(known, LEAD)
    admin = session(known, ADMIN)
    assert known(lead, "one.user.allocate", "colleague", "", "ldap", ()) == ADMIN + 1
    assert known(lead, "one.user.enable", LOCAL, False) == LOCAL
    assert known(admin, "one.user.passwd", LOCAL, "a-secret") == LOCAL
    assert known(admin, "one.user.chauth", PEER, "oidc", "another") == PEER
    assert known(ONEADMIN, "one.user.chauth", PEER, "core", "a-secret") == PEER


def test_a_session_that_the_provider_has_not_verified_starts_no_access(known):
    for name in ("admin", "peer"):
        with pytest.raises(Failure, match="For a new token"):
            known(session(known, ADMIN, is_verified=False), "one.user.login", name, "", 60, TEAM)


def test_linking_deletes_endless_tokens(known, driver):
    known(ONEADMIN, "one.user.login", "local", "", -1, TEAM)
    known(ONEADMIN, "one.user.chauth", LOCAL, driver, "")
    assert User.load(known, LOCAL).tokens == []


def test_a_suspension_ends_roles_and_deferred_work(known):
    known.decide(suspensions.suspend, LEAD, "lead")
    assert not Group.load(known, TEAM).admins
    assert not list(known.rules.naming_user(LEAD))
    with pytest.raises(Failure, match="disabled"):
        known.decide(callers.caller, LEAD)


@pytest.mark.parametrize("is_enabled", [False, True])
def test_a_suspension_is_shown_until_an_administrator_decides(known, is_enabled):
    known.decide(suspensions.suspend, PEER, "peer")
    assert User.load(known, PEER).template.get("AUTH_SUSPENDED") == "YES"
    known(ONEADMIN, "one.user.enable", PEER, is_enabled)
    assert "AUTH_SUSPENDED" not in User.load(known, PEER).body()


def test_oneadmin_local_users_and_other_names_are_not_suspended(known, driver):
    known(ONEADMIN, "one.user.chauth", 0, driver, "root")
    for uid, name in ((0, "oneadmin"), (LOCAL, "local"), (PEER, "former")):
        known.decide(suspensions.suspend, uid, name)
        assert User.load(known, uid).enabled


def test_a_suspension_keeps_local_groups(known, driver):
    known.config = replace(known.config, oidc=OidcSettings(groups_claim=""))
    known.decide(suspensions.suspend, ADMIN, "admin")
    assert User.load(known, ADMIN).groups == ({0, TEAM} if driver == "oidc" else {1})


def test_losing_a_factor_ends_logins_but_no_suspension(known):
    with known.draft() as draft:
        draft.edit(User, PEER).factor = Factor("A" * 32)
        draft.edit(User, LEAD).factor = Factor("A" * 32)
    known.decide(suspensions.suspend, LEAD, "lead")
    known(ONEADMIN, "one.user.resetfactor", PEER)
    known(ONEADMIN, "one.user.resetfactor", LEAD)
    assert User.load(known, PEER).stamp
    assert User.load(known, LEAD).is_suspended


def test_groups_can_be_taken_away_by_hand_but_not_given(known):
    known(ONEADMIN, "one.user.delgroup", ADMIN, TEAM)
    known(ONEADMIN, "one.user.chgrp", ADMIN, 1)
    assert User.load(known, ADMIN).groups == {1}
    for method in ("addgroup", "chgrp"):
        with pytest.raises(Failure, match="manually managed"):
            known(ONEADMIN, f"one.user.{method}", ADMIN, TEAM)


@pytest.fixture
def former(driver):
    """Return a zone of release 0.5's level, whose user 2 has a provider and is an administrator."""
    zone = Known(Level.FITNESS)
    zone(ONEADMIN, "one.user.allocate", "carol", "a-secret", driver, (0,))
    return zone


def test_an_upgrade_shortens_the_tokens_from_before_an_account_was_linked(former):
    now = former.now
    expiries = [NEVER, now + 10**8, now + 60]
    for uid in (0, 2):
        user = User.load(former, uid)
        user.tokens = [LoginToken(str(expires), expires, NO_EGID) for expires in expiries]
        former.write([user.update()])
    former.raise_level()
    former.migrate()
    assert [token.expires for token in User.load(former, 0).tokens] == expiries
    assert [token.expires - now for token in User.load(former, 2).tokens] == [86400, 86400, 60]
