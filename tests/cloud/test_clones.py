"""The copy of a running, installed UEFI guest boots, and its disks are of one instant."""

import pytest

from lab.cloudlab.cloud import DATASTORES, Cloud, settle, vm_template
from lab.cloudlab.gates import Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from oned.model.vm_states import State
from tests.cloud import installed_guests
from tests.cloud.backup_cloud import Vault

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]


def test_a_running_guest_is_cloned_while_the_leader_dies(cloud: Cloud, zone: Servers) -> None:
    system = cloud.import_image("uefi", guests.uefi())
    data = cloud.create_image("data", "TYPE=DATABLOCK SIZE=512 FORMAT=raw")
    guest = installed_guests.boot(cloud, zone, system, data)
    before = guest.page()
    with guest.leader_killed("capture-disks", Moment.AFTER):
        clone = guest.call("clone", "copy", False)
    assert guest.page()["boot_id"] == before["boot_id"]
    assert not cloud.lab.hosts[1].run("find", DATASTORES, "-name", "*.part-*")
    guest.act("terminate-hard", State.DONE)

    page = installed_guests.check_copy(cloud, clone)
    assert (page["secure_boot"], page["uefi"] > before["uefi"]) == (1, True)
    assert page["tpm"] < page["uefi"], "The TPM is new."
    raw = cloud.image_file(cloud.find("image", "copy-disk-1")).stat()
    assert raw.st_blocks * 512 < raw.st_size / 10


def test_a_saved_template_boots_with_another_firmware(cloud: Cloud, zone: Servers) -> None:
    system = cloud.import_image("uefi", guests.uefi())
    data = cloud.create_image("data", "TYPE=DATABLOCK SIZE=8 FORMAT=qcow2")
    shared = cloud.system_datastore("shared", "shared")
    guest = installed_guests.boot(cloud, zone, system, data, shared)
    template = guest.change("savetemplate", "gold")
    guest.act("terminate-hard", State.DONE)

    # Only Debian 12 also has a firmware of another size.
    size = "" if all(host.debian == 12 for host in cloud.lab.hosts) else "_4M"
    firmware = f"OS=[FIRMWARE=/usr/share/OVMF/OVMF_CODE{size}.fd, MACHINE=q35]"
    vm = cloud.call("template.instantiate", template, "", False, firmware, False)
    cloud.call("template.delete", template, False)
    assert installed_guests.check_copy(cloud, vm)["secure_boot"] == 0


def test_saving_a_running_vm_keeps_its_chain_of_backups(cloud: Cloud, zone: Servers) -> None:
    vault = Vault(cloud, "rsync")
    image = cloud.create_image("data", "TYPE=DATABLOCK SIZE=8 FORMAT=qcow2")
    settle(lambda: cloud.info("image", image).findtext("STATE") != "1")
    more = f"DISK=[IMAGE_ID={image}] BACKUP_CONFIG=[MODE=INCREMENT]"
    guest = Guest.boot(cloud, zone, vm_template(image) + more)
    (backup,) = vault.back_up(guest)
    with guest.leader_killed("export-disks", Moment.BEFORE):
        template = guest.call("savetemplate", "gold")
    assert vault.back_up(guest) == {backup: [0, 1]}
    cloud.call("template.delete", template, False)
    guest.act("terminate-hard", State.DONE)
    vault.clear()
