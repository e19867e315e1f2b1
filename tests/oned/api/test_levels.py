"""What a release brought works once all servers of the zone know it."""

from dataclasses import replace

import pyone
import pytest

from oned.model.tables.entry import Change
from oned.model.tables.levels import FLOOR, LATEST, reached


@pytest.fixture
def _next_level(server, monkeypatch):
    """Make one.clusterpool.info a method of the next level."""
    methods, name = server.internals.registry._methods, "one.clusterpool.info"
    monkeypatch.setitem(methods, name, replace(methods[name], level=LATEST + 1))


@pytest.mark.usefixtures("_next_level")
async def test_a_call_names_the_servers_that_do_not_know_it(one, database):
    database.lagging = lambda _level: ("zone-1", "zone-2")
    with pytest.raises(pyone.OneActionException, match=r"a former release.*zone-1, zone-2"):
        await one("clusterpool.info")
    assert await one("zone.level") == LATEST


@pytest.mark.usefixtures("_next_level")
async def test_a_level_that_is_held_is_the_reason(one):
    assert await one("zone.holdlevel", 0, True) == LATEST
    with pytest.raises(pyone.OneActionException, match="held, see 'onezone level"):
        await one("clusterpool.info")


async def test_a_zone_below_the_floor_refuses_reads_and_writes(one, database):
    database.apply(Change(reached(FLOOR - 1)))
    for call in (("hostpool.info",), ("group.allocate", "new"), ("zone.level",)):
        with pytest.raises(pyone.OneException, match="is being converted to level 8"):
            await one(*call)


async def test_hosts_through_the_api(one):
    host = await one("host.allocate", "node-1", "kvm", "kvm", -1)
    assert (await one("hostpool.info")).HOST[0].NAME == "node-1"
    assert (await one("host.info", host)).CLUSTER == "default"
    assert [host] == (await one("cluster.info", 0)).HOSTS.ID
