"""Guesses of passwords are slow, and slow down nobody else."""

import hashlib

import pytest

from oned.api.logins import throttle as guesses
from oned.api.logins.authenticator import Authenticator, NoUsers, TooManyGuesses
from oned.api.logins.throttle import FREE, MEMORY_SECONDS, PAUSE_MAX_SECONDS, Guesses
from oned.clock_and_rng import Sources
from oned.model.accounts import users
from oned.model.tables.entry import Change

RIGHT = "oneadmin:opennebula"


class Clock:
    now = 1_700_000_000.0

    def __call__(self):
        return self.now


@pytest.fixture
def log_in(database):
    """Logs in from an address: True, False, or None for a password that was not looked at."""
    clock, refused = Clock(), []
    authenticator = Authenticator(
        default_umask=0o177, expiration=900, sources=Sources(wall=clock), refused=refused.append
    )

    def attempt(session, address="attacker"):
        version = database.table_version("user_pool")
        try:
            caller = authenticator.caller(
                session, reader=database, version=version, address=address
            )
        except TooManyGuesses:
            return None
        return caller is not None

    attempt.clock, attempt.refused = clock, refused
    return attempt


def test_ten_thousand_guesses_an_hour_are_a_few_hundred(log_in):
    looked_at = 0
    for number in range(10_000):
        looked_at += log_in(f"oneadmin:guess{number}") is False
        log_in.clock.now += 0.36
    assert looked_at < FREE + 5 + 3600 / PAUSE_MAX_SECONDS
    assert len(log_in.refused) == 10_000 - looked_at


def test_the_right_password_gets_through(log_in):
    assert log_in(RIGHT, "office")
    for address in ("attacker", "office"):
        for number in range(FREE):
            assert log_in(f"oneadmin:guess{number}", address) is False
    # The attacker's right guess tells nothing now, though the server remembers the session.
    assert log_in(RIGHT) is None
    # A new address, and the one behind which the user logged in before.
    assert log_in(RIGHT, "home")
    assert log_in(RIGHT, "office")
    log_in.clock.now += PAUSE_MAX_SECONDS
    assert log_in(RIGHT)


def test_whoever_stops_begins_anew(log_in):
    for _ in range(FREE - 1):
        assert log_in("oneadmin:typo") is False
    log_in.clock.now += MEMORY_SECONDS
    for _ in range(FREE):
        assert log_in("oneadmin:typo") is False
    assert log_in("oneadmin:typo") is None


def test_unknown_names_are_slowed_down_alike(log_in):
    answers = [
        [log_in(f"{name}:guess") for _ in range(2 * FREE)] for name in ("oneadmin", "no-one")
    ]
    assert answers[0] == answers[1]


def test_expired_tokens_and_stale_sessions_of_services_are_no_guesses(log_in, database):
    user = users.by_name(database, "oneadmin")
    user.add_token(users.LoginToken("old", 1, -1), 0)
    database.apply(Change((user.update(),)))
    for _ in range(3 * FREE):
        assert log_in("oneadmin:old") is False
        assert log_in("serveradmin:oneadmin:stale") is False
    assert log_in(RIGHT)


def generated(seed):
    return hashlib.sha256(str(seed).encode()).hexdigest()


def give_tokens(database, *tokens, driver="core"):
    user = users.by_name(database, "oneadmin")
    user.driver = driver
    user.tokens = [users.LoginToken(token, users.NEVER, -1) for token in tokens]
    database.apply(Change((user.update(),)))


@pytest.mark.parametrize("dead", [["old"], [generated(0)], [generated(n) for n in range(50)]])
@pytest.mark.parametrize("valid", ["opennebula", "chosen", generated("valid")])
def test_forgotten_jobs_lock_out_no_secret_that_is_new_to_the_server(log_in, database, dead, valid):
    give_tokens(database, "chosen", generated("valid"))
    answers = [log_in(f"oneadmin:{secret}") for secret in dead * 2 * FREE]
    assert answers.count(False) == FREE
    assert log_in(f"oneadmin:{valid}")


@pytest.mark.parametrize("driver", ["core", "oidc", "public", "server_cipher"])
def test_guesses_pause_only_chosen_tokens_that_never_worked_from_there(log_in, database, driver):
    give_tokens(database, "1234", "used", generated("valid"), driver=driver)
    assert log_in("oneadmin:used")
    for number in range(FREE):
        assert log_in(f"oneadmin:{number}") is False
    assert log_in("oneadmin:used")
    assert log_in(f"oneadmin:{generated('valid')}")
    assert log_in("oneadmin:1234") is None


def test_memory_is_bounded(monkeypatch):
    monkeypatch.setattr(guesses, "REMEMBERED_MAX", 3)
    counted = Guesses()
    for number in range(10):
        counted.wrong(bytes([number]), 0.0)
    assert len(counted._wrong) == 3
    for _ in range(5000):
        counted.wrong(b"x", 0.0)
    assert counted.pause(b"x", b"session", 0.0) == PAUSE_MAX_SECONDS
    for number in range(10):
        counted.right(b"x", bytes([number]))
    assert len(counted._proven) == 3


def test_a_clock_that_is_set_back_locks_nobody_out():
    guesses, hour = Guesses(), 3600.0
    for _ in range(FREE + 1):
        guesses.wrong(b"who", 2 * hour)
    assert guesses.pause(b"who", b"session", 2 * hour) > 0
    assert guesses.pause(b"who", b"session", hour) == 0


def test_calls_to_a_server_that_waits_for_a_snapshot_are_no_guesses(log_in, database):
    """Clients that retried meanwhile were locked out, with the right password."""
    database.connection.execute("BEGIN")
    database.connection.execute("DELETE FROM user_pool")
    for _ in range(2 * FREE):
        with pytest.raises(NoUsers):
            log_in(RIGHT)
    database.connection.execute("ROLLBACK")
    assert log_in(RIGHT)
