"""Guesses of passwords are slow, and slow down nobody else."""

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
    for _ in range(10_000):
        looked_at += log_in("oneadmin:guess") is False
        log_in.clock.now += 0.36
    assert looked_at < FREE + 5 + 3600 / PAUSE_MAX_SECONDS
    assert len(log_in.refused) == 10_000 - looked_at


def test_the_right_password_gets_through(log_in):
    assert log_in(RIGHT, "office")
    for address in ("attacker", "office"):
        while log_in("oneadmin:guess", address) is False:
            pass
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
