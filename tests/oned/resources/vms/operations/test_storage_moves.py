"""Moves between local and shared system datastores, with the hosts' answers given by the test."""

import pytest

from oned.model.calls.failures import Failure
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import Host
from oned.resources.vms.capacity import demand
from oned.resources.vms.ha import evacuation
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import moves, volumes
from tests.oned.resources.support import storage_zone
from tests.oned.resources.support.decisions import ONEADMIN, new_call
from tests.oned.resources.support.fencing_zone import CEPH, LOCAL, SHARED, A, B, C, Zone

FAILURE = 0
TPM = "TPM=[MODEL=tpm-crb]"
DIRECTORY = "/var/lib/one/datastores/{}/0"
both_ways = pytest.mark.parametrize(("old", "new"), [(LOCAL, SHARED), (SHARED, LOCAL)])


@pytest.fixture
def zone(known):
    zone = Zone(known)
    storage_zone.configure(known, "BRIDGE_LIST=store", LOCAL)
    return zone


def migrate(zone, host, datastore, *, live=False):
    zone.call("vm.migrate", 0, host, live, False, datastore, 0)


def vm_of(zone):
    return Vm.load(zone.known, 0)


def work(zone, name):
    return zone.sent()[name].order["work"]


def refusal(zone, datastore):
    call = new_call(zone.known, ONEADMIN)
    return moves.refusal(call, vm_of(zone), Datastore.load(zone.known, datastore))


def deploy_on_shared_images(zone, datastore):
    """Deploy a VM whose second disk has a qcow2 image, and whose third has a persistent one."""
    storage_zone.configure(zone.known, "TM_MAD=shared")
    for name, text in (("os", ""), ("data", "PERSISTENT=YES")):
        oid = storage_zone.allocate(
            zone.known, f"TYPE=DATABLOCK SIZE=10 FORMAT=qcow2 {text}", name=name
        )
        storage_zone.finish(zone.known, oid, format="qcow2", size_mb=10)
    zone.deploy("DISK=[IMAGE_ID=0, TM_MAD_SYSTEM=shared] DISK=[IMAGE_ID=1]", datastore)


@both_ways
@pytest.mark.parametrize(
    ("host", "live", "steps"),
    [
        (B, True, "receive@b send@a adopt@b release@a vacate@a"),
        (A, True, "receive@a send@a adopt@a vacate@a"),
        (B, False, "receive@b checkpoint@a receive@b checkpoint@b checkpoint@b release@a vacate@a"),
        (A, False, "receive@a checkpoint@a receive@a checkpoint@a checkpoint@a vacate@a"),
    ],
)
def test_a_vm_changes_its_kind_of_datastore(zone, old, new, host, live, steps):  # noqa: PLR0917
    zone.deploy("", old)
    assert refusal(zone, new) == ""
    migrate(zone, host, new, live=live)
    assert zone.run() == steps
    vm, datastore = vm_of(zone), Datastore.load(zone.known, new)
    assert (zone.where(), vm.current_history.ds_id) == (("RUNNING", "abc"[host]), new)
    assert vm.spec.get("TM_MAD_SYSTEM") == vm.spec.vectors("DISK")[0]["TM_MAD"] == datastore.tm_mad
    assert volumes.refusal(vm, datastore) == "", "the scheduler accepts the new datastore"
    booked = [Host.load(zone.known, oid).share["DISK_USAGE"] for oid in (A, B)]
    assert booked == [int(new == LOCAL and host == it) for it in (A, B)]
    assert Datastore.load(zone.known, SHARED).free_mb == 999


def test_a_vm_survives_its_host_after_the_move(zone):
    zone.deploy(TPM, LOCAL)
    migrate(zone, B, SHARED, live=True)
    zone.run()
    zone.declare(B)
    zone.evacuate(host=C)
    assert (zone.run(), zone.where()) == ("take-over@c boot@c", ("RUNNING", "c"))


@both_ways
def test_a_failed_move_changes_nothing(zone, old, new):
    zone.deploy("", old)
    before = vm_of(zone).spec.to_xml()
    migrate(zone, B, new, live=True)
    zone.answer("receive@b")
    zone.answer("send@a", "failed", message="full", details={"moved": False})
    assert (zone.run(), zone.where()) == ("release@b discard@b", ("RUNNING", "a"))
    assert vm_of(zone).spec.to_xml() == before


def usage_of(zone, datastore):
    """Return the VM's usage in its system datastore, which must be this one, and all the rest."""
    usage = dict(demand.usage(new_call(zone.known, ONEADMIN), vm_of(zone)))
    return usage.pop(("DATASTORE", str(datastore), "SIZE")), usage


@pytest.mark.parametrize(
    ("old", "new", "kinds"),
    [(LOCAL, SHARED, [None, None, None]), (SHARED, LOCAL, [None, "thin", "link"])],
)
def test_each_disk_keeps_its_form(zone, old, new, kinds):
    deploy_on_shared_images(zone, old)
    usage = usage_of(zone, old)
    for host, datastore in ((B, new), (C, new), (A, old)):
        is_copied = datastore == LOCAL or vm_of(zone).current_history.ds_id != datastore
        migrate(zone, host, datastore, live=True)
        blanks = work(zone, name := f"receive@{'abc'[host]}")["blanks"]
        assert [disk.get("kind") for disk in blanks] == kinds or not is_copied
        zone.answer(name)
        (send,) = zone.sent()
        mirrored = [disk.get("kind") for disk in work(zone, send)["mirrors"].values()]
        assert mirrored == [kind for kind in kinds if kind != "link" and is_copied]
        zone.run()
        assert usage_of(zone, datastore) == usage
        mode = vm_of(zone).spec.vectors("DISK")[1]["TM_MAD_SYSTEM"]
        assert (mode == "shared") == (datastore == SHARED)


def test_a_thin_clone_on_local_storage_is_stored_beside_its_image(zone):
    deploy_on_shared_images(zone, SHARED)
    migrate(zone, A, LOCAL)
    zone.run()
    with pytest.raises(Failure, match="must stay shared"):
        storage_zone.configure(zone.known, "TM_MAD=ssh BRIDGE_LIST=store")
    zone.call("vm.action", "undeploy-hard", 0)
    for name in ("reserve@a", "destroy@a"):
        zone.answer(name)
    order = work(zone, "store@a")
    assert order["stored"]["host"] == ""
    assert order["stored"]["path"].startswith("/var/lib/one/datastores/1/stored/")
    assert [disk["name"] for disk in order["links"]] == ["disk.2"]


@pytest.mark.parametrize(("cluster", "source"), [(0, ""), (100, "kvm-a")])
def test_a_target_without_the_shared_datastore_copies_from_the_source(zone, cluster, source):
    zone.call("cluster.allocate", "east")
    zone.call("cluster.adddatastore", 100, LOCAL)
    zone.call("cluster.addhost", cluster, B)
    zone.deploy("", SHARED)
    migrate(zone, B, LOCAL)
    assert work(zone, "receive@b")["source"] == {"host": source, "path": DIRECTORY.format(SHARED)}


@pytest.mark.parametrize(("old", "new", "word"), [(LOCAL, CEPH, "to"), (CEPH, SHARED, "from")])
def test_ceph_is_refused_with_the_way_that_works(zone, old, new, word):
    zone.deploy("", old)
    assert refusal(zone, old) == ""
    text = refusal(zone, new)
    assert f"cannot move {word} a system datastore on Ceph. Back it up with 'onevm backup 0" in text
    with pytest.raises(Failure) as failure:
        migrate(zone, B, new)
    assert (failure.value.text, failure.value.attribute) == (text, "DATASTORE_ID")


def test_a_tpm_moves_live_only_to_another_host(zone):
    zone.deploy(TPM, LOCAL)
    with pytest.raises(Failure, match="without --live, or live to another host"):
        migrate(zone, A, SHARED, live=True)
    migrate(zone, B, SHARED, live=True)
    assert work(zone, "receive@b")["state_files"] == ["tpm2-00.permall"]


@pytest.mark.parametrize("host", [A, B])
def test_no_guest_restarts_from_a_copy_that_it_may_have_left(zone, host):
    zone.deploy()
    migrate(zone, host, LOCAL, live=True)
    zone.answer(f"receive@{'abc'[host]}")
    zone.declare(A)
    if host == A:
        with pytest.raises(Failure, match="needs the fenced host"):
            zone.evacuate(host=C)
    else:
        zone.evacuate(host=C)
        zone.answer("probe@b", details={"moved": False})
        zone.evacuate(host=C)
    assert (zone.sent(), zone.where()) == ({}, ("MIGRATE", "a"))


def test_a_fenced_host_later_deletes_the_local_copy_that_its_vm_has_left(zone):
    zone.deploy("", LOCAL)
    migrate(zone, A, SHARED, live=True)
    for name in ("receive@a", "send@a"):
        zone.answer(name)
    zone.declare(A)
    zone.evacuate()
    zone.run()
    zone.known.decide(evacuation.settle, 0)
    assert zone.where() == ("RUNNING", "b")
    deleted = []
    for _ in range(3):
        zone.advance(silent=())
        while sent := zone.sent():
            if "delete@a" in sent:
                deleted.append(work(zone, "delete@a")["machine"]["directory"])
            zone.answer(min(sent))
    assert deleted == [DIRECTORY.format(LOCAL)]


@both_ways
@pytest.mark.parametrize("action", ["stop", "undeploy-hard"])
def test_a_stored_vm_is_deployed_onto_the_other_kind(zone, old, new, action):
    zone.deploy("", old)
    zone.call("vm.action", action, 0)
    zone.run()
    before = vm_of(zone).spec.get("TM_MAD_SYSTEM")
    assert volumes.refusal(vm_of(zone), Datastore.load(zone.known, new)), "not by the scheduler"

    zone.call("vm.deploy", 0, B, False, new, "")
    stored = work(zone, "fetch@b")["stored"]
    assert (stored["path"] == DIRECTORY.format(SHARED)) == (old == SHARED)
    zone.call("vm.recover", 0, FAILURE)
    assert zone.run() == "release@b discard@b"
    vm = vm_of(zone)
    assert (vm.current_history.ds_id, vm.spec.get("TM_MAD_SYSTEM")) == (old, before)

    zone.call("vm.deploy", 0, B, True, new, "")
    while not (name := min(zone.sent(), key=lambda it: "delete" not in it)).startswith("delete"):
        zone.answer(name)
    assert work(zone, name)["machine"]["directory"] == stored["path"]
    zone.run()
    assert (zone.where(), vm_of(zone).current_history.ds_id) == (("RUNNING", "b"), new)
    assert vm_of(zone).spec.get("TM_MAD_SYSTEM") != before
