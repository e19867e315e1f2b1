"""A zone of 0.2 with real guests and open orders is upgraded, and its backup is restored."""

from __future__ import annotations

import os
import shutil
import sqlite3
import subprocess
import sys
from contextlib import closing
from xml.etree import ElementTree as ET

import pytest
from mixed_zone import PRESENT, MixedZone, written_to

from lab.cloudlab import gates
from lab.cloudlab.cloud import IMAGE_READY, Cloud, id_of, settle, vm_template
from lab.cloudlab.servers import exchange_keys
from lab.hostlab import guests, records
from lab.hostlab.lab import temporary
from oned.cli.client import Client
from oned.cli.server.local_zone import LocalZone
from oned.model.tables.levels import LATEST
from oned.model.vm_states import State
from oned.storage.tables import REPLICATED

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(500)]

RELEASE_0_1, RELEASE_0_2 = "451b6f1", "e20b589"
SECRET = "stored-as-clear-text"
DOCUMENTS = 80
PADDING = "x" * 70_000
"""Makes each document a batch of its own, so that the migration lasts long enough to be killed."""

MEASURED = {"MONITORING", "LAST_POLL", "TOTAL_MB", "FREE_MB", "USED_MB", "FREE_DISK", "USED_DISK"}
"""Elements that follow a host's reports."""
ADDED = {"NUMA_NODES", "GUEST_ARCHS", "SWTPM", "UEFI_FIRMWARE", "SECURITY_GROUP_RULE", "SHARED"}
"""Elements that 0.2 left out or empty."""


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
            found[f"{kind} {oid} in a list: {listed.tag}"] = leaves(listed)
            found[f"{kind} {oid}"] = leaves(cloud.info(kind, oid))
    for kind, oid in (("user", 2), *(("document", oid) for oid in range(DOCUMENTS))):
        found[f"{kind} {oid}"] = leaves(ET.fromstring(cloud.call(f"{kind}.info", oid, True)))
    return found


def assert_as_before(cloud, before) -> None:
    after = objects(cloud)
    assert after.keys() == before.keys()
    for name in before:
        assert after[name] == before[name], name


def unfinished(zone) -> dict[str, int]:
    found = ET.fromstring(zone.call("one.zone.migrations", 0))
    return {each.findtext("NAME"): int(each.findtext("DONE")) for each in found}


def wait_until_migrated(zone) -> None:
    zone.until(lambda: zone.call("one.zone.level") == LATEST, "the level is raised")
    zone.until(lambda: not unfinished(zone), "the data is migrated")


def database(zone, name):
    return zone.directory / name / "var" / "one.db"


def stored(zone, name) -> dict[str, list[tuple]]:
    with closing(sqlite3.connect(database(zone, name))) as connection:
        return {each: sorted(connection.execute(f"SELECT * FROM {each}")) for each in REPLICATED}


def onedb(environment, *arguments) -> None:
    command = [sys.executable, "-c", "from oned.cli.onedb import main; main()", *arguments]
    subprocess.run(command, env=os.environ | environment, check=True, timeout=120)


def kill_the_leader_during_the_migration(zone) -> None:
    leader = zone.leader()
    zone.call("one.zone.holdlevel", 0, False)
    zone.until(lambda: unfinished(zone).get("document-secrets"), "the first batch is committed")
    zone.kill(leader)
    assert 0 < str(stored(zone, leader["name"])["document_pool"]).count(SECRET) < DOCUMENTS
    wait_until_migrated(zone)
    zone.start_missing(PRESENT)
    zone.until(zone.is_whole, "the killed leader is back")


def restore(zone, backup, key) -> None:
    zone.up()
    (server,) = zone.listed()
    zone.down()
    shutil.copy(key, zone.directory)
    managed = LocalZone(zone.directory)
    assert managed.load()
    environment = managed.servers[server["name"]].environment(
        auth_file=managed.auth_file, zone_endpoint=server["endpoint"], bootstrap=""
    )
    configuration = zone.directory / server["name"] / "oned.conf"
    onedb(environment, "restore", backup, "-f", "--first-server", "-c", configuration)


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
        restore(restored, backup, zone.directory / "one_key")
        restored.up()
        wait_until_migrated(restored)
        after = objects(connect(restored, None))
    finally:
        restored.down()
    assert after.keys() == before.keys()
    for name in before:
        kept = [leaf for leaf in before[name] if "STATE=" not in leaf]
        assert set(kept) <= set(after[name]), name
    assert SECRET not in str(stored(restored, restored.listed()[0]["name"]))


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
        onedb({"PYTHONPATH": source_of(RELEASE_0_2)}, "backup", backup, "-s", database(zone, third))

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
    tables = [stored(zone, name) for name in (first, second, third)]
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
            wait_until_migrated(zone)
            for host, live in ((1, True), (0, False)):
                cloud.call("vm.migrate", vm, host, live)
                settle(lambda: len(ET.fromstring(cloud.call("vm.operations", vm))))
                cloud.wait_for_boot(vm)
        finally:
            zone.down()
        runs = sorted(lab.runs(), key=lambda run: run.start)
        assert [run.host for run in runs] == ["node1", "node2", "node1"]
        assert not records.overlaps(runs)
