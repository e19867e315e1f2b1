"""A zone that release 0.3 has filled goes to this release, with leaders of both on the way.

Its hosts are dummies. ``test_upgrade_with_guests`` has real ones, whose orders it can hold.
"""

import shutil
from xml.etree import ElementTree as ET

import pytest

from oned.model.tables.levels import Level
from tests.oned.processes.full_zone import (
    ANN_ID,
    DONE,
    POWEROFF,
    RELEASE_0_3,
    RUNNING,
    STORE,
    WEB_GROUP,
    Zone,
    archive_until_now,
    assert_equal_tables,
    check_restored,
    everyday_work,
    fill,
    hand_over_busy,
)
from tests.oned.processes.mixed_zone import PRESENT, written_to

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]


def leases(zone):
    return int(zone.read("user", ANN_ID, "NETWORK_QUOTA/NETWORK/LEASES_USED")[0])


def use_what_0_3_has_left(zone):
    listed = ET.fromstring(zone.one("vmpool.info", -2, 2, 2, -1))
    assert len(listed.findall("VM/TEMPLATE/NIC")) == 2, "the alias"
    assert listed.findtext("VM/TEMPLATE/DISK[2]/DATASTORE_ID") == "0"
    (full,), (chain,) = zone.backups(2), zone.backups(3)
    assert zone.back_up(3) == chain
    for vm, backup, increment in ((2, full, -1), (3, chain, 0), (3, chain, -1)):
        if zone.read("vm", vm, "STATE") != ["8"]:
            zone.act("poweroff", vm, POWEROFF)
        zone.do("restore", vm, backup, increment, -1, state=POWEROFF)
    with pytest.raises(RuntimeError, match="is of VM 3, not of VM 2"):
        zone.one("vm.restore", 2, chain, -1, -1)
    copy = zone.start(zone.restore_as_template(full, "old"))
    assert zone.read("vm", copy, "TEMPLATE/CPU_COST") == zone.read("vm", 2, "TEMPLATE/CPU_COST")
    assert zone.read("vm", copy, "TEMPLATE/NIC/SECURITY_GROUPS") == [f"0,{WEB_GROUP}"]

    zone.do("detach", 2, 1, state=POWEROFF)
    assert zone.read("vm", 2, "TEMPLATE/SCHED_ACTION/ACTION") == ["reboot"]
    zone.do("attach", 2, "DISK=[TYPE=fs, SIZE=8, FORMAT=raw]", state=POWEROFF)
    zone.do("detach", 0, 1)
    (reboot,) = map(int, zone.read("vm", 2, "TEMPLATE/SCHED_ACTION/ID"))
    zone.one("vm.schedupdate", 2, reboot, 'SCHED_ACTION=[ACTION=resume, TIME="+1"]')
    zone.reach(2, RUNNING)

    former = zone.backups(1)
    zone.run_job()
    zone.until(lambda: not set(former) & set(zone.backups(1)), "KEEP_LAST deletes the old backup")
    zone.one("vrouter.delete", 0)
    zone.reach(4, DONE)


def test_upgrade_with_a_rollback_and_restores(tmp_path, source_of):
    former, zone = source_of(RELEASE_0_3), Zone(tmp_path / "zone")
    backup, archive = tmp_path / "0.3.bck", tmp_path / "archive"
    archive.mkdir()
    zone.start_missing(former)
    with written_to(zone):
        first, second, third = zone.order(0)
        with (zone.directory / third / "oned.conf").open("a") as file:
            file.write(f'\nARCHIVE = [ LOCATION = "{archive}", INTERVAL = 1 ]\n')
        zone.replace(third, former)
        zone.promote(third)
        fill(zone)
        vm = zone.start()
        zone.act("poweroff", saved := zone.start(), POWEROFF)
        objects = zone.names()
        zone.type(former, f"onedb backup {backup} -s {zone.database(third)}")
        archive_until_now(zone, third)
        shutil.copytree(archive, tmp_path / "archive-of-0.3")

        zone.one("zone.holdlevel", 0, True)
        zone.replace(first, PRESENT)
        assert "earlier release" in zone.type(PRESENT, f"onevm save {saved} early", 255)
        assert "RAW/DATA" in zone.type(PRESENT, f"onemarketapp export tenants x -d {STORE}", 255)
        zone.type(PRESENT, f"onemarketapp export plain early -d {STORE}")
        hand_over_busy(zone, first)
        vm = everyday_work(zone, vm, "new")
        zone.type(former, f"onevm save {saved} by-former")
        zone.type(PRESENT, f"onevm save {saved} by-present", at=first)

        hand_over_busy(zone, third)
        vm = everyday_work(zone, vm, "former")
        for name in ("by-former", "by-present"):
            zone.start(next(int(oid) for oid, it in zone.names()["template"] if it == name))
    assert_equal_tables(zone)

    zone.start_missing(former)
    with written_to(zone):
        zone.promote(first)
        zone.check(former)
        counted = leases(zone)
        zone.one("zone.holdlevel", 0, False)
        for name in (second, third):
            zone.replace(name, PRESENT)
        assert zone.one("zone.level") == Level.OPERATIONS
        hand_over_busy(zone, third)
        zone.replace(first, PRESENT)
        zone.wait_until_migrated()
        assert leases(zone) == counted - 3, "the router's NICs take no lease"
        everyday_work(zone, vm, "upgraded")
        use_what_0_3_has_left(zone)
        zone.type(former, f"onevm save {saved} by-former-again")
        zone.check(PRESENT)
    assert_equal_tables(zone)

    for source, *options in ((backup,), (tmp_path / "archive-of-0.3", "--latest")):
        restored = Zone(tmp_path / f"from-{source.name}", servers=1)
        check_restored(restored, zone, source, objects, *options)
