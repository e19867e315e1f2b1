"""Concurrent backups and snapshots share a file only if it is new enough for each of them."""

import asyncio
from types import SimpleNamespace

from oned.node.exports import Exports


async def test_a_backup_that_is_requested_during_another_has_the_changes_since_then(tmp_path):
    indexes = iter((1, 2))

    async def export(_database, path):
        index = next(indexes)
        await asyncio.sleep(0.01)
        path.write_text(str(index))
        return SimpleNamespace(header=SimpleNamespace(index=index))

    exports = Exports(tmp_path / "one.db", tmp_path, export)
    wanted = (1, 2, 1, 2)
    taken = await asyncio.gather(*map(exports.take, wanted))
    for index, (path, _) in zip(wanted, taken, strict=True):
        assert path.read_text() == str(index)
        exports.give_back(path, whole=True)
    assert not list(tmp_path.iterdir())
