"""A restored zone asks whether its original is alive. Servers' and hosts' answers are given."""

import asyncio
from dataclasses import dataclass, field

import pyone
import pytest

from oned.controller import activator
from oned.controller.drivers.interface import Unreachable
from oned.controller.witnesses import AskingDriver, Witnesses
from oned.model import activation
from oned.model.activation import Phase
from oned.model.tables import zone_history
from oned.resources.hooks.queue import QUEUE
from oned.resources.zone.restores import copies

TOKEN = {"history": "", "term": 1}
OLD = "http://old.invalid:2633/RPC2"
HOOK = "NAME=h TYPE=api CALL=one.group.allocate COMMAND=x"


@dataclass
class World:
    """What answers, and a ``Driver`` that records which hosts the zone has taken."""

    original: str
    hosts: dict = field(default_factory=lambda: {"node1": "", "nas": ""})
    servers: dict = field(default_factory=dict)
    taken: list = field(default_factory=list)

    async def shell(self, host, _script):
        if host not in self.hosts:
            raise Unreachable("No route to host.")
        return f"{self.hosts[host]}\nend\n"

    async def probe(self, url):
        return self.servers.get(url)

    async def connect(self, host, _token):
        self.taken.append(host)


def restore(database, *, inactive=False):
    history = zone_history.rebuilt(database, 1, lambda _size: "1")
    for statement in (history, *copies.marked(database, inactive=inactive)):
        database.rows(statement.sql, statement.parameters)
    database.versions["system_attributes"] += 1


@pytest.fixture
async def world(server, database, one):
    await one("host.allocate", "node1", "kvm", "kvm", -1)
    await one("host.allocate", "simulated", "dummy", "dummy", -1)
    await one("datastore.update", 1, "BRIDGE_LIST=nas", 1)
    await one("zone.update", 0, f'ENDPOINT="{OLD}"', 1)
    await one("hook.allocate", HOOK)
    made = World(zone_history.read(database))
    server.changes.ask = lambda _host, query, _uid: activator.survey(made.shell, query, made.probe)
    restore(database)
    return made


async def settled(server):
    await activator.settle_copy(server.changes)
    return server.changes.services.phase


@pytest.mark.parametrize(
    ("history", "phase"),
    [
        ("{original}", Phase.INACTIVE),
        ("{original}.rebuilt", Phase.INACTIVE),
        (None, Phase.INACTIVE),
        ("", Phase.ACTIVE),
        ("another", Phase.ACTIVE),
    ],
)
async def test_only_a_server_of_the_original_counts(world, server, history, phase):
    told = history and history.format(original=world.original)
    world.servers[OLD] = {"history": told, "has_leader": True}
    assert await settled(server) is phase


@pytest.mark.parametrize("host", ["node1", "nas"])
async def test_a_connected_host_keeps_it_inactive_for_good(world, server, typed, one, host):
    world.hosts[host] = "leader 192.0.2.7"
    assert await settled(server) is Phase.INACTIVE
    shown = (await typed("onezone", "show", 0))[1]
    assert f"host {host} is connected to a leader at 192.0.2.7" in shown
    assert "onezone activate 0" in shown
    with pytest.raises(pyone.OneActionException, match="onezone activate 0"):
        await one("image.allocate", "NAME=new TYPE=DATABLOCK SIZE=1", 1, False)
    for options in ([], ["--check"]):
        code, _, errors = await typed("onezone", "activate", 0, *options)
        assert (code != 0, "192.0.2.7" in errors) == (True, True)

    world.hosts[host] = ""
    assert "can be activated" in (await typed("onezone", "activate", 0, "--check"))[1]
    assert await settled(server) is Phase.INACTIVE
    assert "is active" in (await typed("onezone", "activate", 0))[1]
    assert server.changes.services.phase is Phase.ACTIVE


async def test_a_copy_of_a_copy_that_is_kept_inactive_asks_nobody(world, server, database):
    restore(database, inactive=True)
    restore(database)
    server.changes.ask = None
    assert await settled(server) is Phase.INACTIVE
    assert copies.KEPT_INACTIVE in activation.advice(database)


@pytest.mark.parametrize(("output", "taken"), [("", ["node1"]), ("leader 192.0.2.7", [])])
async def test_a_host_that_answers_late_is_asked_first(world, server, output, taken):
    del world.hosts["node1"]
    assert await settled(server) is Phase.ACTIVE
    driver = AskingDriver(Witnesses(None, server.changes, world.shell), world)
    with pytest.raises(Unreachable, match="No route"):
        await driver.connect("node1", TOKEN)
    world.hosts["node1"] = output
    await asyncio.gather(driver.connect("node1", TOKEN), return_exceptions=True)
    assert world.taken == taken
    assert server.changes.services.phase is (Phase.ACTIVE if taken else Phase.INACTIVE)
    assert server.changes.read(copies.is_unasked, "node1") is not bool(taken)


async def test_force_takes_the_hosts_from_a_live_original(world, server, typed):
    del world.hosts["node1"]
    await settled(server)
    world.hosts["node1"] = "leader 192.0.2.7"
    driver = AskingDriver(Witnesses(None, server.changes, world.shell), world)
    with pytest.raises(Unreachable, match="connected to a leader"):
        await driver.connect("node1", TOKEN)
    assert "is a copy" in (await typed("onezone", "activate", 0, "--skip", "node1"))[2]
    assert (await typed("onezone", "activate", 0, "--force"))[0] == 0
    await driver.connect("node1", TOKEN)
    assert world.taken == ["node1"]


@pytest.mark.parametrize(("output", "jobs"), [("", 1), ("leader 192.0.2.7", 0)])
async def test_an_early_call_waits_and_runs_hooks_only_if_active(
    world, server, database, one, *, output, jobs
):
    world.hosts["node1"] = output
    early = asyncio.ensure_future(one("group.allocate", "early"))
    await one("zone.info", 0)
    await settled(server)
    await early
    assert len(QUEUE.find(database)) == jobs
