"""Who gets the UEFI variables, the TPM and the console's password from a backup."""

from base64 import b64decode, b64encode

import pytest
from lxml import etree

from oned.agent.linux import ciphers
from oned.agent.protocol.firmware import SavedFirmware
from oned.model.calls.failures import Failure
from oned.model.common import sealing
from oned.model.pools.encryption import AttributeCipher
from oned.model.vm_states import State
from oned.resources.federation import renumbering
from oned.resources.reactions import results
from oned.resources.vms.model import Vm
from tests.oned.resources.support.backup_zone import VAULT, Backups, text
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, Known

BACKUP = 3
MACHINE = "OS=[FIRMWARE=UEFI] TPM=[MODEL=tpm-crb] GRAPHICS=[TYPE=vnc, PASSWD=hunter2]"
DISKS = "DISK=[IMAGE=linux] DISK=[IMAGE=data]"


def sent_keys(zone):
    return zone.decide(results.decrypted, zone.order().order)["work"]["tpm_keys"]


@pytest.fixture
def zone():
    """A zone with a backup of alice's VM 0, which is off."""
    zone = Backups()
    zone.boot(MACHINE, DISKS)
    zone.admin("vm.backup", 0, VAULT, False)
    (zone.key,) = sent_keys(zone)
    assert zone.key not in str(zone.order())
    kind = zone.order().order["work"]["variables_kind"]
    zone.finish()
    zone.tpm = b64encode(ciphers.facet().encrypt(bytes.fromhex(zone.key), b"state")).decode()
    zone.describe(disks=("disk.0", "disk.1"))
    zone.answers["backup"]["details"]["firmware"] = [SavedFirmware(kind, "AAAA", zone.tpm).render()]
    zone.act("poweroff")
    return zone


def restore(zone, caller=ALICE, options=""):
    """Restore the backup, and return the IDs of the template and the images."""
    answer = zone(caller, "one.image.restore", BACKUP, 1, text(options))
    zone.finish()
    return list(map(int, answer.split()))


def instantiate(zone, template, caller=ALICE, *, persistent=False):
    """Create and boot a VM. Return its initial TPM, if any, and its log."""
    vm = zone(caller, "one.template.instantiate", template, "", False, text(""), persistent)
    zone.finish()
    boot = zone.work(Vm.load(zone, vm))
    assert "AAAA" in str(boot), "everyone gets the variables"
    return boot.get("initial_tpm"), zone.admin("vm.log", vm)


def replace_key(zone, *, is_lost):
    zone.cipher = AttributeCipher("n" * 32)
    zone.observed.key_file = lambda: zone.cipher
    zone.admin("zone.adoptkey", 0, "" if is_lost else "k" * 32, is_lost)


def of_template(zone, template, path):
    document = etree.fromstring(zone.admin("template.info", template, False, False))
    return document.findtext(f"TEMPLATE/{path}")


@pytest.mark.parametrize("persistent", [False, True])
def test_one_vm_at_a_time_gets_a_restored_tpm(zone, persistent):
    template, image, _ = restore(zone)
    tpm, log = instantiate(zone, template, persistent=persistent)
    assert tpm == zone.tpm
    assert "The VM gets the TPM of VM 0" in log
    tpm, log = instantiate(zone, template)
    assert tpm is None
    assert "because VM 1 has the restored one" in log
    zone.admin("vm.action", "terminate-hard", 1)
    assert instantiate(zone, template)[0] == zone.tpm
    assert zone.tpm not in zone.admin("image.info", image, True)


def test_another_user_gets_a_new_tpm_from_a_restored_template(zone):
    tpm, log = instantiate(zone, restore(zone)[0], ONEADMIN)
    assert tpm is None
    assert "the restored one is another user's" in log


def test_a_shared_backup_gives_no_tpm(zone):
    zone.admin("image.chown", BACKUP, 0, 0)
    zone.admin("image.chmod", BACKUP, 1, 1, 0, 1, 0, 0, 1, 0, 0)
    with pytest.raises(Failure, match="MANAGE IMAGE"):
        restore(zone)
    zone.admin("image.chmod", BACKUP, 1, 1, 0, 1, 0, 0, 1, 1, 0)
    template = restore(zone)[0]
    assert "The backup is another user's" in of_template(zone, template, "TEMPLATE_WARNING")
    assert instantiate(zone, template)[0] is None


def test_a_single_disk_gets_no_tpm_and_a_deleted_image_leaves_none(zone):
    restore(zone, options="DISK_ID=0 NAME=single")
    image = restore(zone)[1]
    assert zone.rows("SELECT image FROM image_tpms") == [(image,)]
    zone.admin("image.delete", image, False)
    zone.finish()
    assert zone.rows("SELECT image FROM image_tpms") == []


def test_a_restored_tpm_follows_its_renumbered_owner(zone):
    restore(zone)
    move = renumbering.Move(is_user=True, name="alice", new_id=77, new_name="al", source=ALICE.uid)
    with zone.draft() as draft:
        assert renumbering.advance(draft, move) is None
    assert zone.rows("SELECT owner, restorer FROM image_tpms") == [(77, 77)]


def test_a_replaced_key_still_opens_the_tpm_and_the_password(zone):
    (capture,) = (work for work in zone.works if work["action"] == "capture")
    assert b"hunter2" not in b64decode(capture["description"])
    replace_key(zone, is_lost=False)
    template = restore(zone)[0]
    assert of_template(zone, template, "GRAPHICS/PASSWD") == "hunter2"
    assert instantiate(zone, template)[0] == zone.tpm
    zone.admin("vm.restore", 0, BACKUP, -1, -1)
    assert sent_keys(zone)[1:] == [zone.key]


def test_a_lost_key_costs_only_the_tpm_and_the_password(zone):
    replace_key(zone, is_lost=True)
    template = restore(zone)[0]
    assert "needs another one_key" in of_template(zone, template, "TEMPLATE_WARNING")
    assert len(of_template(zone, template, "GRAPHICS/PASSWD")) == 8
    assert instantiate(zone, template)[0] is None


def test_a_pinned_key_is_not_replaced_by_a_leader_with_another():
    zone = Known()
    zone.cipher = AttributeCipher("k" * 32)
    with zone.draft() as draft:
        assert sealing.pin_key(draft)
    zone.cipher = AttributeCipher("n" * 32)
    with pytest.raises(Failure, match="is not the one"):
        zone(ONEADMIN, "one.template.allocate", text("NAME=t CONTEXT=[PASSWORD=x]"))


@pytest.mark.parametrize(
    ("saved", "disk_id", "is_restored"),
    [("0,1", -1, True), ("0", -1, True), ("1", -1, False), ("0,1", 0, False)],
)
def test_the_state_goes_back_with_a_whole_backup_of_the_boot_disk(
    zone, saved, disk_id, is_restored
):
    zone.configure(f'DISK_IDS="{saved}"')
    zone.back_up()
    zone.admin("vm.restore", 0, zone.backups()[-1], -1, disk_id)
    work = zone.order().order["work"]
    assert ("variables_kind" in work, "tpm_of" in work) == (is_restored, is_restored)


def test_a_restore_warns_that_a_removed_tpm_stays_away(zone):
    zone.admin("vm.updateconf", 0, text("TPM=[MODEL=NO]"), 1)
    zone.admin("vm.restore", 0, BACKUP, -1, -1)
    assert "TPM is turned off" in zone.admin("vm.log", 0)


def test_state_that_a_host_could_not_restore_is_the_vms_error(zone):
    zone.admin("vm.restore", 0, BACKUP, -1, -1)
    zone.answer(details={"unrestored": "No key fits"})
    assert zone.state() is State.POWEROFF
    assert zone.shown("USER_TEMPLATE/ERROR")[0].endswith("The disks are restored. No key fits")
