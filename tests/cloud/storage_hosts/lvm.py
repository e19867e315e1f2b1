"""Hosts that share a disk with volume groups."""

from __future__ import annotations

import random

from oned.resources.datastores.backends.lvm import LVM, THIN_COPIES, group_of
from proof.orders import Subject
from proof.sim.cloud import lvm
from proof.sim.cloud.files import DiskImage
from tests.cloud.storage_hosts import SHARED_ID, SimulatedPair, Variant

SETTINGS = ""
VARIANTS = (Variant(THIN_COPIES, "fs_lvm_ssh-thin", "LVM_THIN_ENABLE=YES"),)
GROUP = group_of(SHARED_ID)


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
