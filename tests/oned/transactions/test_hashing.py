"""The queue of slow hashes is fair and bounded. Each hash takes 0.1 s of virtual time here."""

import asyncio
from types import SimpleNamespace

import pytest

from oned.transactions import hashing
from oned.transactions.hashing import THREADS, WRONG_SHARE, Hasher, Job

SECONDS = 0.1


@pytest.fixture
async def hasher(virtual_time, monkeypatch):
    loop = asyncio.get_running_loop()

    def run_in_executor(_threads, work):
        loop.call_later(SECONDS, (done := loop.create_future()).set_result, work())
        return done

    monkeypatch.setattr(loop, "run_in_executor", run_in_executor)
    return Hasher()


def check(hasher, source, password="right", **options):
    return hasher.submit(Job(source, SimpleNamespace(compute=lambda: password), "right", **options))


async def seconds_for(results):
    now = asyncio.get_running_loop().time
    started = now()
    assert None not in await asyncio.gather(*results)
    return now() - started


async def test_doubtful_passwords_get_their_share_if_wrong_and_one_thread_if_right(hasher):
    for password, share in (("right", 1), ("wrong", WRONG_SHARE)):
        jobs = [check(hasher, f"host{n}", password, is_doubtful=lambda: True) for n in range(20)]
        assert 20 * SECONDS / await seconds_for(jobs) == pytest.approx(share, rel=0.05)


@pytest.mark.parametrize("source", ["client", "flood"])
async def test_a_flood_hardly_delays_200_right_passwords(hasher, source):
    for _ in range(500):
        check(hasher, "flood", "wrong", is_doubtful=lambda: True)
    await asyncio.sleep(2)
    assert await seconds_for(check(hasher, source) for _ in range(200)) < 240 * SECONDS / THREADS


async def test_sources_take_turns_and_the_longest_queue_gives_way(hasher, monkeypatch):
    monkeypatch.setattr(hashing, "QUEUED_MAX", 10)
    crowd = [check(hasher, "crowd") for _ in range(20)]
    assert await seconds_for([check(hasher, "home")]) < 3 * SECONDS
    assert await asyncio.gather(*crowd) == ["right"] * 11 + [None] * 9


async def test_a_failed_or_cancelled_hash_frees_its_thread():
    def fail():
        raise MemoryError

    hasher = Hasher()
    for _ in range(THREADS + 1):
        check(hasher, "home").cancel()
        with pytest.raises(MemoryError):
            await hasher.submit(Job("home", SimpleNamespace(compute=fail)))
    assert await check(hasher, "home") == "right"
