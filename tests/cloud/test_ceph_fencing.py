"""What Ceph's blocklist does and does not prevent, on a real cluster."""

import subprocess
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import closing, contextmanager
from datetime import UTC, datetime, timedelta

import pytest

from lab.cloudlab import gates
from lab.cloudlab.cloud import HOST_MONITORED, Cloud, settle, vm_template
from lab.cloudlab.servers import Fault, Servers
from lab.hostlab import guests
from lab.hostlab.ceph import USER, Ceph
from lab.hostlab.lab import VIRSH, Host, Lab, temporary
from lab.hostlab.processes import LabError
from oned.model.vm_states import State
from proof.orders import Subject
from tests.cloud.ceph_cloud import Pool
from tests.cloud.contract_hosts import JOURNAL, do
from tests.cloud.storage_hosts import RealPair
from tests.cloud.storage_hosts.ceph import CLUSTER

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


@pytest.fixture
async def pair(lab: Lab) -> AsyncIterator[RealPair]:
    with closing(RealPair(lab)) as made:
        await made.connect()
        yield made
    for host in lab.hosts:  # for the zone of the later tests
        host.path(f"{JOURNAL}/token.json").unlink()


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


async def test_a_blocklisted_host_cannot_write(
    lab: Lab, pair: RealPair, ceph: Ceph, image: str
) -> None:
    (other, host), subject = lab.hosts, Subject()
    work = {"clusters": [CLUSTER], "addresses": [host.address, "fd00:0::12"]}
    with opened(host, image) as old:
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


def running_on(lab: Lab, vm: int) -> list[str]:
    return [run.host for run in lab.runs(f"one-{vm}") if run.is_running]


def wait_until_back(cloud: Cloud, host: Host) -> None:
    def problem() -> object:
        found = cloud.info("host", cloud.host_id(host))
        return found.findtext("STATE") != HOST_MONITORED and f"{found.findtext('.//ERROR')}"

    settle(problem)


def test_the_old_copy_runs_but_never_writes_again(
    cloud: Cloud, zone: Servers, ceph: Ceph, tiny_image: str
) -> None:
    """The host loses only the servers. It still reaches Ceph, so nothing else stops its writes."""
    lab, pool, (other, host) = cloud.lab, Pool(cloud, ceph), cloud.lab.hosts
    cloud.call("cluster.update", 0, "HA_POLICY=RESTART HA_BLOCKLIST=YES", 1)
    template = vm_template(pool.image("tiny", f"PATH={tiny_image}"))
    file = cloud.import_image("file", guests.tiny(), "TYPE=DATABLOCK")
    vm, unwilling = (
        cloud.deploy(template + it, host, pool.system) for it in ("", "HA_BLOCKLIST=NO")
    )
    shared = cloud.system_datastore("nas", "shared")
    mixed = cloud.deploy(f"{template} DISK=[IMAGE_ID={file}]", host, shared)
    for each in (vm, unwilling, mixed):
        pool.wait_for_boots(each, 1)

    entry, rule = f"{host.address}:0/0", ("INPUT", "-s", lab.address(1), "-j", "DROP")
    other.run("ssh", host.name, "sudo", "iptables", "-A", *rule)
    leader, _ = zone.leader()
    cloud.client = zone.client(avoiding=leader)
    settle(lambda: not cloud.info("host", cloud.host_id(host)).findtext(".//FENCE_STATE"))
    zone.inject(Fault.KILL, leader)
    pool.wait_for_boots(vm, 2)
    assert running_on(lab, vm) == [other.name, host.name]
    assert running_on(lab, unwilling) == running_on(lab, mixed) == [host.name]
    other.run("ssh", host.name, *VIRSH, "reset", f"one-{vm}")  # It would count one more boot.

    with gates.hold(lab, zone.leader()[1], f"vm-{vm}", "release", gates.Moment.BEFORE) as gate:
        other.run("ssh", host.name, "sudo", "iptables", "-D", *rule)
        settle(lambda: not gate.is_reached())
        settle(lambda: running_on(lab, unwilling) or running_on(lab, mixed))
        assert entry in ceph.blocklist(), "the old domain is still there"
    wait_until_back(cloud, host)
    assert running_on(lab, vm) == [other.name]
    assert entry not in ceph.blocklist()
    for each in (unwilling, mixed, vm):  # The first two had lost their disks, and restart.
        cloud.wait_for_vm(each, State.RUNNING)
        pool.wait_for_boots(each, 2)


def test_a_guest_outlives_its_host(cloud: Cloud, ceph: Ceph, tiny_image: str) -> None:
    pool, (other, host) = Pool(cloud, ceph), cloud.lab.hosts
    cloud.call("cluster.update", 0, "HA_POLICY=RESTART HA_BLOCKLIST=YES", 1)
    vm = cloud.deploy(vm_template(pool.image("second", f"PATH={tiny_image}")), host, pool.system)
    pool.wait_for_boots(vm, 1)
    began = time.monotonic()
    host.kill()
    settle(lambda: running_on(cloud.lab, vm) != [other.name])
    pool.wait_for_boots(vm, 2)
    print(f"The guest wrote to its disk {time.monotonic() - began:.1f} s after the power failure")
    host.heal()
    wait_until_back(cloud, host)
    assert running_on(cloud.lab, vm) == [other.name]
    assert f"{host.address}:0/0" not in ceph.blocklist()
