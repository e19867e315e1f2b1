"""A real Ceph cluster beside the lab's hosts."""

from __future__ import annotations

import pytest

from lab.hostlab.ceph import Ceph
from lab.hostlab.lab import Lab


@pytest.fixture(scope="module")
def ceph(lab: Lab) -> Ceph:
    cluster = Ceph(lab)
    cluster.start()
    return cluster
