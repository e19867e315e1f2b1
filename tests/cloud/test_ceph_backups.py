"""Backups of a guest with an RBD disk and a file, on a real Ceph."""

from pathlib import Path

import pytest

from lab.cloudlab.cloud import DATASTORES, Cloud, vm_template
from lab.cloudlab.gates import Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab.ceph import POOL, Ceph
from oned.model.vm_states import State
from tests.cloud.backup_cloud import INCREMENTAL, Vault, qemu
from tests.cloud.ceph_cloud import Pool

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(550)]


def test_increments_of_an_rbd_disk_are_restored(
    cloud: Cloud, zone: Servers, ceph: Ceph, tiny_image: str
) -> None:
    pool, vault = Pool(cloud, ceph), Vault(cloud, "rsync")
    image = pool.image("tiny", f"PATH={tiny_image}")
    extra = """
        DISK = [TYPE = fs, SIZE = 4, FORMAT = qcow2, DEV_PREFIX = vd]
        BACKUP_CONFIG = [MODE = INCREMENT, BACKUP_VOLATILE = YES]
    """
    guest = Guest.boot(cloud, zone, vm_template(image) + extra)
    pool.wait_for_boots(guest.vm, 1)
    (backup,) = vault.back_up(guest)
    guest.act("reboot-hard", State.RUNNING)
    pool.wait_for_boots(guest.vm, 2)
    with guest.leader_killed("capture", Moment.AFTER):
        guest.call("backup", -1, False)
    guest.act("reboot-hard", State.RUNNING)
    pool.wait_for_boots(guest.vm, 3)
    guest.act("poweroff", State.POWEROFF)
    assert vault.back_up(guest) == {backup: [0, 1, 2]}

    for increment in (1, 0, 2):
        guest.change("restore", backup, increment, -1)
        pool.wait_for_boots(guest.vm, increment + 1)
    (lost,) = vault.directory(guest).glob("*/disk.1.1")
    lost.unlink()
    guest.error = "disk.1.1 is missing"
    guest.change("restore", backup, 1, -1)
    pool.wait_for_boots(guest.vm, 3)  # The first disk is rolled back.

    _, copy = vault.restore_as_new(backup, pool.images, "DISK_ID=0 INCREMENT_ID=1")
    assert ceph.read_byte(cloud.info("image", copy).findtext("SOURCE", ""), 512) == 2
    guest.act("terminate", State.DONE)
    pool.delete(image, copy)
    vault.clear()


def test_the_rbd_exports_of_opennebula_are_restored(
    cloud: Cloud, zone: Servers, ceph: Ceph, tmp_path: Path
) -> None:
    """Its release 7.0 ran these commands. They replace the files of a chain of ours."""
    vault, host = Vault(cloud, "rsync"), cloud.lab.hosts[1]
    qemu("img", "create", "-f", "qcow2", file := tmp_path / "empty.qcow2", "16M")
    guest = Guest.boot(cloud, zone, vm_template(cloud.import_image("empty", file)) + INCREMENTAL)
    guest.act("poweroff-hard", State.POWEROFF)
    (backup,) = [vault.back_up(guest) for _ in range(2)][-1]
    full, changes = (next(vault.directory(guest).glob(f"*/disk.0.{it}")) for it in (0, 1))
    name, wanted = f"{POOL}/exported", []

    def snapshot(label: str) -> None:
        ceph.run("rbd", "snap", "create", f"{name}@{label}")
        ceph.run("rbd", "export", f"{name}@{label}", tmp_path / label)
        wanted.append((tmp_path / label).read_bytes())

    ceph.run("rbd", "create", "--size=16", name)
    ceph.qemu_io(name, "write -P 1 0 9M")
    ceph.run("rbd", "snap", "create", f"{name}@of-a-user")
    ceph.qemu_io(name, "write -P 2 1000 5000")
    snapshot("one_backup_0")
    ceph.qemu_io(name, "write -P 3 12M 70k")  # during the export
    export = full.with_name("disk.0.rbd2")
    ceph.run("rbd", "export", "--export-format=2", f"{name}@one_backup_0", export)
    ceph.qemu_io(name, "write -zu 4M 4M")
    snapshot("one_backup_1")
    diff = changes.with_name("disk.0.1.rbdiff")
    ceph.run("rbd", "export-diff", "--from-snap=one_backup_0", f"{name}@one_backup_1", diff)
    ceph.run("rbd", "snap", "purge", name)
    ceph.run("rbd", "rm", name)
    for old, new in ((full, export), (changes, diff)):
        old.unlink()
        new.chmod(0o644)

    for increment, content in enumerate(wanted):
        guest.change("restore", backup, increment, -1)
        disk = host.path(f"{DATASTORES}/0/{guest.vm}/disk.0")
        qemu("img", "convert", "-O", "raw", disk, flat := tmp_path / "restored")
        assert flat.read_bytes() == content
    _, copy = vault.restore_as_new(backup, cloud.find("datastore", "lab"), "")
    qemu("img", "convert", "-O", "raw", cloud.image_file(copy), flat)
    assert flat.read_bytes() == wanted[1]
    diff.write_bytes(diff.read_bytes()[:-9])
    guest.error = "disk.0.1.rbdiff is damaged"
    guest.change("restore", backup, -1, -1)
    vault.clear()
