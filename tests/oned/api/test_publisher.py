"""The event port shares its machine, and does no work without a subscriber."""

import asyncio
import socket
from dataclasses import replace

import zmq
import zmq.asyncio
from structlog.testing import capture_logs

from oned.api.channels import publisher
from oned.config.publisher import Options
from oned.config.settings import EventSettings
from oned.transactions.feed import Feed


async def test_a_taken_port_is_bound_later_and_follows_subscriptions(server, one, monkeypatch):
    monkeypatch.setattr(publisher, "REBIND_SECONDS", 0.01)
    services, outbox, followed = server.changes.services, server.changes.outbox, asyncio.Queue()
    with socket.create_server(("127.0.0.1", 0)) as holder, capture_logs() as logs:
        options = Options(port=holder.getsockname()[1])
        services.config = replace(services.config, events=EventSettings(options=options))
        events = publisher.Publisher(server.changes, Feed(followed.put_nowait))
        events.start()
        while not logs:
            await asyncio.sleep(0.01)
        assert "already in use" in logs[0]["reason"]
    try:
        with zmq.asyncio.Context() as context, context.socket(zmq.SUB) as subscriber:
            subscriber.subscribe("EVENT API one.cluster.")
            subscriber.connect(f"tcp://127.0.0.1:{options.port}")
            assert "vm_pool" in await followed.get()
            assert not outbox.wants("one.vm.action")
            await one("cluster.allocate", "rack")
            assert (await subscriber.recv_multipart())[0] == b"EVENT API one.cluster.allocate 1"
        assert not await followed.get()
        assert not outbox.wants("one.cluster.allocate")
    finally:
        await events.stop()
