"""Hosts with a Ceph cluster."""

from posixpath import basename
from typing import Any

import pytest

from lab.hostlab import guests
from lab.hostlab.ceph import POOL, USER, Ceph
from lab.hostlab.lab import Lab
from proof.orders import Subject
from proof.sim.cloud import ceph as simulated
from proof.sim.cloud.files import DiskImage
from tests.cloud.storage_hosts import RealPair, SimulatedPair

CLUSTER: Any = {
    **dict.fromkeys(("config", "key_file", "data_pool"), ""),
    "monitors": [],
    "user": USER,
    "secret": "0e0e0e0e-0000-4000-8000-000000000001",
}
SETTINGS = f"CEPH_USER={USER} CEPH_SECRET={CLUSTER['secret']}"


class RealCephPair(RealPair):
    def __init__(self, lab: Lab, ceph: Ceph) -> None:
        super().__init__(lab)
        self._ceph = ceph

    def new_image(self) -> str:
        self._ceph.run("rbd", "import", guests.tiny(), name := f"{POOL}/{Subject().name}")
        return name

    def exists(self, path: str) -> bool:
        return super().exists(path) if path[0] == "/" else basename(path) in self._ceph.images()

    def writes(self, path: str) -> int:
        return self._ceph.read_byte(path, 512)

    def is_thin(self, path: str) -> bool:
        return "parent:" in self._ceph.run("rbd", "info", path)


class SimulatedCephPair(SimulatedPair):
    def __init__(self) -> None:
        super().__init__()
        self.cluster = simulated.connect(it.files for it in self._nodes.values())
        self.first, self._pool = self._nodes["a"], self.cluster.entries[POOL]

    def new_image(self) -> str:
        self._pool.change({(name := Subject().name): simulated.RbdImage(DiskImage())})
        return f"{POOL}/{name}"

    def is_thin(self, path: str) -> bool:
        return self._pool.entries[basename(path)].parent is not None


Simulated = SimulatedCephPair


def real(request: pytest.FixtureRequest) -> RealPair:
    return RealCephPair(*map(request.getfixturevalue, ("lab", "ceph")))
