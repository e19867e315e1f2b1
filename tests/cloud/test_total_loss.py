"""All servers are lost, and a sealed backup and its key bring every guest under control again."""

import json
import math
import shutil
from dataclasses import dataclass, field

import pytest

from lab.cloudlab import servers
from lab.cloudlab.cloud import DATASTORES, IMAGE_READY, MIGRATABLE, Cloud, settle, vm_template
from lab.cloudlab.guest import Guest
from lab.hostlab import guests
from lab.zonelab.installation import Machine
from oned.cli.client import Client
from oned.model.vm_states import State
from tests.cloud.backup_cloud import Vault, qemu
from tests.cloud.restored_zones import onedb

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(900)]

OPTIONS = f"GRAPHICS = [TYPE = vnc] BACKUP_CONFIG = [MODE = INCREMENT, KEEP_LAST = 2] {MIGRATABLE}"
FACTS = (
    *("NAME", "UNAME", "STATE", "LCM_STATE", "LOCK", ".//HISTORY[last()]/HOSTNAME"),
    *("TEMPLATE/DISK/IMAGE", "TEMPLATE/NIC/IP", "TEMPLATE/GRAPHICS/PORT"),
)


def host_of(guest):
    address = guest.cloud.info("vm", guest.vm).findtext(".//HISTORY[last()]/HOSTNAME")
    return next(host for host in guest.cloud.lab.hosts if host.address == address)


def monitor(guest, *words):
    return host_of(guest).virsh("qemu-monitor-command", f"one-{guest.vm}", *words)


def drives(guest):
    devices = json.loads(monitor(guest, '{"execute": "query-block"}'))["return"]
    return [device for device in devices if not device["inserted"]["ro"]]


def marker(guest):
    return f"-P {guest.vm % 250 + 1} 4M 64k"


def mark(guest):
    """Write the VM's own pattern to each of its disks, through its QEMU."""
    for drive in drives(guest):
        for command in (f"write {marker(guest)}", "flush"):
            monitor(guest, "--hmp", f'qemu-io -d {drive["qdev"]} "{command}"')


def marked_disks(guest):
    """Return how many disks the guest has. A disk without the pattern makes qemu-io fail."""
    files = [drive["inserted"]["file"] for drive in drives(guest)]
    for file in files:
        host_of(guest).run("qemu-io", "-rU", "-c", f"read {marker(guest)}", file)
    return len(files)


def facts(guest):
    vm = guest.cloud.info("vm", guest.vm)
    return {path: [element.text for element in vm.iterfind(path)] for path in FACTS}


def running(lab):
    return {(run.domain, run.host, run.start) for run in lab.runs() if run.stop == math.inf}


@dataclass
class Storage:
    """A system datastore and an image datastore, with the same guests as any other pair."""

    cloud: Cloud
    zone: servers.Servers
    vault: Vault
    driver: str
    guests: dict[str, Guest] = field(default_factory=dict)

    def create_image(self, name, template):
        cloud = self.cloud
        oid = cloud.ensure(
            "image", f"{self.driver}-{name}", f"DEV_PREFIX=vd {template}", self.images
        )
        settle(lambda: cloud.info("image", oid).findtext("STATE") != IMAGE_READY)
        return oid

    def boot(self, name):
        template = f"{vm_template(self.image)} {OPTIONS} NAME = {self.driver}-{name}"
        guest = self.guests[name] = Guest.boot(self.cloud, self.zone, template, self.system)
        mark(guest)
        return guest

    def migrate(self, name, host, *, live):
        host_id = self.cloud.host_id(self.cloud.lab.hosts[host])
        self.guests[name].change("migrate", host_id, live, False, -1, 0 if live else 2)

    def fill(self, path):
        cloud = self.cloud
        self.system = cloud.system_datastore(self.driver, self.driver)
        settings = f"DS_MAD=fs TM_MAD={self.driver} BRIDGE_LIST={cloud.lab.hosts[0].address}"
        name = f"{self.driver}-images"
        self.images = cloud.ensure("datastore", name, f"{settings} SAFE_DIRS=/shared", -1)
        if self.driver == "shared":
            cloud.lab.share_datastore(self.images)
        settle(lambda: cloud.info("datastore", self.images).findtext("TOTAL_MB") == "0")
        self.image = self.create_image("os", f"PATH = {path}")
        for name in ("migrated", "undeployed", "backed-up", "terminated", "extended"):
            self.boot(name)
        for _ in range(2):
            self.vault.back_up(self.guests["backed-up"])

    def move_on(self):
        self.boot("created")
        self.migrate("migrated", 0, live=True)
        self.guests["undeployed"].act("undeploy-hard", State.UNDEPLOYED)
        data = self.create_image("data", "TYPE=DATABLOCK SIZE=8 PERSISTENT=YES FORMAT=qcow2")
        self.guests["extended"].change("attach", f"DISK = [IMAGE_ID = {data}]")
        mark(self.guests["extended"])
        self.guests["terminated"].act("terminate-hard", State.DONE)
        self.vault.back_up(self.guests["backed-up"])

    def operate(self):
        """Use each reclaimed VM in the way that needs what it had gained, and terminate it."""
        self.guests.pop("terminated")
        self.migrate("extended", 0, live=False)
        self.migrate("created", 0, live=True)
        self.migrate("migrated", 1, live=True)
        self.guests["undeployed"].act("resume", State.RUNNING)
        saved = self.guests["backed-up"]
        ((backup, increments),) = self.vault.chains(saved).items()
        assert increments == [1, 2]
        saved.act("poweroff-hard", State.POWEROFF)
        saved.change("restore", backup, -1, -1)
        saved.act("resume", State.RUNNING)
        for name, guest in self.guests.items():
            assert marked_disks(guest) == (2 if name == "extended" else 1)
            guest.act("terminate-hard", State.DONE)


@pytest.fixture
def machine(tmp_path):
    yield (empty := Machine(tmp_path / "new"))
    empty.stop()
    assert "Traceback" not in (empty.home / "log").read_text()


def test_three_commands_bring_back_local_and_shared_guests(lab, machine, tmp_path):
    def run(*words):
        code, output = machine.run(*words)
        assert code == 0, output
        return output

    key, file, image = (tmp_path / name for name in ("recovery.key", "zone.bck", "tiny.qcow2"))
    qemu("img", "convert", "-O", "qcow2", guests.tiny(), image)
    qemu("img", "resize", image, "8M")
    with servers.running(tmp_path / "zone", lab) as zone:
        cloud = Cloud(zone.client(), lab)
        cloud.register()
        vault, leader = Vault(cloud, "rsync"), zone.leader()[0]
        pairs = [Storage(cloud, zone, vault, driver) for driver in ("ssh", "shared")]
        for pair in pairs:
            pair.fill(lab.share(image))
        onedb(zone.local, leader, "seal", "--new-key", key, "--ca", tmp_path / "zone/authority")
        onedb(zone.local, leader, "backup", file)
        for pair in pairs:
            pair.move_on()
        everyone = [guest for pair in pairs for guest in pair.guests.values()]
        before, processes = list(map(facts, everyone)), running(lab)
        endpoint = machine.environment["ONE_XMLRPC"] = zone.local.servers[leader].endpoint
        cloud.client = Client(endpoint, zone.local.auth_file.read_text().strip())
        zone.kill_all()
    shutil.rmtree(tmp_path / "zone")

    print(run("onedb", "restore", file, "--recovery-key", key))
    machine.serve("serve")
    print(run("onezone", "reclaim", "--confirm"))

    assert list(map(facts, everyone)) == before
    assert running(lab) == processes
    assert "Total errors found: 0" in run("onedb", "fsck")
    for pair in pairs:
        pair.operate()
    assert "Total errors found: 0" in run("onedb", "fsck")
    for host in lab.hosts:
        assert not host.run("find", "-L", DATASTORES, "-name", "*.aside-*")
