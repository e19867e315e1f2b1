"""Simulated hosts take over OpenNebula's logical volumes, or refuse and change nothing."""

from contextlib import closing

import pytest

from oned.resources.datastores.backends.lvm import LVM
from proof.sim.cloud.files import DiskImage, Link
from tests.cloud.contract_hosts import do
from tests.cloud.storage_guests import Guest, refused
from tests.cloud.storage_hosts.lvm import GROUP, Simulated


@pytest.fixture
async def pair():
    made = Simulated()
    made.backend = LVM
    with closing(made):
        await made.connect()
        yield made


class OldGuest(Guest):
    """A VM of the first host, with a thin volume and what is named after it."""

    def __init__(self, pair, *suffixes):
        super().__init__(LVM, pair.new_image(), "thin")
        self.files, self.volume_name = pair.nodes[0].files, self.disk.partition("/")[2]
        self.pool = pair.san.add(GROUP, f"vm-one-{self.oid}-pool", DiskImage(size_mb=16), "pool")
        for suffix in ("", *suffixes):
            name = self.volume_name + suffix
            pair.san.add(GROUP, name, DiskImage(size_mb=4), "thin").pool = self.pool
        self.files.put(f"{self.directory}/.host", b"a\n")
        self.link(f"/dev/{self.disk}")

    def link(self, target):
        self.files.put(f"{self.directory}/disk.0", Link(target.encode()))

    def adopt(self, *, is_stored=False):
        order = self.order("adopt-vm", disks={"vda": self.volume}, has_directory=False)
        order["work"]["machine"]["is_stored"] = is_stored
        order["work"]["front_ends"] = []
        return order


def tags(pair):
    return {name: it.tags for name, it in pair.volumes().items() if it.tags}


@pytest.mark.parametrize("is_stored", [False, True])
@pytest.mark.usefixtures("virtual_time")
async def test_only_the_host_of_a_vm_holds_its_pool(pair, is_stored):
    guest = OldGuest(pair, "_s0", "_one_s1", "_one_backup", "_one_backup_3", "0_one_backup")
    await do(pair.hosts[0], *(guest.adopt(is_stored=is_stored) for _ in range(2)))
    own = (it.removeprefix(guest.disk) for it in pair.volumes() if it.startswith(guest.disk))
    assert sorted(own) == ["", "0_one_backup", "_one_s0", "_one_s1"]
    assert guest.pool.tags == (set() if is_stored else {"onezone.host=a"})
    assert guest.pool.skips_activation
    assert pair.volumes()[guest.disk].skips_activation
    assert is_stored or not pair.exists(f"{guest.directory}/.host")
    guest.epoch += 1
    if is_stored:
        await do(pair.hosts[1], guest.create())
    else:
        await refused(pair.hosts[1], guest.create(), "is active on a")


async def test_the_directory_of_a_stopped_vm_loses_its_links_to_devices(pair):
    guest = OldGuest(pair)
    order = guest.adopt(is_stored=True)
    order["work"].update(has_directory=True, former_directory="", system_snapshots=[])
    assert pair.exists(f"{guest.directory}/disk.0")
    await do(pair.hosts[0], order)
    assert not pair.exists(f"{guest.directory}/disk.0")


async def test_a_disk_that_is_another_volume_is_not_adopted(pair):
    (guest := OldGuest(pair)).link("/dev/vg-one-7/elsewhere")
    await refused(pair.hosts[0], guest.adopt(), "its data is in /dev/vg-one-7/elsewhere")
    assert not tags(pair)


async def test_a_missing_volume_is_not_adopted(pair):
    guest = OldGuest(pair)
    del pair.san.directory(GROUP).entries[guest.volume_name]
    await refused(pair.hosts[0], guest.adopt(), f"{guest.disk} is missing")


async def test_a_volume_of_another_zone_is_not_adopted(pair):
    guest = OldGuest(pair)
    pair.volumes()[guest.disk].tags = theirs = frozenset({"onezone.owner=other/vm-1"})
    await refused(pair.hosts[0], guest.adopt(), "belongs to another zone")
    assert tags(pair) == {guest.disk: theirs}
