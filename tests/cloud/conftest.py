"""Real hypervisors for tests: see docs/development/host-lab.md."""

import os
from collections.abc import Iterator
from contextlib import AbstractContextManager
from pathlib import Path

import pytest

from lab.cloudlab import gates, servers
from lab.cloudlab.cloud import Cloud
from lab.cloudlab.servers import Servers
from lab.hostlab import guests, records
from lab.hostlab.ceph import Ceph
from lab.hostlab.lab import Lab, kept, temporary
from lab.hostlab.lvm import San


@pytest.fixture(scope="module")
def debian(request: pytest.FixtureRequest) -> tuple[int, ...]:
    """The hosts' releases: the test's parameter, or the module's DEBIAN, such as ``(12, 13)``.

    Both override HOSTLAB_DEBIAN.
    """
    return getattr(request, "param", None) or getattr(request.module, "DEBIAN", ())


@pytest.fixture(scope="module")
def lab(
    request: pytest.FixtureRequest,
    tmp_path_factory: pytest.TempPathFactory,
    debian: tuple[int, ...],
) -> Iterator[Lab]:
    """Two hosts in this worker's network, or as many full hosts as the module's FULL_HOSTS says.

    With ``KVM = False``, the module's guests are always emulated.
    No domain may ever run twice at once, and AppArmor may refuse nothing.
    """
    full = getattr(request.module, "FULL_HOSTS", 0)
    hosts = _hosts(tmp_path_factory, full, debian, kvm=getattr(request.module, "KVM", True))
    with hosts as lab, pytest.MonkeyPatch.context() as patch:
        if full:
            patch.setattr("lab.cloudlab.cloud.WAIT_SECONDS", 600)
            patch.setattr("lab.cloudlab.cloud.POLL_SECONDS", 1)
        yield lab
        assert not records.overlaps(lab.runs())
        assert not lab.denials()


def _hosts(
    folders: pytest.TempPathFactory, full: int, debian: tuple[int, ...] = (), *, kvm: bool = True
) -> AbstractContextManager[Lab]:
    if full and (folder := os.environ.get("HOSTLAB_DIR")):
        return kept(Path(folder), full, debian=debian)
    return temporary(folders.mktemp("lab"), full or 2, kvm=kvm, full=bool(full), debian=debian)


@pytest.fixture(scope="session")
def san(tmp_path_factory: pytest.TempPathFactory) -> Iterator[San]:
    """Two full hosts that are prepared for LVM, shared by all modules."""
    with _hosts(tmp_path_factory, 2) as lab:
        (shared := San(lab, group_mb=200)).start()
        yield shared
        assert not records.overlaps(lab.runs())
        assert not lab.denials()


@pytest.fixture(scope="module")
def ceph(lab: Lab) -> Ceph:
    """A real Ceph cluster for the hosts. Its tests belong in the part ``ceph``."""
    cluster = Ceph(lab)
    cluster.start()
    return cluster


@pytest.fixture(scope="module")
def linux_image(lab: Lab) -> str:
    """The path on every host of a qcow2 image that answers HTTP."""
    return lab.share(guests.linux())


@pytest.fixture(scope="module")
def tiny_image(lab: Lab) -> str:
    """The path on every host of a raw image that boots at once and obeys the power button."""
    return lab.share(guests.tiny())


@pytest.fixture(scope="module")
def zone(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Servers]:
    """Three servers with the lab's hosts, network and datastore. Their logs must show no bug."""
    gates.install(lab)
    with servers.running(tmp_path_factory.mktemp("zone"), lab) as zone:
        Cloud(zone.client(), lab).register()
        yield zone
        assert not zone.exceptions()


@pytest.fixture
def cloud(zone: Servers, lab: Lab) -> Iterator[Cloud]:
    """The zone's API. After the test, its servers are healed and its VMs and images deleted."""
    cloud = Cloud(zone.client(), lab)
    yield cloud
    zone.heal()
    cloud.clear()
