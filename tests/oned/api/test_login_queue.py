"""Guesses of passwords are slow, and lock nobody out, even behind the guesser's address."""

import asyncio
import base64
import hashlib
import itertools
from dataclasses import replace

import aiohttp
import pyone
import pytest
from structlog.testing import capture_logs

from oned.api.logins import guesses, login_queue
from oned.api.logins.authenticator import NoUsers
from oned.api.logins.cipher_tokens import seal_cipher_token
from oned.api.logins.guesses import FREE, MEMORY_SECONDS, PAUSE_MAX_SECONDS, Guesses
from oned.api.logins.login_queue import (
    MAX_WAIT_SECONDS,
    NAMES_FREE,
    WAIT_MAX_SECONDS,
    WAIT_SECONDS,
    TooManyGuesses,
)
from oned.api.metrics import Metrics
from oned.api.services import Services
from oned.model.accounts import users
from oned.model.tables.entry import Change

RIGHT = "oneadmin:opennebula"
NAT = "192.0.2.1"
SEATS = 16


def now():
    return asyncio.get_running_loop().time()


class Door:
    """A server's logins, on virtual time."""

    def __init__(self, database, config):
        self.refused = []
        self.checked = 0
        metrics = Metrics()
        metrics.reject = self.refused.append
        config = replace(config, xmlrpc=replace(config.xmlrpc, max_conn=4 * SEATS))
        self.services = Services(database, config, metrics=metrics)
        self._numbers = itertools.count()
        self._tasks = []

    async def __call__(self, session, address=NAT, **options):
        """Return whether the login worked (None: it was not checked), and how long it took."""
        started = now()
        try:
            works = await self.services.authenticate(session, address, **options) is not None
            self.checked += 1
        except TooManyGuesses:
            works = None
        return works, round(now() - started, 1)

    def guess(self, address=NAT):
        return self(f"oneadmin:guess{next(self._numbers)}", address)

    async def exhaust(self):
        """Guess until the pause has its full length."""
        while (await self.guess())[1] < PAUSE_MAX_SECONDS:
            pass

    async def spray(self, address=NAT):
        for number in range(NAMES_FREE):
            assert await self(f"user{number}:guess", address.format(number)) == (False, 0)

    def start_guessers(self, count):
        """Start clients that each send the next guess when they have an answer."""

        async def run():
            while True:
                await self.guess()
                await asyncio.sleep(0.2)

        self._tasks += [asyncio.create_task(run()) for _ in range(count)]

    def start_flood(self):
        """Send five guesses a second, without waiting for answers."""

        async def run():
            while True:
                self._tasks.append(asyncio.create_task(self.guess()))
                await asyncio.sleep(0.2)

        self._tasks.append(asyncio.create_task(run()))

    async def stop(self):
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)


@pytest.fixture
async def door(database, config, virtual_time, monkeypatch):
    monkeypatch.setattr("tests.oned.conftest.JUMP_SECONDS", 60)
    yield (door := Door(database, config))
    await door.stop()


def generated(seed):
    return hashlib.sha256(str(seed).encode()).hexdigest()


def give_tokens(database, *tokens, driver="core", expires=users.NEVER):
    user = users.by_name(database, "oneadmin")
    user.driver = driver
    user.tokens = [users.LoginToken(token, expires, -1) for token in tokens]
    database.apply(Change((user.update(),)))


async def test_guesses_wait_ever_longer_and_are_logged_and_counted(door):
    with capture_logs() as logs:
        answers = [await door.guess() for _ in range(FREE + 7)]
    assert answers == [(False, seconds) for seconds in [0] * FREE + [0.5, 1, 2, 4, 8, 10, 10]]
    assert door.refused == ["wrong_passwords"] * 7
    assert [(each["user"], each["count"]) for each in logs] == [("oneadmin", 10), ("oneadmin", 16)]
    await asyncio.sleep(MEMORY_SECONDS)
    assert [await door.guess() for _ in range(FREE)] == [(False, 0)] * FREE


async def test_concurrent_guesses_are_no_faster(door):
    door.start_guessers(5)
    await asyncio.sleep(200)
    assert door.checked == FREE + 5 + 18  # The first five pauses take 15.5 s.


async def test_a_password_that_is_new_to_the_server_waits_its_turn_once(door):
    door.start_guessers(1)
    await asyncio.sleep(60)
    calls = await asyncio.gather(*(door(RIGHT) for _ in range(5)))
    ((works, seconds),) = set(calls)
    assert works
    assert PAUSE_MAX_SECONDS < seconds <= 2 * PAUSE_MAX_SECONDS
    assert await door(RIGHT) == (True, 0)


@pytest.mark.parametrize("guessers", [4, 2 * SEATS, "flood"])
async def test_a_client_that_was_sent_away_goes_before_new_guesses(door, guessers):
    await door.exhaust()
    door.start_flood() if guessers == "flood" else door.start_guessers(guessers)
    await asyncio.sleep(3)
    started = now()
    assert (await door(RIGHT))[0] is None
    while not (await door(RIGHT))[0]:
        await asyncio.sleep(1)
        assert now() - started < 2 * MAX_WAIT_SECONDS
    assert await door("user1:typo") == (False, 0)


async def test_a_cached_password_is_no_faster_from_the_guessers_address(door):
    await door.exhaust()
    assert await door(RIGHT, "home") == (True, 0)
    assert await door(RIGHT) == (True, PAUSE_MAX_SECONDS)
    assert await door.guess() == (False, 0)  # The right one has given its turn back,
    assert await door.guess() == (False, PAUSE_MAX_SECONDS)  # but no more than that.


async def test_a_forwarded_call_does_not_outwait_its_follower(door):
    await door.exhaust()
    assert await door(RIGHT, max_wait=7) == (None, 7)
    assert await door(RIGHT, is_vouched=True) == (True, 0)


async def test_a_cancelled_attempt_frees_its_place(door):
    await door.exhaust()
    abandoned = asyncio.create_task(door.guess())
    await asyncio.sleep(1)
    abandoned.cancel()
    assert await door(RIGHT) == (True, PAUSE_MAX_SECONDS - 1)


async def test_unknown_names_are_slowed_down_alike(door):
    answers = [
        [await door(f"{name}:{number}") for number in range(2 * FREE)]
        for name in ("oneadmin", "no-one")
    ]
    assert answers[0] == answers[1]


async def test_expired_tokens_and_stale_sessions_of_services_are_no_guesses(door, database):
    give_tokens(database, "old", expires=1)
    for _ in range(3 * FREE):
        assert await door("oneadmin:old") == (False, 0)
        assert await door("serveradmin:oneadmin:stale") == (False, 0)
    assert await door(RIGHT) == (True, 0)


@pytest.mark.parametrize("dead", [["old"], [generated(0)], [generated(n) for n in range(12)]])
async def test_forgotten_jobs_delay_no_other_secret(door, database, dead):
    give_tokens(database, "chosen", generated("valid"))
    answers = [(await door(f"oneadmin:{secret}"))[0] for secret in dead * 2 * FREE]
    assert answers.count(False) == FREE * len(dead)
    for valid in ("opennebula", "chosen", generated("valid")):
        assert await door(f"oneadmin:{valid}") == (True, 0)


async def test_a_former_password_is_paused_although_it_has_worked(door, database):
    assert await door(RIGHT) == (True, 0)
    give_tokens(database, driver="public")
    assert [(await door(RIGHT))[0] for _ in range(FREE + 1)] == [False] * FREE + [None]


@pytest.mark.parametrize("driver", ["core", "oidc", "public", "server_cipher"])
async def test_guesses_delay_only_chosen_tokens_that_never_worked_there(door, database, driver):
    give_tokens(database, "1234", "used", generated("valid"), driver=driver)
    assert await door("oneadmin:used") == (True, 0)
    await door.exhaust()
    assert await door("oneadmin:used") == await door(f"oneadmin:{generated('valid')}") == (True, 0)
    assert await door("oneadmin:1234") == (True, PAUSE_MAX_SECONDS)


async def test_one_guess_for_each_of_many_users_is_slowed_logged_and_counted(door):
    with capture_logs() as logs:
        waits = [(await door(f"user{number}:Winter1"))[1] for number in range(90)]
    assert waits == [0] * NAMES_FREE + [WAIT_SECONDS] * (90 - NAMES_FREE)
    assert door.refused == ["wrong_passwords"] * (90 - NAMES_FREE + 1)
    assert [each["count"] - NAMES_FREE + 1 for each in logs] == [2**n for n in range(7)]
    assert {(each["user"], each["address"]) for each in logs} == {("(many)", NAT)}
    await asyncio.sleep(MEMORY_SECONDS)
    assert await door("user0:typo") == await door("user1:typo") == (False, 0)


async def test_neighbours_of_many_forgotten_jobs_wait_one_turn_together(door, database):
    chosen = [f"chosen{number}" for number in range(SEATS // 2)]
    give_tokens(database, *chosen)
    await door.spray()
    neighbours = asyncio.gather(*(door(f"oneadmin:{token}") for token in chosen))
    await door.spray()
    assert set(await neighbours) == {(True, WAIT_SECONDS)}


async def test_a_hash_is_doubtful_only_once_many_names_have_failed_from_its_address(door):
    queue = door.services.login_queue
    waiting, elsewhere = (login_queue.Attempt(b"a", b"a", address) for address in (NAT, "home"))
    await door("cron:old")
    assert not queue.is_doubtful(waiting)
    for number in range(NAMES_FREE):
        await door(f"user{number}:guess")
    assert (queue.is_doubtful(waiting), queue.is_doubtful(elsewhere)) == (True, False)


async def test_known_passwords_tokens_and_services_do_not_wait(door, database):
    give_tokens(database, generated(1))
    key = users.by_name(database, "serveradmin").password
    service = "serveradmin:oneadmin:" + seal_cipher_token(key, "serveradmin:oneadmin", 2**40)
    assert await door(RIGHT) == (True, 0)
    await door.spray()
    for session in (RIGHT, f"oneadmin:{generated(1)}", service):
        assert await door(session) == (True, 0)


async def test_an_ipv6_network_is_one_address(door):
    await door.spray("2001:db8::{}")
    assert await door("other:guess", "2001:db8::ffff:1") == (False, WAIT_SECONDS)
    assert await door("other:guess", "2001:db8:0:1::1") == (False, 0)
    answers = [await door.guess(f"2001:db8:1::{n}") for n in range(FREE + 1)]
    assert answers[-2:] == [(False, 0), (False, 0.5)]


async def test_a_full_queue_cannot_take_a_users_first_attempt(door):
    await door.spray()
    again = asyncio.gather(*(door(f"user{number}:again") for number in range(NAMES_FREE)))
    await asyncio.sleep(0.1)
    assert await door(RIGHT) == (True, 0)
    seated = [(False, min(n * WAIT_SECONDS, WAIT_MAX_SECONDS)) for n in range(1, SEATS // 2 + 1)]
    rounded = [(works, round(seconds)) for works, seconds in await again]
    assert rounded == seated + [(None, 0)] * (NAMES_FREE - SEATS // 2)


@pytest.fixture
def small_tables(monkeypatch):
    """Lower the limits. It must precede ``door``."""
    for module in (guesses, login_queue):
        monkeypatch.setattr(module, "REMEMBERED_MAX", 8)
    monkeypatch.setattr(login_queue, "ADDRESSES_MAX", 3)
    monkeypatch.setattr(login_queue, "PLACES_MAX", 8)


@pytest.mark.usefixtures("small_tables")
async def test_invented_names_do_not_erase_the_failures_of_a_user(door):
    for number, name in enumerate(["oneadmin"] * FREE + list("abcdefghij")):
        assert await door(f"{name}:old{number}") == (False, 0)
    assert await door.guess() == (False, 0.5)


@pytest.mark.usefixtures("small_tables")
async def test_memory_and_waiting_calls_are_bounded(door):
    flood = asyncio.gather(*(door.guess(str(number % 5)) for number in range(200)))
    await asyncio.sleep(0.1)
    queue = door.services.login_queue
    assert len(queue._waiters) == SEATS
    assert (len(queue._addresses), len(queue._places), len(queue._repeats._wrong)) == (3, 8, 8)
    await flood
    for number in range(20):
        await door(RIGHT, f"home{number}")
    assert (queue._waiters, queue._checking, len(queue._exempt)) == ([], {}, 8)


def test_a_clock_that_is_set_back_locks_nobody_out():
    counted, hour = Guesses(), 3600.0
    for _ in range(5000):
        counted.wrong(b"who", 2 * hour)
    assert counted.pause(b"who", 2 * hour) == PAUSE_MAX_SECONDS
    assert counted.pause(b"who", hour) == 0


async def test_calls_to_a_server_that_waits_for_a_snapshot_are_no_guesses(door, database):
    database.connection.execute("BEGIN")
    database.connection.execute("DELETE FROM user_pool")
    started = now()
    for _ in range(2 * FREE):
        with pytest.raises(NoUsers):
            await door(RIGHT)
    database.connection.execute("ROLLBACK")
    assert (await door(RIGHT))[0]
    assert now() - started < 0.1


async def test_calls_long_calls_and_other_paths_all_take_turns(server, as_user, monkeypatch):
    turns = []
    start = login_queue.LoginQueue._start
    monkeypatch.setattr(
        login_queue.LoginQueue, "_start", lambda *given: turns.append(start(*given))
    )
    with pytest.raises(pyone.OneAuthenticationException):
        await as_user("user:guess")("system.version")
    async with aiohttp.ClientSession(f"http://127.0.0.1:{server.port}") as http:
        for path in ("/upload", "/backup"):
            headers = {"Authorization": f"Basic {base64.b64encode(f'a:{path}'.encode()).decode()}"}
            async with http.get(path, headers=headers) as response:
                assert response.status == 401
    assert await as_user(RIGHT)("user.update", 0, f'A="{"a" * 100_000}"', 1) == 0
    assert len(turns) == 4
