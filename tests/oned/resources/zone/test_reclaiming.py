"""Reclaiming gives a restored zone the VMs that its hosts have."""

from contextlib import closing

import pytest

from oned import fsck
from oned.controller.drivers.dummy import INVENTORY
from oned.model.calls.failures import Failure
from oned.model.federation.membership import Membership, Recovery
from oned.model.tables import attributes
from oned.model.vm_states import State
from oned.resources.hosts import inventory
from oned.resources.hosts.model import Host
from oned.resources.images import Image
from oned.resources.vms.history import owners
from oned.resources.vms.history.ledger import LEDGER
from oned.resources.vms.schedules.model import SCHEDULES
from oned.resources.zone.reclaiming import decision
from tests.oned.resources.support.decisions import ALICE, new_call
from tests.oned.resources.support.fencing_zone import CEPH, LOCAL, SHARED, A, B, C, parse
from tests.oned.resources.support.reclaiming_zone import VAULT, ReclaimingZone
from tests.oned.resources.support.restored_backups import RestoredBackups
from tests.oned.resources.support.restored_zone import GUEST

NIC = "NIC=[NETWORK_ID=0, IP=10.0.0.{}]"
BOOKED = ("leases", "secgroup_vms", "vmgroup_members", "quota_usage", "object_references")
BOOKED += ("firewall_ports", "scheduled_actions", "vm_uuids", "host_pool", "host_bookings")
CHANGES = {
    "migrate": ("vm.migrate", 0, B, False, False, -1, 0),
    "live": ("vm.migrate", 0, B, True, False, -1, 0),
    "undeploy": ("vm.action", "undeploy", 0),
    "stop": ("vm.action", "stop", 0),
    "suspend": ("vm.action", "suspend", 0),
    "attach": ("vm.attach", 0, parse("DISK=[TYPE=fs, SIZE=2, DEV_PREFIX=vd]")),
    "detach": ("vm.detach", 0, 1),
    "snapshot": ("vm.disksnapshotcreate", 0, 1, "before"),
    "grow": ("vm.diskresize", 0, 1, "500"),
    "attach NIC": ("vm.attachnic", 0, parse("NIC=[NETWORK_ID=1]")),
    "detach NIC": ("vm.detachnic", 0, 0),
}


@pytest.fixture
def zone(known):
    return ReclaimingZone(known)


def outline(zone):
    vm, image = zone.vm(), Image.load(zone.known, 0)
    return {
        "vm": (vm.lifecycle_state, vm.uid, vm.record, vm.snapshots, vm.lock, vm.template.to_xml()),
        "spec": {name: vm.spec.values(name) for name in vm.spec.names()},
        "image": image and (image.state, image.size, image.snapshots, image.lock),
        **{table: sorted(zone.known.rows(f"SELECT * FROM {table}")) for table in BOOKED},
    }


def start_full_vm(zone, datastore=LOCAL):
    return zone.deploy(
        f"{GUEST.format(1, 6001)} NIC_ALIAS=[NETWORK_ID=0, PARENT=NIC0]"
        f" DISK=[IMAGE_ID={zone.add_image('data')}] SCHED_ACTION=[ACTION=reboot, TIME=1900000000]",
        datastore,
    )


@pytest.mark.parametrize(
    ("change", "is_later"),
    [*((name, False) for name in CHANGES), ("live", True), ("stop", True), ("snapshot", True)],
)
def test_a_vm_and_its_bookings_become_what_they_were(zone, change, is_later):
    empty = zone.back_up()
    start_full_vm(zone)
    backup = empty if is_later else zone.back_up()
    zone.known.now += 100
    zone.do(*CHANGES[change])
    expected = outline(zone)
    zone.go_back(backup)
    zone.reclaim()
    assert (outline(zone), zone.sent()) == (expected, {})
    zone.assert_manageable()


@pytest.mark.parametrize("evidence", ["records", "later data"])
@pytest.mark.parametrize(("datastore", "action"), [(SHARED, "undeploy"), (CEPH, "poweroff")])
def test_a_later_vm_that_is_off_stays_off(zone, datastore, action, evidence):
    backup = zone.back_up()
    zone.do("vm.action", action, zone.deploy(GUEST.format(1, 6001), datastore))
    expected = outline(zone)
    zone.go_back(backup, evidence)
    zone.reclaim()
    assert (outline(zone), zone.sent()) == (expected, {})
    zone.assert_manageable()


@pytest.mark.parametrize("change", CHANGES)
def test_an_operation_that_was_open_in_the_backup_is_not_repeated(zone, change):
    start_full_vm(zone)
    zone.call(*CHANGES[change])
    backup = zone.back_up()
    zone.run()
    expected = outline(zone)
    zone.go_back(backup)
    zone.reclaim()
    assert (outline(zone), zone.sent()) == (expected, {})
    zone.assert_manageable()


@pytest.mark.parametrize("change", [*CHANGES, "terminate", "save as"])
def test_an_operation_that_is_open_in_the_record_stops_no_guest(zone, change):
    more = {
        "terminate": ("vm.action", "terminate-hard", 0),
        "save as": ("vm.disksaveas", 0, 1, "copy", "", -1),
    }
    backup = zone.back_up()
    start_full_vm(zone)
    zone.call(*(CHANGES | more)[change])
    zone.go_back(backup)
    assert "interrupted" in zone.reclaim()
    while sent := zone.sent():
        assert not {"destroy@a", "shutdown@a", "release@a", "delete@a"} & sent.keys()
        zone.answer(min(sent), running=min(sent).endswith("a"))
    assert zone.where() == ("RUNNING", "a")
    zone.assert_manageable()


def test_an_interrupted_backup_is_cleaned_up(zone):
    backup = zone.back_up()
    start_full_vm(zone)
    zone.call("vm.backup", 0, zone.add_datastore(VAULT), False)
    zone.go_back(backup)
    assert "must be repeated" in zone.reclaim()
    assert zone.run() == "discard-capture@a"
    zone.assert_manageable()


def test_a_guest_that_had_arrived_on_its_target_stays_there(zone):
    zone.deploy(GUEST.format(1, 6001))
    backup = zone.back_up()
    zone.call(*CHANGES["live"])
    zone.answer("receive@b")
    zone.lose_database(backup)
    zone.page("kvm-b")["domains"].append(zone.page("kvm-a")["domains"].pop())
    zone.compare()
    zone.reclaim()
    zone.answer("probe@b", details={"moved": True})
    assert zone.run() == "adopt@b release@a vacate@a"
    assert zone.where() == ("RUNNING", "b")
    zone.assert_manageable()


def test_an_outdated_record_never_has_a_running_guest_cleaned_up(zone):
    zone.deploy()
    backup = zone.back_up()
    zone.call(*CHANGES["live"])
    zone.lose_database(backup)
    zone.page("kvm-b")["domains"].append(zone.page("kvm-a")["domains"].pop())
    zone.compare()
    assert "its guest runs on kvm-b" in zone.obstacles(mode="force")


def test_accounting_has_no_gap_and_no_overlap(zone):
    began = zone.known.now
    zone.deploy()
    backup = zone.back_up()
    for host in (B, C):
        zone.known.now += 100
        zone.do("vm.migrate", 0, host, True, False, -1, 0)
    zone.go_back(backup)
    zone.reclaim()
    periods = [(row.stime, row.etime) for row in LEDGER.find(zone.known)]
    assert periods == [(began, began + 200), (began + 200, 0)]
    zone.assert_manageable()


def test_quotas_and_capacity_are_booked_beyond_their_limits(zone):
    zone.call("user.quota", ALICE.uid, parse("VM=[CPU=1]"))
    backup = zone.back_up()
    zone.call("user.quota", ALICE.uid, parse("VM=[CPU=9]"))
    zone.deploy(cpu=8)
    zone.go_back(backup)
    zone.reclaim()
    assert Host.load(zone.known, A).share["CPU_USAGE"] == 800
    with pytest.raises(Failure, match="limit"):
        zone.deploy()
    zone.assert_manageable()


def test_pinned_cpus_and_pci_devices_move_with_their_vm(zone):
    for host in (A, B):
        zone.known.decide(inventory.record, host, INVENTORY)
    zone.update("cluster", 'PCI_FILTER="*:*"')
    devices = "PCI=[VENDOR=10de] PCI=[CLASS=200, TYPE=NIC, NETWORK_ID=0]"
    zone.call("vm.allocate", parse(f"CPU=1 MEMORY=64 TOPOLOGY=[PIN_POLICY=core] {devices}"), True)
    zone.do("vm.deploy", 0, A, False, LOCAL, "")
    backup = zone.back_up()
    zone.do("vm.migrate", 0, B, False, False, -1, 2)
    expected = outline(zone)
    assert [row[:2] for row in expected["host_bookings"]] == [(B, 0)]
    zone.go_back(backup)
    zone.reclaim()
    assert outline(zone) == expected
    zone.assert_manageable()


def test_backups_are_taken_in_by_the_same_method(tmp_path):
    with closing(RestoredBackups(tmp_path)) as zone:
        zone.boot("BACKUP_CONFIG=[MODE=INCREMENT]")
        zone.back_up()
        saved = zone.save()
        zone.back_up()
        zone.restore(saved)
        zone.survey()
        for check_only, result in ((True, "ready"), (False, "done"), (False, "none")):
            assert f"<RESULT>{result}<" in zone.admin("zone.reclaim", 0, 0, check_only, "")
        assert (zone.chains(), fsck.check(zone)) == ([[0, 1]], [])


def test_a_backup_waits_for_an_owner_that_a_federation_may_return(tmp_path):
    def set_membership(own):
        zone.write(attributes.put(*own.row()))

    with closing(RestoredBackups(tmp_path)) as zone:
        zone.boot("")
        saved = zone.save()
        zone.admin("vm.chown", 0, zone.admin("user.allocate", "dana", "a-secret", "core", []), -1)
        zone.back_up()
        zone.restore(saved)
        zone.survey()
        set_membership(Membership(recovery=Recovery()))
        answer = zone.admin("zone.reclaim", 0, 0, False, "")
        assert "<RESULT>blocked<" in answer
        assert "wait for user dana" in answer
        set_membership(Membership())
        assert "add it for oneadmin" in zone.admin("zone.reclaim", 0, 0, False, "")


@pytest.mark.parametrize("is_locked", [False, True])
def test_a_reclaimed_change_of_owner_has_the_reactions_of_the_original(zone, is_locked):
    dana = zone.call("user.allocate", "dana", "a-secret", "core", [])
    zone.call("vm.chown", zone.deploy("GRAPHICS=[TYPE=vnc, RANDOM_PASSWD=YES]"), ALICE.uid, -1)
    zone.back_up_vm(0, zone.add_datastore(VAULT))
    (image,) = zone.vm().backups.images
    if is_locked:
        zone.known(ALICE, "one.image.lock", image, 1, False)
    backup = zone.back_up()
    zone.known.now += 100
    zone.call("vm.chown", 0, dana, -1)
    expected = outline(zone), Image.load(zone.known, image).uid
    zone.go_back(backup)
    lines = zone.reclaim()
    assert (outline(zone), Image.load(zone.known, image).uid) == expected
    assert (expected[1] == dana) != ("keep their owner" in lines)
    assert owners.first_line(new_call(zone.known, ALICE), 0) > 0


def test_an_overdue_action_does_not_run(zone):
    backup = zone.back_up()
    zone.deploy(f"SCHED_ACTION=[ACTION=terminate, TIME={zone.known.now + 50}]")
    zone.known.now += 100
    zone.go_back(backup)
    assert "is skipped" in zone.reclaim()
    assert [action.is_pending for action in SCHEDULES.find(zone.known)] == [False]
    zone.assert_manageable()


@pytest.mark.parametrize("first", [0, 1])
def test_a_terminated_vm_passes_on_all_that_it_had_and_nothing_is_deleted(zone, first):
    text = f"{GUEST.format(1, 6001)} DISK=[IMAGE_ID={zone.add_image('data')}]"
    text += " OS=[UUID=11111111-2222-3333-4444-555555555555]"
    zone.deploy(text)
    backup = zone.back_up()
    zone.do("vm.action", "terminate-hard", 0)
    zone.deploy(text)
    assert zone.go_back(backup) == {0: "ended", 1: "later"}
    assert "nothing is deleted" in zone.reclaim(first)
    if first == 0:
        with pytest.raises(Failure, match="Cannot get IP"):
            zone.deploy(NIC.format(1))
        zone.reclaim(1)
    assert (zone.vm(0).lifecycle_state, zone.sent()) == (State.DONE, {})
    assert list(Image.load(zone.known, 0).vms) == [1]
    zone.assert_manageable()


def test_vms_that_have_swapped_addresses_and_images_are_reclaimed_together(zone, monkeypatch):
    for oid in (0, 1):
        zone.deploy(f"{NIC.format(oid + 1)} DISK=[IMAGE_ID={zone.add_image(f'data-{oid}')}]")
    backup = zone.back_up()
    for oid in (0, 1):
        zone.do("vm.detachnic", oid, 0)
        zone.do("vm.detach", oid, 1)
    for oid in (0, 1):
        zone.do("vm.attachnic", oid, parse(NIC.format(2 - oid)))
        zone.do("vm.attach", oid, parse(f"DISK=[IMAGE_ID={1 - oid}]"))
    expected = outline(zone)
    zone.go_back(backup)
    with monkeypatch.context() as patch:
        patch.setattr(decision, "TOGETHER_MAX", 1)
        assert "VM 1" in zone.obstacles()
    assert "together with VM 1" in zone.reclaim()
    assert outline(zone) == expected
    zone.assert_manageable()


def test_a_vm_that_may_be_on_a_given_up_host_is_not_ended(zone):
    zone.deploy()
    backup = zone.back_up()
    zone.do("vm.migrate", 0, C, True, False, -1, 0)
    zone.lose_database(backup)
    zone.call("zone.giveup", 0, "kvm-c")
    assert zone.compare(silent=["kvm-c"]) == {0: "missing"}
    assert "bring back the hosts" in zone.obstacles(mode="force")
    zone.compare()
    zone.reclaim()
    assert zone.where() == ("RUNNING", "c")
    zone.assert_manageable()


def test_only_a_running_guest_is_reclaimed_while_a_host_is_silent(zone):
    backup = zone.back_up()
    zone.deploy(NIC.format(1))
    zone.do("vm.action", "poweroff", zone.deploy())
    zone.lose_database(backup)
    zone.compare(silent=["kvm-c"])
    zone.reclaim(0)
    assert "waits for an answer from kvm-c" in zone.obstacles(1)
    zone.compare()
    zone.reclaim(1)
    zone.assert_manageable()


@pytest.mark.parametrize("datastore", [LOCAL, SHARED])
def test_a_moved_vm_without_a_record_follows_its_guest(zone, datastore):
    zone.deploy(GUEST.format(1, 6001), datastore)
    backup = zone.back_up()
    zone.do(*CHANGES["live"])
    zone.go_back(backup, "nothing")
    zone.reclaim()
    assert (zone.where(), zone.vm().lock, zone.sent()) == (("RUNNING", "b"), None, {})
    zone.assert_manageable()


def test_other_differences_without_a_record_can_be_dismissed(zone):
    zone.deploy()
    backup = zone.back_up()
    zone.do(*CHANGES["attach"])
    zone.deploy(NIC.format(1))
    assert zone.go_back(backup, "nothing") == {0: "changed", 1: "unknown"}
    for oid in (0, 1):
        assert f"--vm {oid} --dismiss" in zone.obstacles(oid)
        zone.reclaim(oid, "dismiss")
    with pytest.raises(Failure, match="Cannot get IP"):
        zone.deploy(NIC.format(1))
    zone.call("vn.release", 0, parse("LEASES=[IP=10.0.0.1]"))
    zone.assert_manageable()


def test_a_record_that_is_behind_its_guest_needs_force(zone):
    backup = zone.back_up()
    zone.deploy(f"{NIC.format(1)} DISK=[IMAGE_ID={zone.add_image('data')}]")
    zone.lose_database(backup)
    nics = zone.page("kvm-a")["domains"][0]["nics"]
    nics.append({"bridge": "br0", "mac": "02:00:0a:00:00:05", "tap": ""})
    zone.compare()
    assert "--vm 0 --force" in zone.obstacles()
    zone.reclaim(mode="force")
    assert Image.load(zone.known, 0).lock is None
    with pytest.raises(Failure, match="Cannot get IP"):
        zone.deploy(NIC.format(5))
    zone.call("vn.release", 0, parse("LEASES=[IP=10.0.0.5]"))
    zone.assert_manageable()


def test_a_second_restore_reclaims_the_vm_again(zone):
    backup = zone.back_up()
    start_full_vm(zone)
    for host in (B, C):
        zone.go_back(backup)
        zone.reclaim()
        zone.do("vm.migrate", 0, host, True, False, -1, 0)
    zone.assert_manageable()


def test_wrong_calls_are_refused(zone):
    for arguments, error in (((0, -1, False, ""), "vm_id must"), ((0, 0, False, "x"), "mode must")):
        with pytest.raises(Failure, match=error):
            zone.call("zone.reclaim", *arguments)
    with pytest.raises(Failure, match="ADMIN ZONE"):
        zone.call("zone.reclaim", 0, 0, True, "", caller=ALICE)
