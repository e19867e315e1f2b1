"""What only LVM must get right: no earlier data, one holder, and images. On full hosts."""

from collections.abc import AsyncIterator
from contextlib import closing

import pytest

from lab.hostlab import guests
from lab.hostlab.lvm import EARLIER
from oned.agent.protocol import Location
from oned.agent.protocol.disks import MB
from oned.agent.storage.lvm import tags
from oned.resources.datastores.backends.lvm import LVM, THICK_COPIES, THIN_COPIES
from proof.orders import Subject, disk
from tests.cloud.contract_hosts import do, send
from tests.cloud.storage_guests import Guest, refused
from tests.cloud.storage_hosts import SHARED, lvm
from tests.cloud.storage_hosts.lvm import GROUP, RealLvmPair

pytestmark = [pytest.mark.integration, pytest.mark.timeout(lvm.TIMEOUT_SECONDS)]


@pytest.fixture
async def pair(request: pytest.FixtureRequest) -> AsyncIterator[RealLvmPair]:
    with closing(lvm.real(request)) as made:
        made.backend = THICK_COPIES
        await made.connect()
        yield made


def rest(pair: RealLvmPair, volume: str, size_mb: int) -> set[int]:
    """The bytes of a volume after the tiny guest's megabyte."""
    return set(pair.san.read(volume, MB, (size_mb - 1) * MB))


async def test_a_thick_volume_shows_no_earlier_data(pair: RealLvmPair) -> None:
    (old, new), vm = pair.hosts, Guest(THICK_COPIES, pair.new_image())
    await do(old, vm.create())
    assert rest(pair, vm.disk, 4) == {0}
    vm.volume["size_mb"] = 7
    await do(old, vm.change("resize-disk"))
    assert rest(pair, vm.disk, 8) == {0}
    # The host loses power in the next resize, before it has zeroed anything.
    script = f'lvchange --addtag {tags.ZEROED}8 "$0"; lvextend -L16m "$0"'
    pair.nodes[0].run("sh", "-ec", script, vm.disk, user="root")
    assert rest(pair, vm.disk, 16) == {0, *EARLIER}
    pair.fence_first()
    vm.epoch = 2
    await do(new, vm.take_over())
    assert rest(pair, vm.disk, 16) == {0}


async def test_a_thin_block_shows_no_earlier_data(pair: RealLvmPair) -> None:
    vm = Guest(THIN_COPIES, pair.new_image())
    await do(pair.hosts[0], vm.create())
    write = f"write -P 1 {2 * MB + 4096} 512"
    pair.nodes[0].run("qemu-io", "-f", "raw", "-c", write, f"{vm.directory}/disk.0")
    assert rest(pair, vm.disk, 4) == {0, 1}


async def test_a_fenced_host_that_returns_leaves_the_pool_alone(pair: RealLvmPair) -> None:
    """It was not rebooted, so it still has the pool active, with outdated metadata."""
    (old, new), vm = pair.hosts, Guest(THIN_COPIES, pair.new_image())
    await do(old, vm.create())
    release, vm.epoch = vm.order("release"), 2
    await do(new, vm.take_over())
    write = f"write -P 7 {MB} {3 * MB}"
    pair.nodes[1].run("qemu-io", "-f", "raw", "-c", write, f"{vm.directory}/disk.0")
    await do(new, vm.order("deactivate"))
    await do(old, release)
    assert not any(map(pair.san.active, pair.nodes))
    assert rest(pair, vm.disk, 4) == {7}


async def test_a_persistent_disk_is_saved_in_its_images_format(pair: RealLvmPair) -> None:
    """Its VM is undeployed, and has no directory on the host that does the work."""
    (old, new), image = pair.hosts, pair.new_image()
    vm = Guest(THICK_COPIES, image)
    await do(old, vm.create())
    pair.nodes[0].run("qemu-io", "-f", "raw", "-c", "write -P 9 512 512", f"{vm.directory}/disk.0")
    await do(old, vm.order("store", stored=None), vm.order("delete", with_volumes=False))
    vm.epoch, target = 2, Location(host=pair.nodes[0].address, path=image)
    save = vm.order("save", disks={"disk.0": target})
    save["work"]["machine"]["is_stored"] = True
    await do(new, save)
    assert "file format: qcow2" in pair.nodes[0].run("qemu-img", "info", image)
    assert pair.writes(image) == 9
    assert not any(map(pair.san.active, pair.nodes))


async def test_images_are_active_only_while_they_are_used(pair: RealLvmPair) -> None:
    (first, second), (os, kept, empty) = pair.hosts, (Subject() for _ in range(3))
    vm = Guest(LVM, f"{GROUP}/img-one-1", "thin")
    thick, formatted = (vm.locate(f"{GROUP}/img-one-{it}") for it in (1, 3))
    thin = LVM.locate_persistent(vm.locate(f"{GROUP}/img-one-2"))
    staged = {"path": f"{SHARED}/staged", "directory": SHARED}
    origin = {"path": pair.san.lab.share(guests.tiny()), "safe_dirs": [], "restricted_dirs": []}
    result = await send(first, os.order("import", volume=thick, origin=origin, size_mb=1, **staged))
    assert result == {"outcome": "done", "format": "raw", "size_mb": 4}
    await do(second, kept.order("create", volume=thin, disk=disk(thick["path"]), **staged))
    blank = disk(size_mb=8, filesystem="ext4")
    await do(first, empty.order("create", volume=formatted, disk=blank, **staged))
    assert not any(map(pair.san.active, pair.nodes))
    assert pair.san.read(thin["path"], 0, 4 * MB) == guests.tiny().read_bytes() + bytes(3 * MB)
    content = pair.san.read(formatted["path"], 0, 8 * MB)
    assert (content[1080:1082], EARLIER * 64 in content) == (b"\x53\xef", False)

    # Two hosts have it as a CD-ROM, while a third VM has a clone.
    users = [Guest(LVM, thick["path"], "link") for _ in range(3)]
    for host, user in zip((first, second, second), users, strict=True):
        user.volume["is_cdrom"] = True
        await do(host, user.create())
    await do(second, vm.create(), users[1].order("delete"))
    pair.nodes[1].run("test", "-b", f"{users[2].directory}/disk.0")
    await do(first, users[0].order("delete"))
    await do(second, users[2].order("delete"))
    await refused(first, os.order("remove", volume=thick, **staged), "still has the clone")
    await do(second, vm.order("delete"))
    for subject, volume in ((os, thick), (kept, thin), (empty, formatted)):
        await do(first, subject.order("remove", volume=volume, **staged))
    assert not pair.san.volumes()
    assert not any(map(pair.san.active, pair.nodes))
