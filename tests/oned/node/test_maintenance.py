"""Purges and checkpoints of a log with large entries work in bounded steps."""

import asyncio

import pytest

from oned.model.tables.entry import Change, Statement
from oned.storage.engine import WAL_BYTES
from oned.storage.store import PURGE_BYTES
from tests.oned.node.zone_of_nodes import running_zone, until

pytestmark = [pytest.mark.integration, pytest.mark.usefixtures("virtual_time")]

SIZE = 500_000
LARGE = Change((Statement("DELETE FROM system_attributes WHERE name = ?", ("x" * SIZE,)),))


async def write_large(node, count):
    for _ in range(count):
        await node.propose(LARGE, term=node.core.term)


async def test_a_purge_takes_small_steps_that_raft_knows_of_beforehand(tmp_path):
    async with running_zone(tmp_path, servers=1) as zone:
        node = await zone.leader()
        await write_large(node, 20)
        store, purge, steps = node.store, node.store.purge, []

        def size():
            return store.rows("SELECT SUM(length(sqlcmd)) FROM logdb")[0][0]

        def watched(**limits):
            before, base = size(), node.core.log.base_index
            steps.append((purge(**limits) == base, before - size() <= PURGE_BYTES + SIZE))

        store.purge, node.settings.log_retention = watched, 1
        await until(lambda: not store.has_records_beyond(1))
        assert steps == [(True, True)] * 4


async def test_the_write_ahead_log_restarts_although_writes_overlap_checkpoints(tmp_path):
    async with running_zone(tmp_path, servers=1) as zone:
        node, loop = await zone.leader(), asyncio.get_running_loop()
        checkpoint = node.store.checkpoint

        def overlapped():
            snapshot = node.store.read_back()  # keeps the next write from restarting the log
            with snapshot:
                is_whole = checkpoint()
                if not node.commits._paused:
                    asyncio.run_coroutine_threadsafe(write_large(node, 1), loop).result(30)
            return is_whole

        node.store.checkpoint = overlapped
        for _ in range(WAL_BYTES // SIZE + 5):
            await write_large(node, 1)
            await asyncio.sleep(0.01)  # until the threads are idle
        assert (tmp_path / "server-0" / "one.db-wal").stat().st_size == WAL_BYTES


async def test_writes_cannot_outrun_the_purge(tmp_path, monkeypatch):
    monkeypatch.setattr("oned.storage.log_outline.LARGE_RECORDS", 4 * SIZE)
    monkeypatch.setattr("oned.storage.purging.PURGE_BYTES", SIZE)
    async with running_zone(tmp_path, servers=1) as zone:
        node = await zone.leader()
        node.commits._checkpoint = lambda: asyncio.sleep(0.01)  # slow, while writes take no time
        for _ in range(30):
            await write_large(node, 1)
            assert node.store.large_record_bytes < 14 * SIZE
