"""A replaced server returns with its name, a valid certificate, its old ID and its old disk."""

import pytest

from oned.model.tables import zone_history
from oned.model.tables.entry import Change
from oned.raft.types import ServerId
from tests.oned.node.zone_of_nodes import Zone, attributes, running_zone, until

SUCCESSOR = ServerId(3)


async def remove(zone: Zone, server_id: int) -> None:
    await zone.stop(f"server-{server_id}")
    leader = await zone.leader()
    rest = leader.configuration().without(ServerId(server_id))
    await leader.propose(Change(), term=leader.core.term, configuration=rest)


@pytest.mark.parametrize("is_successor_running", [True, False])
async def test_it_is_told_of_its_removal_and_its_successor_keeps_the_vote(
    tmp_path, is_successor_running
):
    name = "server-0"
    async with running_zone(tmp_path) as zone:
        await remove(zone, 0)
        lost_node = Zone(tmp_path / "lost")
        lost_node.authority = zone.authority
        (tmp_path / name).rename(lost_node.directory / name)
        await zone.start(name)
        await zone.add(name, SUCCESSOR)
        await zone.until_voter(SUCCESSOR)
        if not is_successor_running:
            await zone.stop(name)
        leader = await zone.leader()
        # A revert changes the zone's history, but not the one that peers compare.
        revert = zone_history.reverted(leader.reader, 1, "revert")
        await leader.propose(Change((revert,)), term=leader.core.term)
        before = leader.core.term, leader.configuration()

        old = await lost_node.start(name)
        try:
            await until(lambda: old.is_removed or leader.configuration() != before[1])
            assert (leader.core.term, leader.configuration()) == before
            successor = zone.nodes.get(name) or await zone.start(name)
            await zone.write("afterwards")
            await until(lambda: "afterwards" in attributes(successor))
            assert (leader.core.term, leader.configuration()) == before
            assert old.core.server_id == 0
            assert "afterwards" not in attributes(old)
        finally:
            await lost_node.stop(name)


async def test_its_disk_is_adopted_again_at_the_members_address(tmp_path):
    async with running_zone(tmp_path) as zone:
        await remove(zone, 2)
        await zone.add("server-2", SUCCESSOR)
        returned = await zone.start("server-2")
        await zone.until_voter(SUCCESSOR)
        await zone.write("afterwards")
        await until(lambda: "afterwards" in attributes(returned) and not returned.is_removed)
