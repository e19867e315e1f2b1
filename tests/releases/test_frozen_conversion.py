"""The leader dies at each step of a frozen zone's conversion, which changes nothing in the result.

The servers share this process and have no controller, so each batch begins when the test says so.
"""

import asyncio
import json
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from urllib.parse import urlsplit

import pytest

from oned.base.errors import OnedError
from oned.controller import converter
from oned.conversion import gate
from oned.model.calls.failures import Failure
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables import levels
from oned.net import pki
from oned.storage.tables import REPLICATED
from tests.oned.conftest import virtual_time  # noqa: F401
from tests.oned.node.zone_of_nodes import Zone, until
from tests.oned.node.zone_with_api import ZoneWithApi
from tests.releases import thawed
from tools.releases.frozen import zones

pytestmark = [pytest.mark.usefixtures("virtual_time"), pytest.mark.timeout(900)]

BELOW_THE_FLOOR = ["0.1", "0.2", "0.3", "0.4", "0.5", "0.6"]


class FrozenZone(ZoneWithApi):
    """A release's three databases, with new certificates."""

    def __init__(self, release, directory):
        frozen = thawed.unpack_zone(release, directory)
        super().__init__(directory)
        now = float(zones.recorded(release)["time"])
        self.runtime = replace(self.runtime, wall=lambda: now)
        listed = json.loads((frozen / "zone.json").read_text())
        self.authority = pki.create_authority(directory / "authority", listed["zone_uuid"])
        self._cipher = AttributeCipher((frozen / "one_key").read_text())
        for server in listed["servers"]:
            self.ports[server["name"]] = urlsplit(server["endpoint"]).port + 2
            (frozen / server["name"] / "var").rename(directory / server["name"])

    async def start(self, name):
        node = await super().start(name)
        self.apis[name].changes.services.vault.use(self._cipher)
        return node

    async def kill(self, name):
        """Stop a server without a handover."""
        self.nodes[name].roles.hand_over = lambda *_: asyncio.sleep(0)
        await Zone.stop(self, name)
        await self.apis.pop(name).stop()

    async def replace_leader(self, leader):
        await self.kill(leader.settings.name)
        await self.leader()
        await self.start(leader.settings.name)

    async def convert_batch(self, leader):
        await self.apis[leader.settings.name].changes.decide(converter.convert_batch)

    async def result(self):
        """Return the rows of all tables, once the level has risen and the servers have the same."""
        await until(lambda: any(levels.of(n.reader) == levels.LATEST for n in self.nodes.values()))
        leader = await self.leader()
        last = leader.core.log.last_index
        await until(lambda: all(node.core.applied >= last for node in self.nodes.values()))
        first, *others = (
            {table: sorted(node.reader.rows(f"SELECT * FROM {table}")) for table in REPLICATED}
            for node in self.nodes.values()
        )
        assert others == [first, first]
        # This row follows the certificates, which are new at each start.
        attributes = [row for row in first["system_attributes"] if row[0] != "ONED_MEMBER_KEYS"]
        return first | {"system_attributes": attributes}


@asynccontextmanager
async def started(release, directory):
    zone = FrozenZone(release, directory)
    try:
        for name in zone.ports:
            await zone.start(name)
        yield zone
    finally:
        for name in list(zone.nodes):
            await zone.kill(name)


async def at_the_floor(zone):
    await until(lambda: any(levels.of(it.reader) >= levels.FLOOR for it in zone.nodes.values()))
    return await zone.leader()


async def kill_while_proposing(zone, leader):
    """Kill the leader as soon as its log has the next batch, which may survive or not."""
    last = leader.core.log.last_index
    batch = asyncio.create_task(zone.convert_batch(leader))
    while leader.core.log.last_index == last and not batch.done():
        await asyncio.sleep(0)
    await zone.replace_leader(leader)
    with suppress(OnedError, Failure):
        await batch


@pytest.mark.parametrize("release", BELOW_THE_FLOOR)
async def test_a_kill_of_the_leader_at_each_step_changes_nothing(release, tmp_path):
    steps = 0
    async with started(release, tmp_path / "calm") as zone:
        while gate.is_closed((leader := await at_the_floor(zone)).reader):
            await zone.convert_batch(leader)
            steps += 1
        expected = await zone.result()
    assert steps or release == "0.6", "whose only step is the level"

    async with started(release, tmp_path / "troubled") as zone:
        await zone.replace_leader(await zone.leader())
        await zone.replace_leader(await at_the_floor(zone))
        while left := gate.unfinished((leader := await zone.leader()).reader):
            await kill_while_proposing(zone, leader)
            if gate.unfinished((leader := await zone.leader()).reader) == left:
                await zone.convert_batch(leader)
            await zone.replace_leader(leader)
            steps -= 1
        found = await zone.result()
    assert steps == 0
    for table in REPLICATED:
        assert found[table] == expected[table], table
