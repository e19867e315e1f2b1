"""Three real nodes that begin with an earlier release."""

from contextlib import asynccontextmanager

import aiohttp

from oned.conversion.history import Level
from oned.model.tables.entry import Change
from oned.raft.types import ServerId
from oned.storage import tables
from tests.oned.node.zone_with_api import Client, ZoneWithApi

SERVERS = ("server-0", "server-1", "server-2")


@asynccontextmanager
async def old_zone(directory, level=Level.ACCOUNTS):
    zone = ZoneWithApi(directory, former=SERVERS, level=int(level))
    try:
        await zone.start(SERVERS[0], seed=True)
        for number, name in enumerate(SERVERS[1:], 1):
            await zone.start(name)
            await zone.add(name, number)
            await zone.until_voter(ServerId(number))
        yield zone
    finally:
        for name in list(zone.nodes):
            await zone.stop(name)


async def upgrade(zone, *names):
    for name in names:
        await zone.stop(name)
    for name in names:
        zone.former.remove(name)
        await zone.start(name)


async def store(zone, *statements):
    leader = await zone.leader()
    await leader.propose(Change(statements), term=leader.core.term)


async def changes_of_leader(zone):
    return zone.apis[(await zone.leader()).settings.name].changes


async def call(zone, method, *arguments):
    async with aiohttp.ClientSession() as http:
        client = Client(http, zone.url((await zone.leader()).settings.name))
        return await client.call(method, *arguments)


def content(reader, without=()):
    names = [table for table in tables.REPLICATED if table not in without]
    return {table: sorted(reader.rows(f"SELECT * FROM {table}")) for table in names}
