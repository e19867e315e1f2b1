"""Simulated hosts with LVM: copies that are cancelled or in each other's way, and odd sizes."""

import asyncio
from contextlib import closing

import pytest

from oned.agent.protocol import backups
from oned.agent.storage.lvm import holding
from oned.resources.datastores.backends.lvm import LVM
from proof.orders import Subject, disk
from proof.sim.cloud import lvm
from proof.sim.cloud.files import DiskImage
from tests.cloud.contract_hosts import do, send, until
from tests.cloud.storage_guests import Guest, refused
from tests.cloud.storage_hosts import SHARED
from tests.cloud.storage_hosts.lvm import GROUP, Simulated

STAGED = {"path": f"{SHARED}/staged", "directory": SHARED}


@pytest.fixture
async def pair():
    made = Simulated()
    made.backend = LVM
    with closing(made):
        await made.connect()
        yield made


def located(path):
    return {"host": "", "path": path, "backend": "lvm", "owner": "image"}


def active(pair):
    return [it.name for node in pair.nodes for it in lvm.devices_of(node.files).sizes]


async def cancel(pair, order, successor, has_begun):
    """Send the successor to the first host while that copies."""
    pair.nodes[0].health.copy_seconds = 60
    copying = send(pair.hosts[0], order)
    await until(has_begun)
    await asyncio.sleep(0.3)
    await do(pair.hosts[0], successor)
    assert (await copying)["outcome"] == "cancelled"


async def test_a_cancelled_clone_gives_up_its_persistent_original(pair):
    original, image = pair.new_persistent_image(), Subject()
    before, place = set(pair.volumes()), {"volume": located(f"{GROUP}/img-one-9"), **STAGED}
    create = image.order("create", disk=disk(original), **place)
    remove = image.order("remove", original=located(original), **place)
    await cancel(pair, create, remove, lambda: ".part-" in str(active(pair)))
    assert (set(pair.volumes()), active(pair)) == (before, [])
    await do(pair.hosts[1], Guest(LVM, original, "link").create())


async def test_a_cancelled_publication_gives_up_its_persistent_image(pair):
    image, app = pair.new_persistent_image(), Subject()
    work = {"source": located(image), "staged": f"{SHARED}/app"}
    work["file"] = {"host": "", "path": f"{SHARED}/public"}
    orders = (app.order(it, **work) for it in ("publish", "unpublish"))
    await cancel(pair, *orders, lambda: active(pair))
    await do(pair.hosts[1], Guest(LVM, image, "link").create())


@pytest.mark.parametrize("is_settled", [True, False])
async def test_the_volume_of_a_cancelled_save_as_is_removed_or_named(pair, is_settled):
    vm, image = Guest(LVM, pair.new_image(), "thin"), located(f"{GROUP}/img-one-9")
    await do(pair.hosts[0], vm.create())
    before, export = set(pair.volumes()), vm.change("export-disk", image=image)
    successor = vm.change("settle-disk", image=image) if is_settled else vm.order("release")
    await cancel(pair, export, successor, lambda: ".part-" in str(active(pair)))
    remove = Subject().order("remove", volume=image, **STAGED)
    if is_settled:
        await do(pair.hosts[1], remove)
        assert set(pair.volumes()) == before
    else:
        await refused(pair.hosts[1], remove, "unfinished copy, which is active on a")


async def test_an_image_that_a_guest_has_open_as_a_cd_rom_is_copied(pair):
    host, image = pair.hosts[0], pair.new_image()
    reader, vm = Guest(LVM, image, "link"), Guest(LVM, image, "thin")
    reader.volume["is_cdrom"] = True
    await do(host, reader.create(), reader.start(), vm.create(), vm.start())
    assert not pair.is_thin(vm.disk)
    assert image.partition("/")[2] in active(pair)


async def test_a_thin_volume_on_large_sectors_does_not_migrate_live(pair):
    host, vm = pair.hosts[0], Guest(LVM, pair.new_image(), "thin")
    pair.san.sector_bytes = 4096
    await do(host, vm.create(), vm.start())
    target = {"host": "b", "path": vm.directory}
    result = await send(host, vm.order("send", migration="1", target=target, mirrors={}, port=0))
    assert "sectors of 4096 bytes" in result["message"]
    assert (result["details"], result["running"]) == ({"moved": False}, True)


@pytest.mark.parametrize("action", ["deactivate", "delete"])
async def test_a_device_that_the_host_has_built_on_a_volume_is_named(pair, action, monkeypatch):
    monkeypatch.setattr(holding, "_CLOSE_SECONDS", 0)
    host, vm = pair.hosts[0], Guest(LVM, pair.new_image(), "thin")
    await do(host, vm.create())
    foreign = lvm.devices_of(pair.nodes[0].files).foreign
    foreign["/dev/md127"] = pair.volumes()[vm.disk]
    await refused(host, vm.order(action), f"{vm.disk} is in use by /dev/md127 on a")
    foreign.clear()
    await do(host, vm.order(action))


def restoration(pair, size_mb, **place):
    """Of a disk that had a SIZE of 10 MB."""
    saved = f"{SHARED}/vault/b/{backups.file_name('disk.0', 0)}"
    pair.nodes[0].files.put(saved, DiskImage("qcow2", size_mb=size_mb))
    work = {"format": "raw", "disk": "disk.0", "size_mb": 10, "spare_mb": LVM.spare_mb, **STAGED}
    work["repository"] = {"host": "a", "path": f"{SHARED}/vault"}
    return Subject().order("restore-image", chain=[{"id": 0, "source": "b"}], **work, **place)


async def test_a_restored_image_has_the_size_of_its_backup(pair):
    host, volume = pair.hosts[0], located(f"{GROUP}/img-one-9")
    await refused(host, restoration(pair, 2048, volume=volume), "has 2048 MB")
    assert not pair.volumes()
    for place in ({"volume": volume}, {}):
        assert (await send(host, restoration(pair, 128, **place)))["size_mb"] == 128
    assert pair.volumes()[volume["path"]].size_mb == 128
    assert pair.nodes[0].files.read(STAGED["path"]).size_mb == 128
