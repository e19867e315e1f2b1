"""Interrupted work on RBD volumes, and the blocklist, on a simulated Ceph."""

import asyncio
from contextlib import closing

import pytest

from oned.resources.datastores.backends.ceph import CEPH
from proof.orders import Subject
from proof.sim.cloud.hypervisor import Observer
from tests.cloud.contract_hosts import do, send
from tests.cloud.storage_guests import Guest
from tests.cloud.storage_hosts.ceph import CLUSTER, SimulatedCephPair


@pytest.fixture
async def pair():
    with closing(SimulatedCephPair()) as made:
        await made.connect()
        yield made


async def test_another_host_finishes_a_rollback_before_the_boot(pair):
    class Killer(Observer):
        def step(self, _host, what):
            if what.startswith("fill"):
                reverting.cancel()

    (old, new), vm = pair.hosts, Guest(CEPH, pair.new_image(), "thin")
    snapshot = {"disk": vm.volume, "device": "", "snapshot": 0}
    await do(old, vm.create(), vm.start())
    await pair.let_guest_write(vm, vm.disk, 1)
    await do(old, vm.order("release"), vm.order("create-disk-snapshot", **snapshot))
    pair.first.observer = Killer()
    await asyncio.wait([reverting := send(old, vm.order("revert-disk-snapshot", **snapshot))])
    assert pair.writes(vm.disk) == 0, "it is half written"
    vm.epoch = 2
    await do(new, vm.take_over())
    assert pair.writes(vm.disk) == 1


async def test_a_whole_host_is_blocklisted_for_years(pair):
    pair.cluster.blocklist["192.0.2.1:0/0"] = 3600  # an administrator's, with Ceph's default
    for addresses, outcome in (([], "failed"), (["node1"], "failed"), (["192.0.2.1"], "done")):
        order = Subject().order("blocklist-add", clusters=[CLUSTER], addresses=addresses)
        assert (await send(pair.hosts[0], order))["outcome"] == outcome
    assert pair.cluster.blocklist.keys() == {"192.0.2.1:0/0"}
    assert pair.cluster.blocklist["192.0.2.1:0/0"] > 5 * 365 * 24 * 3600
