"""What Ceph's blocklist does and does not prevent, on a real cluster."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import UTC, datetime, timedelta

import pytest

from lab.hostlab.ceph import USER, Ceph
from lab.hostlab.lab import Host, Lab, temporary
from lab.hostlab.processes import LabError
from proof.orders import Subject
from tests.cloud.contract_hosts import JOURNAL, do
from tests.cloud.storage_hosts import CLUSTER, RealPair

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """Unlike in the other labs, a domain may run twice here."""
    with temporary(tmp_path_factory.mktemp("lab")) as lab:
        yield lab


@pytest.fixture
def image(ceph: Ceph) -> str:
    ceph.run("rbd", "create", "--size=1M", name := f"one/{Subject().name}")
    return name


class Writer:
    """QEMU's block layer on a host, which keeps an image open."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self._process = process

    def writes(self, value: int) -> bool:
        print(f"write -P {value} 0 512", file=self._process.stdin, flush=True)
        return "wrote" in next(it for it in self._process.stdout if "wrote" in it or "failed" in it)


def qemu_io(image: str) -> tuple[str, ...]:
    return "qemu-io", "--nocache", "-f", "raw", f"rbd:{image}:id={USER}"


@contextmanager
def opened(host: Host, image: str) -> Iterator[Writer]:
    command, pipe = [*host.ssh(), *qemu_io(image)], subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True) as process:
        yield Writer(process)


def write_as_new_client(host: Host, image: str, value: int) -> None:
    host.run(*qemu_io(image), "-c", f"write -P {value} 0 512")


def test_the_exclusive_lock_lets_two_hosts_write(lab: Lab, ceph: Ceph, image: str) -> None:
    assert "exclusive-lock" in ceph.run("rbd", "info", image)
    with opened(lab.hosts[0], image) as first, opened(lab.hosts[1], image) as second:
        for value, writer in enumerate((first, second, first), 1):
            assert writer.writes(value)
            assert ceph.read_byte(image, 0) == value


async def test_a_blocklisted_host_cannot_write(lab: Lab, ceph: Ceph, image: str) -> None:
    (other, host), subject = lab.hosts, Subject()
    work = {"clusters": [CLUSTER], "addresses": [host.address, "fd00:0::12"]}
    with closing(RealPair(lab)) as pair, opened(host, image) as old:
        await pair.connect()
        assert old.writes(1)
        ceph.run("ceph", "osd", "blocklist", "add", "[fd00::12]:0/0")  # for an hour
        await do(pair.hosts[0], subject.order("blocklist-add", **work))
        assert ceph.blocklist().keys() == {f"{host.address}:0/0", "[fd00::12]:0/0"}
        assert min(ceph.blocklist().values()) > datetime.now(UTC) + timedelta(days=9 * 365)
        write_as_new_client(other, image, 2)
        assert not old.writes(3)
        with pytest.raises(LabError, match="transport endpoint shutdown"):
            write_as_new_client(host, image, 4)
        assert ceph.read_byte(image, 0) == 2
        await do(pair.hosts[0], *(subject.order("blocklist-remove", **work) for _ in range(2)))
        write_as_new_client(host, image, 5)
    assert ceph.read_byte(image, 0) == 5
    for each in lab.hosts:  # for the zone of the next tests
        each.path(f"{JOURNAL}/token.json").unlink()
