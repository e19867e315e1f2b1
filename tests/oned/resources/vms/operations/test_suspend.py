"""Suspend and resume end in the state that the host reports."""

import pytest

from oned.model.vm_states import State
from tests.oned.resources.support.life_cycle import Cloud


@pytest.fixture
def cloud(known):
    made = Cloud(known)
    made.start()
    made.act("suspend")
    return made


def holdings(cloud):
    return cloud.vm().lifecycle_state, cloud.used("RUNNING_VMS"), cloud.host().vms


def test_a_suspended_vm_keeps_its_host_but_does_not_count_as_running(cloud):
    assert holdings(cloud) == (State.SAVE_SUSPEND, 1, {0})
    cloud.answer("checkpoint")
    assert holdings(cloud) == (State.SUSPENDED, 0, {0})
    cloud.act("resume")
    assert holdings(cloud) == (State.BOOT_SUSPENDED, 1, {0})
    assert cloud.xml("vm.info", 0, False).xpath("//HISTORY/ACTION/text()") == ["10", "11"]
    cloud.answer("checkpoint")
    assert holdings(cloud) == (State.RUNNING, 1, {0})


def test_a_suspended_vm_can_be_terminated(cloud):
    cloud.answer("checkpoint")
    cloud.act("terminate")
    cloud.clean_up()
    assert holdings(cloud) == (State.DONE, 0, set())


@pytest.mark.parametrize("resumes", [False, True])
@pytest.mark.parametrize("verdict", [None, 0, 1])
@pytest.mark.parametrize(
    ("found", "state"),
    [
        ({"running": True, "details": {"saved": False}}, State.RUNNING),
        ({"running": False, "details": {"saved": True}}, State.SUSPENDED),
        ({"running": False, "details": {"saved": False}}, State.POWEROFF),
        ({"running": False, "outcome": "failed"}, State.SUSPENDED),
    ],
)
def test_the_host_decides_after_a_failure_or_a_recovery(cloud, resumes, verdict, found, state):
    if resumes:
        cloud.answer("checkpoint")
        cloud.act("resume")
    if verdict is None:
        cloud.answer("checkpoint", "failed", running=False)
    else:
        cloud.admin("vm.recover", 0, verdict)
    assert cloud.order().order["work"]["verb"] == "inspect"
    cloud.answer("checkpoint", **found)
    assert holdings(cloud) == (state, state is State.RUNNING, {0})
