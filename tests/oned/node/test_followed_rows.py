"""Whoever follows a table is told on each server what becomes of its rows, in one order."""

from collections import defaultdict

import pytest

from oned.model.tables import attributes
from oned.model.tables.entry import Change
from oned.node.settings import Observers
from tests.oned.node.zone_of_nodes import running_zone, until

pytestmark = pytest.mark.usefixtures("virtual_time")


async def test_all_servers_tell_the_same(tmp_path):
    told = defaultdict(list)

    def observers(name: str) -> Observers:
        return Observers(followed=frozenset({attributes.TABLE}), changed=told[name].extend)

    async with running_zone(tmp_path, observers=observers) as zone:
        leader = await zone.leader()
        await until(lambda: all(n.core.applied == leader.core.commit for n in zone.nodes.values()))
        for rows in told.values():
            rows.clear()
        for change in (attributes.put("key", "1"), attributes.put("key", "2")):
            await leader.propose(Change(change), term=leader.core.term)
        first, second = {"name": "key", "body": "1"}, {"name": "key", "body": "2"}
        expected = [(None, None), (None, first), (first, None), (None, second)]
        for name in zone.nodes:
            await until(lambda name=name: len(told[name]) == len(expected))
            assert [(row.before, row.after) for row in told[name]] == expected
