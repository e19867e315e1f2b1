"""A writing guest moves between local and shared storage, and loses no write and no snapshot."""

import json
import subprocess
from pathlib import Path

import pytest

from lab.cloudlab import writers
from lab.cloudlab.cloud import DATASTORES, IMAGE_READY, Cloud, settle
from lab.cloudlab.gates import Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from lab.hostlab.lab import Host
from oned.cli.client import ClientError
from oned.model.vm_states import State

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

LOCAL = 0


class Writer:
    """A Linux guest that writes all the time. It begins on the second host."""

    def __init__(self, cloud: Cloud, zone: Servers, template: str, datastore: int) -> None:
        self.cloud, self.guest = cloud, Guest.boot(cloud, zone, template, datastore)
        self.writes = 0
        self.has_all_writes(boots=1)

    def has_all_writes(self, *, boots: int) -> None:
        assert self.guest.page()["boots"] == boots
        report = writers.check_linux(self.cloud.address(self.guest.vm))
        assert report["acknowledged"] > self.writes
        assert boots == 1 or report["at_boot"] >= self.writes
        self.writes = report["acknowledged"] if boots == 1 else report["at_boot"]

    def migrate(self, host: Host, datastore: int, *, live: bool = False) -> None:
        self.guest.call("migrate", self.cloud.host_id(host), live, False, datastore, 0)

    def deploy(self, host: Host, datastore: int) -> None:
        self.guest.state = State.RUNNING
        self.guest.call("deploy", self.cloud.host_id(host), False, datastore)

    def directories(self) -> list[Path]:
        lab = self.cloud.lab
        roots = [lab.shared, *(host.path(DATASTORES) for host in lab.hosts)]
        return [it.parent for root in roots for it in root.glob(f"*/{self.guest.vm}/.owner")]

    def is_in(self, host: Host, datastore: int, *, boots: int = 1) -> Path:
        """Check that the guest runs there from the VM's only directory, and return that."""
        self.guest.wait()
        record = self.cloud.info("vm", self.guest.vm).findall("HISTORY_RECORDS/HISTORY")[-1]
        assert (record.findtext("HOSTNAME"), record.findtext("DS_ID")) == (
            host.address,
            str(datastore),
        )
        settle(lambda: len(found := self.directories()) != 1 and found)
        settle(lambda: "<ORDER>" in (orders := self.guest.call("orders")) and orders)
        path = f"{DATASTORES}/{datastore}/{self.guest.vm}/disk.0"
        assert path in host.virsh("domblklist", f"one-{self.guest.vm}")
        self.has_all_writes(boots=boots)
        return self.directories()[0]


def test_a_local_guest_moves_with_its_snapshots_and_then_survives_its_host(
    cloud: Cloud, zone: Servers
) -> None:
    (first, second), shared = cloud.lab.hosts, cloud.system_datastore("shared", "shared")
    template = writers.linux_template(cloud.import_image("linux", guests.linux()))
    extra = "HA_POLICY = RESTART DISK = [TYPE = fs, SIZE = 2, FORMAT = qcow2, DEV_PREFIX = vd]"
    writer = Writer(cloud, zone, f"{template}\n{extra}", LOCAL)
    guest = writer.guest
    guest.change("disksnapshotcreate", 0, "early")
    snapshot = (writer.directories()[0] / "disk.0.snap/0").read_bytes()
    for host, datastore, action in (
        (first, shared, "send"),
        (second, LOCAL, "receive"),
        (second, shared, "send"),
        (second, LOCAL, "vacate"),
    ):
        with guest.leader_killed(action, Moment.AFTER):
            writer.migrate(host, datastore, live=True)
        assert (writer.is_in(host, datastore) / "disk.0.snap/0").read_bytes() == snapshot

    guest.change("snapshotcreate", "")
    with pytest.raises(ClientError, match="without --live"):
        writer.migrate(first, shared, live=True)
    for host, datastore in ((second, shared), (first, LOCAL), (second, shared)):
        with guest.leader_killed("receive", Moment.AFTER):
            writer.migrate(host, datastore)
        assert (writer.is_in(host, datastore) / "disk.0.snap/0").read_bytes() == snapshot
    latest = guest.page()["counter"]
    guest.change("snapshotrevert", 0)
    assert guest.page()["counter"] < latest
    writer.writes = 0
    writer.has_all_writes(boots=1)

    second.kill()
    try:
        settle(lambda: cloud.call("host.fenced", cloud.host_id(second)) is None)
        settle(lambda: not any(run.is_running for run in first.runs()))
        writer.has_all_writes(boots=2)
    finally:
        second.heal()
    settle(lambda: cloud.info("host", cloud.host_id(second)).findtext("STATE") != "2")


def _shared_images(cloud: Cloud) -> tuple[int, int]:
    """Return the IDs of the Linux image and of a persistent one, in a shared datastore."""
    datastore = cloud.ensure("datastore", "thin", "DS_MAD=fs TM_MAD=shared SAFE_DIRS=/shared", -1)
    cloud.lab.share_datastore(datastore)
    settle(lambda: cloud.info("datastore", datastore).findtext("TOTAL_MB") == "0")
    system = cloud.ensure(
        "image", "base", f'DEV_PREFIX=vd PATH="{cloud.lab.share(guests.linux())}"', datastore
    )
    data = "DEV_PREFIX=vd TYPE=DATABLOCK SIZE=2 PERSISTENT=YES"
    images = system, cloud.ensure("image", "data", data, datastore)
    settle(
        lambda: [it for it in images if cloud.info("image", it).findtext("STATE") != IMAGE_READY]
    )
    return images


def test_thin_clones_and_links_keep_their_form(cloud: Cloud, zone: Servers) -> None:
    (first, second), shared = cloud.lab.hosts, cloud.system_datastore("shared", "shared")
    base, data = _shared_images(cloud)
    sources = [cloud.info("image", image).findtext("SOURCE", "") for image in (base, data)]
    template = f"{writers.linux_template(base)}\nDISK = [IMAGE_ID = {data}]"
    writer = Writer(cloud, zone, template, shared)
    guest = writer.guest

    def is_in(host: Host, datastore: int, boots: int = 1) -> None:
        directory = writer.is_in(host, datastore, boots=boots)
        command = ["qemu-img", "info", "-U", "--output=json", str(directory / "disk.0")]
        backing = json.loads(subprocess.check_output(command))["backing-filename"]
        assert [backing, str((directory / "disk.1").readlink())] == sources
        assert (directory / "disk.0").stat().st_size < guests.linux().stat().st_size / 2

    for host, datastore in ((first, LOCAL), (second, LOCAL), (second, shared), (second, LOCAL)):
        writer.migrate(host, datastore, live=True)
        is_in(host, datastore)
    for datastore in (LOCAL, shared, LOCAL):
        guest.act("stop", State.STOPPED)
        with guest.leader_killed("fetch", Moment.AFTER):
            writer.deploy(first, datastore)
        is_in(first, datastore)
    guest.act("suspend", State.SUSPENDED)
    writer.migrate(second, shared)
    guest.wait()
    guest.act("resume", State.RUNNING)
    is_in(second, shared)
    guest.act("poweroff-hard", State.POWEROFF)
    writer.migrate(second, LOCAL)
    guest.wait()
    guest.act("resume", State.RUNNING)
    is_in(second, LOCAL, boots=2)
    guest.act("terminate-hard", State.DONE)
    assert not writer.directories()
    assert cloud.info("image", data).findtext("STATE") == IMAGE_READY


@pytest.mark.parametrize("is_local", [True, False], ids=["to-shared", "to-local"])
def test_a_guest_stays_on_its_source_if_the_target_dies(
    cloud: Cloud, zone: Servers, *, is_local: bool
) -> None:
    (first, second), shared = cloud.lab.hosts, cloud.system_datastore("shared", "shared")
    old, new = (LOCAL, shared) if is_local else (shared, LOCAL)
    template = writers.linux_template(cloud.import_image("linux", guests.linux()))
    writer = Writer(cloud, zone, template, old)
    guest = writer.guest
    second.virsh("migrate-setspeed", f"one-{guest.vm}", "4")
    writer.migrate(first, new, live=True)
    settle(lambda: " MiB left" not in (output := guest.call("operations")) and output)
    first.kill()
    try:
        cloud.wait_for_vm(guest.vm, State.RUNNING)
        writer.has_all_writes(boots=1)
    finally:
        first.heal()
    guest.error = "SEND"
    writer.is_in(second, old)
