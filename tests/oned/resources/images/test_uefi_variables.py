"""The UEFI variables of a copy belong to its boot image, and reach only VMs that boot from it."""

from contextlib import closing

import pytest

from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vms.model import Vm
from oned.resources.vms.operations import disk_saveas
from tests.oned.resources.support.backup_zone import Backups
from tests.oned.resources.support.decisions import ALICE
from tests.oned.resources.support.hotplug_zone import DATA, FAILURE, RECREATE

UEFI = "OS=[FIRMWARE=UEFI]"
DISKS = f"DISK=[IMAGE=linux, DEV_PREFIX=vd] {DATA}"
GOLD = "DISK=[IMAGE=gold-disk-0, DEV_PREFIX=vd]"
INITIAL = {"packed": "entries", "is_same_firmware": True}


@pytest.fixture
def zone():
    """A zone in which a UEFI VM with two disks has been saved as template 0."""
    with closing(Backups()) as zone:
        zone.boot(f"{UEFI} TPM=[MODEL=tpm-crb]", DISKS)
        zone(ALICE, "one.vm.savetemplate", 0, "gold")
        assert zone.answer(details={"variables": ["entr", "ies"]}) == "capture-disks"
        assert zone.finish() == ["export-disks"]
        yield zone


def variables_at_boot(zone, disks, firmware=UEFI):
    zone.boot(firmware, disks)
    assert zone.works[-1]["action"] == "boot"
    return zone.works[-1].get("uefi_variables")


def test_only_the_boot_image_gives_its_variables(zone):
    assert variables_at_boot(zone, GOLD) == INITIAL
    secure = "OS=[FIRMWARE=UEFI, FIRMWARE_SECURE=YES]"
    assert variables_at_boot(zone, GOLD, secure) == INITIAL | {"is_same_firmware": False}
    assert variables_at_boot(zone, GOLD, "") is None
    assert variables_at_boot(zone, "DISK=[IMAGE=gold-disk-1]") is None
    behind = f"DISK=[IMAGE=linux, DEV_PREFIX=vd] {GOLD}"
    assert variables_at_boot(zone, behind) is None
    assert variables_at_boot(zone, behind, "OS=[FIRMWARE=UEFI, BOOT=disk1]") == INITIAL
    assert "entries" not in str(zone.rows("SELECT body FROM image_pool"))


def test_variables_are_cloned_and_deleted_with_a_templates_images(zone):
    clone = zone(ALICE, "one.template.clone", 0, "silver", True)
    zone.finish()
    zone(ALICE, "one.template.delete", 0, True)
    zone.finish()
    image = int(VmTemplate.load(zone, clone).template.vector("DISK")["IMAGE_ID"])
    assert zone.rows("SELECT * FROM image_variables") == [(image, "nvram", "entries")]


def test_a_recreated_vm_gets_the_variables_again(zone):
    vm = zone.boot(UEFI, GOLD)
    zone.admin("vm.recover", vm, RECREATE)
    zone.finish()
    zone.admin("vm.deploy", vm, 0, False, -1, "")
    assert zone.finish()[-1] == "boot"
    assert zone.works[-1]["uefi_variables"] == INITIAL


def test_saving_only_the_boot_disk_takes_the_variables(zone):
    zone(ALICE, "one.vm.disksaveas", 0, 1, "other", "", -1)
    assert zone.finish() == ["export-disk"]
    zone(ALICE, "one.vm.disksaveas", 0, 0, "system", "", -1)
    zone.answer(details={"variables": ["newer"]})
    zone.finish()
    assert variables_at_boot(zone, "DISK=[IMAGE=system]")["packed"] == "newer"


def test_a_cancelled_capture_is_discarded(zone):
    zone(ALICE, "one.vm.savetemplate", 0, "other")
    zone.admin("vm.recover", 0, FAILURE)
    assert zone.finish() == ["discard-exports"]


def test_the_user_is_warned_of_the_new_tpm(zone):
    (note,) = disk_saveas.caveats(Vm.load(zone, 0))
    assert "recovery key" in note
