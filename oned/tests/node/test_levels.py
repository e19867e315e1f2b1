"""A running zone gets what a new release brings, once all of its servers know it."""

from zone_of_nodes import running_zone, until

from oned.node.levels import Levels
from oned.resources.catalogue import LATEST
from oned.state import levels
from oned.state.entry import Change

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


async def test_a_level_that_is_held_stays(tmp_path, monkeypatch):
    looks = []
    reconcile = Levels.reconcile
    monkeypatch.setattr(Levels, "reconcile", lambda self: (reconcile(self), looks.append(self)))
    async with running_zone(tmp_path, former=SERVERS) as zone:
        leader = await zone.leader()
        await leader.propose(Change(levels.hold(leader.store, held=True)), term=leader.core.term)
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
        await leader.propose(Change(levels.hold(leader.store, held=False)), term=leader.core.term)
        await until(lambda: levels.of(leader.store) == LATEST)
        assert leader.report()["level"] == {"zone": LATEST, "known": LATEST, "held": False}
