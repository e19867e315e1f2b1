"""New disks, clones and templates with their disks: each is one log entry, or leaves nothing."""

from contextlib import closing

import pytest

from oned.model.calls.failures import Failure
from oned.model.vm_states import State
from oned.resources import images
from oned.resources.images import Image
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vms.backups import pauses
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import scheduling
from tests.oned.resources.support.backup_zone import Backups, text
from tests.oned.resources.support.decisions import ALICE
from tests.oned.resources.support.hotplug_zone import DATA, DELETE, NIC, SCRATCH
from tests.oned.resources.support.storage_zone import BOB

NEW = "DISK=[NEW_IMAGE_DS=1, SIZE=50, DEV_PREFIX=vd]"
DISKS = f"DISK=[IMAGE=linux, DEV_PREFIX=vd, SIZE=2000] {SCRATCH} {DATA}"
COPYING = {"clone": ("copy", False), "savetemplate": ("copy",)}


@pytest.fixture
def zone():
    with closing(Backups()) as made:
        yield made


def counts(zone):
    tables = ("vm_pool", "image_pool", "template_pool", "open_orders")
    return [zone.rows(f"SELECT count(*) FROM {it}") for it in tables], zone.usage()


def images_of(zone, template):
    ids = [int(it["IMAGE_ID"]) for it in template.vectors("DISK") if "IMAGE_ID" in it]
    return [Image.load(zone, it) for it in ids]


def state_after_scheduling(zone, oid):
    zone.decide(scheduling.carry_out_all, {oid: None})
    return Vm.load(zone, oid).lifecycle_state


def test_a_new_disk_is_a_persistent_image_that_the_vm_waits_for(zone):
    vm = zone.vm(f"NAME=web {NEW}")
    (image,) = images_of(zone, vm.spec)
    assert (image.name, image.uid, image.size) == ("web-0-disk-0", ALICE.uid, 50)
    assert (image.persistent, image.format, image.type) == (True, "qcow2", images.Type.OS)
    assert "NEW_IMAGE_DS" not in vm.body()
    assert state_after_scheduling(zone, 0) is State.CLONING
    assert zone.finish() == ["create"]
    assert state_after_scheduling(zone, 0) in {State.PENDING, State.HOLD}


def test_each_vm_of_a_template_gets_its_own_new_disk(zone):
    template = zone(ALICE, "one.template.allocate", text(f"NAME=t CPU=1 MEMORY=64 {NEW}"))
    for _ in range(2):
        zone(ALICE, "one.template.instantiate", template, "n" * 128, True, text(""), False)
    first, second = (images_of(zone, Vm.load(zone, it).spec)[0] for it in (0, 1))
    assert (first.name[-9:], second.name[-9:]) == ("-0-disk-0", "-1-disk-0")


@pytest.mark.parametrize(
    ("disks", "quota", "words"),
    [
        (NEW, "VM=[VMS=0]", "quota"),
        (f"{NEW} {NEW}", "DATASTORE=[ID=1, SIZE=60]", "quota"),
        (f"{NEW} NIC=[NETWORK_ID=9]", "", "network"),
        (f"{NEW} DISK=[IMAGE_ID=99]", "", "image"),
        ("DISK=[NEW_IMAGE_DS=0, SIZE=1]", "", "datastore|DATASTORE"),
        ("DISK=[NEW_IMAGE_DS=77, SIZE=1]", "", "datastore"),
        ("DISK=[NEW_IMAGE_DS=one, SIZE=1]", "", "NEW_IMAGE_DS"),
        ("DISK=[NEW_IMAGE_DS=1]", "", "SIZE"),
        ("DISK=[NEW_IMAGE_DS=1, SIZE=1, IMAGE=linux]", "", "either"),
    ],
)
def test_a_refused_vm_leaves_no_new_disk(zone, disks, quota, words):
    if quota:
        zone.admin("user.quota", ALICE.uid, text(quota))
    before = counts(zone)
    with pytest.raises(Failure, match=words):
        zone.vm(disks)
    assert counts(zone) == before


def test_a_new_disk_cannot_be_attached(zone):
    zone.boot()
    with pytest.raises(Failure, match="only for a new VM"):
        zone.change("attach", NEW)


def test_a_clone_starts_when_all_its_disks_are_copied(zone):
    zone.boot(NIC, DISKS)
    clone = Vm.load(zone, zone(ALICE, "one.vm.clone", 0, "copy", False))
    assert [(it.name, it.size, it.persistent) for it in images_of(zone, clone.spec)] == [
        ("copy-disk-0", 2000, True),
        (
            "copy-disk-2",
            Image.load(zone, int(zone.shown("TEMPLATE/DISK[3]/IMAGE_ID")[0])).size,
            True,
        ),
    ]
    assert clone.spec.vector("NIC")["IP"] != zone.shown("TEMPLATE/NIC/IP")[0]
    for action in ("capture-disks", "export-disks"):
        assert state_after_scheduling(zone, clone.oid) is State.CLONING
        assert zone.answer() == action
    copied = [(it["disk"]["name"], it["image"]["path"]) for it in zone.works[-1]["copies"]]
    sources = [it.source for it in images_of(zone, clone.spec)]
    assert copied == list(zip(("disk.0", "disk.2"), sources, strict=True))
    assert (zone.state(), state_after_scheduling(zone, clone.oid)) == (State.RUNNING, State.PENDING)


def test_clones_may_share_a_name_and_expand_their_own_variables(zone):
    context = 'CONTEXT=[SET_HOSTNAME="$NAME", PASSWORD=secret]'
    body = f"NAME=t CPU=1 MEMORY=64 DISK=[IMAGE=linux] {context}"
    template = zone(ALICE, "one.template.allocate", text(body))
    zone(ALICE, "one.template.instantiate", template, "web", True, text(""), False)
    zone.admin("vm.deploy", 0, 0, False, -1, "")
    names = set()
    for _ in range(2):
        zone.finish()
        clone = Vm.load(zone, zone(ALICE, "one.vm.clone", 0, "", False))
        names.add(images_of(zone, clone.spec)[0].name)
        assert clone.spec.vector("CONTEXT")["SET_HOSTNAME"] == "web-copy"
        assert "secret" not in clone.body()
    assert len(names) == 2


def test_a_saved_template_has_images_that_many_vms_can_use(zone):
    zone.boot(NIC, DISKS)
    template = VmTemplate.load(zone, zone(ALICE, "one.vm.savetemplate", 0, "gold"))
    assert zone.finish() == ["capture-disks", "export-disks"]
    saved = images_of(zone, template.template)
    assert [(it.state, it.persistent) for it in saved] == [(images.State.READY, False)] * 2
    for _ in range(2):
        oid = zone(ALICE, "one.template.instantiate", template.oid, "", True, text(""), False)
        assert [it.name for it in images_of(zone, Vm.load(zone, oid).spec)] == [
            "gold-disk-0",
            "gold-disk-2",
        ]


@pytest.mark.parametrize("method", COPYING)
@pytest.mark.parametrize("obstacle", ["quota", "name", "stranger", "state"])
def test_a_refused_copy_leaves_nothing(zone, method, obstacle):
    zone.boot(NIC, DISKS)
    name, *rest = COPYING[method]
    if obstacle == "quota":  # The first disk fits.
        used = sum(map(int, zone.shown("DATASTORE_QUOTA/*[ID=1]/SIZE_USED", "user", ALICE.uid)))
        zone.admin("user.quota", ALICE.uid, text(f"DATASTORE=[ID=1, SIZE={used + 2000}]"))
    elif obstacle == "state":
        zone.admin("vm.action", "poweroff", 0)
    before = counts(zone), zone.state()
    caller = BOB if obstacle == "stranger" else ALICE
    with pytest.raises(Failure):
        zone(caller, f"one.vm.{method}", 0, "a/b" if obstacle == "name" else name, *rest)
    assert (counts(zone), zone.state()) == before


@pytest.mark.parametrize("ending", ["failed", "deleted"])
def test_an_interrupted_copy_leaves_no_image_locked(zone, ending):
    zone.boot(NIC, DISKS)
    clone = Vm.load(zone, zone(ALICE, "one.vm.clone", 0, "copy", False))
    if ending == "failed":
        zone.answer("failed")
    else:
        zone.admin("vm.recover", 0, DELETE)
    zone.finish()
    copies = images_of(zone, clone.spec)
    assert [it.has_failed for it in copies] == [True, True]
    assert state_after_scheduling(zone, clone.oid) is State.CLONING_FAILURE
    zone(ALICE, "one.vm.action", "terminate", clone.oid)
    for image in copies:
        zone(ALICE, "one.image.delete", image.oid, False)
    zone.finish()
    assert [Image.load(zone, it.oid) for it in copies] == [None, None]


@pytest.mark.parametrize("notes", [pauses.notes, pauses.notes_on_copy])
def test_a_pause_is_announced_only_for_several_disks_with_one_on_ceph(zone, notes):
    vm = Vm.load(zone, zone.boot())
    file, ceph = {"DISK_TYPE": "FILE"}, {"DISK_TYPE": "RBD"}
    assert notes(vm, [file, file]) == notes(vm, [ceph]) == []
    assert "is paused" in notes(vm, [file, ceph])[0]
