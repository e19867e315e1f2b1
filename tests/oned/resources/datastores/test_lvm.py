"""LVM datastores: their settings, the names and accounts of their volumes, and the orders."""

import pytest

from oned import fsck
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.tables import orders
from oned.resources.datastores import Datastore, measurements
from oned.resources.hosts.model import MONITORED
from oned.resources.images import Image
from oned.resources.vms.lifecycle import COPY_SECONDS, work
from oned.resources.vms.model import Vm
from tests.oned.resources.support.datastore_calls import (
    add,
    carry_out,
    deploy,
    measure,
    set_state,
    sources,
)
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call
from tests.oned.resources.support.storage_zone import allocate, open_order, prepared, ready, used

IMAGES, CLONES, THICK_FILES, THIN_FILES, COPIES = range(100, 105)
FILES = "DS_MAD=fs TM_MAD=fs_lvm_ssh DISK_TYPE=BLOCK BRIDGE_LIST=n1"


@pytest.fixture
def zone(known):
    prepared(known)
    for name in ("n1", "n2"):
        set_state(known, known(ONEADMIN, "one.host.allocate", name, "kvm", "kvm", -1), MONITORED)
    for name, text in {
        "images": "DS_MAD=lvm TM_MAD=lvm DISK_TYPE=BLOCK LVM_THIN_ENABLE=yes",
        "clones": "TYPE=SYSTEM_DS TM_MAD=lvm",
        "thick": FILES,
        "thin": f"{FILES} LVM_THIN_ENABLE=yes",
        "copies": 'TYPE=SYSTEM_DS TM_MAD=fs_lvm_ssh DISK_TYPE=FILE BRIDGE_LIST="n1 n2"',
    }.items():
        measure(known, add(known, text, name))
    ready(known, name="os", datastore=IMAGES)
    ready(known, "SIZE=10 PERSISTENT=YES", name="kept", datastore=IMAGES)
    ready(known, "SIZE=10 FORMAT=qcow2", name="thick", datastore=THICK_FILES)
    ready(known, name="thin", datastore=THIN_FILES)
    ready(known, "SIZE=10 PERSISTENT=YES", name="saved", datastore=THIN_FILES)
    return known


def disks(zone, vm):
    return work.prepare(new_call(zone, ONEADMIN), vm)["disks"]


def places(zone, vm):
    return [(it["volume"]["path"], it["volume"].get("pool")) for it in disks(zone, vm)]


def test_lvm_clones_in_the_images_group(zone):
    before = used(zone)["DATASTORE", "100", "SIZE"]
    vm = deploy(zone, "DISK=[IMAGE=os, SIZE=30] DISK=[IMAGE=kept] DISK=[TYPE=fs, SIZE=5]")
    assert vm.current_history.ds_id == CLONES
    assert places(zone, vm) == [
        ("vg-one-100/vm-one-0-0", "vm-one-0-pool"),
        ("vg-one-100/img-one-1", None),
        ("vg-one-100/vm-one-0-2", "vm-one-0-pool"),
    ]
    assert [it["kind"] for it in disks(zone, vm)] == ["thin", "link", "copy"]
    assert [it["source"].get("pool") for it in disks(zone, vm)[:2]] == [None, "img-one-1-pool"]
    assert sources(zone, vm)[0].get("dev") == "/var/lib/one/datastores/101/0/disk.0"
    assert used(zone)["DATASTORE", "100", "SIZE"] == before + 30
    assert used(zone)["VM", "", "SYSTEM_DISK_SIZE"] == 5
    assert not fsck.check(zone)
    alone = deploy(zone, "DISK=[TYPE=swap, SIZE=5]", CLONES)
    assert places(zone, alone) == [("vg-one-101/vm-one-1-0", "vm-one-1-pool")]


def test_fs_lvm_ssh_copies_into_the_system_datastores_group(zone):
    text = "DISK=[IMAGE=thick, LVM_THIN_ENABLE=YES, LV_NAME=root/root] DISK=[IMAGE=saved]"
    vm = deploy(zone, f"{text} DISK=[TYPE=fs, SIZE=5, FORMAT=qcow2]")
    assert vm.current_history.ds_id == COPIES
    assert places(zone, vm) == [
        ("vg-one-104/lv-one-0-0", None),
        ("vg-one-104/lv-one-0-1", "lv-one-0-pool"),
        ("vg-one-104/lv-one-0-2", None),
    ]
    first = disks(zone, vm)[0]
    assert first["source"] == {"host": "n1", "path": Image.load(zone, 2).source}
    assert (first["source_format"], {it["format"] for it in disks(zone, vm)}) == ("qcow2", {"raw"})
    assert used(zone)["VM", "", "SYSTEM_DISK_SIZE"] == 25
    assert not fsck.check(zone)
    zone(ALICE, "one.vm.action", "terminate-hard", vm.oid)
    (save,) = (it for it in carry_out(zone) if it["action"] == "save")
    assert list(save["disks"]) == ["disk.1"]


def test_a_volatile_disk_is_thin_if_its_system_datastore_says_so(zone):
    measure(zone, thin := add(zone, "TYPE=SYSTEM_DS TM_MAD=fs_lvm_ssh LVM_THIN_ENABLE=yes"))
    vm = deploy(zone, "DISK=[IMAGE=thick]", thin)
    zone(
        ALICE, "one.vm.attach", vm.oid, TemplateArgument.parse("DISK=[TYPE=fs, SIZE=5, TARGET=vdb]")
    )
    assert carry_out(zone)[0]["disk"]["volume"]["pool"] == "lv-one-0-pool"
    assert Vm.load(zone, vm.oid).spec.vectors("DISK")[1]["TM_MAD"] == "fs_lvm_ssh"


@pytest.mark.parametrize(("image", "system"), [("os", 0), ("os", COPIES), ("thin", CLONES)])
def test_an_image_needs_a_system_datastore_with_its_driver(zone, image, system):
    with pytest.raises(Failure, match="needs a system datastore with TM_MAD"):
        deploy(zone, f"DISK=[IMAGE={image}]", system)


def test_only_a_thin_disk_that_keeps_them_gets_snapshots(zone):
    vm = deploy(zone, "DISK=[IMAGE=thick] DISK=[IMAGE=saved] DISK=[IMAGE=thin]")
    for disk_id, reason in enumerate(("does not support snapshots", "of a persistent image")):
        with pytest.raises(Failure, match=reason):
            zone(ALICE, "one.vm.disksnapshotcreate", vm.oid, disk_id, "s")
    zone(ALICE, "one.vm.disksnapshotcreate", vm.oid, 2, "s")
    assert carry_out(zone)[0]["action"] == "create-disk-snapshot"
    assert not fsck.check(zone)


def test_a_cold_migration_deactivates_before_the_target_loads(zone):
    vm = deploy(zone, "DISK=[IMAGE=thin]")
    zone(ONEADMIN, "one.vm.migrate", vm.oid, 1, False, False, -1, 0)
    actions = [it["action"] for it in carry_out(zone)]
    assert actions[:5] == ["receive", "checkpoint", "deactivate", "receive", "checkpoint"]


def test_persistence_is_decided_when_a_volume_is_created(zone):
    with pytest.raises(Failure, match="decided when an image is created"):
        zone(ALICE, "one.image.persistent", 0, True)
    zone(ALICE, "one.image.persistent", 1, True)
    zone(ALICE, "one.image.persistent", 2, True)  # a file
    with pytest.raises(Failure, match="same DS_MAD"):
        zone(ALICE, "one.image.clone", 0, "copy", THIN_FILES)


def test_the_order_that_cancels_a_clone_names_its_original(zone):
    copy = zone(ALICE, "one.image.clone", 1, "copy", -1)
    zone(ONEADMIN, "one.image.delete", copy, True)
    assert open_order(zone, copy).order["work"]["original"]["path"] == "vg-one-100/img-one-1"


def test_a_resize_has_the_time_to_zero_a_volume(zone):
    vm = deploy(zone, "DISK=[IMAGE=thick]")
    zone(ALICE, "one.vm.diskresize", vm.oid, 0, "20")
    (row,) = orders.ROWS.find(zone)
    assert orders.OpenOrder.parse(row.body).order["timeout_seconds"] == COPY_SECONDS


def test_each_datastore_measures_where_its_data_is(zone):
    def asked(oid):
        query = measurements.query(new_call(zone, ONEADMIN), Datastore.load(zone, oid))
        return query["directory"], query.get("fallback"), "vms" in query

    assert list(map(asked, (IMAGES, CLONES, THIN_FILES, COPIES))) == [
        ("vg-one-100", None, True),
        ("vg-one-101", "/var/lib/one/datastores/101", True),
        ("/var/lib/one/datastores/103", None, False),
        ("vg-one-104", None, True),
    ]


def test_only_the_first_of_several_storage_hosts_keeps_files(zone):
    measure(zone, oid := add(zone, 'DS_MAD=fs TM_MAD=fs_lvm_ssh BRIDGE_LIST="n1 n2"'))
    assert "only n1 keeps" in Datastore.load(zone, oid).template.get("TEMPLATE_WARNING")
    set_state(zone, 0, 3)
    assert open_order(zone, allocate(zone, datastore=oid)).target.host == "n1"


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("DS_MAD=fs TM_MAD=lvm", "must both be lvm"),
        ("DS_MAD=lvm TM_MAD=fs_lvm_ssh", "must both be lvm"),
        ("DS_MAD=fs TM_MAD=ssh DISK_TYPE=BLOCK", "needs TM_MAD lvm"),
        (f"{FILES} TYPE=FILE_DS", "cannot be on LVM"),
        (f"{FILES} LVM_THIN_ENABLE=perhaps", "LVM_THIN_ENABLE"),
        ("TYPE=SYSTEM_DS TM_MAD=fs_lvm", "not supported"),
    ],
)
def test_a_wrong_datastore_is_refused(zone, text, reason):
    with pytest.raises(Failure, match=reason):
        add(zone, text)


def test_thin_or_thick_stays_while_a_datastore_has_images(zone):
    change = TemplateArgument.parse("LVM_THIN_ENABLE=no")
    with pytest.raises(Failure, match="LVM_THIN_ENABLE, TYPE and drivers must stay"):
        zone(ONEADMIN, "one.datastore.update", THIN_FILES, change, 1)
