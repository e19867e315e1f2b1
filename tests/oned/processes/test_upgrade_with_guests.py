"""Zones with real guests and open orders are upgraded, and their backups are restored."""

import os
import re
import subprocess
import sys
from xml.etree import ElementTree as ET

import pytest

from lab import history
from lab.cloudlab import gates
from lab.cloudlab.cloud import IMAGE_READY, Cloud, id_of, settle, vm_template
from lab.cloudlab.servers import exchange_keys
from lab.hostlab import guests, records
from lab.hostlab.lab import temporary
from oned.cli.client import Client
from oned.model.vm_states import State
from tests.oned.processes.mixed_zone import PRESENT, MixedZone, written_to

pytestmark = [pytest.mark.integration, pytest.mark.timeout(500)]

RELEASE_0_1, RELEASE_0_2 = history.RELEASES["0.1"], history.RELEASES["0.2"]
SECRET = "stored-as-clear-text"
DOCUMENTS = 80
PADDING = "x" * 70_000
"""Makes each document a batch of its own, so that the migration lasts long enough to be killed."""

MEASURED = {"MONITORING", "LAST_POLL", "TOTAL_MB", "FREE_MB", "USED_MB", "FREE_DISK", "USED_DISK"}
"""Elements that follow a host's reports."""
ADDED = {
    *(
        "NUMA_NODES",
        "GUEST_ARCHS",
        "SWTPM",
        "UEFI_FIRMWARE",
        "UEFI_MACHINES",
        "MACHINE_ALIASES",
        "GUEST_CPU_FEATURES",
        "CPU_VENDOR",
        "CPU_SIGNATURE",
        "GUEST_OPTIONS",
        "LIBVIRT_VERSION",
        "SECURITY_GROUP_RULE",
        "SHARED",
    ),
    *("KVM_MACHINES", "KVM_CPU_MODEL", "KVM_CPU_MODELS", "KVM_CPU_FEATURES"),
}
"""Elements that 0.2 left out or empty."""
CHANGED_IN_LISTS = re.compile(r".*/VCPU=|/VNET/AR_POOL/AR/(\w+_END|USED_LEASES)=.*")
"""Since 0.4, lists follow OpenNebula's schemas in these."""


@pytest.fixture
def lab(tmp_path_factory):
    with temporary(tmp_path_factory.mktemp("lab"), 1) as lab:
        gates.install(lab)
        yield lab


@pytest.fixture
def zone(tmp_path, source_of):
    """A zone of 0.2, with secrets that 0.1 stored."""
    zone = MixedZone(tmp_path / "zone")
    try:
        zone.start_missing(source_of(RELEASE_0_1))
        zone.call("one.user.allocate", "alice", "password", "core", [])
        zone.call("one.user.update", 2, f"SSH_PASSPHRASE={SECRET}", 1)
        for _ in range(DOCUMENTS):
            zone.call("one.document.allocate", f"NAME=d PROVISION_BODY={SECRET} A={PADDING}", 1)
        zone.down()
        (zone.directory / "one_key").touch(0o600)
        (zone.directory / "one_key").write_text("k" * 64)
        zone.start_missing(source_of(RELEASE_0_2))
        zone.until(lambda: zone.call("one.zone.level") == 3, "the level of 0.2 is reached")
        yield zone
    finally:
        zone.down()


def connect(zone, lab) -> Cloud:
    return Cloud(Client(zone.leader()["endpoint"], zone.session), lab)


def leaves(element, path=""):
    path = f"{path}/{element.tag}"
    if element.tag in MEASURED | ADDED:
        return []
    if not len(element):
        return [f"{path}={(element.text or '').replace(PADDING, 'padding')}"]
    children = sorted(element, key=lambda child: child.tag)
    return [leaf for child in children for leaf in leaves(child, path)]


def objects(cloud) -> dict[str, list[str]]:
    """All objects as clients read them, alone and in lists."""
    found = {}
    for kind in ("vm", "vn", "image", "host", "datastore", "cluster", "group"):
        for listed in [each for each in cloud.pool(kind) if each.findtext("ID")]:
            oid = id_of(listed)
            found[f"{kind} {oid} in a list: {listed.tag}"] = [
                leaf for leaf in leaves(listed) if not CHANGED_IN_LISTS.fullmatch(leaf)
            ]
            found[f"{kind} {oid}"] = leaves(cloud.info(kind, oid))
    for kind, oid in (("user", 2), *(("document", oid) for oid in range(DOCUMENTS))):
        found[f"{kind} {oid}"] = leaves(ET.fromstring(cloud.call(f"{kind}.info", oid, True)))
    return found


def assert_as_before(cloud, before) -> None:
    after = objects(cloud)
    assert after.keys() == before.keys()
    for name in before:
        assert after[name] == before[name], name


def onedb(environment, *arguments) -> None:
    command = [sys.executable, "-c", "from oned.cli.onedb import main; main()", *arguments]
    subprocess.run(command, env=os.environ | environment, check=True, timeout=120)


def kill_the_leader_during_the_migration(zone) -> None:
    leader = zone.leader()
    zone.call("one.zone.holdlevel", 0, False)
    zone.until(lambda: zone.unfinished().get("document-secrets"), "the first batch is committed")
    zone.kill(leader)
    assert 0 < str(zone.stored(leader["name"])["document_pool"]).count(SECRET) < DOCUMENTS
    zone.wait_until_migrated()
    zone.start_missing(PRESENT)
    zone.until(zone.is_whole, "the killed leader is back")


def create_vms(cloud) -> list[int]:
    """Two running VMs and one on hold, all with leases and counted in a user's quota."""
    cloud.register()
    cloud.call("vn.hold", 0, f"LEASES=[IP={cloud.lab.address(101)}]")
    image = cloud.import_image("tiny", guests.tiny())
    vms = [cloud.create_vm(image, hold=hold) for hold in (False, False, True)]
    for vm in vms[:2]:
        cloud.wait_for_boot(vm)
    for vm in vms:
        cloud.call("vm.chown", vm, 2, 1)
    return vms


def check_backup(restored, backup, zone, before) -> None:
    """Restore it beside the upgraded zone. It has no key for the host, so cannot monitor it."""
    try:
        restored.restore(backup, zone.directory / "one_key")
        restored.up()
        restored.wait_until_migrated()
        after = objects(connect(restored, None))
    finally:
        restored.down()
    assert after.keys() == before.keys()
    for name in before:
        kept = [leaf for leaf in before[name] if "STATE=" not in leaf]
        assert set(kept) <= set(after[name]), name
    assert SECRET not in str(restored.stored(restored.listed()[0]["name"]))


def test_upgrade_and_restore(lab, zone, source_of, tmp_path):
    exchange_keys(zone.directory, lab)
    backup, cloud = tmp_path / "0.2.bck", connect(zone, lab)
    running, stopping, starting = create_vms(cloud)
    with written_to(zone), gates.hold_all(lab) as gate:
        cloud.call("vm.action", "poweroff-hard", stopping)
        cloud.call("vm.deploy", starting, 0, False, -1, "")
        image = cloud.create_image("empty", "TYPE=DATABLOCK\nSIZE=1")
        before = objects(cloud)
        first, second, third = zone.order(2)
        onedb({"PYTHONPATH": source_of(RELEASE_0_2)}, "backup", backup, "-s", zone.database(third))

        zone.call("one.zone.holdlevel", 0, True)
        zone.replace(first, PRESENT)
        for leader in (first, third):
            zone.promote(leader)
            for kind in ("vm", "vn", "image"):
                zone.call(f"one.{kind}.update", 0, "", 1)  # each release rewrites the other's rows
            assert_as_before(connect(zone, lab), before)
        zone.replace(second, PRESENT)
        zone.replace(third, PRESENT)
        kill_the_leader_during_the_migration(zone)
        assert_as_before(connect(zone, lab), before)

        check_backup(MixedZone(tmp_path / "restored", servers=1), backup, zone, before)

        gate.open()
        cloud = connect(zone, lab)
        cloud.wait_for_vm(stopping, State.POWEROFF)
        cloud.wait_for_boot(starting)
        settle(lambda: cloud.info("image", image).findtext("STATE") != IMAGE_READY)
        assert [run.is_running for run in lab.runs(f"one-{running}")] == [True]
        assert cloud.boots(running) == [1]
        cloud.clear()
        assert cloud.info("vn", 0).findtext("USED_LEASES") == "1"
        assert cloud.info("host", 0).findtext("HOST_SHARE/MEM_USAGE") == "0"
        assert [len(lab.runs(f"one-{vm}")) for vm in (running, stopping, starting)] == [1, 1, 1]
    tables = [zone.stored(name) for name in (first, second, third)]
    assert tables[0] == tables[1] == tables[2]
    assert SECRET not in str(tables[0])


def test_a_guest_that_0_2_booted_migrates(source_of, tmp_path):
    zone = MixedZone(tmp_path / "zone")
    with temporary(tmp_path / "lab") as lab:
        try:
            zone.start_missing(source_of(RELEASE_0_2))
            exchange_keys(zone.directory, lab)
            cloud = connect(zone, lab)
            cloud.register()
            template = vm_template(cloud.import_image("tiny", guests.tiny()))
            cloud.wait_for_boot(vm := cloud.deploy(f"{template} GRAPHICS=[TYPE=VNC]", lab.hosts[0]))
            zone.down()
            zone.start_missing(PRESENT)
            zone.wait_until_migrated()
            for host, live in ((1, True), (0, False)):
                cloud.call("vm.migrate", vm, host, live)
                settle(lambda: len(ET.fromstring(cloud.call("vm.operations", vm))))
                cloud.wait_for_boot(vm)
        finally:
            zone.down()
        runs = sorted(lab.runs(), key=lambda run: run.start)
        assert [run.host for run in runs] == ["node1", "node2", "node1"]
        assert not records.overlaps(runs)


@pytest.mark.parametrize("release", ["0.3", "0.4", "0.5", "0.6"])
def test_leaders_of_two_releases_finish_each_others_orders(lab, source_of, tmp_path, release):
    zone = MixedZone(tmp_path / "zone")
    zone.start_missing(source_of(history.RELEASES[release]))
    with written_to(zone):
        exchange_keys(zone.directory, lab)
        cloud = connect(zone, lab)
        cloud.register()
        image = cloud.import_image("tiny", guests.tiny())
        vms = [cloud.create_vm(image, hold=hold) for hold in (False, True, True)]
        cloud.wait_for_boot(vms[0])
        new, _, old = zone.order(2)
        zone.call("one.zone.holdlevel", 0, True)
        zone.replace(new, PRESENT)
        for leader, stopping, starting in ((new, *vms[:2]), (old, *vms[1:])):
            with gates.hold_all(lab) as gate:
                cloud.call("vm.action", "poweroff-hard", stopping)
                cloud.call("vm.deploy", starting, 0, False, -1, "")
                zone.promote(leader)
                gate.open()
                cloud = connect(zone, lab)
                cloud.wait_for_vm(stopping, State.POWEROFF)
                cloud.wait_for_boot(starting)
        zone.down()
        zone.start_missing(PRESENT)
        zone.call("one.zone.holdlevel", 0, False)
        zone.wait_until_migrated()
        cloud = connect(zone, lab)
        cloud.call("vm.action", "resume", vms[0])
        cloud.wait_for_boot(vms[0], 2)
        cloud.clear()
        assert [len(lab.runs(f"one-{vm}")) for vm in vms] == [2, 1, 1]
