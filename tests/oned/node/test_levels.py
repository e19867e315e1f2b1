"""A running zone gets what a new release brings, once all of its servers know it."""

import asyncio
from contextlib import closing
from dataclasses import replace

import aiohttp
import pytest
from structlog.testing import capture_logs

from oned.model.access.rules import Rules
from oned.model.tables import attributes, levels
from oned.model.tables.entry import Change
from oned.node import Node
from oned.node.levels import Levels
from oned.resources.catalogue import LATEST
from oned.resources.clusters import Cluster
from oned.storage.store import Store
from tests.oned.node.zone_of_nodes import running_zone, until
from tests.oned.node.zone_with_api import Client, ZoneWithApi

pytestmark = pytest.mark.usefixtures("virtual_time")

SERVERS = ("server-0", "server-1", "server-2")


def clusters(node) -> list:
    return node.reader.rows("SELECT name FROM cluster_pool")


async def test_the_level_is_raised_when_the_last_server_knows_it(tmp_path):
    async with running_zone(tmp_path, former=SERVERS) as zone:
        for name in SERVERS:
            leader = await zone.leader()
            assert levels.of(leader.store) == levels.FIRST
            assert clusters(leader) == []
            await zone.stop(name)
            zone.former.remove(name)
            await zone.start(name)
            await zone.write(name)
            leader = await zone.leader()
            if zone.former and leader.settings.latest_level == LATEST:
                await until(lambda now=leader: set(now.lagging(LATEST)) == zone.former)
        for node in zone.nodes.values():
            await until(lambda node=node: levels.of(node.store) == LATEST)
            assert node.store.state.level == LATEST
            assert clusters(node) == [("default",)]


async def test_a_solo_server_raises_its_level(tmp_path):
    async with running_zone(tmp_path, servers=1, former=SERVERS) as zone:
        former = await zone.leader()
        await zone.stop("server-0")
        settings = replace(former.settings, solo=True, latest_level=LATEST)
        with closing(Store(former.store.path)) as store:
            assert levels.of(store) == levels.FIRST
            node = Node(store, settings, tmp_path / "snapshots", runtime=zone.runtime)
            await node.start(None)
            await until(lambda: levels.of(store) == LATEST)
            assert clusters(node) == [("default",)]
            await node.stop()


async def test_a_level_that_is_held_stays(tmp_path, monkeypatch):
    looks = []
    reconcile = Levels.reconcile
    monkeypatch.setattr(Levels, "reconcile", lambda self: (reconcile(self), looks.append(self)))
    async with running_zone(tmp_path, former=SERVERS) as zone:
        leader = await zone.leader()
        await leader.propose(Change(attributes.put(*levels.HELD)), term=leader.core.term)
        for name in SERVERS:
            await zone.stop(name)
            zone.former.remove(name)
            await zone.start(name)
        leader = await zone.leader()
        await until(lambda: not leader.lagging(LATEST))
        looks.clear()
        await zone.write("later")
        await until(lambda: len(looks) > 2)
        assert levels.of(leader.store) == levels.FIRST
        told = leader.report()["level"]
        assert told == {"zone": levels.FIRST, "known": LATEST, "held": True}
        await leader.propose(Change((attributes.delete(levels.HELD.name),)), term=leader.core.term)
        await until(lambda: levels.of(leader.store) == LATEST)
        assert leader.report()["level"] == {"zone": LATEST, "known": LATEST, "held": False}


@pytest.fixture
async def of_level_two(tmp_path, virtual_time):
    zone = ZoneWithApi(tmp_path)
    zone.former, zone.former_level = {"server-0"}, 2
    await zone.start("server-0", seed=True)
    yield zone, await zone.leader()
    await zone.stop("server-0")


async def test_the_new_level_waits_for_a_change_in_flight(of_level_two):
    _, node = of_level_two
    renamed = node.propose(Change((Cluster(oid=0, name="main").update(),)), term=node.core.term)
    node.settings.latest_level = LATEST
    node._levels.reconcile()
    with capture_logs() as lines:
        await asyncio.gather(renamed, node.level_change())
    assert [line["zone_level"] for line in lines if "is raised" in line["event"]] == [LATEST]
    cluster = Cluster.load(node.reader, 0)
    assert (cluster.name, cluster.datastores) == ("main", {0, 1, 2})


async def test_calls_wait_for_the_new_level(of_level_two):
    """Both write the default cluster, and both number access rules."""
    zone, node = of_level_two

    async def repeat(client, method, arguments):
        made = set()
        for number in range(20):
            if number == 5:
                node.settings.latest_level = LATEST
            outcome, oid = await client.call(method, *arguments(number))
            assert outcome == "ok", oid
            made.add(oid)
        return made

    async with aiohttp.ClientSession() as http:
        client = Client(http, zone.url("server-0"))
        hosts, more_hosts, groups, _ = await asyncio.gather(
            repeat(client, "one.host.allocate", lambda n: (f"a{n}", "kvm", "kvm", -1)),
            repeat(client, "one.host.allocate", lambda n: (f"b{n}", "kvm", "kvm", -1)),
            repeat(client, "one.group.allocate", lambda n: (f"g{n}",)),
            repeat(client, "one.acl.addrule", lambda n: (f"1{n:08x}", "4400000000", "1")),
        )
    cluster = Cluster.load(node.reader, 0)
    assert (cluster.hosts, cluster.datastores) == (hosts | more_hosts, {0, 1, 2})
    rules = {str(rule) for rule in Rules.read(node.reader, zone_id=0).rules}
    assert {f"@{gid} DATASTORE/* USE #0" for gid in (1, *groups)} <= rules
