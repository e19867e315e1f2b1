"""A zone of three real servers with dummy hosts, which the clients reach through a follower."""

import pytest

from tests.oned.processes.local_zone import LocalZone


@pytest.fixture(scope="module")
def zone(tmp_path_factory):
    started = LocalZone(tmp_path_factory.mktemp("zone"))
    try:
        started.up()
        one = started.client(started.leader())
        one.datastore.update(1, "DS_MAD=dummy", 1)
        for name in ("host-0", "host-1"):
            one.host.allocate(name, "dummy", "dummy", 0)
        yield started
    finally:
        started.down()


@pytest.fixture(scope="module")
def follower(zone):
    leader = zone.leader()
    return next(server for server in zone.listed() if server != leader)


@pytest.fixture(scope="module")
def one(zone, follower):
    """pyone, logged in as oneadmin."""
    return zone.client(follower)
