"""A VM's ERROR ends with its cause."""

import pytest

from oned.model.calls.failures import dated
from oned.resources.vms.history import notices
from tests.oned.resources.support.life_cycle import Cloud, drain


@pytest.fixture
def cloud(known):
    cloud = Cloud(known)
    cloud.start()
    return cloud


def error(cloud, oid=0):
    return cloud.vm(oid).template.get("ERROR")


def test_an_error_stays_until_the_same_action_succeeds(cloud, known):
    cloud.act("reboot")
    cloud.answer("reboot", "failed", message="No luck")
    known.now += 1
    for action in ("poweroff", "resume"):
        cloud.act(action)
        drain(cloud)
    assert error(cloud).endswith("REBOOT: No luck")
    cloud.act("reboot")
    drain(cloud)
    assert error(cloud) == ""


def test_a_retry_removes_the_error_and_may_bring_another(cloud):
    cloud.schedule(oid := cloud.create())
    for message in ("Disk full", "Still full"):
        cloud.answer("prepare", "failed", oid=oid, message=message)
        assert error(cloud, oid).endswith(message)
        cloud.admin("vm.recover", oid, 2)
        assert error(cloud, oid) == ""


def test_only_an_earlier_failure_of_that_action_is_removed(cloud):
    vm = cloud.vm()
    kept = [dated("SAVE: Now", 100), dated("BACKUP: Other", 99), "Mine: SAVE: no date"]
    vm.template.set("ERROR", " | ".join([dated("SAVE: Earlier", 99), *kept]))
    notices.remove_failure(vm, "save", before=100)
    assert vm.template.get("ERROR") == " | ".join(kept)
