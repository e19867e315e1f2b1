"""A quota on a system datastore counts the VMs' disks there, and is enforced."""

import pytest

from oned import fsck
from oned.model.accounts.quotas import USERS
from oned.model.calls.data_migrations import DECLARED, PROGRESS
from oned.model.calls.failures import Failure
from oned.model.tables import levels
from oned.model.tables.levels import Level
from oned.resources.problems import guests
from oned.resources.problems.affected import summarize
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import scheduling
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call
from tests.oned.resources.support.fencing_zone import LOCAL, SHARED, A, B
from tests.oned.resources.support.scheduling_zone import Zone, parse

DISK = "DISK=[TYPE=fs, SIZE=99]"
"""With the disk that ``deploy`` adds, a VM has 100 MB."""


@pytest.fixture
def zone(known):
    return Zone(known)


def limit(zone, datastore, megabytes):
    zone.call("user.quota", ALICE.uid, parse(f"DATASTORE=[ID={datastore}, SIZE={megabytes}]"))


def used(zone):
    """Return Alice's usage by datastore, after fsck has confirmed it."""
    assert not [it.text for it in fsck.check(zone.known) if "quota" in it.text]
    amounts = USERS.load(zone.known, ALICE.uid).used.items()
    return {
        int(key): amount for (item, key, _), amount in amounts if item == "DATASTORE" and amount
    }


def act(zone, action, vm):
    zone.call("vm.action", action, vm)
    zone.run()


def test_disks_count_from_the_deployment_to_the_end(zone):
    limit(zone, SHARED, 150)
    vm = zone.deploy(DISK)
    with pytest.raises(Failure, match="quota"):
        zone.deploy(DISK)
    with pytest.raises(Failure, match="quota"):
        zone.call("vm.attach", vm, parse(DISK))
    for action in ("poweroff", "undeploy", "resume"):
        act(zone, action, vm)
        assert used(zone) == {SHARED: 100}
    limit(zone, SHARED, 1)
    zone.call("vm.deploy", vm, B, False, SHARED, "")  # It is counted already.
    zone.run()
    zone.call("vm.chown", vm, 0, 0)
    assert used(zone) == {}
    limit(zone, SHARED, 150)
    zone.call("vm.chown", vm, ALICE.uid, ALICE.gid)
    act(zone, "terminate-hard", vm)
    assert used(zone) == {}


def test_a_migration_needs_room_beside_those_in_progress(zone):
    limit(zone, SHARED, 150)
    first, second = zone.deploy(DISK, LOCAL), zone.deploy(DISK, LOCAL)
    zone.call("vm.migrate", first, B, True, False, SHARED, 0)
    with pytest.raises(Failure, match="quota"):
        zone.call("vm.migrate", second, B, True, False, SHARED, 0)
    zone.run()
    assert used(zone) == {SHARED: 100, LOCAL: 100}


def test_no_vm_migrates_into_a_disabled_datastore(zone):
    vm = zone.deploy()
    for store in (SHARED, LOCAL):
        zone.call("datastore.enable", store, False)
    with pytest.raises(Failure, match="is disabled"):
        zone.call("vm.migrate", vm, B, True, False, LOCAL, 0)
    zone.call("vm.migrate", vm, B, True, False, SHARED, 0)


def test_the_scheduler_knows_which_datastore_has_no_room(zone):
    limit(zone, SHARED, 50)
    vm = zone.create(f'{DISK} SCHED_DS_REQUIREMENTS="ID={SHARED}"')
    assert "quota" in " ".join(zone.why(vm))


def test_a_vm_that_waits_for_a_quota_is_listed_with_that_cause(zone):
    def deploy(oid):
        call, offers = new_call(zone.known, ONEADMIN), zone.offers()
        batch = scheduling.Batch(offers, scheduling.screen(call, oid, offers))
        batch.add(call, oid)
        zone.known.decide(scheduling.carry_out, oid, batch.placements[oid])

    limit(zone, SHARED, 50)
    blocked = zone.create(f'{DISK} SCHED_DS_REQUIREMENTS="ID={SHARED}"')
    homeless = zone.create('SCHED_REQUIREMENTS="ID=99"')
    for _ in range(2):  # The deployment refuses the first attempt, and the choice the second.
        for oid in (blocked, homeless):
            with pytest.raises(Failure) as refused:
                deploy(oid)
            zone.known.decide(scheduling.explain, oid, refused.value.text)
        over, other = (
            summarize(list(guests.of_vm_state(None, Vm.load(zone.known, oid).body())))
            for oid in (blocked, homeless)
        )
        assert (over.name, other.name) == ("vm_over_quota", "vm_unplaced")
        assert ("a quota" in over.detail, "oneuser quota" in over.remedy) == (True, True)


def test_existing_vms_count_once_whatever_they_do_during_the_migration(zone):
    zone.known.write(levels.reached(Level.MAINTENANCE))
    limit(zone, SHARED, 1)
    vms = [zone.deploy(DISK, host=A) for _ in range(4)]
    assert used(zone) == {}
    migration = DECLARED["system-datastore-quotas"]
    zone.known.write(
        (*levels.reached(migration.level), PROGRESS.insert(migration.start(zone.known)))
    )
    zone.known.decide(migration.advance, 2)
    assert used(zone) == {SHARED: 200}
    for vm in (vms[0], vms[3]):
        act(zone, "terminate-hard", vm)
    assert used(zone) == {SHARED: 100}
    zone.known.migrate()
    assert used(zone) == {SHARED: 200}
