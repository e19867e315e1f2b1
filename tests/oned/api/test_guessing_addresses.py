"""An address that tries many users is slowed down and reported, and its neighbours still log in."""

import asyncio
import base64
from types import SimpleNamespace

import aiohttp
import pyone
import pytest
from structlog.testing import capture_logs

from oned.api.logins import addresses, throttle
from oned.api.logins.addresses import NAMES_FREE, WAIT_MAX_SECONDS, WAIT_SECONDS, Suspects
from oned.api.logins.authenticator import Authenticator, TooManyGuesses
from oned.api.logins.cipher_tokens import seal_cipher_token
from oned.clock_and_rng import Sources
from oned.model.accounts import users
from oned.model.tables.entry import Change

RIGHT = "oneadmin:opennebula"
NAT = "192.0.2.1"


@pytest.fixture
def log_in(database, virtual_time, monkeypatch):
    """Returns whether the login worked (None: it was not checked), and how long it took."""
    monkeypatch.setattr("tests.oned.conftest.JUMP_SECONDS", 60)
    refused, now = [], lambda: asyncio.get_running_loop().time()
    sources = Sources(wall=lambda: 1_700_000_000 + now())
    authenticator = Authenticator(
        default_umask=0o177, expiration=900, sources=sources, refused=refused.append, seats=16
    )

    async def attempt(session, address=NAT):
        started = now()
        try:
            await authenticator.slow_down(session, database, address)
            caller = authenticator.caller(session, reader=database, version=0, address=address)
            works = caller is not None
        except TooManyGuesses:
            works = None
        return works, round(now() - started, 1)

    attempt.refused = refused
    return attempt


async def spray(log_in, address=NAT):
    for number in range(NAMES_FREE):
        assert await log_in(f"user{number}:guess", address.format(number)) == (False, 0)


async def test_one_guess_for_each_of_many_users_is_slowed_logged_and_counted(log_in):
    with capture_logs() as logs:
        waits = [(await log_in(f"user{number}:Winter1"))[1] for number in range(360)]
    assert waits == [0] * NAMES_FREE + [WAIT_SECONDS] * (360 - NAMES_FREE)
    assert log_in.refused == ["wrong_passwords"] * (360 - NAMES_FREE + 1)
    assert [each["count"] - NAMES_FREE + 1 for each in logs] == [2**n for n in range(9)]
    assert {(each["user"], each["address"]) for each in logs} == {("(many)", NAT)}
    await asyncio.sleep(throttle.MEMORY_SECONDS)
    assert await log_in("user0:typo") == (False, 0)


async def test_a_right_password_waits_once_like_a_wrong_one(log_in):
    assert await log_in(RIGHT, "192.0.2.2") == (True, 0)  # It is cached now.
    await spray(log_in)
    assert [await log_in(RIGHT), await log_in(RIGHT)] == [(True, WAIT_SECONDS), (True, 0)]
    assert await log_in("user0:guess") == (False, WAIT_SECONDS)
    assert await log_in("user0:guess", "192.0.2.2") == (False, 0)


async def test_known_passwords_tokens_and_services_do_not_wait(log_in, database):
    user = users.by_name(database, "oneadmin")
    user.add_token(users.LoginToken("token", users.NEVER, -1), 0)
    database.apply(Change((user.update(),)))
    key = users.by_name(database, "serveradmin").password
    service = "serveradmin:oneadmin:" + seal_cipher_token(key, "serveradmin:oneadmin", 2**40)
    assert await log_in(RIGHT) == (True, 0)
    await spray(log_in)
    for session in (RIGHT, "oneadmin:token", service):
        assert await log_in(session) == (True, 0)


async def test_a_program_with_an_old_password_slows_down_nobody_else(log_in):
    for _ in range(5 * NAMES_FREE):
        assert await log_in("cron:old") == (False, 0)
        await asyncio.sleep(throttle.PAUSE_MAX_SECONDS + 1)
    assert await log_in(RIGHT) == (True, 0)


async def test_an_ipv6_network_is_one_address(log_in):
    await spray(log_in, "2001:db8::{}")
    assert await log_in("other:guess", "2001:db8::ffff:1") == (False, WAIT_SECONDS)
    assert await log_in("other:guess", "2001:db8:0:1::1") == (False, 0)
    found = [await log_in("oneadmin:x", f"2001:db8:1::{n}") for n in range(throttle.FREE + 1)]
    assert found[-2:] == [(False, 0), (None, 0)]


async def test_parallel_guesses_wait_longer_and_cannot_take_a_users_first_attempt(log_in):
    await spray(log_in)
    guesses = asyncio.gather(*(log_in(f"user{number}:again") for number in range(NAMES_FREE)))
    await asyncio.sleep(0.1)
    assert await log_in(RIGHT) == (True, 0)
    seated = [(False, min(n * WAIT_SECONDS, WAIT_MAX_SECONDS)) for n in range(1, 9)]
    assert await guesses == seated + [(None, 0)] * (NAMES_FREE - 8)


async def test_invented_names_do_not_erase_the_failures_of_a_user(log_in, monkeypatch):
    monkeypatch.setattr(throttle, "REMEMBERED_MAX", 3)
    for number, name in enumerate(["oneadmin"] * throttle.FREE + list("abcde")):
        assert await log_in(f"{name}:guess{number}") == (False, 0)
    assert await log_in("oneadmin:guess") == (None, 0)


def test_memory_is_bounded(monkeypatch):
    monkeypatch.setattr(addresses, "ADDRESSES_MAX", 3)
    suspects = Suspects()
    for number in range(1000):
        suspects.wrong(str(number // 100), number.to_bytes(2), 0.0)
    assert [len(each.names) for each in suspects._addresses.values()] == [NAMES_FREE] * 3


async def test_calls_long_calls_and_other_paths_all_wait(server, as_user, monkeypatch):
    waits = []

    async def sleep(seconds):
        waits.append(seconds)

    monkeypatch.setattr(addresses, "asyncio", SimpleNamespace(sleep=sleep))
    for number in range(NAMES_FREE + 1):
        with pytest.raises(pyone.OneAuthenticationException):
            await as_user(f"user{number}:guess")("system.version")
    assert len(waits) == 1
    async with aiohttp.ClientSession(f"http://127.0.0.1:{server.port}") as http:
        for path in ("/upload", "/backup"):
            headers = {"Authorization": f"Basic {base64.b64encode(b'a:b').decode()}"}
            async with http.get(path, headers=headers) as response:
                assert response.status == 401
    assert len(waits) == 3
    assert await as_user(RIGHT)("user.update", 0, f'A="{"a" * 100_000}"', 1) == 0
    assert len(waits) == 4
