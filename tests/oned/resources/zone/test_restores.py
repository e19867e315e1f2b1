"""How a restored zone finds what its hosts have done since, and what it holds for that."""

from itertools import permutations

import pytest

from oned.model import activation, comparison
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.tables import attributes, levels
from oned.resources.images import Image
from oned.resources.vms.methods import due_actions
from oned.resources.vms.model import Vm
from oned.resources.zone.restores import differences, precautions, progress, sources
from oned.resources.zone.restores.future import Future
from oned.resources.zone.restores.sightings import Sighting
from tests.oned.resources.support.decisions import ALICE, Known
from tests.oned.resources.support.fencing_zone import CEPH, LOCAL, SHARED, A, B, parse
from tests.oned.resources.support.restored_zone import GUEST, RestoredZone
from tests.oned.resources.support.storage_zone import ready

with_any_evidence = pytest.mark.parametrize("evidence", ["records", "later data", "neither"])
ATTACH = "vm.attach", 0, parse("DISK=[TYPE=fs, SIZE=1]")
MIGRATE = "vm.migrate", 0, B, False, False, -1, 0


@pytest.fixture
def zone(known):
    return RestoredZone(known)


def assert_taken(zone, address, port):
    with pytest.raises(Failure, match="Cannot get IP"):
        zone.deploy(GUEST.format(address, 7000))
    with pytest.raises(Failure, match="port already assigned"):
        zone.deploy(GUEST.format(9, port))


@with_any_evidence
@pytest.mark.parametrize("datastore", [LOCAL, SHARED, CEPH])
def test_vms_that_agree_are_not_written_and_are_usable(zone, evidence, datastore):
    running, off, stored, stopped_later = (zone.deploy("", datastore) for _ in range(4))
    zone.call("vm.allocate", parse("CPU=1 MEMORY=64"), True)
    zone.do("vm.action", "poweroff", off)
    zone.do("vm.action", "undeploy", stored)
    backup = zone.back_up()
    zone.do("vm.action", "poweroff", stopped_later)
    zone.lose_database(backup, evidence)
    assert zone.compare() == {}
    assert zone.known.rows("SELECT * FROM vm_pool") == backup.rows("SELECT * FROM vm_pool")
    assert zone.known.decide(progress.unsettled) == []
    zone.call("vm.action", "resume", off)
    zone.call("vm.action", "terminate", running)
    assert not zone.held()


@with_any_evidence
@pytest.mark.parametrize(
    ("change", "kind"),
    [
        (ATTACH, "changed"),
        (("vm.attachnic", 0, parse("NIC=[NETWORK_ID=0]")), "changed"),
        (("vm.detachnic", 0, 0), "changed"),
        (MIGRATE, "moved"),
        (("vm.action", "undeploy", 0), "moved"),
        (("vm.action", "terminate-hard", 0), "ended"),
    ],
)
def test_a_later_change_is_listed_and_stops_operations(zone, evidence, change, kind):
    zone.deploy(GUEST.format(1, 6001), LOCAL)
    backup = zone.back_up()
    zone.do(*change)
    zone.lose_database(backup, evidence)
    assert zone.kinds() == ({0: kind} if evidence == "later data" else {})
    assert zone.compare() == {0: kind}
    assert "onezone reclaim --vm 0" in Vm.load(zone.known, 0).template.get("ERROR")
    with pytest.raises(Failure, match="has ended since" if kind == "ended" else "is locked"):
        zone.call(*MIGRATE)
    assert not comparison.may_write_record(zone.known, 0, "kvm-a")


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (
            ("vm.disksnapshotcreate", 0, 0, "one"),
            "disk 0 has changed; it has gained snapshot 0 of disk 0",
        ),
        (("vm.diskresize", 0, 0, "2"), "disk 0 has changed"),
        (("vm.action", "suspend", 0), "it has gained saved memory"),
        (("vm.chown", 0, 1, -1), "it was given to serveradmin"),
    ],
)
def test_a_record_shows_what_no_domain_does(zone, change, reason):
    zone.call(
        "vm.allocate", parse(f"CPU=1 MEMORY=64 DISK=[IMAGE_ID={ready(zone.known, 'SIZE=1')}]"), True
    )
    zone.do("vm.deploy", 0, A, False, LOCAL, "")
    backup = zone.back_up()
    zone.do(*change)
    zone.lose_database(backup)
    zone.compare()
    assert zone.reasons(0) == reason


@with_any_evidence
def test_a_later_vm_keeps_its_id_address_and_port_while_it_exists(zone, evidence):
    backup = zone.back_up()
    with zone.known.draft() as draft:
        draft.skip_ids("vm_pool", 4999)
    later = zone.deploy(GUEST.format(1, 6001), LOCAL)
    zone.lose_database(backup, evidence)
    assert zone.compare() == {later: "unknown" if evidence == "neither" else "later"}
    assert zone.deploy("NIC=[NETWORK_ID=1, IP=10.0.0.1]") > later
    assert_taken(zone, 1, 6001)
    zone.known.decide(
        progress.refresh, {later: Sighting(sources.Sites(zone.known).sources["kvm-a"])}
    )
    assert zone.compare() == {}
    zone.deploy(GUEST.format(1, 6001))


def test_a_network_that_is_created_again_gets_the_holds_and_a_new_id(zone):
    backup = zone.back_up()
    lost = zone.add_network("later", "br2")
    vm = zone.deploy(f"NIC=[NETWORK_ID={lost}, IP=10.0.0.4]")
    zone.lose_database(backup)
    zone.compare()
    assert zone.add_network("later", "br2") == lost + 1
    zone.known.decide(progress.hold_again, [vm])
    with pytest.raises(Failure, match="Cannot get IP"):
        zone.deploy(f"NIC=[NETWORK_ID={lost + 1}, IP=10.0.0.4]")


@with_any_evidence
def test_what_a_terminated_vm_passed_on_is_not_freed_with_it(zone, evidence):
    old = zone.deploy(GUEST.format(1, 6001))
    backup = zone.back_up()
    zone.do("vm.action", "terminate-hard", old)
    zone.deploy(GUEST.format(1, 6001))
    zone.lose_database(backup, evidence)
    assert zone.compare()[old] == "ended"
    zone.call("vm.action", "terminate-hard", old)
    assert not zone.held()
    zone.run()
    assert old not in zone.compare()
    assert_taken(zone, 1, 6001)


def test_an_image_is_held_until_the_last_vm_releases_it(zone):
    own, copied = (ready(zone.known, f"SIZE=1 PERSISTENT={it}", name=it) for it in ("YES", "NO"))
    backup = zone.back_up()
    first = zone.deploy(f"DISK=[IMAGE_ID={own}] DISK=[IMAGE_ID={copied}]", LOCAL)
    second = zone.deploy(f"DISK=[IMAGE_ID={copied}]", LOCAL)
    assert zone.lose_database(backup, "later data").images == [own, copied]
    zone.compare()
    with pytest.raises(Failure, match="USE IMAGE"):
        zone.deploy(f"DISK=[IMAGE_ID={own}]", LOCAL)
    zone.deploy(f"DISK=[IMAGE_ID={copied}]", LOCAL)
    for vm, locked in ((first, [copied]), (second, [])):
        with zone.known.draft() as draft:
            differences.release(draft, vm)
        assert [oid for oid in (own, copied) if Image.load(zone.known, oid).lock] == locked


def test_an_unreadable_record_is_a_difference_until_it_can_be_read(zone):
    zone.call("vm.lock", zone.deploy("", LOCAL), 2, False, caller=ALICE)
    own_lock = Vm.load(zone.known, 0).lock
    zone.lose_database(zone.back_up())
    pieces = zone.page("kvm-a")["directories"][0]["record"]
    pieces.append("AAAA")
    assert zone.compare() == {0: "unreadable"}
    pieces.pop()
    zone.known.decide(progress.refresh, zone.sightings(sources.Sites(zone.known).sources["kvm-a"]))
    vm = Vm.load(zone.known, 0)
    assert (zone.kinds(), vm.lock, vm.template.get("ERROR")) == ({}, own_lock, "")


def test_an_owner_is_told_why_the_vm_is_locked(zone):
    zone.call("vm.chown", zone.deploy("", LOCAL), ALICE.uid, -1)
    backup = zone.back_up()
    zone.do(*ATTACH)
    zone.lose_database(backup)
    zone.compare()
    with pytest.raises(Failure, match=r"Not authorized to perform MANAGE VM \[0\]: .* a restore"):
        zone.call("vm.action", "poweroff", 0, caller=ALICE)


def test_a_host_that_differs_from_the_newest_record_counts(zone):
    zone.deploy("", LOCAL)
    zone.lose_database(zone.back_up())
    zone.page("kvm-a")["directories"][0]["files"] += ["disk.0.snap/0", "disk.7"]
    zone.compare()
    assert zone.reasons(0) == "its directory has disk.0.snap/0; its directory has disk.7"


def test_a_record_that_lags_behind_the_database_is_no_difference(zone):
    zone.deploy("", LOCAL)
    zone.leave_traces()
    zone.do("vm.diskresize", 0, 0, "2")
    zone.restore(zone.back_up())
    assert zone.compare() == {}


@pytest.mark.parametrize("order", list(permutations(("kvm-a", "kvm-b"))))
@pytest.mark.parametrize("datastore", [LOCAL, CEPH])
def test_the_newest_record_wins_in_any_order(zone, order, datastore):
    zone.do("vm.action", "poweroff", zone.deploy("", datastore))
    backup = zone.back_up()
    zone.do(*MIGRATE)
    zone.leave_traces()
    leftover = zone.page("kvm-b")
    zone.do("vm.migrate", 0, A, False, False, -1, 0)
    zone.lose_database(backup)
    zone.pages["kvm-b"] = leftover
    assert zone.compare(*order) == zone.compare() == {}


@pytest.mark.parametrize("ends_later", [False, True])
@pytest.mark.parametrize("runs", [False, True])
def test_an_ended_vm_stays_ended(zone, ends_later, runs):
    before = zone.back_up()
    zone.deploy("", LOCAL)
    zone.leave_traces()
    zone.page("kvm-a")["domains"] *= runs
    zone.do("vm.action", "terminate-hard", 0)
    zone.restore(*[before] * ends_later, zone.back_up())
    assert zone.compare() == ({0: "unknown"} if runs else {})


def test_another_guest_with_the_id_of_a_vm_is_named_and_does_not_lock_it(zone):
    zone.deploy("", LOCAL)
    zone.lose_database(zone.back_up())
    zone.page("kvm-b")["domains"] = [zone.page("kvm-a")["domains"][0] | {"uuid": "other"}]
    assert zone.compare("kvm-b", "kvm-a") == {0: "unknown"}
    zone.call("vm.action", "poweroff", 0)


@pytest.mark.parametrize("kept", ["first", "second", "both", "backup in the middle"])
def test_a_repeated_restore_loses_nothing(zone, kept):
    zone.deploy("", LOCAL)
    backup = zone.back_up()
    zone.do(*MIGRATE)
    later = zone.deploy(GUEST.format(1, 6001))
    zone.leave_traces(has_records=False)
    zone.restore(backup, first := zone.back_up())
    zone.compare("kvm-a")
    second = zone.back_up()
    copies = {"first": (backup, first), "second": (backup, second), "both": (backup, second, first)}
    found = zone.restore(*copies.get(kept, [second]))
    assert [(vm.oid, vm.host) for vm in (*found.moved, *found.unknown)] == [
        (0, "kvm-b"),
        (later, "kvm-a"),
    ]
    assert zone.compare() == {0: "moved", later: "later"}
    assert_taken(zone, 1, 6001)


def test_a_backup_in_the_middle_still_finds_what_the_first_restore_lost(zone):
    backup = zone.back_up()
    zone.deploy("", LOCAL)
    zone.lose_database(backup)
    assert zone.compare(silent=["kvm-a"]) == {}
    zone.restore(zone.back_up())
    assert zone.compare() == {0: "later"}


def test_unlocking_keeps_the_version_of_the_database(zone):
    pending = zone.call("vm.allocate", parse("CPU=1 MEMORY=64"), False)
    booting = zone.call("vm.allocate", parse("CPU=1 MEMORY=64"), True)
    zone.call("vm.deploy", booting, A, False, LOCAL, "")
    backup = zone.back_up()
    zone.run()
    zone.do("vm.migrate", booting, B, True, False, -1, 0)
    zone.do("vm.deploy", pending, B, False, LOCAL, "")
    zone.lose_database(backup)
    assert (zone.compare(), zone.held()) == ({0: "moved", 1: "moved"}, {"prepare@a"})
    for vm in (pending, booting):
        zone.call("vm.unlock", vm)
    assert (zone.compare(), zone.held()) == ({}, set())
    assert Vm.load(zone.known, pending).lifecycle_state.name == "HOLD"


@pytest.mark.parametrize("action", ["poweroff", "terminate-hard", "suspend"])
@pytest.mark.parametrize("evidence", ["records", "neither"])
def test_an_old_order_needs_a_record_or_the_administrator(zone, action, evidence):
    zone.call("vm.action", action, zone.deploy())
    assert zone.lose_database(zone.back_up(), evidence).held == [0]
    assert zone.held() == set(zone.sent()) != set()
    assert zone.compare() == {}
    if evidence == "neither":
        assert zone.held()
        zone.call("vm.recover", 0, 2)
    assert zone.sent()
    assert not zone.held()


def test_an_operation_that_has_gone_on_is_not_repeated(zone):
    zone.call("vm.action", "poweroff", zone.deploy())
    backup = zone.back_up()
    zone.run()
    zone.do("vm.action", "resume", 0)
    zone.lose_database(backup)
    zone.compare()
    assert zone.reasons(0) == "its operation poweroff has gone on"
    assert zone.held() == set(zone.sent()) != set()
    zone.call("vm.recover", 0, 0)
    zone.answer("inspect@a", running=True)
    assert (zone.where(), zone.kinds(), Vm.load(zone.known, 0).lock) == (("RUNNING", "a"), {}, None)


def test_a_vm_from_before_records_is_not_ended_if_its_volumes_may_remain(zone):
    zone.deploy("", CEPH)
    zone.known.write(levels.reached(levels.FLOOR - 2))
    zone.restore(zone.back_up())
    zone.known.write(levels.reached(levels.LATEST))
    assert zone.compare() == {0: "missing"}


@with_any_evidence
def test_a_first_boot_and_the_end_of_a_vm_that_is_gone_continue(zone, evidence):
    zone.call("vm.action", "terminate-hard", zone.deploy())
    new = zone.call("vm.allocate", parse("CPU=1 MEMORY=64"), True)
    zone.call("vm.deploy", new, B, False, LOCAL, "")
    backup = zone.back_up()
    zone.run()
    zone.lose_database(backup, evidence)
    assert (zone.compare(), len(zone.sent()), zone.held()) == ({0: "ended"}, 2, set())


def test_overdue_scheduled_actions_are_skipped_and_later_ones_stay(zone):
    vm, now = zone.deploy(), zone.known.now
    for after in (10, 1000):
        action = parse(f"SCHED_ACTION=[ACTION=terminate, TIME={now + after}]")
        zone.call("vm.schedadd", vm, action)
    zone.known.now += 100
    assert zone.restore(zone.back_up()).skipped == [vm]
    assert [each.time for each in zone.known.decide(due_actions.pending, vm)] == [now + 1000]


def test_an_import_and_a_zone_without_hosts_keep_their_counters(zone):
    with zone.known.draft() as draft:
        draft.put(attributes.ROWS, activation.Import().row())
    assert not zone.restore(zone.back_up()).has_hosts
    assert not Known().decide(lambda call: precautions.take(Draft(call), Future())).has_hosts
