"""Mount tables, a takeover during a deletion, and the order of the network steps."""

import asyncio

import pytest

from oned.agent import network
from oned.agent.agent import Agent
from oned.agent.linux.volumes import has_mount
from oned.agent.network.backend import Backend
from proof.orders import DATASTORES, Vm
from proof.sim.cloud.hypervisor import Health, Hypervisor
from proof.sim.cloud.system import SimSystem


@pytest.fixture
async def host():
    made = Hypervisor("node", asyncio.get_running_loop())
    made.health = Health(copy_seconds=0, start_seconds=0, shutdown_seconds=0)
    return made


async def outcome(system, order, history="zone", **machine):
    agent = Agent(system, {"history": history, "term": 1})
    await agent.accept()
    order["work"]["machine"].update(machine)
    return (await agent.run(order, print))["outcome"]


@pytest.mark.parametrize(
    ("mount", "directory", "expected"),
    [
        ("/ds/1 nfs4", "/ds/1", True),
        ("/ds/1 nfs4", "/ds/100", False),
        ("/ds nfs4", "/ds/1", True),
        ("/ds xfs", "/ds/1", False),
        ("/ds xfs", "/mnt/unmounted", False),
        (r"/my\040nas fuse.other", "/my nas/1", True),
    ],
)
def test_a_local_disk_is_not_taken_for_a_mount(mount, directory, expected):
    assert has_mount(f"/dev/a / ext4 rw 0 0\nb {mount} rw 0 0\n", directory, "/ds") == expected


async def test_a_takeover_just_before_a_deletion_keeps_the_disks(host):
    vm, other = Vm(), Hypervisor("other", host.loop)
    host.files.put(f"{DATASTORES}/0/.shared", b"")
    other.files.find(DATASTORES).change({"0": host.files.find(f"{DATASTORES}/0")})

    class Slow(SimSystem):
        async def rename(self, path, target, host=""):
            if path == vm.directory:
                await outcome(SimSystem(other), vm.order("activate"), storage="shared", epoch=2)
            await super().rename(path, target, host)

    first = {"storage": "shared", "epoch": 1}
    assert await outcome(Slow(host), vm.prepare(), **first) == "done"
    assert await outcome(Slow(host), vm.order("delete"), **first) == "failed"
    assert await outcome(Slow(host), vm.boot(), "zone.restored", **first) == "done"


async def test_a_boot_discards_a_checkpoint(host):
    vm = Vm()
    await outcome(SimSystem(host), vm.prepare())
    host.files.put(f"{vm.directory}/checkpoint", b"memory")
    assert await outcome(SimSystem(host), vm.boot()) == "done"
    assert host.files.find(f"{vm.directory}/checkpoint", synced=True) is None


@pytest.mark.parametrize("ending", ["shutdown", "destroy", "release", "cleanup"])
async def test_network_steps_surround_the_domain(host, monkeypatch, ending):
    vm, steps = Vm(), []

    class Recording(Backend):
        async def before(self, _system, _nic):
            steps.append(("before", len(host.domains)))

        async def after(self, _system, _nic):
            steps.append(("after", len(host.domains)))

        async def clean(self, _system, _nic):
            steps.append(("clean", len(host.domains)))

    monkeypatch.setitem(network.BACKENDS, "recording", Recording())
    for order in (vm.prepare(), vm.boot(), vm.order(ending)):
        assert await outcome(SimSystem(host), order, nics=[{"backend": "recording"}]) == "done"
    assert steps == [("before", 0), ("after", 1), ("clean", 0)]
