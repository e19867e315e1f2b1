"""A running zone gets what a new release brings, once all of its servers know it."""

import asyncio
from contextlib import closing
from dataclasses import replace

import aiohttp
import pytest
from structlog.testing import capture_logs

from oned.model.calls import data_migrations
from oned.model.calls.data_migrations import PROGRESS, DataMigration
from oned.model.tables import attributes, levels
from oned.model.tables.entry import Change
from oned.node import Node
from oned.node.levels import Levels
from oned.resources.catalogue import LATEST
from oned.resources.clusters import Cluster
from oned.storage import bootstrap
from oned.storage.store import Store
from tests.oned.node.zone_of_nodes import running_zone, until
from tests.oned.node.zone_with_api import Client, ZoneWithApi

pytestmark = pytest.mark.usefixtures("virtual_time")

SERVERS = ("server-0", "server-1", "server-2")


async def test_the_level_is_raised_when_the_last_server_knows_it(tmp_path, next_level):
    async with running_zone(tmp_path, former=SERVERS, latest=next_level) as zone:
        for name in SERVERS:
            leader = await zone.leader()
            assert levels.of(leader.store) == LATEST
            await zone.stop(name)
            zone.former.remove(name)
            await zone.start(name)
            await zone.write(name)
            leader = await zone.leader()
            if zone.former and leader.settings.latest_level == next_level:
                await until(lambda now=leader: set(now.lagging(next_level)) == zone.former)
        for node in zone.nodes.values():
            await until(lambda node=node: levels.of(node.store) == next_level)
            assert node.store.state.level == next_level


async def test_a_solo_server_raises_its_level(tmp_path, next_level):
    async with running_zone(tmp_path, servers=1, former=SERVERS) as zone:
        former = await zone.leader()
        await zone.stop("server-0")
        settings = replace(former.settings, solo=True, latest_level=next_level)
        with closing(Store(former.store.path)) as store:
            assert levels.of(store) == LATEST
            node = Node(store, settings, tmp_path / "snapshots", runtime=zone.runtime)
            await node.start(None)
            await until(lambda: levels.of(store) == next_level)
            await node.stop()


async def test_a_level_that_is_held_stays(tmp_path, monkeypatch, next_level):
    looks = []
    reconcile = Levels.reconcile
    monkeypatch.setattr(Levels, "reconcile", lambda self: (reconcile(self), looks.append(self)))
    async with running_zone(tmp_path, former=SERVERS, latest=next_level) as zone:
        leader = await zone.leader()
        await leader.propose(Change(attributes.put(*levels.HELD)), term=leader.core.term)
        for name in SERVERS:
            await zone.stop(name)
            zone.former.remove(name)
            await zone.start(name)
        leader = await zone.leader()
        await until(lambda: not leader.lagging(next_level))
        looks.clear()
        await zone.write("later")
        await until(lambda: len(looks) > 2)
        assert levels.of(leader.store) == LATEST
        assert leader.report()["level"] == {"zone": LATEST, "known": next_level, "held": True}
        await leader.propose(Change((attributes.delete(levels.HELD.name),)), term=leader.core.term)
        await until(lambda: levels.of(leader.store) == next_level)
        assert leader.report()["level"] == {"zone": next_level, "known": next_level, "held": False}


@pytest.fixture
async def alone(tmp_path, virtual_time):
    zone = ZoneWithApi(tmp_path)
    await zone.start("server-0", seed=True)
    yield zone, await zone.leader()
    await zone.stop("server-0")


async def test_the_new_level_waits_for_a_change_in_flight(alone, next_level, monkeypatch):
    """The data migration must visit the row that this change adds."""
    _, node = alone
    monkeypatch.setattr(data_migrations, "DECLARED", bootstrap_migrations := {})
    monkeypatch.setattr(bootstrap, "DATA_MIGRATIONS", bootstrap_migrations)
    DataMigration("clusters", Cluster.KIND.rows, lambda _draft, _oid: None, next_level)
    added = node.propose(Change((Cluster(oid=100, name="new").insert(),)), term=node.core.term)
    node.settings.latest_level = next_level
    node._levels.reconcile()
    with capture_logs() as lines:
        await asyncio.gather(added, node.level_change())
    assert [line["zone_level"] for line in lines if "is raised" in line["event"]] == [next_level]
    assert PROGRESS.find(node.reader) == [("clusters", "", 0, 2)]


async def test_no_call_fails_while_the_level_rises(alone, next_level):
    zone, node = alone
    async with aiohttp.ClientSession() as http:
        client = Client(http, zone.url("server-0"))
        for number in range(10):
            if number == 5:
                node.settings.latest_level = next_level
                node._levels.reconcile()
            assert await client.call("one.group.allocate", f"g{number}") == ("ok", 100 + number)
        assert await client.call("one.zone.level") == ("ok", next_level)
