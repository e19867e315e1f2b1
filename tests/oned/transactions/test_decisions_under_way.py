"""No decision rests on what is about to change, whatever is in flight beside it."""

import asyncio

import pyone
import pytest

from oned.base.errors import Busy
from oned.model.tables.rows import Key
from oned.transactions import changes, reservations
from oned.transactions.row_locks import NO_TICKET, Pending
from tests.oned.api.conftest import as_user, config, database, one, server, sources

__all__ = ["as_user", "config", "database", "one", "server", "sources"]  # fixtures

ROW, OTHER = Key("t", "oid", 1), Key("t", "oid", 2)


class Disk:
    """Changes reach the tables only when ``works`` is set."""

    def __init__(self, database, monkeypatch) -> None:
        self.works = asyncio.Event()
        self._propose = database.propose
        self._changes, self._waiting = asyncio.Semaphore(0), asyncio.Semaphore(0)
        database.propose = self
        monkeypatch.setattr(Pending, "turn", self._counted(Pending.turn))
        monkeypatch.setattr(
            reservations.WriteBudget, "take", self._counted(reservations.WriteBudget.take)
        )

    def __call__(self, change, *, term, configuration=None):
        self._changes.release()
        return asyncio.ensure_future(self._write(change, term, configuration))

    async def _write(self, change, term, configuration) -> None:
        await self.works.wait()
        await self._propose(change, term=term, configuration=configuration)

    def _counted(self, wait):
        def counted(*arguments):
            self._waiting.release()
            return wait(*arguments)

        return counted

    async def one_after_the_other(self, first, second) -> list:
        """What becomes of two calls, the second of which waits for the change of the first."""
        calls = [asyncio.create_task(first)]
        await self._changes.acquire()
        calls.append(asyncio.create_task(second))
        await self._waiting.acquire()
        assert self._changes.locked(), "both are in flight"
        self.works.set()
        return await asyncio.gather(*calls, return_exceptions=True)

    async def beside_each_other(self, *calls) -> list:
        """What becomes of calls that do not wait for each other."""
        tasks = [asyncio.create_task(call) for call in calls]
        for _ in calls:
            await self._changes.acquire()
        self.works.set()
        return await asyncio.gather(*tasks)


@pytest.fixture
def disk(database, monkeypatch):
    """A disk that writes nothing until it is told so; what comes before has to be written."""
    return lambda: Disk(database, monkeypatch)


async def test_a_quota_does_not_outlive_its_user(one, database, disk):
    alice = await one("user.allocate", "alice", "password", "core")
    gone, refused = await disk().one_after_the_other(
        one("user.delete", alice), one("user.quota", alice, 'VM=[VMS="1"]')
    )
    assert gone == alice
    assert isinstance(refused, pyone.OneNoExistsException)
    assert database.rows("SELECT * FROM user_quotas") == []


async def test_nothing_is_given_to_a_user_who_goes(one, disk):
    alice = await one("user.allocate", "alice", "password", "core")
    document = await one("document.allocate", "NAME=a", 7)
    _, refused = await disk().one_after_the_other(
        one("user.delete", alice), one("document.chown", document, alice, -1)
    )
    assert isinstance(refused, pyone.OneNoExistsException)
    assert (await one("document.info", document)).UID == 0


async def test_a_user_who_goes_creates_nothing(one, as_user, disk):
    alice = await one("user.allocate", "alice", "password", "core")
    _, refused = await disk().one_after_the_other(
        one("user.delete", alice), as_user("alice:password")("document.allocate", "NAME=a", 7)
    )
    assert isinstance(refused, pyone.OneAuthenticationException)


async def test_a_name_is_taken_once(one, database, disk):
    made, refused = await disk().one_after_the_other(
        one("group.allocate", "lab"), one("group.allocate", "lab")
    )
    assert made == 100
    assert "NAME is already taken by GROUP 100" in str(refused)
    assert await one("group.allocate", "other") == 101


async def test_a_rename_waits_for_a_name_that_it_did_not_find(one, disk):
    other = await one("cluster.allocate", "other")
    made, refused = await disk().one_after_the_other(
        one("cluster.allocate", "lab"), one("cluster.rename", other, "lab")
    )
    assert str(made) in str(refused)
    assert (await one("cluster.info", other)).NAME == "other"


async def test_a_name_is_free_once_its_owner_is_gone(one, disk):
    lab = await one("group.allocate", "lab")
    _, made = await disk().one_after_the_other(
        one("group.delete", lab), one("group.allocate", "lab")
    )
    assert made == lab + 1


async def test_changes_of_different_rows_do_not_wait_for_each_other(one, disk):
    both = [await one("document.allocate", "NAME=a", 7) for _ in range(2)]
    calls = [one("document.rename", number, "b") for number in both]
    assert await disk().beside_each_other(*calls) == both


async def test_every_change_of_one_row_is_kept(one, database):
    number = await one("document.allocate", "NAME=a", 7)
    calls = [one("document.update", number, f'A{n}="{n}"', 1) for n in range(20)]
    await asyncio.gather(*calls)
    assert len((await one("document.info", number)).TEMPLATE) == 20


async def test_a_call_is_not_decided_for_ever(one, disk, monkeypatch):
    number = await one("document.allocate", "NAME=a", 7)
    monkeypatch.setattr(changes, "ROUNDS_MAX", 1)
    _, refused = await disk().one_after_the_other(
        one("document.rename", number, "b"), one("document.rename", number, "c")
    )
    assert "too many changes are in flight" in str(refused)


async def test_a_large_change_is_decided_once_if_there_is_room(one, monkeypatch):
    monkeypatch.setattr(changes, "ROUNDS_MAX", 1)
    for number in range(4):  # more than may be in flight: each has given its room back
        assert (
            await one("document.allocate", f'A="{"x" * (reservations.IN_FLIGHT // 3)}"', 7)
            == number
        )


async def test_bytes_in_flight_are_bounded(one, disk):
    large = f'A="{"x" * (reservations.IN_FLIGHT * 2 // 3)}"'
    calls = [one("document.allocate", large, 7) for _ in range(2)]
    assert await disk().one_after_the_other(*calls) == [0, 1]


def change() -> asyncio.Future:
    return asyncio.get_running_loop().create_future()


async def test_those_who_wait_for_a_row_take_turns():
    pending, order, made = Pending(), [], change()
    pending.touch({ROW}, made)

    async def decide(name: str) -> None:
        await pending.turn(ROW)
        assert pending.first([ROW], ticket=0) is None
        assert pending.first([ROW], ticket=NO_TICKET) == ROW
        order.append(name)
        pending.leave(ROW)

    calls = [asyncio.create_task(decide(name)) for name in "abc"]
    await asyncio.sleep(0)
    assert order == []
    made.set_result(None)
    await asyncio.wait_for(asyncio.gather(*calls), 5)
    assert order == ["a", "b", "c"]
    assert len(pending) == 0


async def test_who_gives_up_waiting_leaves_the_turn_to_others():
    pending, made = Pending(), change()
    pending.touch({ROW, OTHER}, made)
    given_up, next_one = [asyncio.create_task(pending.turn(ROW)) for _ in range(2)]
    await asyncio.sleep(0)
    given_up.cancel()
    made.set_result(None)
    await asyncio.wait_for(next_one, 5)
    pending.leave(ROW)
    assert len(pending) == 0


async def test_a_turn_that_comes_too_late_is_passed_on():
    pending, made = Pending(), change()
    pending.touch({ROW}, made)
    waiting = asyncio.create_task(pending.turn(ROW))
    await asyncio.sleep(0)
    made.set_result(None)
    await asyncio.sleep(0)  # the turn is given now, and the task has not run since
    waiting.cancel()
    with pytest.raises(asyncio.CancelledError):
        await waiting
    assert len(pending) == 0


async def test_too_many_waiting_calls_are_turned_away():
    pending, made = Pending(waiting_max=1), change()
    pending.touch({ROW}, made)
    waiting = asyncio.create_task(pending.turn(ROW))
    await asyncio.sleep(0)
    with pytest.raises(Busy):
        await pending.turn(ROW)
    made.set_result(None)
    await waiting


async def test_vms_that_are_created_at_once_get_different_addresses(one):
    await one("vn.allocate", "NAME=a VN_MAD=bridge AR=[TYPE=IP4, IP=10.0.0.1, SIZE=15]", -1)
    await one("template.allocate", "NAME=a CPU=1 MEMORY=1 NIC=[NETWORK=a]")
    calls = [one("template.instantiate", 0, "") for _ in range(20)]
    answers = await asyncio.gather(*calls, return_exceptions=True)
    vms = [await one("vm.info", oid) for oid in answers if isinstance(oid, int)]
    assert len({vm.TEMPLATE["NIC"]["IP"] for vm in vms}) == len(vms) == 15
