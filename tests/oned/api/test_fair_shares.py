"""One user cannot fill a queue that others wait in."""

import asyncio
from dataclasses import replace

import pyone
import pytest

from oned.api import forwarding
from oned.api.steps import authenticate
from oned.controller.scheduler import Scheduler
from oned.model.access.callers import SERVER
from oned.model.calls.failures import Failure
from oned.model.tables.entry import Change
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import scheduling
from oned.transactions.throttle import BULK, Throttle


@pytest.fixture
async def users(one, as_user):
    for name in ("alice", "bob"):
        await one("user.allocate", name, "password", "core")
    return as_user("alice:password"), as_user("bob:password")


@pytest.fixture
def one_call_each(monkeypatch):
    monkeypatch.setattr(authenticate, "CALLS_EACH", 1)


@pytest.mark.usefixtures("one_call_each")
async def test_calls_in_progress_are_limited_for_each_user(users, as_user, database):
    alice, bob = users
    proposed, outcome = asyncio.Event(), asyncio.Future()
    database.propose = lambda *_, **__: proposed.set() or outcome
    write = asyncio.create_task(as_user("alice:password")("document.allocate", "A=1", 1))
    await proposed.wait()
    with pytest.raises(pyone.OneInternalException, match="calls in progress"):
        await alice("user.info", -1)
    assert (await bob("user.info", -1)).NAME == "bob"
    outcome.set_result(None)
    await write
    assert (await alice("user.info", -1)).NAME == "alice"


async def test_forwarded_calls_are_limited_for_each_user(virtual_time, monkeypatch):
    monkeypatch.setattr(forwarding, "CONNECTIONS_EACH", 1)
    forwarder = forwarding.Forwarder(timeout_seconds=1)
    for _ in range(2):
        async with forwarder.turn(2), forwarder.turn(3):
            with pytest.raises(Failure, match="wait for the leader"):
                await forwarder.turn(2).__aenter__()


async def test_users_take_turns_with_bulk_writes(virtual_time):
    order = []
    throttle = Throttle(1000, asyncio.get_running_loop().time, order.append)
    throttle.record(SERVER, 1)

    async def write(uid):
        await throttle.admit(replace(SERVER, uid=uid, gid=1, groups=frozenset({1})), BULK + 100)
        order.append(uid)

    await asyncio.gather(*map(write, [2, 2, 2, 2, 2, 3]))
    assert order == [2, 2, 3, 2, 2, 2]


@pytest.mark.parametrize("work", [Scheduler.place_new, Scheduler.retry_waiting])
async def test_pending_vms_of_one_user_do_not_starve_another(users, one, server, database, work):
    alice, bob = users
    host = Host.load(database, await one("host.allocate", "node", "dummy", "dummy", -1))
    host.state = MONITORED
    host.share.update(MAX_CPU=800, MAX_MEM=2**30)
    database.apply(Change((host.update(),)))
    costly = f'SCHED_REQUIREMENTS="NAME=\\"*[{"x" * 2000}]\\""'
    hopeless = [await alice("vm.allocate", f"CPU=1 MEMORY=16 {costly}", False) for _ in range(10)]
    oid = await bob("vm.allocate", "CPU=1 MEMORY=16", False)
    scheduler = Scheduler(server.changes, offers := scheduling.Offers())
    offers.put_host(host.oid, host)
    offers.put_datastore(0, Datastore.load(database, 0))
    for row in scheduling.waiting(database):
        scheduler.follow(*row)
    while work is Scheduler.retry_waiting and scheduler._new:
        scheduler._new.pop()
    scheduler.zone_changed()

    task = asyncio.create_task(work(scheduler))
    while Vm.load(database, oid).record is None:
        await asyncio.sleep(0)
    task.cancel()

    first, *others = (Vm.load(database, each).template.get("SCHED_MESSAGE") for each in hopeless)
    assert first.endswith("No host meets SCHED_REQUIREMENTS")
    assert others == [""] * 9
