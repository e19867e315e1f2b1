"""``one.vm.outcome`` tells what became of one call, whatever happens before and after it."""

import pytest
from lxml import etree

from oned.resources.vms.lifecycle import KINDS
from oned.resources.vms.methods import endings
from tests.oned.resources.support.backup_zone import VAULT, Backups
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.life_cycle import Cloud, drain


@pytest.fixture
def cloud(known):
    cloud = Cloud(known)
    cloud.start()
    return cloud


def read(zone, method, position, vm=0):
    answer = etree.fromstring(zone(ONEADMIN, "one.vm.outcome", vm, method, position))
    return {element.tag: element.text or "" for element in answer}


def request(zone, verb, *arguments, caller=ONEADMIN):
    """Make a call on VM 0, and return a function that gives oneadmin's status and message."""
    position = int(read(zone, "", -1)["POSITION"])
    zone(caller, f"one.vm.{verb}", *arguments)
    return lambda: "{STATUS} {MESSAGE}".format(**read(zone, f"one.vm.{verb}", position)).strip()


@pytest.mark.parametrize("action", ["poweroff", "reboot", "suspend", "terminate", "undeploy"])
def test_a_rollback_fails_and_its_error_does_not_spoil_the_next_attempt(cloud, known, action):
    first = request(known, "action", action, 0)
    assert first() == "open"
    cloud.answer(cloud.order().order["work"]["action"], "failed", message="No luck", running=True)
    while order := cloud.order():
        cloud.answer(order.order["work"]["action"], running=True)
    assert cloud.vm().lifecycle_state.name == "RUNNING"
    second = request(known, "action", action, 0)
    drain(cloud)
    assert first().startswith("failed")
    assert "No luck" in first()
    assert second() == "done"


def test_another_users_call_is_not_mistaken_for_ones_own(cloud, known):
    assert request(known, "action", "poweroff", 0, caller=ALICE)() == "none"


def test_a_replaced_operation_has_not_succeeded(cloud, known):
    outcome = request(known, "action", "poweroff", 0)
    cloud.admin("vm.recover", 0, 3)
    drain(cloud)
    assert outcome().startswith("failed It was interrupted: recover --delete by oneadmin")


def test_a_reboot_keeps_its_own_result_when_another_operation_waits_for_it(cloud, known):
    reboot = request(known, "action", "reboot", 0)
    suspend = request(known, "action", "suspend", 0)
    assert reboot() == "open"
    cloud.answer("reboot", "failed", message="No luck")
    drain(cloud)
    assert (reboot(), suspend()) == ("failed REBOOT: No luck", "done")


def test_the_schedulers_deployment_counts_and_a_retry_has_its_own_outcome(cloud, known):
    recreate = request(known, "recover", 0, 4)
    drain(cloud)
    assert recreate() == "open"
    cloud.schedule()
    cloud.answer("prepare", "failed", message="Disk full")
    retry = request(known, "recover", 0, 2)
    assert retry() == "open"
    drain(cloud)
    assert (recreate(), retry()) == ("failed PREPARE: Disk full", "done")
    assert set(endings._PLACING) <= set(KINDS)


def test_a_cancelled_migration_fails_without_any_error(cloud, known):
    migration = request(known, "migrate", 0, 1, True, False, -1, 0)
    cancellation = request(known, "recover", 0, 0)
    assert migration().startswith("failed recover --failure by oneadmin")
    assert cancellation() == "done"
    drain(cloud, "failed")
    cleanup = request(known, "recover", 0, 2)
    assert cleanup() == "open"
    drain(cloud, "failed")
    assert cleanup().startswith("failed")


def test_a_withdrawn_resched_fails(cloud, known):
    outcome = request(known, "action", "resched", 0)
    assert outcome() == "open"
    cloud.admin("vm.action", "unresched", 0)
    assert outcome().startswith("failed It was cancelled")


@pytest.mark.parametrize("result", ["done", "failed"])
def test_a_backup_is_open_from_the_queue_until_it_is_stored(result):
    zone = Backups()
    outcome = request(zone, "backup", zone.boot(), VAULT, False)
    assert outcome() == "open"
    zone.visit()
    assert (zone.answer(), outcome()) == ("capture", "open")
    zone.answer(result)
    assert outcome() == {"done": "done", "failed": "failed The backup has failed: why"}[result]
