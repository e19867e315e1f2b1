"""Hosts delete the journals of what has ended, and still run no order twice."""

import asyncio
from contextlib import closing, suppress
from types import SimpleNamespace

import pytest

from oned.agent.agent import Agent
from oned.agent.execution import forgetting, journal
from oned.agent.linux import Linux
from oned.controller import journal_cleaner
from oned.model.tables import counters, orders
from tests.oned.resources.support.busy_zone import DONE, WEB, Zone
from tests.oned.resources.support.decisions import Known

LAST_SEQUENCE = 1000
ENDED = f"vm-{DONE}-1"


class Host:
    """A real agent on real files. Each of its orders deletes one file."""

    def __init__(self, home, known):
        self.home, self.known, self.system = home, known, Linux(str(home))

    async def obey(self, history):
        self.agent = Agent(self.system, {"history": history, "term": 1})
        await self.agent.accept()

    async def runs(self, subject, sequence):
        """Send an order, and return whether it had an effect."""
        (file := self.home / "file").touch()
        order = {"id": str(sequence), "subject": subject, "sequence": sequence}
        order |= {"timeout_seconds": 60, "work": {"action": "remove", "path": str(file)}}
        await self.agent.run(order, print)
        return not file.exists()

    async def clean(self, *still_open):
        """Run one round of the leader's loop."""

        def connected():
            yield orders.Target(orders.SSH, "node")
            raise asyncio.CancelledError

        services = SimpleNamespace(database=SimpleNamespace(reader=self.known))
        changes = SimpleNamespace(services=services, read=self.known.decide)
        links = SimpleNamespace(connected=connected, ask=lambda _, query, __: self.agent.ask(query))
        rows = {number: SimpleNamespace(order={"sequence": number}) for number in still_open}
        with suppress(asyncio.CancelledError):
            await journal_cleaner.run(changes, links, rows)

    def subjects(self):
        return {path.stem for path in self.home.glob("journal/*/*")}


@pytest.fixture
async def host(tmp_path, monkeypatch):
    monkeypatch.setattr(journal_cleaner, "SETTLING_SECONDS", 0)
    monkeypatch.setattr(forgetting, "KEPT_SECONDS", -60)
    monkeypatch.setattr(forgetting, "PAGE_NAMES", 2)
    with closing(Known()) as known:
        Zone(known)
        known.write([counters.raise_to(orders.TABLE, LAST_SEQUENCE)])
        await (made := Host(tmp_path, known)).obey("zone")
        yield made


async def test_only_ended_subjects_are_forgotten_and_their_orders_stay_refused(host):
    live = [f"vm-{WEB}-1", "image-0-1"]
    sent = list(enumerate([*live, ENDED, f"{ENDED}.stored-2", "vm-99-1", "image-99-1"]))
    for sequence, subject in sent:
        assert await host.runs(subject, sequence)
    (host.home / f"journal/locks/{DONE}.directory").touch()
    await host.clean()
    assert host.subjects() == set(live)
    await host.obey("zone")
    for sequence, subject in sent:
        assert not await host.runs(subject, sequence)
    assert await host.runs(ENDED, LAST_SEQUENCE + 1)
    await host.obey("zone.restored")
    assert await host.runs("vm-99-2", 1), "a restored zone repeats sequence numbers"


async def test_open_orders_still_run_once_and_a_late_query_reopens_none(host):
    assert await host.runs(ENDED, 5)
    await host.clean(5, 6)
    assert not await host.runs(ENDED, 5)
    assert await host.runs("vm-99-1", 6)
    await host.clean(6)
    await host.clean(5, 6)
    assert host.subjects() == {"vm-99-1"}
    assert not await host.runs(ENDED, 5)


async def test_a_journal_that_is_in_use_or_recent_stays(host, monkeypatch):
    await host.runs(ENDED, 5)
    lock = await host.system.try_lock(journal.lock_path(host.system, f"{ENDED}.work"))
    await host.clean()
    lock.release()
    monkeypatch.setattr(forgetting, "KEPT_SECONDS", 3600)
    await host.clean()
    assert host.subjects() == {ENDED}
