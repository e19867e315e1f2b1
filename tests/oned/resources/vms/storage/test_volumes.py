"""Each combination of image and system datastore: the volumes, their space and their limits."""

import pytest

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources import datastores
from oned.resources.datastores import Datastore, measurements
from oned.resources.hosts import Host, reports
from oned.resources.vms.lifecycle import work
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import scheduling
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call
from tests.oned.resources.support.storage_zone import configure, prepared, ready, used

SHARED = 100
DISKS = "DISK=[IMAGE=qcow2] DISK=[IMAGE=raw] DISK=[IMAGE=kept] DISK=[TYPE=swap, SIZE=10]"


def space(free_mb):
    return {"total_mb": 9000, "used_mb": 9000 - free_mb, "free_mb": free_mb}


def add_host(known, name, driver="kvm"):
    report = {"total_cpu": 800, "total_memory_kb": 2**20, "space": space(100), "attributes": {}}
    report |= {"domains": {}, "directories": [], "problems": [], "warnings": []}
    oid = known(ONEADMIN, "one.host.allocate", name, driver, driver, -1)
    known.decide(reports.record, oid, report)


def add_shared(known):
    template = TemplateArgument.parse("NAME=nas TYPE=SYSTEM_DS TM_MAD=shared")
    known(ONEADMIN, "one.datastore.allocate", template, -1)


def measure(known, free_mb, **more):
    known.decide(measurements.record, SHARED, {"outcome": "done", "space": space(free_mb), **more})


def set_up(known, images="TM_MAD=shared"):
    configure(prepared(known), images)
    add_host(known, "node")
    add_shared(known)
    for name in ("qcow2", "raw"):
        ready(known, f"SIZE=10 FORMAT={name}", name=name)
    ready(known, "SIZE=10 FORMAT=qcow2 PERSISTENT=YES", name="kept")


def create(known, text=DISKS):
    return known(ALICE, "one.vm.allocate", TemplateArgument.parse(f"CPU=1 MEMORY=64 {text}"), False)


def offers(known):
    found = scheduling.Offers()
    found.put_host(0, Host.load(known, 0))
    for oid in (0, SHARED):
        found.put_datastore(oid, Datastore.load(known, oid))
    return found


def schedule(known, oid):
    known.decide(scheduling.carry_out, oid, known.decide(scheduling.plan, oid, offers(known)))
    return Vm.load(known, oid)


@pytest.mark.parametrize(
    ("images", "mode", "datastore", "kinds"),
    [
        ("TM_MAD=shared", "", SHARED, "thin copy link copy"),
        ("TM_MAD=qcow2", "TM_MAD_SYSTEM=qcow2", SHARED, "thin copy link copy"),
        ("TM_MAD=qcow2 QCOW2_STANDALONE=yes", "", SHARED, "copy copy link copy"),
        ("TM_MAD=shared", "TM_MAD_SYSTEM=ssh", 0, "copy copy copy copy"),
        ("TM_MAD=ssh", "", 0, "copy copy copy copy"),
        ("TM_MAD=ssh", "TM_MAD_SYSTEM=shared", SHARED, "copy copy copy copy"),
    ],
)
def test_each_combination(known, images, mode, datastore, kinds):
    set_up(known, images)
    measure(known, 1000)
    vm = schedule(known, create(known, f"{DISKS} {mode}"))
    configure(known, "QCOW2_STANDALONE=no")  # too late for this VM
    call = new_call(known, ONEADMIN)
    assert vm.current_history.ds_id == datastore
    assert [it.get("kind", "copy") for it in work.prepare(call, vm)["disks"]] == kinds.split()
    assert work.boot(call, vm)["xml"].count("/1/image-") == 4 - kinds.count("copy")
    assert (work.save(call, vm) is None) == ("link" in kinds)
    assert used(known)["VM", "", "SYSTEM_DISK_SIZE"] == (30 if "link" in kinds else 40)
    assert Host.load(known, 0).share["DISK_USAGE"] == (0 if datastore else 40)


def test_nothing_changes_under_a_thin_clone(known):
    set_up(known)
    measure(known, 1000)
    schedule(known, create(known, "DISK=[IMAGE=qcow2]"))
    for method, error in (("delete", "1 VMs using it"), ("persistent", "state USED")):
        with pytest.raises(Failure, match=error):
            known(ONEADMIN, f"one.image.{method}", 0, True)
    for oid, error in ((1, "must stay shared while VM 0"), (SHARED, "has the disks of 1 VM")):
        with pytest.raises(Failure, match=error):
            configure(known, "TM_MAD=ssh IMAGES_MOVED=YES", oid)


def test_shared_space_is_respected(known):
    set_up(known)
    first, second = (create(known, "DISK=[TYPE=fs, SIZE=600] TM_MAD_SYSTEM=shared") for _ in "ab")
    with pytest.raises(Failure, match="100 is not measured yet"):
        schedule(known, first)
    measure(known, 1000)
    call, offered = new_call(known, ONEADMIN), offers(known)
    batch = scheduling.Batch(offered, scheduling.screen(call, first, offered))
    assert [batch.add(call, oid) for oid in (first, second)] == [True, False]
    schedule(known, first)
    with pytest.raises(Failure, match="Not enough space in system datastore 100"):
        schedule(known, second)
    for datastore, error in ((SHARED, "Not enough space"), (0, "TM_MAD_SYSTEM is shared")):
        with pytest.raises(Failure, match=error):
            known(ONEADMIN, "one.vm.deploy", second, 0, True, datastore, "")
    measure(known, 990)
    assert schedule(known, second).current_history.ds_id == SHARED


def test_a_manual_deployment_prefers_the_storage_of_the_images(known):
    set_up(known)
    known(ONEADMIN, "one.vm.deploy", create(known), 0, False, -1, "")
    assert Vm.load(known, 0).current_history.ds_id == SHARED


def test_a_new_vm_is_no_orphan(known):
    set_up(known)
    measure(known, 1000, orphans=[str(create(known)), "7"])
    assert Datastore.load(known, SHARED).template.get("ORPHANS") == "7"


def test_hosts_take_turns_to_measure(known):
    def asked():
        call, datastore = new_call(known, ONEADMIN), Datastore.load(known, SHARED)
        return [datastores.target(call, datastore, turn).host for turn in range(3)]

    add_shared(known)
    add_host(known, "trial", "dummy")
    assert asked() == ["dummy-storage"] * 3
    for name in ("n1", "n2"):
        add_host(known, name)
    assert asked() == ["n1", "n2", "n1"]


def test_an_image_datastore_limits_the_system_datastores(known):
    set_up(known, f'TM_MAD=shared COMPATIBLE_SYS_DS="{SHARED}, 101"')
    oid = create(known)
    with pytest.raises(Failure, match="0 is not in COMPATIBLE_SYS_DS of datastore 1"):
        known(ONEADMIN, "one.vm.deploy", oid, 0, False, 0, "")
    known(ONEADMIN, "one.vm.deploy", oid, 0, False, -1, "")
    assert Vm.load(known, oid).current_history.ds_id == SHARED


def test_an_immutable_image_is_neither_written_nor_copied_back(known):
    ready(prepared(known), "SIZE=10 PERSISTENT=YES PERSISTENT_TYPE=immutable")
    disk = Vm.load(known, create(known, "DISK=[IMAGE=disk, READONLY=NO]")).spec.vector("DISK")
    assert (disk["READONLY"], disk["SAVE"], disk["CLONE"]) == ("YES", "NO", "NO")
