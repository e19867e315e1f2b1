"""API servers that forward to their leader."""

import pytest

from oned.api.server import ApiServer
from oned.raft.types import Configuration, Role, ServerId
from tests.oned.api.conftest import make_database, member  # type: ignore[import-not-found]


class DirectChannel:
    """Stands in for the peer connections: it hands each call to the member of that name."""

    def __init__(self, name, channels):
        self.answer, self._channels = None, channels
        channels[name] = self

    async def call(self, name, request, **_options):
        return await self._channels[name].answer(request)

    async def stop_serving(self):
        self.answer = None


@pytest.fixture
async def zone(config):
    """Two servers: 0 leads, 1 follows and has the same rows."""
    databases = [make_database(member(0)), make_database(member(0))]
    channels = {}
    servers = [
        ApiServer(database, config, call_channel=DirectChannel(member(n).name, channels))
        for n, database in enumerate(databases)
    ]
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
