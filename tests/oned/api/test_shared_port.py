"""A removed server leaves the port that it shares with the other servers of its machine."""

import asyncio
from dataclasses import replace

import pytest

from lab.processes import free_ports
from oned.api.server import ApiServer


async def test_the_shared_port_is_open_only_while_the_server_is_a_member(database, config):
    (port,) = free_ports(1)
    database.is_removed = True
    api = ApiServer(database, replace(config, shared_port=port))
    await api.start()
    for _ in range(2):
        with pytest.raises(ConnectionRefusedError):
            await asyncio.open_connection("127.0.0.1", port)
        database.is_removed = False
        await api.follow_membership()
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        writer.write(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n")
        await reader.readuntil(b"/RPC2\n")
        database.is_removed = True
        await api.follow_membership()
        assert await reader.read() == b""
        writer.close()
    await api.stop()
