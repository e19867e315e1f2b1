"""Real LVM on loop devices, without the device mapper: several disks, and metadata that fills."""

import os
import subprocess

import pytest

from oned.agent.errors import Failed, Unavailable
from oned.agent.storage.lvm import diagnosis, health, linux_facts
from oned.agent.storage.lvm.linux import Group

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(os.geteuid() != 0, reason="loop devices need root"),
]

GROUP = "vg-one-100"
BOOT_TAGS = [f"onezone.host={'h' * 64}", "onezone.epoch=0123456789abcdef/vm-1234567/1234567"]


def run(*command):
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip()


class Host:
    """LVM with settings of its own, which show it only some of the test's disks."""

    def __init__(self, directory, disks):
        self.directory, self.disks = directory, disks

    def sees(self, count, *, has_devices_file=False):
        accepted = "".join(f'"a|^{it}$|", ' for it in self.disks[:count])
        (self.directory / "lvm.conf").write_text(
            f'devices {{ global_filter = [ {accepted}"r|.*|" ] hints = "none"\n'
            f"obtain_device_list_from_udev = 0 use_devicesfile = {int(has_devices_file)} }}\n"
            f'global {{ activation = 0 locking_dir = "{self.directory}" }}\n'
            "backup { backup = 0 archive = 0 }\n"
        )


@pytest.fixture
def host(tmp_path, monkeypatch):
    (sudo := tmp_path / "sudo").write_text('#!/bin/sh\nshift\nexec "$@"\n')
    sudo.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}:/usr/sbin")
    monkeypatch.setenv("LVM_SYSTEM_DIR", str(tmp_path))
    made = Host(tmp_path, [])
    try:
        for name in "ab":
            run("truncate", "--size=2G", tmp_path / name)
            made.disks.append(run("losetup", "--find", "--show", tmp_path / name))
        made.sees(2)
        run("vgcreate", "--metadatasize=124k", "--dataalignment=128k", GROUP, made.disks[0])
        yield made
    finally:
        for disk in made.disks:
            run("losetup", "--detach", disk)


async def test_a_host_that_lacks_a_disk_knows_it_and_the_advice_repairs_the_group(host):
    async def problem():
        return health.incomplete(GROUP, await Group(GROUP).health())

    await Group(GROUP).create("disk", 4, [])
    run("vgextend", GROUP, host.disks[1])
    assert not await problem()
    host.sees(1)
    assert "lacks 1 of the disks" in await problem()
    facts = await linux_facts.facet().facts(GROUP)
    assert await problem() in diagnosis.findings(GROUP, facts, is_optional=False)
    host.sees(2)
    assert not await problem()

    host.sees(1)
    run("lvchange", "--addtag=written", f"{GROUP}/disk")
    host.sees(2)
    run("vgextend", "--restoremissing", GROUP, host.disks[1])
    assert not await problem()


async def test_a_filling_group_warns_early_and_keeps_room_for_its_volumes(host):
    group, warned_at = Group(GROUP), None
    with pytest.raises(Failed, match="metadata of vg-one-100 is full"):  # noqa: PT012
        for number in range(500):
            await group.create(f"lv-one-{number}-0", 4, ["onezone.zone.0123456789abcdef=vm-1"])
            if warned_at is None and health.crowded(GROUP, await group.health()):
                warned_at = number
    names = list(await group.volumes())
    assert 0 < warned_at < 0.6 * len(names)
    run("lvchange", *(f"--addtag={it}" for it in BOOT_TAGS), *(f"{GROUP}/{it}" for it in names))
    await group.remove(names[0])

    run("pvcreate", "--metadatasize=128m", host.disks[1])
    run("vgextend", GROUP, host.disks[1])
    run("pvchange", "--yes", "--metadataignore=y", host.disks[0])
    assert not health.crowded(GROUP, await group.health())
    await group.create("another", 4, [])


async def test_a_group_that_the_devices_file_hides_is_told_from_a_missing_one(host):
    inspector = linux_facts.facet()
    (host.directory / "devices").mkdir()
    (host.directory / "devices/system.devices").write_text("VERSION=1.1.1\n")
    host.sees(2, has_devices_file=True)
    assert await Group(GROUP).space() is None
    assert "vgimportdevices" in await diagnosis.absence(inspector, GROUP, is_optional=True)
    assert "not visible" in await diagnosis.absence(inspector, "vg-one-7", is_optional=False)
    run("lvm", "vgimportdevices", GROUP)
    assert await Group(GROUP).space()


async def found():
    facts = await linux_facts.facet().facts(GROUP)
    ready = facts._replace(is_in_disk_group=True, has_udev_rule=True)
    return list(diagnosis.findings(GROUP, ready, is_optional=False))


async def test_a_disk_whose_end_a_guest_could_write_is_named_and_the_advice_shortens_it(host):
    run("pvcreate", "--dataalignment=4m", host.disks[1])
    run("vgextend", GROUP, host.disks[1])
    (finding,) = await found()
    assert f"can write to the end of {host.disks[1]}," in finding
    run("sh", "-c", finding.rpartition(": ")[2].removeprefix("sudo "))
    assert not await found()


async def test_lvm_that_scans_volumes_is_named(host):
    assert not await found()
    (host.directory / "lvmlocal.conf").write_text("devices { scan_lvs = 1 }\n")
    (finding,) = await found()
    assert "scan_lvs = 0" in finding


async def test_metadata_that_is_being_written_is_read_again_and_is_no_missing_group(host):
    with open(host.disks[0], "r+b") as disk:  # noqa: ASYNC230, PTH123
        text = disk.read(128 << 10).replace(b"extent_size = 8192", b"extent_size = 4096")
        disk.seek(0)
        disk.write(text)
        disk.flush()
        os.fsync(disk.fileno())
    for read in (Group(GROUP).space, Group(GROUP).volumes, Group(GROUP).health):
        with pytest.raises(Unavailable, match="Another host may be changing"):
            await read()
