"""Migrations between two real hypervisors, while the leader, a host or their link fails."""

import math
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest

from lab.cloudlab import gates, writers
from lab.cloudlab.cloud import DATASTORES, RECOVER, Cloud, settle
from lab.cloudlab.gates import Gate, Moment
from lab.cloudlab.servers import Fault, Servers
from lab.hostlab import guests, records
from lab.hostlab.lab import Host, Lab
from oned.model.vm_states import State

pytestmark = [pytest.mark.integration, pytest.mark.timeout(500)]

KVM = False  # Only emulated CPUs differ between hosts.

SAVE, POWEROFF, HARD = range(3)


class Scene:
    """A writing guest that starts on ``here``, and the faults around it."""

    def __init__(self, zone: Servers, lab: Lab) -> None:
        self.zone, self.lab, self.cloud = zone, lab, Cloud(zone.client(), lab)
        self.here, self.there = lab.hosts
        self.counter = self.boots = 0

    def start(self, storage: str, *, linux: bool = False, extra: str = "") -> None:
        if linux:
            image = self.cloud.import_image(guests.linux().stem, guests.linux())
            template = writers.linux_template(image) + extra
        else:
            template = writers.tiny_template(self.cloud) + extra
        self.is_linux = linux
        self.writes = 0
        self.datastore = self.cloud.system_datastore(storage, storage)
        self.vm = self.cloud.deploy(template, self.here, self.datastore)
        self.domain = f"one-{self.vm}"
        if linux:
            self.count()
        else:
            self.wait_for_boots(1)

    def count(self) -> int:
        """Check that the Linux guest has lost no count and no write, and return its boots."""
        page = guests.wait_for_page(self.cloud.address(self.vm))
        assert page["counter"] > self.counter
        self.counter = page["counter"]
        writes = writers.check_linux(self.cloud.address(self.vm))
        if page["boots"] > self.boots:
            assert writes["at_boot"] >= self.writes
        self.writes = writes["acknowledged"]
        self.boots = page["boots"]
        return self.boots

    def disks(self) -> list[Path]:
        roots = [self.lab.shared, *(host.path(DATASTORES) for host in self.lab.hosts)]
        return [disk for root in roots for disk in root.glob(f"*/{self.vm}/disk.0")]

    def wait_for_boots(self, count: int) -> None:
        settle(lambda: (found := [*map(guests.tiny_boots, self.disks())]) != [count] and [found])

    def migrate(self, *, live: bool = False, mode: int = SAVE, host: Host | None = None) -> None:
        target = self.cloud.host_id(host or self.there)
        if not self.is_linux:
            self.writes = writers.check_tiny(self.disks()[0], is_running=False)
        self.cloud.call("vm.migrate", self.vm, target, live, False, self.datastore, mode)

    def migrate_slowly(self) -> None:
        self.limit(4)
        self.migrate(live=True)
        self.wait_for_output(" MiB left")
        settle(lambda: not any(run.is_running for run in self.there.runs()))

    def limit(self, mib_per_second: int) -> None:
        self.here.virsh("migrate-setspeed", self.domain, str(mib_per_second))

    def wait_for_output(self, text: str) -> None:
        settle(lambda: text not in (it := self.cloud.call("vm.operations", self.vm)) and it)

    def hold(self, action: str, moment: Moment) -> Gate:
        return gates.hold(self.lab, self.zone.leader()[1], f"vm-{self.vm}", action, moment)

    def inject(self, fault: str) -> None:
        if fault == "leader":
            leader, term = self.zone.leader()
            self.cloud.client = self.zone.client(avoiding=leader)
            self.zone.inject(Fault.KILL, leader)
            settle(lambda: gates.lowest_term(self.lab) <= term)
        elif fault == "link":
            self.lab.cut_link(self.here, self.there)
        else:
            {"source": self.here, "target": self.there}[fault].kill()

    def heal(self) -> None:
        for host in self.lab.hosts:
            if not host.has_power():
                host.heal()
        self.lab.heal_links()
        self.zone.heal()

    def act(self, action: str, state: State) -> None:
        self.cloud.call("vm.action", action, self.vm)
        self.cloud.wait_for_vm(self.vm, state)

    def error(self) -> str:
        return self.cloud.info("vm", self.vm).findtext("USER_TEMPLATE/ERROR", "")

    def ends_on(self, host: Host, state: State = State.RUNNING) -> None:
        """Check that zone and libvirt agree, no write is lost, and the other host is clean."""
        self.cloud.wait_for_vm(self.vm, state)
        record = self.cloud.info("vm", self.vm).findall("HISTORY_RECORDS/HISTORY")[-1]
        assert record.findtext("HOSTNAME") == host.address, self.error()
        [other] = {self.here, self.there} - {host}
        self.here, self.there, oid = host, other, self.cloud.host_id(other)
        settle(lambda: self.cloud.info("host", oid).find(f"VMS[ID='{self.vm}']") is not None)
        runs = self.lab.runs(self.domain)
        assert not records.overlaps(runs)
        left = [it for it in runs if it.is_running]
        assert [it.host for it in left] == [host.name] * (state is State.RUNNING)
        assert all(it.executes_from < it.paused_since == math.inf for it in left)
        [disk] = self.disks()
        assert disk.parts[-3].endswith(str(self.datastore)), self.error()
        if not self.is_linux:
            assert writers.check_tiny(disk, is_running=state is State.RUNNING) >= self.writes


@pytest.fixture
def scene(zone: Servers, lab: Lab) -> Iterator[Scene]:
    scene = Scene(zone, lab)
    yield scene
    print(*ET.fromstring(scene.cloud.call("vm.log", scene.vm)).itertext())
    scene.heal()
    scene.cloud.clear()


def test_a_vm_migrates_in_each_way(scene: Scene) -> None:
    scene.start("ssh", extra="GRAPHICS = [TYPE = VNC]")
    scene.migrate(live=True)
    scene.ends_on(scene.there)
    scene.datastore = scene.cloud.system_datastore("other", "ssh")
    scene.migrate(live=True, host=scene.here)
    scene.ends_on(scene.here)
    scene.datastore = 0
    scene.migrate()
    scene.ends_on(scene.there)
    scene.migrate(mode=POWEROFF)
    scene.ends_on(scene.there)
    scene.wait_for_boots(2)


@pytest.mark.parametrize("storage", ["shared", "ssh"])
def test_live_migrations_survive_faults(scene: Scene, storage: str) -> None:
    scene.start(storage, linux=True)
    for fault in ("leader", "target", "link", "source"):
        print("fault:", fault)
        scene.migrate_slowly()
        assert scene.count() == 1
        scene.inject(fault)
        if fault == "leader":
            scene.limit(1000)
        if fault != "source":  # The guest does not wait for the repair.
            scene.cloud.wait_for_vm(scene.vm, State.RUNNING)
            assert scene.count() == 1
        scene.heal()
        state = State.POWEROFF if fault == "source" else State.RUNNING
        scene.ends_on(scene.there if fault == "leader" else scene.here, state)
    scene.act("resume", State.RUNNING)
    assert scene.count() == 2


def test_a_source_that_dies_after_the_handover_still_knows_of_it(scene: Scene) -> None:
    scene.start("ssh")
    for is_recovered in (False, True):
        with scene.hold("send", Moment.AFTER) as gate:
            scene.migrate(live=True)
            settle(lambda: not gate.is_reached())
            scene.inject("source")
        if is_recovered:
            scene.cloud.call("vm.recover", scene.vm, RECOVER["success"])
            scene.cloud.wait_for_vm(scene.vm, State.RUNNING)
        scene.heal()
        scene.ends_on(scene.there)
    scene.wait_for_boots(1)


@pytest.mark.parametrize(
    ("mode", "action", "state"),
    [
        (SAVE, "", State.RUNNING),
        (POWEROFF, "", State.RUNNING),
        (HARD, "", State.RUNNING),
        (SAVE, "poweroff", State.POWEROFF),
        (SAVE, "suspend", State.SUSPENDED),
    ],
    ids=["checkpoint", "poff", "poff-hard", "off", "suspended"],
)
def test_cold_migrations_survive_faults(scene: Scene, mode: int, action: str, state: State) -> None:
    # The faults strike between the copies of two disks.
    scene.start("ssh", extra="DISK = [TYPE = fs, SIZE = 1, FORMAT = raw, DEV_PREFIX = vd]")
    if action:
        scene.act(action, state)
    boots = 1
    for fault in ("leader", "target", "link", "source"):
        print("fault:", fault)
        with scene.hold("receive", Moment.DURING) as gate:
            scene.migrate(mode=mode)
            settle(lambda: not gate.is_reached())
            scene.inject(fault)
        if fault in ("link", "source"):
            scene.wait_for_output("cannot log in")
        scene.heal()
        scene.ends_on(scene.there, state)
        scene.wait_for_boots(boots := boots + (mode != SAVE))
    if action:
        scene.act("resume", State.RUNNING)
        scene.wait_for_boots(1 + (state is State.POWEROFF))


def test_thin_disks_move_to_another_shared_datastore(scene: Scene) -> None:
    cloud = scene.cloud
    images = cloud.ensure("datastore", "thin", "DS_MAD=fs TM_MAD=shared SAFE_DIRS=/shared", -1)
    scene.lab.share_datastore(images)
    settle(lambda: cloud.info("datastore", images).findtext("TOTAL_MB") == "0")
    path = scene.lab.share(guests.linux())
    image = cloud.ensure("image", guests.linux().stem, f'DEV_PREFIX=vd PATH="{path}"', images)
    settle(lambda: cloud.info("image", image).findtext("STATE") != "1")
    scene.start("shared", linux=True)
    cloud.call("image.rename", image, "thin")
    first, scene.datastore = scene.datastore, cloud.system_datastore("second", "shared")
    with scene.hold("send", Moment.DURING) as gate:
        scene.migrate(live=True, host=scene.here)
        settle(lambda: not gate.is_reached())
        scene.inject("leader")
    scene.ends_on(scene.here)
    assert scene.count() == 1
    assert scene.disks()[0].stat().st_size < guests.linux().stat().st_size / 2
    scene.datastore = first
    for mode, boots in ((SAVE, 1), (HARD, 2)):
        scene.migrate(mode=mode)
        scene.ends_on(scene.there)
        assert scene.count() == boots


def test_a_shared_directory_that_is_declared_local_is_not_deleted(scene: Scene) -> None:
    scene.lab.share_datastore(scene.cloud.system_datastore("local", "local"))
    scene.start("local")
    scene.migrate(live=True)
    scene.ends_on(scene.here)
    assert "needs TM_MAD = shared" in scene.error()


def test_a_flush_survives_a_failover(scene: Scene, tmp_path: Path) -> None:
    scene.start("shared")
    scene.act("poweroff", State.POWEROFF)
    scene.start("ssh")
    host, client = (
        scene.cloud.host_id(scene.here),
        scene.zone.client(avoiding=scene.zone.leader()[0]),
    )
    (tmp_path / "auth").write_text(client.session)
    environment = os.environ | {"ONE_XMLRPC": client.endpoint, "ONE_AUTH": str(tmp_path / "auth")}
    command = ("timeout", "200", Path(sys.executable).with_name("onehost"), "flush", str(host))
    with (
        scene.hold("send", Moment.BEFORE) as gate,
        subprocess.Popen(command, env=environment, stderr=subprocess.PIPE, text=True) as flush,
    ):
        settle(lambda: not gate.is_reached())
        scene.inject("leader")
        print(output := flush.communicate()[1])
    scene.cloud.call("host.status", host, 0)
    assert flush.returncode == 0
    assert "[2/2]" in output
    assert f"VM {scene.vm}: moved to {scene.there.address}" in output
    scene.ends_on(scene.there)
    scene.wait_for_boots(1)


_NEEDS_AES = """RAW = [DATA = "<cpu><model fallback='forbid'>Westmere</model></cpu>"]"""
"""Only the first host has AES. The servers do not read RAW, so libvirt must notice."""


@contextmanager
def _refusing_starts(host: Host) -> Iterator[None]:
    """Make libvirt's hook on a host fail for every domain, which no check can foresee."""
    path = "/etc/libvirt/hooks/qemu"
    hook = host.run("cat", path, user="root")
    refusal = 'if [ "$2" = prepare ]; then echo out of order >&2; exit 1; fi'
    host.run("tee", path, user="root", stdin=f"{hook}\n{refusal}\n")
    try:
        yield
    finally:
        host.run("tee", path, user="root", stdin=hook)


def test_no_guest_is_stopped_for_a_host_that_lacks_its_cpu(scene: Scene) -> None:
    scene.start("ssh", extra=_NEEDS_AES)
    for live, text in ((False, "was not moved"), (True, "virsh migrate")):
        scene.migrate(live=live)
        scene.ends_on(scene.here)
        assert text in scene.error()
        assert "aes" in scene.error()
    assert [run.domain for run in scene.here.runs()].count(scene.domain) == 1
    scene.act("suspend", State.SUSPENDED)
    scene.migrate()
    scene.ends_on(scene.here, State.SUSPENDED)
    assert "was not moved" in scene.error()
    scene.act("poweroff-hard", State.POWEROFF)
    assert not scene.disks()[0].with_name("checkpoint").exists()
    scene.act("resume", State.RUNNING)
    scene.wait_for_boots(2)
    scene.migrate(mode=HARD)  # An emulator boots it without AES, and then it fits both hosts.
    scene.ends_on(scene.there)
    scene.wait_for_boots(3)
    for _ in range(2):
        scene.migrate()
        scene.ends_on(scene.there)
    scene.wait_for_boots(3)


@pytest.mark.parametrize("storage", ["shared", "ssh"])
def test_a_guest_that_its_target_cannot_start_runs_where_it_was(scene: Scene, storage: str) -> None:
    scene.start(storage, extra="GRAPHICS = [TYPE = VNC]")
    with _refusing_starts(scene.there):
        scene.migrate()
        scene.ends_on(scene.here)
        scene.wait_for_boots(1)
        assert "stays where it was" in scene.error()
        with scene.hold("boot", Moment.AFTER) as gate:
            scene.migrate(mode=HARD)
            settle(lambda: not gate.is_reached())
            scene.inject("leader")
        scene.ends_on(scene.here)
        scene.wait_for_boots(2)
        assert "out of order" in scene.error()
    scene.migrate()
    scene.ends_on(scene.there)
    scene.wait_for_boots(2)


def test_a_stopped_guest_survives_a_host_that_cannot_restore_it(scene: Scene) -> None:
    def deploy(host: Host, state: State) -> None:
        scene.cloud.call("vm.deploy", scene.vm, scene.cloud.host_id(host), False, scene.datastore)
        scene.cloud.wait_for_vm(scene.vm, state)

    scene.start("ssh", extra=_NEEDS_AES)
    scene.act("stop", State.STOPPED)
    deploy(scene.there, State.STOPPED)
    assert "undeploy --hard" in scene.error()
    deploy(scene.here, State.RUNNING)
    scene.wait_for_boots(1)
    scene.act("stop", State.STOPPED)
    scene.act("undeploy-hard", State.UNDEPLOYED)
    deploy(scene.there, State.RUNNING)
    scene.wait_for_boots(2)


def test_only_a_domain_that_cannot_run_is_refused(scene: Scene) -> None:
    scene.start("shared")
    scene.inject("link")
    scene.migrate()
    scene.ends_on(scene.there)
    assert "Could not check" in scene.cloud.call("vm.log", scene.vm)
    scene.heal()
    device = """RAW = [DATA = "<devices><video><model type='vbox'/></video></devices>"]"""
    scene.cloud.call("vm.updateconf", scene.vm, device, 1)
    scene.cloud.wait_for_vm(scene.vm, State.RUNNING)
    scene.migrate(mode=HARD)
    scene.ends_on(scene.here)
    assert "vbox" in scene.error()
    scene.migrate()  # The running domain does not have that device.
    scene.ends_on(scene.there)
    scene.wait_for_boots(1)
