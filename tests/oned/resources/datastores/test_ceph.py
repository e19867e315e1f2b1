"""Ceph datastores: their settings, the names and accounts of their volumes, and the orders."""

import pytest

from oned.model.calls.failures import Failure
from oned.resources import datastores
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import ERROR, MONITORED, Host
from oned.resources.images import Image
from oned.resources.vms.storage import blocklist, volumes
from tests.oned.resources.support.datastore_calls import (
    add,
    carry_out,
    deploy,
    measure,
    set_state,
    sources,
)
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call
from tests.oned.resources.support.storage_zone import (
    allocate,
    configure,
    open_order,
    prepared,
    ready,
    state,
    used,
)

LOCAL, IMAGES, CEPH, SHARED = 0, 100, 101, 102
SETTINGS = 'TM_MAD=ceph DISK_TYPE=RBD CEPH_HOST="mon1 [fd00::1]:3300" CEPH_USER=libvirt'


@pytest.fixture
def zone(known):
    prepared(known)
    for name in ("n1", "n2"):
        set_state(known, known(ONEADMIN, "one.host.allocate", name, "kvm", "kvm", -1), MONITORED)
    measure(known, add(known, f'DS_MAD=ceph {SETTINGS} BRIDGE_LIST="n1 n2"', "images"))
    measure(known, add(known, f"TYPE=SYSTEM_DS {SETTINGS} POOL_NAME=vms", "ceph"))
    measure(known, add(known, "TYPE=SYSTEM_DS TM_MAD=shared", "nas"))
    ready(known, name="os", datastore=IMAGES)
    ready(known, "SIZE=10 PERSISTENT=YES", name="kept", datastore=IMAGES)
    ready(known, name="file")
    for name, oid in (("rbd-cd", IMAGES), ("file-cd", 1)):
        known(ALICE, "one.image.chtype", ready(known, name=name, datastore=oid), "CDROM")
    return known


@pytest.mark.parametrize(
    ("datastore", "volatile", "on_host"),
    [(CEPH, "vms/one-sys-0-3", 10), (SHARED, None, 0), (LOCAL, None, 15)],
)
def test_the_backend_is_chosen_per_disk(zone, datastore, volatile, on_host):
    before = used(zone)["DATASTORE", "100", "SIZE"]
    vm = deploy(zone, datastore=datastore)
    names = [it.get("name") for it in sources(zone, vm)]
    assert names == ["one/one-0-0-0", "one/one-1", None, volatile]
    assert used(zone)["DATASTORE", "100", "SIZE"] == before + 30
    assert used(zone)["VM", "", "SYSTEM_DISK_SIZE"] == 15
    assert Host.load(zone, 0).share["DISK_USAGE"] == on_host
    zone(ALICE, "one.vm.action", "terminate-hard", vm.oid)
    assert carry_out(zone)[-1]["with_volumes"]
    assert used(zone)["DATASTORE", "100", "SIZE"] == before


def test_libvirt_gets_the_datastores_settings_and_never_a_users(zone):
    vm = deploy(zone, "DISK=[IMAGE=os, CEPH_USER=admin, CEPH_CONF=/tmp/c, RBD_NAME=one/one-1]")
    assert vm.current_history.ds_id == CEPH
    (source,) = sources(zone, vm)
    found = source.xpath("@name | host/@* | config | auth/@username")
    assert found == ["one/one-0-0-0", "mon1", "6789", "fd00::1", "3300", "libvirt"]
    configure(zone, "CEPH_HOST=mon2", IMAGES)
    assert sources(zone, vm)[0].xpath("host/@name") == ["mon2"]


@pytest.mark.parametrize("live", [True, False])
def test_a_migration_moves_only_the_files(zone, live):
    oid = deploy(zone, datastore=CEPH).oid
    zone(ONEADMIN, "one.vm.migrate", oid, 1, live, False, -1, 0 if live else 2)
    done = carry_out(zone)
    *_, received = (it for it in done if it["action"] == "receive")
    assert received["copies"] + [it["name"] for it in received["blanks"]] == ["disk.2"]
    assert not any(it.get("with_volumes") for it in done)


@pytest.mark.parametrize(
    ("disks", "datastore", "is_shared", "is_covered"),
    [
        ("DISK=[IMAGE=os] DISK=[TYPE=swap, SIZE=5]", CEPH, True, True),
        ("DISK=[IMAGE=os] DISK=[TYPE=swap, SIZE=5]", SHARED, True, False),
        ("DISK=[IMAGE=os] DISK=[IMAGE=file]", CEPH, False, False),
        ("DISK=[IMAGE=kept] DISK=[IMAGE=file-cd, TARGET=hda]", LOCAL, True, True),
        ("DISK=[IMAGE=rbd-cd, TARGET=hda]", CEPH, True, False),
    ],
)
def test_the_blocklist_needs_all_writable_disks(zone, disks, datastore, is_shared, is_covered):
    vm, call = deploy(zone, disks, datastore), new_call(zone, ONEADMIN)
    assert volumes.is_on_shared_storage(call, vm) == is_shared
    assert blocklist.covers(call, vm) == is_covered


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("DS_MAD=fs TM_MAD=ceph", "must both be ceph"),
        ("DS_MAD=ceph TM_MAD=ssh", "must both be ceph"),
        ("DS_MAD=fs TM_MAD=ssh DISK_TYPE=RBD", "needs TM_MAD ceph"),
        *(
            (f"DS_MAD=ceph TM_MAD=ceph {more}", error)
            for more, error in (
                ("TYPE=FILE_DS", "FILE_DS"),
                ("POOL_NAME=-one", "POOL_NAME must be"),
                ("POOLNAME=vms", "Did you mean POOL_NAME"),
                ("CEPH_HOST=mon:99999", "HOST:PORT"),
                ("CEPH_USER=client.libvirt", 'without "client."'),
                ("CEPH_USER=u CEPH_KEY=AQBkey", "absolute path"),
                ("CEPH_USER=u CEPH_SECRET=AQBkey", "UUID"),
                ("CEPH_KEY=/etc/ceph/key", "needs CEPH_USER"),
                ("DRIVER=qcow2", "DRIVER must be raw"),
                ("CEPH_TRASH=yes", "not supported yet"),
            )
        ),
    ],
)
def test_wrong_settings_are_refused(known, text, error):
    with pytest.raises(Failure, match=error):
        add(known, text)


def test_what_cannot_work_is_refused(zone):
    other = add(zone, "DS_MAD=ceph TM_MAD=ceph CEPH_HOST=far")
    zone(ONEADMIN, "one.datastore.chown", other, ALICE.uid, -1)
    for error, attempt in {
        "restricted attribute POOL_NAME": lambda: configure(zone, "POOL_NAME=x", other, ALICE),
        "POOL_NAME, TYPE and drivers must stay": lambda: configure(zone, "POOL_NAME=x", IMAGES),
        "must stay": lambda: configure(zone, "DS_MAD=ceph TM_MAD=ceph IMAGES_MOVED=YES"),
        "same DS_MAD": lambda: zone(ONEADMIN, "one.image.clone", 0, "copy", 1),
        "same CEPH_HOST": lambda: zone(ONEADMIN, "one.image.clone", 0, "copy", other),
        "ssh for the Ceph image 0": lambda: deploy(zone, "DISK=[IMAGE=os] TM_MAD_SYSTEM=ssh"),
        "Not enough space": lambda: deploy(zone, "DISK=[IMAGE=os, SIZE=9T]"),
    }.items():
        with pytest.raises(Failure, match=error):
            attempt()


def test_only_the_zones_own_images_are_deleted(zone):
    text = "SOURCE=old/one-77 FORMAT=raw SIZE=1"
    registered = allocate(zone, text, caller=ONEADMIN, datastore=IMAGES)
    assert "<DISK_TYPE>3</DISK_TYPE>" in Image.load(zone, registered).body()
    for oid in (0, registered):
        zone(ONEADMIN, "one.image.delete", oid, False)
    assert state(zone, registered) is None
    order = open_order(zone, 0).order
    volume = order["work"]["volume"]
    assert (volume["path"], volume["owner"]) == ("one/one-0", order["subject"])


def test_a_bridge_that_is_down_is_skipped(zone):
    set_state(zone, 0, ERROR)
    assert datastores.target(new_call(zone, ONEADMIN), Datastore.load(zone, IMAGES)).host == "n2"


def test_the_disk_of_a_new_vm_is_no_orphan(zone):
    measure(zone, CEPH, orphans=[f"one-sys-{deploy(zone).oid}-3", "one-0-7-0"])
    assert Datastore.load(zone, CEPH).template.get("ORPHANS") == "one-0-7-0"


def test_rbd_disks_have_no_system_snapshots(zone):
    with pytest.raises(Failure, match="qcow2"):
        zone(ALICE, "one.vm.snapshotcreate", deploy(zone, "DISK=[IMAGE=os]").oid, "whole")
