"""A slave's write takes effect once and gets its true answer, whichever zone's leader dies."""

import asyncio
from functools import partial

import pytest

from oned.federation import forwarding
from oned.federation.master import WAIT_SECONDS
from oned.model.federation import membership
from oned.model.federation.messages import Forward
from oned.resources.federation import promotion
from tests.oned.federation.scenarios import ALICE, add_user, scenario, store_level
from tests.oned.federation.world import Refused

STEPS = range(4)
"""The call's message, the master's entry, its reply, and the first step after that."""


def fail_over_at(world, step, *zones):
    """Replace the zones' leaders at a step from now on. Return an event that tells of it."""
    failed, first = asyncio.Event(), next(world.steps) + 1

    def at_step(number):
        if number == first + step:
            for zone in zones:
                zone.fail_over()
            failed.set()

    world.at_step = at_step
    return failed


def lose_one_reply(world, meanwhile=lambda: None):
    def loses(request):
        if is_call := isinstance(request, Forward):
            world.loses = lambda _request: False
            meanwhile()
        return is_call

    world.loses = loses


@pytest.mark.parametrize("step", STEPS)
@scenario
async def test_the_masters_leader_dies(world, step):
    master, slave = await world.federate(2)
    failed = fail_over_at(world, step, master)
    uid = await add_user(slave, "alice")
    await world.settle()
    assert failed.is_set()
    assert master.rows("SELECT oid, name FROM user_pool WHERE oid > 1") == [(uid, "alice")]


@pytest.mark.parametrize("step", STEPS)
@pytest.mark.parametrize("with_master", [False, True])
@scenario
async def test_the_slaves_leader_dies(world, step, with_master):
    """Its follower repeats the call at the next leader, with the same key."""
    master, slave = await world.federate(2)
    failed = fail_over_at(world, step, *(slave, master)[: 1 + with_master])
    first = world.spawn(slave("group.allocate", "lab", key="k"))
    await failed.wait()
    first.cancel()
    gid = await slave("group.allocate", "lab", key="k")
    await world.settle()
    assert master.rows("SELECT oid, name FROM group_pool WHERE oid > 1") == [(gid, "lab")]


@scenario
async def test_the_slaves_own_check_does_not_refuse_a_repetition(world):
    _, slave = await world.federate(2)
    host = await slave("host.allocate", "node", "kvm", "kvm", -1)
    alice = f"1{await add_user(slave, 'alice'):08x}"
    await slave("acl.addrule", alice, "2800400000000", "7", "400000000")
    on_hosts = await slave("acl.addrule", alice, "2400000000", "7", "400000000")
    add_host = partial(slave, "vdc.addhost", 0, 100, host, session=ALICE)
    assert await add_host(key="k") == 0
    await slave("acl.delrule", on_hosts)
    assert await add_host(key="k") == 0
    with pytest.raises(Refused, match="ADMIN HOST"):
        await add_host(key="other")


@scenario
async def test_a_call_that_changes_its_own_password_survives_a_lost_reply(world):
    _, slave = await world.federate(2)
    uid = await add_user(slave, "alice")
    lose_one_reply(world)
    assert await slave("user.passwd", uid, "another-secret", session=ALICE) == uid


@scenario
async def test_a_clients_repetition_gets_its_answer_after_it_has_changed_the_password(world):
    _, slave = await world.federate(2)
    uid = await add_user(slave, "alice")
    change = ("user.passwd", uid, "another-secret")
    for _ in range(2):
        assert await slave(*change, session=ALICE, key="k") == uid
    for session, key in (("alice:a-guess", "k"), (ALICE, "other"), ("nobody:x", "k")):
        assert (await slave.answer(*change, session=session, key=key)).kind == "refused"
    world.isolate(slave)
    assert (await slave.answer(*change, session=ALICE, key="k")).kind == "transient"


@scenario
async def test_a_weaker_session_does_not_get_the_token_of_a_repetition(world):
    _, slave = await world.federate(2)
    await add_user(slave, "alice")
    login = partial(slave, "user.login", "alice", "", 600, -1, key="k")
    token = await login(session=ALICE)
    assert await login(session=ALICE) == token
    with pytest.raises(Refused, match="only the login that sent it"):
        await login(session=f"alice:{token}")


async def freeze(master):
    """Make the leader answer nothing any more, and wait until the slave's pull hangs there."""
    master.federation.handle = lambda *_: asyncio.Future()
    await asyncio.sleep(WAIT_SECONDS + 0.1)


@scenario
async def test_a_write_reaches_the_successor_of_the_masters_frozen_leader(world):
    master, slave = await world.federate(2)
    await freeze(master)
    asyncio.get_running_loop().call_later(1, master.fail_over)
    answer = await slave.answer("group.allocate", "lab")
    assert (b"<boolean>1" in answer, slave.names("group_pool")[2:]) == (True, ["lab"])


@scenario
async def test_a_write_ends_in_time_if_the_master_never_answers_it(world):
    master, slave = await world.federate(2)
    handle = master.federation.handle
    master.federation.handle = lambda zone, request: (
        asyncio.Future() if isinstance(request, Forward) else handle(zone, request)
    )
    started = world.sources.now()
    assert (await slave.answer("group.allocate", "lab")).kind == "unknown"
    assert world.sources.now() - started < forwarding.REPEAT_SECONDS + 1


@scenario
async def test_a_user_who_is_disabled_before_the_repetition_is_not_told_of_a_refusal(world):
    master, slave = await world.federate(2)
    uid = await add_user(slave, "alice")
    lose_one_reply(world, lambda: world.spawn(master("user.enable", uid, False)))
    assert (await slave.answer("user.update", uid, "A=1", 1, session=ALICE)).kind == "unknown"


@scenario
async def test_a_call_is_not_repeated_at_another_master(world):
    _, slave = await world.federate(2)
    lose_one_reply(world, lambda: world.spawn(slave.decide(promotion.promote, force=True)))
    assert (await slave.answer("group.allocate", "lab")).kind == "unknown"


@scenario
async def test_a_partition_after_the_commit_ends_the_call_soon(world):
    master, slave = await world.federate(2)
    lose_one_reply(world, lambda: world.isolate(slave))
    started = world.sources.now()
    assert (await slave.answer("group.allocate", "lab")).kind == "unknown"
    assert world.sources.now() - started < forwarding.REPEAT_SECONDS + 1
    assert master.names("group_pool")[2:] == ["lab"]


@scenario
async def test_without_receipts_a_key_is_refused_and_nothing_is_repeated(world, monkeypatch):
    master, slave = await world.federate(2)
    monkeypatch.setattr(membership, "supported", lambda _reader: membership.SAFE_DEFAULTS - 1)
    for zone in (master, slave):
        store_level(zone, membership.SAFE_DEFAULTS - 1)
    await world.settle()
    refusal = await slave.answer("group.allocate", "lab", key="k")
    assert (refusal.kind, refusal.attribute) == ("refused", "Idempotency-Key")
    lose_one_reply(world)
    assert (await slave.answer("group.allocate", "lab")).kind == "unknown"
    assert master.names("group_pool")[2:] == ["lab"]
