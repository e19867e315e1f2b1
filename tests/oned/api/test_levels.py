"""What a release brought works once all servers of the zone know it."""

import pyone
import pytest

from oned.base.constants import LEVEL


@pytest.fixture
def former(database):
    """A zone that was created by the first release."""
    database.connection.execute("DELETE FROM system_attributes WHERE name = ?", (LEVEL,))
    database.versions["system_attributes"] += 1
    return database


async def test_a_call_names_the_servers_that_do_not_know_it(one, former):
    former.lagging = lambda _level: ("zone-1", "zone-2")
    for call in (
        *(("hostpool.info",), ("host.allocate", "node-1", "kvm", "kvm", -1)),
        ("group.vlan", 1, 'RULE=[ID="7",SCOPE="ANY"]'),
    ):
        with pytest.raises(pyone.OneActionException, match=r"a former release.*zone-1, zone-2"):
            await one(*call)
    assert await one("zone.level") == 1


async def test_a_level_that_is_held_is_the_reason(one, former):
    assert await one("zone.holdlevel", 0, True) == 1
    with pytest.raises(pyone.OneActionException, match="held, see 'onezone level"):
        await one("clusterpool.info")


async def test_hosts_through_the_api(one):
    host = await one("host.allocate", "node-1", "kvm", "kvm", -1)
    assert (await one("hostpool.info")).HOST[0].NAME == "node-1"
    assert (await one("host.info", host)).CLUSTER == "default"
    assert [host] == (await one("cluster.info", 0)).HOSTS.ID
