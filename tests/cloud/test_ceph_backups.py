"""Backups of a guest with an RBD disk and a file, on a real Ceph."""

from __future__ import annotations

import pytest

from lab.cloudlab.cloud import Cloud, vm_template
from lab.cloudlab.gates import Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab.ceph import Ceph
from oned.model.vm_states import State
from tests.cloud.backup_cloud import Vault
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
