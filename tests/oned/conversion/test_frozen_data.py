"""What each release stored is converted alike, however often the conversion is interrupted."""

import asyncio
from contextlib import suppress

import pytest

from oned.base.errors import ProposalError
from oned.controller.converter import convert_batch
from oned.conversion import gate, lists
from oned.conversion.migrations import MIGRATIONS
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables import levels
from oned.model.tables.entry import Change
from oned.resources.networks import Network
from oned.resources.networks.lease_rows import LEASES
from tests.oned.conversion.zones import SERVERS, changes_of_leader, content, old_zone, upgrade
from tests.oned.node import zone_of_nodes
from tests.oned.node.zone_of_nodes import until
from tests.oned.resources.support.decisions import ONEADMIN, new_call
from tests.releases.in_memory import key_of, restored, rows_of


@pytest.mark.parametrize("release", ["0.1", "0.2", "0.3", "0.4", "0.5"])
def test_an_entry_for_each_row_gives_the_same_tables(release):
    whole, by_row = restored(release), restored(release)
    for zone in (whole, by_row):
        zone.raise_level()
        assert gate.is_closed(zone)
    while gate.is_closed(whole):
        whole.decide(convert_batch)
    while unfinished := gate.unfinished(by_row):
        by_row.decide(MIGRATIONS[unfinished[0].name].advance, 1)
    assert content(by_row) == content(whole)


def test_many_leases_move_in_small_entries():
    zone = restored("0.2")
    network = Network.load(zone, 1)
    addresses = network.ranges[0]
    addresses.size, addresses.inline = 20_000, dict.fromkeys(range(20_000), -1)
    zone.write([network.update()])
    zone.raise_level()
    entries = 0
    while "leases" in [progress.name for progress in gate.unfinished(zone)]:
        MIGRATIONS["leases"].advance(call := new_call(zone, ONEADMIN))
        assert len(str(call.changes)) < 500_000
        zone.write(call.changes)
        entries += 1
    assert entries >= 20_000 / lists.BATCH
    assert LEASES.count(zone, 1, addresses.id) == 20_000


@pytest.mark.usefixtures("virtual_time", "earlier_release")
async def test_a_leader_that_dies_in_each_batch_changes_nothing(tmp_path, monkeypatch):
    """It dies while its batch is being replicated, so the next one may or may not have it."""
    monkeypatch.setattr(zone_of_nodes, "at_level", lambda *_, **__: Change(tuple(rows_of("0.2"))))

    key = AttributeCipher(key_of("0.2"))

    async def converted(directory, *, dies):
        async with old_zone(directory, 3) as zone:
            await upgrade(zone, *SERVERS)
            await until(lambda: all(gate.unfinished(it.reader) for it in zone.nodes.values()))
            while gate.is_closed((leader := await zone.leader()).reader):
                assert leader.core.term < 100, "the conversion makes no progress"
                changes = await changes_of_leader(zone)
                changes.services.vault.use(key)
                batch = changes.decide(convert_batch)
                await (kill_during(zone, leader, batch) if dies else batch)
            nodes = zone.nodes.values()
            await until(lambda: all(levels.of(it.reader) == levels.LATEST for it in nodes))
            # These have the zone's own keys, servers and times.
            own = ("system_attributes", "zone_pool", "audit_records")
            return [content(node.reader, without=own) for node in zone.nodes.values()]

    interrupted = await converted(tmp_path / "interrupted", dies=True)
    assert interrupted == await converted(tmp_path / "undisturbed", dies=False)


async def kill_during(zone, leader, batch):
    """Stop the leader, without a transfer, once a follower has received its next entry."""

    async def no_transfer():
        pass

    index, name = leader.core.log.last_index, leader.settings.name
    running = asyncio.ensure_future(batch)
    followers = [node for node in zone.nodes.values() if node is not leader]
    while not (running.done() or any(it.core.log.last_index > index for it in followers)):
        await asyncio.sleep(0)
    leader.roles.hand_over = no_transfer
    await zone.stop(name)
    with suppress(ProposalError):
        await running
    await zone.start(name)
