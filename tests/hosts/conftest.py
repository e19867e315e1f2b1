"""Hosts that tests share: one lab a file, and one front-end for all files that let it fail.

The package is built once for all.
"""

import fcntl
import os
import warnings
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.hosts import debian, former
from tests.hosts.front_end import SERVERS, FrontEnd
from tests.hosts.installed import InstalledLab
from tests.hosts.lab import Lab, unavailable, wait_until
from tests.hosts.writers import Writer
from tools.artifacts import packages


def _need_hosts() -> None:
    reason = unavailable()
    if reason is not None:
        with warnings.catch_warnings():
            warnings.simplefilter("always")
            warnings.warn(f"NOT TESTED: the floating IP, {reason}", stacklevel=1)
        pytest.skip(f"no hosts can be made here: {reason}")


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """An empty lab."""
    _need_hosts()
    lab = Lab(tmp_path_factory.mktemp("hosts"))
    try:
        yield lab
    finally:
        lab.end()


@pytest.fixture(scope="session")
def package(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with two revisions of the Debian package, `1.deb` and `2.deb`."""
    _need_hosts()
    debian.root()
    common = tmp_path_factory.getbasetemp()
    if "PYTEST_XDIST_WORKER" in os.environ:
        common = common.parent
    folder = common / "package"
    with (common / "package.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.exists():
            made = tmp_path_factory.mktemp("package")
            built = packages.build(["deb"], [1, 2], folder=made, effort=0)
            for (_, revision), file in built.items():
                file.rename(made / f"{revision}.deb")
            made.rename(folder)
    return folder


@pytest.fixture(scope="module")
def installed_lab(
    tmp_path_factory: pytest.TempPathFactory, package: Path
) -> Iterator[InstalledLab]:
    """A lab whose hosts with systemd have the package in `/mnt`."""
    lab = InstalledLab(tmp_path_factory.mktemp("installed"), package)
    try:
        yield lab
    finally:
        lab.end()


@pytest.fixture(scope="session")
def front_end(tmp_path_factory: pytest.TempPathFactory, package: Path) -> Iterator[FrontEnd]:
    """Three servers. Its tests are ``alone``, and so in one process."""
    lab = InstalledLab(tmp_path_factory.mktemp("front-end"), package)
    try:
        yield FrontEnd(lab)
    finally:
        lab.end()


@pytest.fixture
def former_front_end(tmp_path: Path, package: Path) -> Iterator[FrontEnd]:
    """Three servers of the former release, which is `/mnt/1.deb`. `/mnt/2.deb` is this one."""
    shared = tmp_path / "packages"
    shared.mkdir()
    (shared / "1.deb").write_bytes(former.package().read_bytes())
    (shared / "2.deb").hardlink_to(package / "1.deb")
    lab = InstalledLab(tmp_path, shared)
    try:
        yield FrontEnd(lab)
    finally:
        lab.end()


@pytest.fixture
def writer(front_end: FrontEnd) -> Iterator[Writer]:
    """A client that writes. In the end every server has all that was acknowledged."""
    front_end.wait_until_whole()
    writer = Writer(front_end.lab, front_end.session)
    wait_until(lambda: writer.done, "the first write")
    yield writer
    writer.stop()
    written = {user for _, user in writer.done}
    for name in SERVERS:
        wait_until(lambda: written <= front_end.users(name), f"{name} has all users")  # noqa: B023
