"""The decisions around a command in a guest."""

import pytest

from oned.controller.drivers import dummy
from oned.model.calls.failures import Failure
from oned.model.vm_states import State
from oned.resources.vms.guest import guest_commands
from oned.resources.vms.guest.guest_commands import RUNNING
from tests.oned.resources.support.life_cycle import Cloud

ENDED = {
    "outcome": "done",
    "details": {"code": "3", "stdout": ["aG", "k="], "stderr": [], "is_truncated": False},
}


@pytest.fixture
def cloud(known):
    made = Cloud(known)
    made.start()
    made.admin("vm.exec", 0, "sh -c 'exit 3'", "")
    return made


def shown(cloud, item="STATUS"):
    return cloud.vm().spec.vector("QEMU_GA_EXEC").get(item)


def started(cloud):
    cloud.answer("exec", details={"pid": 7})
    return RUNNING.get(cloud.known, 0)


def test_one_command_runs_at_a_time_and_can_be_retried(cloud):
    command = started(cloud)
    assert (cloud.vm().lifecycle_state, shown(cloud)) == (State.RUNNING, "EXECUTING")
    with pytest.raises(Failure, match="already being executed"):
        cloud.admin("vm.retryexec", 0)
    cloud.known.decide(guest_commands.record, command, ENDED)
    assert [shown(cloud, it) for it in ("STATUS", "RETURN_CODE", "STDOUT")] == ["DONE", "3", "aGk="]
    cloud.admin("vm.retryexec", 0)
    assert cloud.order().order["work"]["arguments"] == ["sh", "-c", "exit 3"]
    assert shown(cloud, "STDOUT") is None


@pytest.mark.parametrize(("killed", "status"), [(True, "CANCELLED"), (False, "DONE")])
def test_a_command_that_ended_before_the_kill_keeps_its_result(cloud, killed, status):
    command = started(cloud)
    cloud.admin("vm.cancelexec", 0)
    cloud.answer("exec-cancel", details={"killed": killed})
    cloud.known.decide(guest_commands.record, command, ENDED)
    assert shown(cloud) == status


@pytest.mark.parametrize(
    ("action", "order", "status"),
    [("poweroff", "shutdown", "ERROR"), ("suspend", "checkpoint", "EXECUTING")],
)
def test_a_command_ends_with_its_guests_memory(cloud, action, order, status):
    command = started(cloud)
    cloud.act(action)
    cloud.answer(order)
    cloud.known.decide(guest_commands.record, command, None)
    assert shown(cloud) == status


def test_recover_never_starts_a_command_again(cloud):
    with pytest.raises(Failure, match="may have started"):
        cloud.admin("vm.recover", 0, 2)
    cloud.admin("vm.recover", 0, 1)
    cloud.answer("inspect", running=True)
    assert (cloud.vm().lifecycle_state, shown(cloud)) == (State.RUNNING, "ERROR")


@pytest.mark.parametrize(
    ("command", "stdin", "message"),
    [
        (" ", "", "empty"),
        ("echo 'a", "", "no closing quotation"),
        ("cat", "text!", "base64"),
        pytest.param("x" * 20_000, "", "16 KiB", id="long"),
        pytest.param("cat", "AAAA" * 20_000, "48 KiB", id="long input"),
    ],
)
def test_bad_input_is_refused(cloud, command, stdin, message):
    cloud.known.decide(guest_commands.record, started(cloud), ENDED)
    assert shown(cloud) == "DONE"
    with pytest.raises(Failure, match=message):
        cloud.admin("vm.exec", 0, command, stdin)


async def test_a_command_on_a_dummy_host_can_be_cancelled_or_awaited(cloud, monkeypatch):
    monkeypatch.setattr(dummy, "_COMMAND_SECONDS", 0)
    host = dummy.DummyConnection("host")

    async def run(action):
        cloud.answer(action, details=(await host.run(cloud.order().order, print))["details"])

    await run("exec")
    cloud.admin("vm.cancelexec", 0)
    await run("exec-cancel")
    assert shown(cloud) == "CANCELLED"
    cloud.admin("vm.retryexec", 0)
    await run("exec")
    result = await host.ask({"query": "command"})
    cloud.known.decide(guest_commands.record, RUNNING.get(cloud.known, 0), result)
    assert (shown(cloud), shown(cloud, "RETURN_CODE")) == ("DONE", "0")
