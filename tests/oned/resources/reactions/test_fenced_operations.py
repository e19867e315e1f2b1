"""A host is fenced while a VM is being deleted, stored or brought back."""

import pytest

from oned.resources.vms.ha import evacuation
from oned.resources.vms.lifecycle.placements import PLACEMENTS
from oned.resources.vms.steps.migration.tables import ROUTES
from tests.oned.resources.support.fencing_zone import CEPH, LOCAL, SHARED, A, B, C, Zone, parse
from tests.oned.resources.support.hotplug_zone import DELETE, RECREATE

recoveries = pytest.mark.parametrize(("recovery", "end"), [(DELETE, "DONE"), (RECREATE, "PENDING")])


@pytest.fixture
def zone(known):
    return Zone(known)


def settle(zone):
    zone.known.decide(evacuation.settle, 0)
    return zone.run()


def interrupt_migration(zone, datastore, recovery, *, has_moved=False):
    zone.deploy("", datastore)
    zone.call("vm.migrate", 0, B, True, False, -1, 0)
    zone.answer("receive@b")
    if has_moved:
        zone.answer("send@a")
    zone.call("vm.recover", 0, recovery)
    zone.declare(A)


@recoveries
@pytest.mark.parametrize(
    ("datastore", "clean_up"), [(LOCAL, "release@a delete@a"), (SHARED, "release@a")]
)
def test_a_teardown_does_not_wait_for_a_former_home(zone, recovery, end, datastore, clean_up):
    interrupt_migration(zone, datastore, recovery, has_moved=True)
    assert (settle(zone), zone.where()) == ("release@b delete@b", (end, "b"))
    settle(zone)
    assert not PLACEMENTS.find(zone.known)
    assert not ROUTES.find(zone.known)
    done = []
    for _ in range(3):
        zone.advance(silent=())
        done += zone.run().split()
    assert done == clean_up.split()


@recoveries
@pytest.mark.parametrize("datastore", [SHARED, CEPH])
def test_a_teardown_moves_only_after_the_target_has_released_the_vm(zone, recovery, end, datastore):
    interrupt_migration(zone, datastore, recovery)
    zone.evacuate(host=C)
    assert list(zone.sent()) == ["release@b"]
    zone.run()
    zone.evacuate(host=C)
    assert (zone.run(), zone.where()) == ("take-over@c release@c delete@c", (end, "c"))
    assert not PLACEMENTS.find(zone.known)


def test_an_undeploy_does_not_wait_for_the_deletion_of_the_hosts_copy(zone):
    zone.call("datastore.update", LOCAL, parse("BRIDGE_LIST=store-s"), 1)
    zone.deploy("", LOCAL)
    zone.call("vm.action", "undeploy-hard", 0)
    for name in ("reserve@s", "destroy@a", "store@a"):
        zone.answer(name)
    zone.declare()
    assert (settle(zone), zone.where()) == ("", ("UNDEPLOYED", "a"))


def test_a_stopped_guest_boots_if_its_host_dies_after_using_the_checkpoint(zone):
    zone.deploy()
    zone.call("vm.action", "stop", 0)
    zone.run()
    zone.call("vm.deploy", 0, A, False, -1, "")
    for name in ("fetch@a", "checkpoint@a"):
        zone.answer(name)
    zone.declare()
    zone.evacuate()
    zone.answer("take-over@b")
    zone.answer("checkpoint@b", "failed", message="missing", running=False)
    zone.answer("checkpoint@b", running=False, details={"saved": False})
    assert (zone.run(), zone.where()) == ("boot@b", ("RUNNING", "b"))
