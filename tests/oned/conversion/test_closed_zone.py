"""A zone below the floor serves nothing, until its leader has converted it through the log."""

import asyncio

import aiohttp
import pytest

from oned.controller import converter
from oned.conversion import gate
from oned.conversion.history import Level
from oned.conversion.migrations import MIGRATIONS
from oned.fitness import problem_list
from oned.model import activation, standby
from oned.model.calls.data_migrations import PROGRESS, Progress
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.tables import attributes, levels
from oned.model.tables.entry import Statement
from oned.model.tables.levels import FLOOR
from oned.node.levels import ABSENT_SECONDS
from oned.resources.hosts.ssh_keys import HOST_KEYS
from tests.oned.conversion.zones import (
    SERVERS,
    call,
    changes_of_leader,
    content,
    old_zone,
    store,
    upgrade,
)
from tests.oned.node.zone_of_nodes import until
from tests.oned.node.zone_with_api import Client

pytestmark = pytest.mark.usefixtures("virtual_time", "earlier_release")


def test_every_migration_has_a_place_in_the_order():
    assert sorted(MIGRATIONS) == sorted(gate.MIGRATIONS)


async def test_each_leader_goes_on_where_the_last_one_has_ended(tmp_path):
    async with old_zone(tmp_path) as zone:
        await upgrade(zone, *SERVERS)
        leader = await zone.leader()
        await until(lambda: levels.of(leader.reader) == FLOOR)
        seen = []
        while unfinished := gate.unfinished(leader.reader):
            seen.append(unfinished[0].name)
            outcome, text = await call(zone, "one.userpool.info")
            assert outcome == "refused"
            assert f"{seen[-1]} has done 0" in text
            await (await changes_of_leader(zone)).decide(converter.convert_batch)
            await zone.stop(leader.settings.name)
            await zone.start(leader.settings.name)
            leader = await zone.leader()
        assert seen == [
            "group-references",
            "user-secrets",
            "group-secrets",
            "zone-secrets",
            "provider-tokens",
        ]
        assert "<NAME>default</NAME>" in (await call(zone, "one.vdcpool.info"))[1]
        await until(
            lambda: all(content(it.reader) == content(leader.reader) for it in zone.nodes.values())
        )


async def test_a_majority_converts_a_held_zone_and_keeps_the_hold(tmp_path):
    async with old_zone(tmp_path, Level.SHARED_FAULTS) as zone:
        await store(zone, *attributes.put(*levels.HELD))
        await zone.stop(SERVERS[2])
        await upgrade(zone, *SERVERS[:2])
        changes = await changes_of_leader(zone)
        await asyncio.sleep(ABSENT_SECONDS / 2)
        assert "it has level 7" in changes.services.why_closed()
        assert "converted" not in str(await call(zone, "one.zone.restartserver", 0, 2))
        await converter.run(changes)
        assert await call(zone, "one.zone.level") == ("ok", FLOOR)
        assert levels.is_held((await zone.leader()).reader)


async def test_an_earlier_release_leads_for_as_long_as_it_runs(tmp_path):
    async with old_zone(tmp_path, Level.SHARED_FAULTS) as zone:
        for name in SERVERS[:2]:
            await upgrade(zone, name)
            leader = await zone.leader()
            await leader.transfer_leadership(zone.nodes[name].core.server_id)
            await asyncio.sleep(2 * ABSENT_SECONDS)
            assert (await zone.leader()).settings.name in zone.former
            assert {levels.of(node.reader) for node in zone.nodes.values()} == {7}
            reason = zone.apis[name].changes.services.why_closed()
            assert reason.endswith(f"upgraded too: {', '.join(sorted(zone.former))}")
        await upgrade(zone, SERVERS[2])
        await until(lambda: not any(gate.is_closed(it.reader) for it in zone.nodes.values()))


async def test_a_server_that_returns_with_an_earlier_release_is_reported(tmp_path):
    async with old_zone(tmp_path, Level.SHARED_FAULTS) as zone:
        await zone.stop(SERVERS[2])
        await upgrade(zone, *SERVERS[:2])
        await converter.run(await changes_of_leader(zone))
        await zone.start(SERVERS[2])
        await asyncio.sleep(2 * ABSENT_SECONDS)
        problems = problem_list.standing((await zone.leader()).overview())
        assert {("unreachable", SERVERS[2]), ("quorum", "")} <= {
            (it.name, it.server) for it in problems
        }


async def test_a_minority_names_the_servers_that_it_waits_for(tmp_path):
    async with old_zone(tmp_path) as zone:
        for name in SERVERS[1:]:
            await zone.stop(name)
        await upgrade(zone, SERVERS[0])
        async with aiohttp.ClientSession() as http:
            _, text = await Client(http, zone.url(SERVERS[0])).call("one.zone.level")
            assert "Start or upgrade server-1, server-2" in text
            async with http.post(zone.url(SERVERS[0]).replace("RPC2", "upload")) as response:
                assert response.status == 503
                assert "is being converted" in await response.text()


async def test_the_leader_stores_nothing_else_and_says_why_a_batch_fails(tmp_path):
    def add_key(call):
        with Draft(call) as draft:
            draft.clear(HOST_KEYS, "node1")

    async with old_zone(tmp_path, Level.SHARED_FAULTS) as zone:
        broken = "UPDATE group_pool SET body = '<GROUP' WHERE oid = 1"
        await store(
            zone, PROGRESS.insert(Progress("group-references", "", 0, 2)), Statement(broken, ())
        )
        await upgrade(zone, *SERVERS)
        changes = await changes_of_leader(zone)
        with pytest.raises(Exception, match=r"."):
            await converter.run(changes)
        with pytest.raises(Failure, match=r"group-references has done 0 .* last attempt failed"):
            await changes.decide(add_key)


async def test_a_standby_waits_for_its_primary_and_takes_the_calls_of_its_zone(tmp_path):
    async with old_zone(tmp_path, Level.SHARED_FAULTS) as zone:
        position = standby.Standby(history="h", index=1, term=1, time_us=0)
        copy = activation.Copy(phase=activation.Phase.INACTIVE)
        await store(zone, *attributes.put(*position.row()), *attributes.put(*copy.row()))
        await upgrade(zone, *SERVERS)
        await asyncio.sleep(2 * ABSENT_SECONDS)
        assert await call(zone, "one.zone.level") == ("ok", 7)
        assert "converted with its primary" in (await call(zone, "one.userpool.info"))[1]
