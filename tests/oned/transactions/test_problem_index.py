"""The index of problems reads only what has changed."""

from oned.model.tables.row_changes import RowChange
from oned.resources.secgroups import enforcement
from oned.transactions.feed import Feed
from oned.transactions.problem_index import ProblemIndex
from tests.oned.api.conftest import config, database, one, server, sources

__all__ = ["config", "database", "one", "server", "sources"]  # fixtures


async def test_it_follows_rows_and_snapshots_and_reads_nothing_meanwhile(server, one, database):
    async def full_networks():
        await index.refresh()
        return [network.oid for network in index.affected.get("network_full", ())]

    index = ProblemIndex(server.changes, feed := Feed(lambda _tables: None))
    for oid in range(3):
        await one(
            "vn.allocate", f"NAME=n{oid} VN_MAD=bridge AR=[TYPE=IP4,IP=10.{oid}.0.1,SIZE=1]", -1
        )
        await one("vn.hold", oid, f"LEASES=[IP=10.{oid}.0.1]")
    database.connection.execute("UPDATE network_pool SET body = 'damaged' WHERE oid = 2")
    assert await full_networks() == [0, 1]

    statements = []
    database.connection.set_trace_callback(statements.append)
    assert (await full_networks(), statements) == ([0, 1], [])

    await one("vn.release", 0, "LEASES=[IP=10.0.0.1]")
    feed.applied([RowChange("leases", "[0,0,0]", {"network_id": 0}, None)])
    assert await full_networks() == [1]

    await one("vn.release", 1, "LEASES=[IP=10.1.0.1]")
    database.versions["db_versioning"] += 1
    assert await full_networks() == []


async def test_a_hosts_firewall_error_is_listed_until_its_rules_are_loaded(server, one):
    async def failing():
        feed.applied([RowChange("firewall_errors", f"[{host}]", {"host_id": host}, None)])
        await index.refresh()
        return [(it.oid, it.cause) for it in index.affected.get("host_firewall", ())]

    index = ProblemIndex(server.changes, feed := Feed(lambda _tables: None))
    host = await one("host.allocate", "kvm1", "dummy", "dummy", -1)
    assert await failing() == []
    await server.changes.decide(enforcement.record_error, host, "a tenant's rule")
    assert await failing() == [(host, "")]
    await server.changes.decide(enforcement.confirm_generations, host, [])
    assert await failing() == []
