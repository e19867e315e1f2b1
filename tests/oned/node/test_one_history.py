"""A server whose data is not the zone's has no say in it, and is sent the zone's."""

import shutil
import time

import pytest

from oned.base.errors import StorageError
from oned.model.tables.entry import Change, Statement, encode
from oned.node import Node
from oned.raft.types import Configuration, Entry, Index, ServerId
from oned.raft.writes import Write
from oned.storage.bootstrap import bootstrap_change, forced_bootstrap_change
from oned.storage.store import Store
from tests.oned.node.zone_of_nodes import Zone, attributes, running_zone, until

pytestmark = pytest.mark.integration
RETENTION = 10_000
"""Nothing is compacted: what a server lacks is in the log, so that no snapshot heals by chance."""


def write_alone(store: Store, key: str) -> None:
    """What a solo server did with a member's database: an entry of the zone's term."""
    index, term = store.last()
    data = encode(Change((Statement("INSERT INTO system_attributes VALUES (?, 'x')", (key,)),)))
    entry = Entry(Index(index + 1), term, data)
    store.write(Write(None, None, (entry,), entry.index, ()))
    store.sync()


async def until_equal(zone: Zone, expected: set[str]) -> None:
    """Every server is a voter that holds exactly this."""
    for number in range(len(zone.nodes)):
        await zone.until_voter(number)
    await until(
        lambda: all(
            node.database == "ok" and attributes(node) == expected for node in zone.nodes.values()
        )
    )


def refuses_to_read(node: Node) -> bool:
    try:
        attributes(node)
    except StorageError:
        return True
    return False


def kept(zone: Zone, name: str) -> int:
    files = (zone.directory / name).glob("one.db.replaced-*")
    return len([file for file in files if not file.name.endswith(("-wal", "-shm"))])


@pytest.mark.parametrize("is_ahead", [False, True])
async def test_a_server_that_wrote_alone_is_given_the_zones_data(tmp_path, is_ahead):
    async with running_zone(tmp_path, retention=RETENTION) as zone:
        await zone.write("common")
        await until_equal(zone, {"common"})
        await zone.stop("server-2")
        store = Store(tmp_path / "server-2" / "one.db")
        write_alone(store, "ghost")
        store.close()
        expected = {"common"}
        if not is_ahead:
            await zone.write("real")
            expected |= {"real"}
        await zone.start("server-2")
        await until(lambda: kept(zone, "server-2"))
        await zone.write("after")
        await until_equal(zone, {*expected, "after"})


async def test_a_disk_that_was_rolled_back_counts_as_lost(tmp_path):
    async with running_zone(tmp_path, retention=RETENTION) as zone:
        await zone.write("before")
        await until_equal(zone, {"before"})
        home, copy = tmp_path / "server-2", tmp_path / "copy"
        await zone.stop("server-2")
        shutil.copytree(home, copy)
        node = await zone.start("server-2")
        disk = node.store.state.disk
        await zone.write("acknowledged")
        leader = await zone.leader()
        progress = leader.core.leadership.progress[ServerId(2)]
        await until(lambda: progress.match == leader.core.log.last_index)
        await zone.stop("server-2")
        shutil.rmtree(home)
        shutil.copytree(copy, home)  # with the note of what was synced, as a machine's snapshot has
        node = await zone.start("server-2")
        await until(lambda: node.store.state.disk != disk)
        await until_equal(zone, {"before", "acknowledged"})
        assert kept(zone, "server-2") == 1


async def test_a_zone_of_one_that_comes_back_is_no_zone_any_more(tmp_path):
    async with running_zone(tmp_path, servers=1, retention=RETENTION) as zone:
        await zone.write("before")
        home, copy = tmp_path / "server-0", tmp_path / "copy"
        await zone.stop("server-0")
        shutil.copytree(home, copy)
        await zone.start("server-0", seed=True)
        for number in (1, 2):
            await zone.start(f"server-{number}")
            await zone.add(f"server-{number}", number)
            await zone.until_voter(number)
        await zone.write("after")
        await until_equal(zone, {"before", "after"})
        await zone.stop("server-0")
        shutil.rmtree(home)
        shutil.copytree(copy, home)
        await zone.start("server-0", seed=True)  # it leads at once, alone
        await until(lambda: kept(zone, "server-0"))
        await until_equal(zone, {"before", "after"})


async def test_a_server_that_began_alone_joins_without_its_data(tmp_path):
    async with running_zone(tmp_path, servers=1, retention=RETENTION) as zone:
        await zone.write("ours")
        (tmp_path / "server-1").mkdir()
        store = Store(tmp_path / "server-1" / "one.db")
        store.bootstrap(
            bootstrap_change(
                oneadmin=("oneadmin", "secret"),
                serveradmin_password="secret",
                zone_endpoint="http://localhost:2633/RPC2",
                server=None,
                now=int(time.time()),
            ),
            zone_uuid=zone.authority.zone_uuid,
            server_id=ServerId(1),
            configuration=Configuration(()),
        )
        write_alone(store, "theirs")
        store.close()
        await zone.start("server-1")
        await zone.add("server-1", 1)
        await until_equal(zone, {"ours"})
        assert kept(zone, "server-1") == 1


async def test_servers_that_a_rebuild_left_out_serve_nothing_until_they_are_added(tmp_path):
    async with running_zone(tmp_path, retention=RETENTION) as zone:
        await zone.write("common")
        await until_equal(zone, {"common"})
        for name in list(zone.nodes):
            await zone.stop(name)
        store = Store(tmp_path / "server-0" / "one.db")
        store.apply_all()
        founder = zone.member("server-0", 0, voter=True, disk="founded")
        store.force_bootstrap(
            forced_bootstrap_change(store, founder, now=1),
            zone_uuid=store.state.zone_uuid,
            server_id=ServerId(0),
            configuration=Configuration((founder,)),
        )
        store.close()
        # They are a majority of the zone that they know.
        left_out = [await zone.start("server-1"), await zone.start("server-2")]
        await until(lambda: any(node.core.leadership for node in left_out))
        await zone.start("server-0", seed=True)
        await until(lambda: all(node.database == "foreign" for node in left_out))
        for node in left_out:
            await until(lambda node=node: "onezone server-add" in str(node.report()["problems"]))
            assert "Free or repair" not in str(node.report()["problems"])
        assert not any(node.status().serving for node in left_out)
        for node in left_out:
            await until(lambda node=node: refuses_to_read(node))
        # They know it without the chosen server, too, and could elect a leader.
        await zone.stop("server-0")
        for name in ("server-1", "server-2"):
            await zone.stop(name)
        left_out = [await zone.start("server-1"), await zone.start("server-2")]
        assert [node.database for node in left_out] == ["foreign", "foreign"]
        await zone.start("server-0", seed=True)
        await zone.write("anew")
        for number in (1, 2):
            await zone.add(f"server-{number}", number)
            await zone.until_voter(number)
        await until_equal(zone, {"common", "anew"})
        assert kept(zone, "server-1") == kept(zone, "server-2") == 1
