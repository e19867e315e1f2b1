"""Actions reach a backend that they do not know by the key ``backend`` of its volumes."""

import asyncio

import pytest

from oned.agent import storage
from oned.agent.agent import Agent
from oned.agent.errors import AgentError
from proof.orders import Vm, disk
from proof.sim.cloud.hypervisor import Health, Hypervisor
from proof.sim.cloud.system import SimSystem

VOLUME = disk() | {"volume": {"host": "", "path": "group/one", "backend": "other"}}


class Recorder:
    """A backend that is its own volume, and records the names of the methods that are called."""

    stores = actions = ()

    def __init__(self):
        self.calls = []

    def volume(self, *_arguments):
        return self

    def __getattr__(self, name):
        async def record(*_arguments, **_options):
            self.calls.append(name)

        return record


@pytest.fixture
async def run():
    host, vm = Hypervisor("node", asyncio.get_running_loop()), Vm()
    host.health = Health(copy_seconds=0, start_seconds=0)
    agent = Agent(SimSystem(host), {"history": "zone", "term": 1})
    await agent.accept()

    async def carry_out(action, **arguments):
        order = vm.order(action, **arguments)
        order["work"]["machine"].update(volumes=[VOLUME], epoch=1)
        assert (await agent.run(order, print))["outcome"] == "done"

    return carry_out


@pytest.mark.usefixtures("virtual_time")
async def test_a_volume_is_active_from_its_vms_arrival_until_it_leaves(run, monkeypatch):
    known = {**storage.backends(), "other": (backend := Recorder())}
    monkeypatch.setattr(storage, "backends", lambda: known)
    for action, arguments, calls in (
        ("prepare", {"disks": [VOLUME]}, ["create"]),
        ("receive", {"source": None}, ["prepare_arrival", "connect"]),
        ("activate", {}, ["connect", "activate"]),
        ("delete", {}, ["deactivate"]),
        ("take-over", {"disks": [], "port": 0}, ["evict", "connect", "activate"]),
        ("delete", {"with_volumes": True}, ["delete", "deactivate"]),
    ):
        backend.calls.clear()
        await run(action, **arguments)
        assert backend.calls == calls, action


async def test_an_order_for_an_unknown_backend_stays_open(run):
    with pytest.raises(AgentError, match="no storage backend other"):
        await run("prepare", disks=[VOLUME])
