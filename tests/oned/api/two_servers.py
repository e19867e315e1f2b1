"""API servers that forward to their leader."""

import pytest

from oned.api.server import ApiServer
from oned.raft.types import Configuration, Role, ServerId
from tests.oned.api.conftest import make_database, member  # type: ignore[import-not-found]


@pytest.fixture
async def zone(config):
    """Two servers: 0 leads, 1 follows and has the same rows."""
    databases = [make_database(member(0)), make_database(member(0))]
    servers = [ApiServer(database, config) for database in databases]
    for api in servers:
        await api.start()
    members = Configuration(
        tuple(
            member(n, endpoint=f"http://127.0.0.1:{api.port}/RPC2") for n, api in enumerate(servers)
        )
    )
    for database in databases:
        database.members = members
    follower = databases[1]
    follower.state = follower.state._replace(server_id=ServerId(1), role=Role.FOLLOWER)
    yield list(zip(servers, databases, strict=True))
    for api in servers:
        await api.stop()
    for database in databases:
        database.close()
