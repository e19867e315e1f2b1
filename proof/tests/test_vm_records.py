"""The records beside the disks, as three simulated servers and their hosts keep them."""

import multiprocessing
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from posixpath import dirname
from unittest.mock import patch

import pytest

from oned.agent.protocol.records import FILE
from oned.controller.records import agenda, writer
from oned.model.common import sealing
from oned.model.pools.encryption import AttributeCipher
from oned.resources.vms.lifecycle.placements import PLACEMENTS
from oned.resources.vms.model import Vm
from oned.resources.vms.records import envelope
from oned.resources.vms.records.model import VmRecord
from proof.sim.cloud import scripts
from proof.sim.cloud.hypervisor import DATASTORES
from proof.sim.cloud.trial import CloudTrial, run_cloud

pytestmark = pytest.mark.timeout(600)


class Cloud:
    """A trial whose VM 0 runs."""

    def __init__(self, trial: CloudTrial) -> None:
        self.trial, self.world = trial, trial.world
        self.perform("create")
        self.home = self.world.hosts[self.world.judge.tables.vms[0].host]

    def perform(self, script: str) -> None:
        self.trial.complete(scripts.perform(self.trial, script))
        self.trial.come_to_rest()
        self.world.run(1)

    def call(self, method: str, *arguments: object) -> None:
        self.trial.complete(self.trial.users.administer(f"one.{method}", *arguments))

    def records(self) -> list[tuple[str, VmRecord]]:
        """Return each durable record with its path. A shared file counts once."""
        cipher = AttributeCipher(self.world.key_file.read_text())
        paths = {
            file: path
            for host in self.world.hosts.values()
            for path, file in host.files.walk(DATASTORES)
            if path.endswith(FILE)
        }
        return [
            (path, envelope.unseal(cipher, file.synced.decode().strip()))
            for file, path in paths.items()
            if isinstance(file.synced, bytes)
        ]

    def current(self) -> VmRecord:
        """Require exactly one record, which equals the tables, and return it."""
        ((path, record),) = self.records()
        tables = self.world.rules.ledger.reference
        assert record.vm() == Vm.load(tables, 0), path
        assert list(record.placements) == PLACEMENTS.find(tables, vm=0), path
        assert record.operation is None, record.operation
        assert not self.unwritten()
        return record

    def unwritten(self) -> set[int]:
        dispatcher = self.trial.leader()._dispatcher
        assert dispatcher is not None
        return dispatcher.changes.services.observed.unwritten_records

    def fail_over(self) -> None:
        leader = self.trial.leader()
        leader.crash(power_lost=False)
        self.trial.wait(20, self.trial.has_leader, "a leader is elected")
        self.trial.heal()


def follows_each_operation(cloud: Cloud) -> None:
    stamps = [cloud.current().stamp]
    for word in (
        *("live-migrate", "migrate", "undeploy", "deploy-elsewhere", "stop", "resume"),
        *("disk-attach-persistent", "nic-attach", "poweroff", "undeploy"),
    ):
        cloud.perform(word)
        stamps.append(cloud.current().stamp)
    assert stamps == sorted(set(stamps)), stamps
    cloud.perform("terminate")
    assert not cloud.records()


def is_never_absent(cloud: Cloud) -> None:
    """Even if only orders write it, as when all servers are lost just after one."""
    with patch.object(writer, "ROUND_SECONDS", 3600):
        for word in ("live-migrate", "migrate", "undeploy", "deploy-elsewhere", "stop", "resume"):
            cloud.trial.begin(scripts.perform(cloud.trial, word))
            while not cloud.trial.is_at_rest():
                cloud.world.run(0.02)
                assert cloud.records(), word


def follows_a_restart_on_another_host(cloud: Cloud) -> None:
    cloud.perform("protect home-fenced until-moved heal")
    (placement,) = cloud.current().placements
    assert placement.hostname != cloud.home.name


def follows_changes_without_orders(cloud: Cloud) -> None:
    for method, *arguments in (
        ("vm.rename", 0, "renamed"),
        ("vm.rename", 0, cloud.current().vm().name),  # The judge knows it by its name.
        ("vm.chown", 0, 0, 0),
        ("vm.chmod", 0, 1, 1, 0, 1, 0, 0, 0, 0, 0),
        ("vm.schedadd", 0, "SCHED_ACTION = [ ACTION = poweroff, TIME = 4000000000 ]"),
        ("vn.rename", 0, "backbone"),
        ("image.rename", 0, "debian"),
    ):
        before = cloud.current().stamp
        cloud.call(str(method), *arguments)
        cloud.world.run(1)
        assert cloud.current().stamp > before, method
    record = cloud.current()
    names = {(used.kind, used.name) for used in record.references}
    assert {("VNET", "backbone"), ("IMAGE", "debian"), ("USER", "oneadmin")} <= names, names
    assert {("SECURITY_GROUP", "default"), ("HOST", cloud.home.name)} <= names, names
    assert "debian" in record.images[0]
    assert [action.action for action in record.schedules] == ["poweroff"]


def is_left_alone_in_an_idle_zone(cloud: Cloud) -> None:
    ((path, _),) = cloud.records()
    file = cloud.home.files.find(path)
    cloud.world.run(2 * agenda.DELAY_SECONDS)
    assert cloud.home.files.find(path) is file


def is_written_by_the_next_leader(cloud: Cloud) -> None:
    cloud.call("vm.update", 0, "NOTE = late", 1)
    assert not cloud.records()[0][1].vm().template.get("NOTE")
    cloud.fail_over()
    cloud.world.run(2)
    assert cloud.current().vm().template.get("NOTE") == "late"


def follows_the_first_boot_when_many_vms_start(cloud: Cloud) -> None:
    with patch.object(writer, "FIRST_BOOTS", 1), patch.object(writer, "ROUND_SECONDS", 15):
        cloud.fail_over()
        cloud.perform("create fill-host")
        assert len(cloud.records()) == 2
    cloud.world.run(16)
    assert [record.operation for _, record in cloud.records()] == [None] * 3


def is_deleted_by_the_next_leader_if_detached(cloud: Cloud) -> None:
    cloud.perform("undeploy")
    ((path, record),) = cloud.records()
    assert dirname(path).endswith(f"/records/{record.subject}")
    with patch.object(writer, "ROUND_SECONDS", 3600):
        cloud.call("vm.deploy", 0, record.vm().current_history.hid, False, -1)
        cloud.world.run(5)
    assert len(cloud.records()) == 2
    cloud.fail_over()
    cloud.world.run(3)
    cloud.current()
    cloud.perform("terminate")


def is_rewritten_with_a_new_key_at_a_bounded_rate(cloud: Cloud) -> None:
    cloud.perform("create fill-host")
    old_key = cloud.world.key_file.read_text()
    places = [
        (host.files, path) for host in cloud.world.hosts.values() for path, _ in cloud.records()
    ]
    before = [files.read(path) for files, path in places]
    cloud.world.key_file.write_text("n" * 32)
    rewritten = set()
    with patch.object(writer, "PER_SECOND", 2):
        cloud.call("zone.adoptkey", 0, old_key, False)
        for _ in range(40):
            rewritten.add(sum(files.read(path) not in before for files, path in places))
            cloud.world.run(0.25)
    assert rewritten == {0, 1, 2, 3}, rewritten
    assert len(cloud.records()) == 3
    new_key = AttributeCipher("n" * 32)
    zones_keys = sealing.completed(cloud.world.rules.ledger.reference, new_key)
    as_in_a_backup = next(content for content in before if isinstance(content, bytes))
    assert envelope.unseal(zones_keys, as_in_a_backup.decode().strip()).home


def fails_no_operation_and_is_retried(cloud: Cloud) -> None:
    ((path, _),) = cloud.records()
    cloud.home.files.remove(path)
    cloud.home.files.put(f"{path}/obstacle", b"x")
    cloud.perform("poweroff")
    cloud.perform("resume")
    assert cloud.world.judge.tables.vms[0].state == "RUNNING"
    assert cloud.unwritten() == {0}
    cloud.home.files.remove(path)
    cloud.world.run(agenda.DELAY_SECONDS + 1)
    cloud.current()


def simulate(scenario: Callable[[Cloud], None], storage: str) -> str:
    return str(run_cloud(1, lambda trial: scenario(Cloud(trial)), storage).violation or "")


@pytest.fixture(scope="module")
def process() -> Iterator[ProcessPoolExecutor]:
    """The simulator changes the limits and the logging of its process."""
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as executor:
        yield executor


@pytest.mark.parametrize(
    ("scenario", "storage"),
    [
        *((follows_each_operation, storage) for storage in ("local", "shared", "ceph", "lvm")),
        *((is_never_absent, storage) for storage in ("local", "ceph", "lvm")),
        *((follows_a_restart_on_another_host, storage) for storage in ("shared", "lvm")),
        (follows_changes_without_orders, "local"),
        (is_left_alone_in_an_idle_zone, "local"),
        (is_written_by_the_next_leader, "local"),
        (follows_the_first_boot_when_many_vms_start, "local"),
        (is_deleted_by_the_next_leader_if_detached, "ceph"),
        (is_rewritten_with_a_new_key_at_a_bounded_rate, "local"),
        (fails_no_operation_and_is_retried, "local"),
    ],
)
def test_a_record(
    process: ProcessPoolExecutor, scenario: Callable[[Cloud], None], storage: str
) -> None:
    assert process.submit(simulate, scenario, storage).result() == ""
