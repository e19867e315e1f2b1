"""The contract of every storage backend, on simulated hosts and on real ones."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import aclosing, closing
from typing import Any

import pytest
from lxml import etree

from oned.agent import storage
from oned.agent.protocol import Order
from oned.resources.datastores.backends import BY_TM_MAD, Backend
from oned.resources.vms import volumes
from proof.orders import DATASTORES, Subject, Vm, disk
from tests.cloud.contract_hosts import do, send
from tests.cloud.storage_hosts import SHARED, Pair, RealPair, SimulatedPair

pytestmark = [pytest.mark.integration, pytest.mark.timeout(240)]

BACKENDS = {it.name: it for it in BY_TM_MAD.values()}
KINDS = [
    pytest.param(it, kind, id=f"{it.name}-{kind}")
    for it in BACKENDS.values()
    for kind, has in (("copy", True), ("thin", it.thin_formats), ("link", it.is_shared))
    if has
]
shared = pytest.mark.parametrize(
    "backend", [it for it in BACKENDS.values() if it.is_shared], ids=lambda it: it.name
)


class Guest(Vm):
    """A VM with one volume, which libvirt gets as the server names it."""

    def __init__(self, backend: Backend, image: str, kind: str = "copy") -> None:
        super().__init__()
        self.backend, self.epoch = backend, 1
        if backend.is_shared:
            self.directory = f"{SHARED}/{self.oid}"
        self.disk = image if kind == "link" else f"{self.directory}/disk.0"
        self.volume = disk(image, disk_format="qcow2") | {"kind": kind}

    def order(self, action: str, seconds: int = 600, **arguments: Any) -> Order:
        order = super().order(action, seconds, **arguments)
        order["work"]["machine"].update(storage=self.backend.name, epoch=self.epoch)
        return order

    def create(self) -> Order:
        return self.order("prepare", disks=[self.volume])

    def start(self) -> Order:
        work = self.boot()["work"]
        domain = etree.fromstring(work["xml"])
        node = domain.find("devices/disk")
        driver = etree.Element("driver", type="qcow2", cache="writethrough")
        node.replace(node.find("source"), driver)
        volumes.add_source(node, work["machine"], self.volume)
        return self.boot(xml=etree.tostring(domain, encoding="unicode"))


@pytest.fixture(params=["simulated", "real"])
async def pair(request: pytest.FixtureRequest) -> AsyncIterator[Pair]:
    made = RealPair(request.getfixturevalue("lab")) if request.param == "real" else SimulatedPair()
    with closing(made):
        await made.connect()
        yield made


async def refused(host: Any, order: Order, reason: str) -> None:
    result = await send(host, order)
    assert result["outcome"] == "failed"
    assert reason in result["message"]


def test_each_backend_has_both_halves() -> None:
    assert BACKENDS.keys() == storage.BACKENDS.keys()


@pytest.mark.parametrize(("backend", "kind"), KINDS)
async def test_a_volume_lasts_until_it_is_deleted(pair: Pair, backend: Backend, kind: str) -> None:
    host, image = pair.hosts[0], pair.new_image()
    vm = Guest(backend, image, kind)
    await do(host, vm.create(), vm.start())
    await pair.let_guest_write(vm, vm.disk, 1)
    await refused(host, vm.order("delete"), "is running")
    await do(host, vm.order("release"), vm.order("release"), vm.create())
    assert (pair.writes(vm.disk), pair.is_thin(vm.disk)) == (1, kind == "thin")
    await do(host, vm.order("delete"), vm.order("delete"))
    assert not pair.exists(vm.directory)
    assert pair.writes(image) == (kind == "link")


@shared
async def test_a_former_host_can_change_nothing(pair: Pair, backend: Backend) -> None:
    (old, new), vm = pair.hosts, Guest(backend, pair.new_image(), "thin")
    await do(old, vm.create())
    late = [vm.start(), vm.create(), *map(vm.order, ("activate", "delete", "cleanup"))]
    release = vm.order("release")
    vm.epoch = 2
    await do(new, vm.order("activate"))
    for order in late:
        await refused(old, order, "epoch 2")
    await do(new, vm.start())
    await do(old, release)
    await pair.let_guest_write(vm, vm.disk, 1)


@shared
async def test_a_running_guest_locks_its_files(pair: Pair, backend: Backend) -> None:
    (old, new), image = pair.hosts, pair.new_image()
    vm = Guest(backend, image, "thin")
    await do(old, vm.create(), vm.start())
    for host, listed in ((old, True), (new, False)):
        reports = host.reports(hypervisor="qemu", datastores=DATASTORES, interval_seconds=60)
        async with aclosing(reports):
            report, name = await anext(reports), vm.directory.removeprefix(f"{DATASTORES}/")
        assert name not in report["directories"], "it could be listed as an orphan"
        assert (name in report["shared"]) == listed
    vm.epoch = 2
    await refused(new, vm.order("delete"), "in use by a guest")
    # Under another name, because libvirt's records count a failed start as a second run.
    twin = Guest(backend, vm.disk, "link")
    await do(new, twin.create())
    await refused(new, twin.start(), "lock")
    await refused(new, Subject().order("remove", path=image), "in use by a guest")
    await pair.let_guest_write(vm, vm.disk, 1)


@shared
async def test_a_missing_mount_is_an_error(pair: Pair, backend: Backend) -> None:
    host, bare = pair.hosts[0], f"{DATASTORES}/51"
    vm = Guest(backend, f"{bare}/image", "link")
    await refused(host, vm.create(), f"has mounted {bare}")
    for known in ([vm.oid], []):
        result = await host.ask({"query": "measure", "directory": SHARED, "vms": known})
        assert (str(vm.oid) in result["orphans"]) == (not known)
    vm.directory = f"{bare}/{vm.oid}"
    for order in (vm.create(), vm.start(), vm.order("delete")):
        await refused(host, order, "is not mounted")
    result = await host.ask({"query": "measure", "directory": bare, "vms": []})
    assert "is not mounted" in result["message"]
    assert not pair.exists(bare)


@pytest.mark.parametrize("backend", BACKENDS.values(), ids=list(BACKENDS))
async def test_a_checkpoint_is_restored_once(pair: Pair, backend: Backend) -> None:
    host, vm = pair.hosts[0], Guest(backend, pair.new_image())
    await do(host, vm.create(), vm.start())
    await pair.let_guest_write(vm, vm.disk, 1)
    for verb, saved in (("save", True), ("restore", False)):
        for each in (verb, verb, "inspect"):
            result = await send(host, vm.order("checkpoint", verb=each))
            assert result == {"outcome": "done", "running": not saved, "details": {"saved": saved}}
    assert "warning" not in await send(host, vm.order("shutdown", 30)), "the guest must respond"
    assert pair.writes(vm.disk) == 1, "it did not boot again"
    await refused(host, vm.order("checkpoint", verb="restore"), "is missing")
    await refused(host, vm.order("checkpoint", verb="save"), "stopped before")
