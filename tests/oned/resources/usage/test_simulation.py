"""The made-up usage of dummy hosts, their VMs and their datastores."""

from contextlib import aclosing

import pytest

from oned.controller.drivers.dummy import DummyConnection
from oned.model.calls.template_argument import TemplateArgument
from oned.model.simulated_space import SIZE_MB
from oned.resources.datastores import Datastore, measurements
from oned.resources.hosts import reports
from oned.resources.usage import sampling, simulation
from tests.oned.resources.support.life_cycle import Cloud, drain

HOST = 2


class DummyCloud(Cloud):
    def __init__(self, known, report):
        super().__init__(known)
        self.report = report
        self.admin("host.allocate", "sim", "dummy", "dummy", -1)
        known.decide(reports.record, HOST, report)

    def allocate(self, kind, text, *arguments):
        return self.admin(f"{kind}.allocate", TemplateArgument.parse(text), *arguments)

    def run(self, size="CPU=1 MEMORY=1024", disk_mb=100, datastore=0, *, enforce=True):
        oid = self.allocate("vm", f"{size} DISK=[TYPE=fs, FORMAT=raw, SIZE={disk_mb}]", False)
        self.admin("vm.deploy", oid, HOST, enforce, datastore, "")
        drain(self)
        return oid

    def stop(self, action, oid):
        self.admin("vm.action", action, oid)
        drain(self)

    def sample(self, after_seconds=30):
        self.known.now += after_seconds
        samples = self.known.decide(sampling.take, self.host(HOST), self.report)
        self.known.observed.samples.publish(samples)
        return samples

    def measure(self, oid):
        space, _ = self.known.decide(simulation.space, Datastore.load(self.known, oid))
        self.known.decide(measurements.record, oid, {"outcome": "done", "space": space})
        return Datastore.load(self.known, oid)


@pytest.fixture
async def cloud(known):
    stream = DummyConnection("sim").reports(hypervisor="dummy", datastores="", interval_seconds=1)
    async with aclosing(stream):
        return DummyCloud(known, await anext(stream))


def test_a_host_uses_what_its_unequal_vms_use(cloud):
    cloud.run()
    cloud.run()
    loads = set()
    for _ in range(30):
        host, busy, quiet = cloud.sample()
        assert 0 < 4 * quiet.load < busy.load < 10_000
        assert 0 < quiet.memory_kb < busy.memory_kb < 2**20
        assert host.used_cpu == 800 - host.free_cpu == round((busy.load + quiet.load) / 100)
        assert host.used_memory_kb == busy.memory_kb + quiet.memory_kb
        assert host.received == busy.received + quiet.received
        loads.add(busy.load)
    assert len(loads) > 20

    cloud.stop("poweroff", 0)
    cloud.stop("terminate", 1)
    (idle,) = cloud.sample()
    assert (idle.used_cpu, idle.used_memory_kb) == (0, 0)
    assert idle.received == host.received > 0
    assert cloud.host(HOST).share["USED_DISK"] == 100


def test_a_leader_without_earlier_samples_reports_the_same_load(cloud):
    cloud.run()
    cloud.sample()
    _, before = cloud.sample()
    cloud.known.observed.samples.expire(cloud.known.now + 1)
    _, after = cloud.sample(0)
    assert (after.load, after.memory_kb) == (before.load, before.memory_kb)


@pytest.mark.parametrize(("vcpu", "cores"), [("", 1), ("VCPU=2", 2)])
def test_a_vm_uses_no_more_cores_than_it_has_vcpus(cloud, vcpu, cores):
    cloud.run(f"CPU=6 {vcpu} MEMORY=64")
    assert 0.5 * cores < max(cloud.sample()[1].load for _ in range(30)) / 10_000 <= cores


def test_an_overcommitted_host_uses_no_more_than_it_has(cloud):
    cloud.run("CPU=64 VCPU=64 MEMORY=65536", enforce=False)
    host, _ = cloud.sample()
    assert (host.used_cpu, host.free_cpu, host.free_memory_kb) == (800, 0, 0)
    assert [node.free_kb for node in host.nodes] == [0, 0]


@pytest.mark.parametrize("disk_mb", [100, SIZE_MB])
def test_a_hosts_disk_never_fills_up_and_reports_write_nothing(cloud, disk_mb):
    for count in (1, 2, 3):
        cloud.run(disk_mb=disk_mb)
        host = cloud.host(HOST)
        share = host.share
        assert share["USED_DISK"] == share["MAX_DISK"] - share["FREE_DISK"] == count * disk_mb
        assert host.free.disk_mb == SIZE_MB
        cloud.known.decide(reports.record, HOST, cloud.report)
        assert cloud.host(HOST).body() == host.body()


@pytest.mark.parametrize(("limit", "size_mb"), [("", SIZE_MB), ("LIMIT_MB=100", 100)])
def test_a_datastore_counts_its_images_but_never_fills_up(cloud, limit, size_mb):
    oid = cloud.allocate("datastore", f"NAME=sim DS_MAD=dummy TM_MAD=dummy {limit}", -1)
    for image in range(3):
        store = cloud.measure(oid)
        assert store.used_mb == store.total_mb - store.free_mb == image * size_mb
        assert store.available_mb == size_mb
        cloud.allocate("image", f"NAME=i{image} TYPE=DATABLOCK SIZE={size_mb}", oid, False)
        cloud.answer("create", oid=image, kind="IMAGE", format="raw", size_mb=size_mb)
    cloud.admin("image.delete", 0, False)
    drain(cloud)
    assert cloud.measure(oid).used_mb == 2 * size_mb


def test_disks_in_a_shared_system_datastore_count_there_and_not_on_the_host(cloud):
    oid = cloud.allocate("datastore", "NAME=nfs TYPE=SYSTEM_DS TM_MAD=shared", -1)
    cloud.measure(oid)
    vm = cloud.run(datastore=oid)
    store = cloud.measure(oid)
    assert (store.used_mb, store.available_mb) == (100, SIZE_MB)
    assert cloud.host(HOST).share["USED_DISK"] == 0
    cloud.stop("poweroff", vm)
    assert cloud.measure(oid).used_mb == 100
    cloud.stop("terminate", vm)
    assert cloud.measure(oid).used_mb == 0
