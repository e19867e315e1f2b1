"""Hooks and ZeroMQ events of three real servers whose leader is killed."""

import asyncio
import http.client
import xmlrpc.client
from base64 import b64decode
from contextlib import suppress

import pytest
import zmq
import zmq.asyncio
from lxml import etree

from lab.processes import free_ports
from lab.zonelab.zone import Zone
from oned.model.calls.registry import WITHHELD

pytestmark = [pytest.mark.integration, pytest.mark.timeout(500)]

VM = "CPU=1\nMEMORY=64\nSERVICE_ID=7\n"
SECRETS = "CONTEXT=[PASSWORD=hunter2, ANY=hunter2] GRAPHICS=[TYPE=vnc, PASSWD=hunter2] B=hunter2"


@pytest.fixture
async def zone(tmp_path):
    zone = Zone(tmp_path / "zone")
    try:
        await zone.found(3)
        yield zone
    finally:
        await zone.close()


async def call(zone, server, method, *arguments):
    def send():
        with xmlrpc.client.ServerProxy(zone.endpoints()[server]) as proxy:
            return getattr(proxy, f"one.{method}")(zone.session, *arguments)

    succeeded, answer, *_ = await asyncio.to_thread(send)
    if not succeeded:
        raise ConnectionError(answer)
    return answer


async def until(check):
    async with asyncio.timeout(120):
        while not (found := await check()):
            await asyncio.sleep(0.1)
    return found


async def test_a_hook_has_every_event_after_ten_kills_of_the_leader(zone, tmp_path):
    script = tmp_path / "append"
    script.write_text(f'#!/bin/sh\nsleep 0.05\necho "$ONE_EVENT_ID $2" >>{tmp_path}/$1\n')
    script.chmod(0o755)
    triggers = {"api": "CALL=one.vm.allocate", "state": "RESOURCE=VM\nSTATE=HOLD"}
    for kind, trigger in triggers.items():
        (tmp_path / kind).touch()
        text = f'NAME={kind}\nTYPE={kind}\nCOMMAND={script}\nARGUMENTS="{kind} $API $TEMPLATE"\n'
        await call(zone, await until(zone.leader), "hook.allocate", text + trigger)

    async def create(server):
        with suppress(OSError, http.client.HTTPException):
            await call(zone, server, "vm.allocate", VM, True)

    for round_ in range(10):
        leader = await until(zone.leader)
        calls = [asyncio.create_task(create(leader)) for _ in range(8)]
        await calls[0]
        await asyncio.sleep(0.025 * round_)  # from calls in flight to commands in flight
        await zone.kill(leader)
        await asyncio.gather(*calls)
        await zone.start(leader)
        assert await zone.is_whole(60)

    leader = await until(zone.leader)
    pool = etree.fromstring(await call(zone, leader, "vmpool.info", -2, -1, -1, -1))
    vms = sorted(map(int, pool.xpath("VM/ID/text()")))
    assert len(vms) >= 10

    def seen(kind):
        events = dict(line.split() for line in (tmp_path / kind).read_text().splitlines())
        documents = [etree.fromstring(b64decode(each)) for each in events.values()]
        return [int(oid) for each in documents for oid in each.xpath("//VM/ID/text()")]

    await until(lambda: asyncio.to_thread(lambda: all(vms[-1] in seen(it) for it in triggers)))
    assert seen("api") == seen("state") == vms


async def test_every_server_publishes_events(zone):
    ports = dict(zip(zone.names, free_ports(3), strict=True))
    for name, port in ports.items():
        await zone.stop(name)
        with zone.local.servers[name].config.path.open("a") as file:
            file.write(f'\nHM_MAD = [ ARGUMENTS = "-p {port}" ]\n')
        await zone.start(name)
    await zone.converged()
    leader = await until(zone.leader)
    context = zmq.asyncio.Context()
    sockets = {name: context.socket(zmq.SUB) for name in ports}

    async def receive(topic):
        messages = []
        for socket in sockets.values():
            while (frames := await asyncio.wait_for(socket.recv_multipart(), 60))[0] != topic:
                pass
            messages.append(etree.fromstring(b64decode(frames[1])))
        return messages

    async def are_subscribed():
        await call(zone, leader, "vn.delete", await call(zone, leader, "vn.allocate", network, -1))
        return all([await each.poll(100) for each in sockets.values()])

    try:
        network = "NAME=probe\nVN_MAD=bridge"
        for name, socket in sockets.items():
            socket.subscribe("EVENT ")
            socket.connect(f"tcp://127.0.0.1:{ports[name]}")
        await until(are_subscribed)
        await call(zone, leader, "vm.allocate", f"{VM}ROLE_NAME=db {SECRETS}", True)
        for message in await receive(b"EVENT VM 0/HOLD/LCM_INIT "):
            assert message.findtext("VM/TEMPLATE/CONTEXT/PASSWORD") == WITHHELD
            assert message.findtext("VM/USER_TEMPLATE/ROLE_NAME") == "db"
            assert b"hunter2" not in etree.tostring(message)
        await call(zone, leader, "vm.update", 0, "READY=YES", 1)
        for message in await receive(b"EVENT API one.vm.update 1"):
            assert message.xpath("//*[TYPE='IN']/VALUE/text()") == ["****", "0", "READY=YES", "1"]

        await zone.kill(leader)
        sockets.pop(leader).close(linger=0)
        leader = await until(zone.leader)
        await call(zone, leader, "host.allocate", "node", "dummy", "dummy", -1)
        await call(zone, leader, "vm.action", "release", 0)
        await receive(b"EVENT STATE VM/ACTIVE/RUNNING/0 ")
        for message in await receive(b"EVENT SERVICE 7 "):
            assert message.findtext("REMOTE_HOST") == "node"
        other = await call(zone, leader, "host.allocate", "other", "dummy", "dummy", -1)
        await receive(b"EVENT HOST 1/MONITORED/ ")
        await call(zone, leader, "vm.migrate", 0, other, False, False, -1, 0)
        for message in await receive(b"EVENT VM 0/ACTIVE/RUNNING "):
            assert message.xpath("//HISTORY/HOSTNAME/text()") == ["node", "other"]
    finally:
        context.destroy(linger=0)

    # A read triggers its hook although a follower answers it.
    (follower,) = sockets.keys() - {leader}
    hook = "NAME=h\nTYPE=api\nCALL=one.zone.raftstatus\nCOMMAND=/bin/true"
    await call(zone, follower, "hook.allocate", hook)

    async def has_run():
        assert "<STATE>2</STATE>" in await call(zone, follower, "zone.raftstatus")
        return "<CODE>0</CODE>" in await call(zone, follower, "hook.info", 0)

    await until(has_run)
