"""A protected zone stores slow hashes, and each server computes as few of them as it can."""

import asyncio
import hashlib
from dataclasses import replace

import pytest

from oned.api.logins import password_checks
from oned.api.logins.cipher_tokens import seal_cipher_token
from oned.api.logins.guesses import FREE
from oned.api.logins.login_queue import TooManyGuesses
from oned.model.accounts import passwords, protection, users
from oned.model.calls.draft import Draft
from oned.model.tables import at_rest, attributes
from oned.model.tables.entry import Change
from oned.resources.accounts import password_hashes
from oned.transactions import hashing
from tests.oned.federation.scenarios import ALICE, add_token, add_user, log_in, scenario, works
from tests.oned.federation.world import Refused

DIGEST = hashlib.sha256(b"a-secret").hexdigest()


@pytest.fixture(autouse=True)
def _little_memory(monkeypatch):
    monkeypatch.setattr(passwords, "_MEMORY_KIB", 8)


def protect(zone):
    zone.database.apply(Change((attributes.write(*protection.ON, exists=False),)))


async def zone_with_alice(world, *, is_protected=True):
    zone = world.add()
    if is_protected:
        protect(zone)
    await add_user(zone, "alice")
    zone.fail_over()
    return zone


def alice(zone):
    return users.by_name(zone.database, "alice")


def overwrite(zone, **fields):
    zone.database.apply(Change((replace(alice(zone), **fields).update(),)))


def convert(call):
    with Draft(call) as draft:
        password_hashes.convert(draft, [users.by_name(call.reader, "alice")])


async def attempt(zone, session, address="client"):
    """Return whether the login works, or None if it is throttled."""
    try:
        return await zone.services.authenticate(session, address) is not None
    except TooManyGuesses:
        return None


@scenario
async def test_every_way_to_set_a_password_stores_a_new_slow_hash(world):
    master, slave = await world.federate(2)
    protect(master)
    entries = []
    world.applied = lambda _zone, change: entries.append(repr(change))
    uid = await add_user(slave, "alice")
    stored = [alice(slave).password]
    for calls in (
        [("passwd", "other-word"), ("passwd", "a-secret")],
        [("chauth", "ssh", "key"), ("chauth", "Core", "a-secret")],
        [("chauth", "server_cipher", DIGEST), ("chauth", "core", "")],
    ):
        assert entries
        assert DIGEST not in "".join(entries)
        for method, *arguments in calls:
            await slave(f"user.{method}", uid, *arguments)
        stored.append(alice(slave).password)
        assert await works(slave, ALICE)
    assert len(set(filter(passwords.is_slow_hash, stored))) == 4


@scenario
async def test_only_another_password_ends_logins(world):
    zone = await zone_with_alice(world)
    sessions = [ALICE, log_in(zone)]
    for password, is_same in (("a-secret", True), ("other-word", False)):
        await zone("user.passwd", 2, password, session=ALICE)
        assert [await works(zone, session) for session in sessions] == [is_same] * 2
    assert await works(zone, "alice:other-word")


@pytest.mark.parametrize("algorithm", ["sha256", "sha1"])
@scenario
async def test_conversion_revokes_nothing(world, algorithm):
    zone = await zone_with_alice(world, is_protected=False)
    overwrite(zone, password=hashlib.new(algorithm, b"a-secret").hexdigest())
    sessions = [ALICE, token := await add_token(zone), log_in(zone), log_in(zone, token)]
    protect(zone)
    await zone.decide(convert)
    assert passwords.is_slow_hash(alice(zone).password)
    assert zone.services.caller(ALICE, ""), "a call in progress must be able to finish"
    assert not zone.services.caller("alice:wrong", "")
    zone.fail_over()
    assert all([await works(zone, session) for session in sessions])
    await zone("user.passwd", 2, "other-word")
    assert not any([await works(zone, session) for session in sessions])


@scenario
async def test_a_replaced_row_is_not_taken_for_a_conversion(world):
    zone = await zone_with_alice(world, is_protected=False)
    assert await works(zone, ALICE)
    overwrite(zone, password=passwords.HashInput.seeded("0" * 64, "seed").compute())
    zone.services.caller(ALICE, "")
    assert not await works(zone, ALICE)


@scenario
async def test_stored_text_is_no_password_token_or_key(world):
    zone = await zone_with_alice(world)
    slow_hash = alice(zone).password
    sealed = at_rest.PREFIX + "A" * 64 + "."
    assert at_rest.is_sealed(sealed)
    overwrite(zone, groups={0, 1}, tokens=[users.LoginToken(sealed, users.NEVER, -1)])
    for secret in (slow_hash, DIGEST, sealed):
        assert not await works(zone, f"alice:{secret}")
    for key in (slow_hash, sealed, DIGEST):
        overwrite(zone, driver="server_cipher", password=key)
        token = seal_cipher_token(key, "alice:oneadmin", 2**40)
        assert await works(zone, f"alice:oneadmin:{token}") == (key == DIGEST)


@scenario
async def test_a_new_service_without_a_key_gets_a_warning(world):
    zone = await zone_with_alice(world)
    answer = await zone.answer("user.chauth", 2, "server_cipher", "")
    assert "oneuser passwd 2 --sha256" in answer.warnings[0]


@scenario
async def test_an_unusable_password_stays_unusable(world):
    zone = await zone_with_alice(world)
    await zone("user.chauth", 2, "ldap", "-")
    await zone("user.chauth", 2, "core", "")
    await zone.decide(convert)
    assert not await works(zone, "alice:-")
    assert (alice(zone).password, zone.services.hasher.computed) == ("-", 0)


@scenario
async def test_each_secret_costs_a_server_at_most_one_hash(world):
    zone = await zone_with_alice(world)
    tokens = [await add_token(zone), await add_token(zone, "chosen-word")]
    zone.config = replace(zone.config, session_expiration_time_seconds=0)
    zone.fail_over()
    hasher = zone.services.hasher
    assert all([await works(zone, token) for token in tokens])
    assert hasher.computed == 0
    assert not any([await works(zone, "alice:old") for _ in range(3)])
    assert hasher.computed == 1
    assert all(await asyncio.gather(*(attempt(zone, ALICE, f"host{n}") for n in range(20))))
    await zone("user.update", 2, "A=1", 1, session=ALICE)
    assert [await works(zone, ALICE), await works(zone, "alice:typo")] == [True, False]
    assert hasher.computed == 2


@scenario
async def test_concurrent_guesses_do_not_outrun_the_throttle(world):
    zone = await zone_with_alice(world)
    guesses = [f"alice:{number}" for number in range(100)]
    answers = await asyncio.gather(*(attempt(zone, session) for session in [*guesses, ALICE]))
    assert True not in answers
    assert zone.services.hasher.computed == FREE + 5  # The first five pauses take 15.5 s.
    assert await attempt(zone, ALICE, "home")


@scenario
async def test_an_unknown_name_is_refused_no_faster_than_a_hash(world):
    zone = await zone_with_alice(world)
    started = world.sources.now()
    assert await attempt(zone, "nobody:a-secret") is False
    assert world.sources.now() - started == pytest.approx(zone.services.hasher.last_seconds, 0.01)


@scenario
async def test_a_full_queue_asks_for_a_retry_and_counts_no_guess(world, monkeypatch):
    zone = await zone_with_alice(world)
    monkeypatch.setattr(hashing, "QUEUED_MAX", 0)
    for session in (ALICE, zone.session):
        with pytest.raises(Refused, match="waiting to be hashed, try again"):
            await zone("user.passwd", 2, "other-word", session=session)
    assert not any(it.number for it in zone.services.login_queue._users._wrong.values())


@scenario
async def test_a_crowd_that_shares_a_stuck_hash_is_sent_away(world, monkeypatch):
    zone = await zone_with_alice(world)
    monkeypatch.setattr(hashing, "THREADS", 0)
    monkeypatch.setattr(password_checks, "QUEUED_MAX", 2)
    logins = [world.spawn(attempt(zone, ALICE)) for _ in range(5)]
    refused, _ = await asyncio.wait(logins, timeout=5)
    assert [str(task.exception()) for task in refused] == [hashing.BUSY] * 3
