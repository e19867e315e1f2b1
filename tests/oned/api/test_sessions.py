"""Sessions are remembered as long as they are good."""

import base64
import hashlib

import pytest

from oned.api.logins import authenticator as auth
from oned.api.logins.authenticator import Authenticator
from oned.api.logins.cipher_tokens import open_cipher_token, seal_cipher_token
from oned.base.clock_and_rng import Sources
from oned.model.accounts import passwords, users
from oned.model.accounts.users import User
from oned.model.tables.entry import Change


class Clock:
    now = 1_700_000_000.0

    def __call__(self):
        return self.now


@pytest.fixture
def clock():
    return Clock()


@pytest.fixture
def authenticator(clock):
    return Authenticator(default_umask=0o177, expiration=900, sources=Sources(wall=clock))


def log_in(authenticator, database, session="oneadmin:opennebula"):
    version = database.table_version("user_pool")
    return authenticator.caller(session, reader=database, version=version)


def change_user(database, name, **attributes):
    user = users.by_name(database, name)
    for attribute, value in attributes.items():
        setattr(user, attribute, value)
    database.apply(Change((user.update(),)))


def test_a_sha1_of_an_old_database_is_accepted(authenticator, database):
    change_user(database, "oneadmin", password=hashlib.sha1(b"opennebula").hexdigest())
    assert log_in(authenticator, database).uid == 0
    assert log_in(authenticator, database, "oneadmin:wrong") is None


def test_a_remembered_session_does_not_outlive_its_user(authenticator, database):
    assert log_in(authenticator, database)
    change_user(database, "oneadmin", enabled=False)
    assert log_in(authenticator, database) is None


def test_a_remembered_session_costs_one_row_when_another_user_changed(
    authenticator, database, monkeypatch
):
    first = log_in(authenticator, database)
    change_user(database, "serveradmin", enabled=False)

    def compare(*_):
        raise AssertionError("the password was compared again")

    monkeypatch.setattr(passwords, "matches", compare)
    assert log_in(authenticator, database) is first


def test_a_session_is_forgotten_when_the_time_goes_back(
    authenticator, database, clock, monkeypatch
):
    clock.now += 86400
    log_in(authenticator, database)
    clock.now -= 86400
    monkeypatch.setattr(passwords, "matches", lambda *_: False)
    assert log_in(authenticator, database) is None


def test_a_session_is_remembered_for_its_time_only(authenticator, database, clock, monkeypatch):
    log_in(authenticator, database)
    clock.now += 901
    monkeypatch.setattr(passwords, "matches", lambda *_: False)
    assert log_in(authenticator, database) is None


def test_what_is_remembered_is_bounded_and_holds_no_secret(database, monkeypatch, request):
    monkeypatch.setattr(auth, "SESSIONS_MAX", 3)
    authenticator = request.getfixturevalue("authenticator")
    user = users.by_name(database, "oneadmin")
    for number in range(8):
        user.add_token(users.LoginToken(f"token{number}", -1, -1), 0)
    database.apply(Change((user.update(),)))
    for number in range(8):
        assert log_in(authenticator, database, f"oneadmin:token{number}")
    assert len(authenticator._sessions) == 3
    assert all(len(key) == 32 for key in authenticator._sessions)


def test_an_umask_of_the_user_counts_unless_it_is_none(authenticator, database):
    user = users.by_name(database, "oneadmin")
    user.template.set("UMASK", "022")
    database.apply(Change((user.update(),)))
    assert log_in(authenticator, database).umask == 0o022
    user.template.set("UMASK", "nine")
    database.apply(Change((user.update(),)))
    assert log_in(authenticator, database).umask == 0o177


@pytest.mark.parametrize("token", ["", "=", "AAAA", "é", "A" * 22 + "=="])
def test_bad_cipher_tokens(token):
    assert open_cipher_token("0" * 64, token, "a:b") is None
    assert open_cipher_token("short", token, "a:b") is None


@pytest.mark.parametrize(
    "token",
    [
        pytest.param("D21pak6ju2X6sd8prLmNUA==", id="7.4.1"),
        pytest.param("7xlCK7tL4YvKmWfBTVYGiMsCEbM0WmFHVhPnvxFBjsypWh8eTIjWow==", id="7.5.80"),
    ],
)
def test_a_token_that_opennebula_has_made_is_opened(token):
    stored = hashlib.sha256(b"a-secret").hexdigest()
    assert open_cipher_token(stored, token, "s:alice") == 1234
    assert open_cipher_token(stored, token, "s:bob") is None
    assert open_cipher_token("0" * 64, token, "s:alice") is None
    sealed = base64.b64decode(token)
    for at in range(len(sealed)):
        changed = sealed[:at] + bytes([sealed[at] ^ 1]) + sealed[at + 1 :]
        assert open_cipher_token(stored, base64.b64encode(changed).decode(), "s:alice") is None


def test_a_cipher_token_is_opened():
    stored = User(name="s", password="0123456789abcdef" * 4).password
    token = seal_cipher_token(stored, "s:alice", 1234)
    assert open_cipher_token(stored, token, "s:alice") == 1234
    assert open_cipher_token(stored, token, "s:bob") is None
