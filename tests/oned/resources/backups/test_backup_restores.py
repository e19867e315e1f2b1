"""Restores in place and as a new VM, decided without a server."""

from contextlib import closing

import pytest

from oned.model.calls.failures import Failure
from oned.model.vm_states import State
from oned.resources.images import Image
from tests.oned.resources.support.backup_zone import INCREMENTAL, VAULT, Backups, text
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.hotplug_zone import FAILURE, NIC

BACKUP = 3
DISKS = "DISK=[IMAGE=linux, CACHE=none] DISK=[IMAGE=cd] DISK=[TYPE=swap, SIZE=5] DISK=[IMAGE=data]"
MORE = f"""
    {NIC} {INCREMENTAL} OS=[BOOT="disk3,nic0"] GRAPHICS=[TYPE=vnc] LABELS=web VCPU=2
    CONTEXT=[NETWORK=YES, PASSWORD=secret]
"""
OF_OPENNEBULA = """<VM><ID>0</ID><UID>7</UID><TEMPLATE>
  <AUTOMATIC_REQUIREMENTS><![CDATA[!(PIN_POLICY = PINNED)]]></AUTOMATIC_REQUIREMENTS>
  <CONTEXT><DISK_ID>1</DISK_ID><ETH0_IP>10.0.0.12</ETH0_IP><NETWORK>YES</NETWORK>
    <PASSWORD>sealed</PASSWORD></CONTEXT>
  <CPU>1</CPU><CPU_COST>3</CPU_COST><MEMORY>128</MEMORY>
  <DISK><ALLOW_ORPHANS>FORMAT</ALLOW_ORPHANS><DISK_ID>0</DISK_ID><DRIVER>qcow2</DRIVER>
    <IMAGE_ID>77</IMAGE_ID><ORIGINAL_SIZE>9</ORIGINAL_SIZE><SIZE>20</SIZE><TYPE>FILE</TYPE></DISK>
  <NIC><BRIDGE>br0</BRIDGE><IP>10.0.0.12</IP><MAC>02:00:0a:00:00:0c</MAC><NAME>NIC0</NAME>
    <NETWORK>lan</NETWORK><NETWORK_ID>0</NETWORK_ID><NIC_ID>0</NIC_ID></NIC>
  </TEMPLATE><USER_TEMPLATE><OS><KERNEL>/etc/shadow</KERNEL></OS></USER_TEMPLATE></VM>"""


@pytest.fixture
def zone():
    with closing(Backups()) as made:
        made.boot(MORE, DISKS)
        made.back_up(), made.back_up()
        made.describe(disks=("disk.0", "disk.3"))
        made.act("poweroff")
        yield made


def test_disks_are_restored_in_place_and_the_backup_stays_meanwhile(zone):
    zone.admin("vm.restore", 0, BACKUP, 0, 3)
    assert zone.state() is State.RESTORE
    work = zone.order().order["work"]
    assert ([it["name"] for it in work["disks"]], len(work["chain"])) == (["disk.3"], 1)
    with pytest.raises(Failure, match="being restored to VM 0"):
        zone.admin("image.delete", BACKUP, True)
    zone.admin("vm.recover", 0, FAILURE)
    assert (zone.finish(), zone.state()) == (["settle-restore"], State.POWEROFF)
    zone.admin("vm.restore", 0, BACKUP, -1, -1)
    assert (zone.finish(), zone.state()) == (["restore-disks"], State.POWEROFF)
    assert (len(zone.works[-1]["disks"]), len(zone.works[-1]["chain"])) == (2, 2)


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        ((0, -1, -1), "has to be of type BACKUP"),
        ((BACKUP, 2, -1), "Wrong increment"),
        ((BACKUP, -1, 9), "VM disk does not exist"),
        ((BACKUP, -1, 1), "not part of the backup"),
    ],
)
def test_a_wrong_restore_is_refused(zone, arguments, reason):
    with pytest.raises(Failure, match=reason):
        zone.admin("vm.restore", 0, *arguments)


def test_a_terminated_vm_comes_back_with_its_address(zone):
    kept = "TEMPLATE/NIC/IP|TEMPLATE/DISK/*[self::TARGET or self::CACHE or self::ORDER]|.//LABELS"
    before = zone.shown(kept)
    zone.act("terminate")
    assert zone(ALICE, "one.image.restore", BACKUP, 1, text("NAME=web")) == "0 4 5"
    with pytest.raises(Failure, match="being restored to image 4"):
        zone.admin("image.delete", BACKUP, False)
    assert zone.finish() == ["restore-image"] * 2
    assert zone.shown("NAME|TYPE|FORMAT|SIZE|STATE", "image", 5) == [
        *("web-disk-3", "2", "qcow2", "256", "1")
    ]
    assert zone(ALICE, "one.template.instantiate", 0, "", True, text(""), False) == 1
    assert zone.shown(kept, "vm", 1) == before
    assert zone.shown("TEMPLATE/DISK/IMAGE_ID", "vm", 1) == ["4", "1", "5"]
    assert "secret" in zone.admin("vm.info", 1, True)
    zone.admin("image.delete", BACKUP, False)


@pytest.mark.parametrize(("option", "nics"), [("NO_IP", 1), ("NO_NIC", 0)])
def test_a_copy_can_run_beside_the_original(zone, option, nics):
    zone(ALICE, "one.image.restore", BACKUP, 1, text(f"{option}=YES"))
    zone.finish()
    zone(ALICE, "one.template.instantiate", 0, "", True, text(""), False)
    assert len(zone.shown("TEMPLATE/NIC/IP", "vm", 1)) == nics


def test_a_pinned_vm_comes_back_with_its_nodes_and_devices(zone):
    nodes = "NUMA_NODE=[TOTAL_CPUS=1, MEMORY=32] NUMA_NODE=[TOTAL_CPUS=1, MEMORY=96]"
    pinned = f"VCPU=2 TOPOLOGY=[PIN_POLICY=THREAD] {nodes} PCI=[CLASS=0302]"
    zone.describe(zone.vm(pinned + " DISK=[IMAGE_ID=0]" * 4, ONEADMIN).body(), ("disk.0", "disk.3"))
    zone.admin("image.restore", BACKUP, 1, text(""))
    zone.finish()
    zone.admin("template.instantiate", 0, "", True, text(""), False)
    original, copy = (zone.shown(".//NUMA_NODE/*|.//PCI/*", "vm", it) for it in (1, 2))
    assert copy == original


def test_one_disk_of_an_increment_is_restored_without_a_template(zone):
    assert zone.admin("image.restore", BACKUP, 1, text("DISK_ID=3 INCREMENT_ID=0")) == "-1 4"
    work = zone.order().order["work"]
    assert (work["disk"], len(work["chain"])) == ("disk.3", 1)
    zone.answer("failed")
    assert zone.shown("STATE", "image", 4) == ["5"]
    assert zone.shown("CLONES/ID", "image", BACKUP) == []


def test_a_backup_of_opennebula_is_restored_with_its_price_but_no_secrets_of_others(zone):
    with zone.draft() as draft:
        draft.edit(Image, BACKUP).template.set("BACKUP_JOB_ID", "5")
        draft.edit(Image, BACKUP).template.remove("BACKUP_DISKS")
    zone(ALICE, "one.image.update", BACKUP, text("BACKUP_JOB_ID=6"), 0)
    zone.describe(OF_OPENNEBULA)
    assert zone(ALICE, "one.image.restore", BACKUP, 1, text("")) == "0 4"
    assert zone.order().order["work"]["repository"]["path"].endswith(f"/{VAULT}/job_5")
    shown = zone(ONEADMIN, "one.template.info", 0, False, True)
    assert "<CPU_COST>" in shown
    assert not [it for it in ("sealed", "shadow", "ETH0", "<MAC>") if it in shown]
    zone.finish()
    zone(ALICE, "one.template.instantiate", 0, "", True, text(""), False)
    assert zone.shown("TEMPLATE/NIC/IP|TEMPLATE/DISK/SIZE", "vm", 1) == ["20", "10.0.0.12"]


@pytest.mark.parametrize(
    ("datastore", "options", "reason"),
    [
        (VAULT, "", "only an image datastore"),
        (1, "DISK_ID=1", "not part of the backup"),
        (1, "NOIP=YES", "Did you mean NO_IP"),
        (1, "INCREMENT_ID=5", "Wrong increment"),
    ],
)
def test_a_wrong_restore_as_new_is_refused(zone, datastore, options, reason):
    with pytest.raises(Failure, match=reason):
        zone.admin("image.restore", BACKUP, datastore, text(options))


def test_a_damaged_description_or_a_selection_gives_no_template(zone):
    zone.describe("<VM><TEMPLATE>")
    with pytest.raises(Failure, match=r"vm\.xml is damaged"):
        zone.admin("image.restore", BACKUP, 1, text(""))
    zone.configure("DISK_IDS=3")
    zone.back_up()
    with pytest.raises(Failure, match="selected disk backup"):
        zone.admin("image.restore", BACKUP + 1, 1, text(""))


def test_a_restore_gives_a_disk_that_was_detached_since(zone):
    zone.admin("vm.detach", 0, 3), zone.finish()
    assert zone(ALICE, "one.image.restore", BACKUP, 1, text("NAME=web")) == "0 4 5"


@pytest.mark.parametrize("options", ["", "DISK_ID=3"])
@pytest.mark.parametrize(
    ("body", "disks", "cause"),
    [
        (None, ["disk.0"], "its files are missing"),
        (OF_OPENNEBULA, ["disk.0", "disk.3"], ".*vm.xml"),
    ],
    ids=["files", "description"],
)
def test_a_restore_fails_rather_than_leave_out_a_disk(zone, body, disks, cause, options):
    zone.describe(body, disks)
    with pytest.raises(Failure, match=f"Cannot restore disk 3: {cause}"):
        zone(ALICE, "one.image.restore", BACKUP, 1, text(options))
    assert zone(ALICE, "one.image.restore", BACKUP, 1, text("DISK_ID=0")) == "-1 4"
