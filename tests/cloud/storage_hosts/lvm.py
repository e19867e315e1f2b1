"""Hosts that share a disk with volume groups."""

import asyncio
import random
from collections.abc import Callable

import pytest

from lab.hostlab import guests
from lab.hostlab.lvm import San
from oned.agent.protocol import Order, Query, Result
from oned.config.cloud import TimeoutSettings
from oned.controller.drivers.interface import Connection
from oned.controller.drivers.ssh.driver import SshDriver
from oned.resources.datastores.backends.lvm import LVM, THIN_COPIES, group_of
from proof.orders import Subject, Vm
from proof.sim.cloud import lvm
from proof.sim.cloud.files import DiskImage
from tests.cloud.storage_hosts import SHARED_ID, TOKEN, RealPair, SimulatedPair, Variant

SETTINGS = ""
VARIANTS = (Variant(THIN_COPIES, "fs_lvm_ssh-thin", "LVM_THIN_ENABLE=YES"),)
TIMEOUT_SECONDS = 1800
GROUP = group_of(SHARED_ID)
_TIMEOUTS = TimeoutSettings(ssh=180, libvirt=180, mount=60)

_THICK = """lvcreate -qq -y -ky -K -ay -Zn -Wn -L4m -n "$1" "$0"
dd if="$2" of="/dev/$0/$1" bs=4M iflag=fullblock conv=sync,fsync status=none
udevadm settle; lvchange -an "$0/$1"
"""
_THIN = """lvcreate -qq -y -ky -an -L4m --type thin-pool --poolmetadataspare n -n "$1-pool" "$0"
lvcreate -qq -y -ky -K -ay -V4m --thinpool "$1-pool" -n "$1" "$0"
dd if="$2" of="/dev/$0/$1" bs=1M conv=fsync status=none
udevadm settle; lvchange -an "$0/$1" "$0/$1-pool"
"""


class _OnDemand:
    """Starting an agent takes seconds, and most tests need only one."""

    def __init__(self, driver: SshDriver, address: str) -> None:
        self._driver, self._address = driver, address
        self._connection: Connection | None = None

    async def run(self, order: Order, progress: Callable[[str], None]) -> Result:
        return await (await self._connected()).run(order, progress)

    async def ask(self, query: Query) -> Result:
        return await (await self._connected()).ask(query)

    def close(self) -> None:
        if self._connection:
            self._connection.close()

    async def _connected(self) -> Connection:
        self._connection = self._connection or await self._driver.connect(self._address, TOKEN)
        return self._connection


class RealLvmPair(RealPair):
    """Full hosts. Each test begins with an empty group."""

    def __init__(self, san: San) -> None:
        super().__init__(san.lab)
        self.san, self.nodes = san, san.lab.hosts
        san.add_group(GROUP)

    async def connect(self) -> None:
        driver = SshDriver(self._lab.ssh_directory, timeouts=_TIMEOUTS)
        self.hosts = [_OnDemand(driver, it.address) for it in self.nodes]

    def new_image(self) -> str:
        return self.new_volume() if self.backend is LVM else super().new_image()

    def new_volume(self) -> str:
        return self._add(_THICK)

    def new_persistent_image(self) -> str:
        return self._add(_THIN)

    def exists(self, path: str) -> bool:
        return super().exists(path) if path[0] == "/" else path in self.san.volumes()

    def writes(self, path: str) -> int:
        if path[0] != "/":
            return self.san.read(path, 512, 512)[0]
        return int(self._first.run("qemu-io", "-rU", "-c", "read -v 512 1", path).split()[1], 16)

    def is_thin(self, path: str) -> bool:
        """Whether it depends on a thick image."""
        found = self.san.volumes() if path[0] != "/" else {}
        while path in found and found[path]["origin"]:
            if not found[path := f"{GROUP}/{found[path]['origin']}"]["pool_lv"]:
                return True
        return False

    async def let_guest_write(self, _vm: Vm, path: str, count: int) -> None:
        host = self.san.holder(path)
        async with asyncio.timeout(300):
            while self.san.read(path, 512, 512, host)[0] != count:
                await asyncio.sleep(1)

    def fence_first(self) -> None:
        self.san.drop_devices(self._first)

    def _add(self, script: str) -> str:
        name, image = Subject().name[:8], self._lab.share(guests.tiny())
        self._first.run("sh", "-ec", script, GROUP, name, image, user="root")
        return f"{GROUP}/{name}"


class SimulatedLvmPair(SimulatedPair):
    def __init__(self) -> None:
        super().__init__()
        self.nodes = list(self._nodes.values())
        self.san = lvm.connect((it.files for it in self.nodes), [GROUP])

    def close(self) -> None:
        super().close()
        assert not self.san.violations

    def add_datastore(self, oid: int, *, is_system: bool) -> None:
        if is_system != (self.backend is LVM):
            self.san.add_group(group_of(oid))

    def new_image(self) -> str:
        return self.new_volume() if self.backend is LVM else super().new_image()

    def new_volume(self) -> str:
        self.san.add(GROUP, name := Subject().name, DiskImage(size_mb=4))
        return f"{GROUP}/{name}"

    def new_persistent_image(self) -> str:
        name = Subject().name
        pool = self.san.add(GROUP, f"{name}-pool", DiskImage(size_mb=4), "pool")
        self.san.add(GROUP, name, DiskImage(size_mb=4), "thin").pool = pool
        return f"{GROUP}/{name}"

    def exists(self, path: str) -> bool:
        return super().exists(path) if path[0] == "/" else path in self.volumes()

    def writes(self, path: str) -> int:
        return super().writes(path) if path[0] == "/" else len(self.volumes()[path].image.writes)

    def is_thin(self, path: str) -> bool:
        return path[0] != "/" and self.volumes()[path].external_origin is not None

    def fence_first(self) -> None:
        lvm.devices_of(self._files).lose_power(random.Random(0))

    def volumes(self) -> dict[str, lvm.Volume]:
        return dict(lvm.volumes(self._files))


Simulated = SimulatedLvmPair


def real(request: pytest.FixtureRequest) -> RealPair:
    return RealLvmPair(request.getfixturevalue("san"))
