"""The power actions say what they keep, what they delete, and when they force a guest off."""

from dataclasses import replace

import pytest

from oned.model.power_actions import POWER_ACTIONS
from oned.resources.vms import lifecycle
from tests.oned.console.browser import describe
from tests.oned.console.stock import add_image


@pytest.fixture
def config(config):
    return replace(config, shutdown_timeout_seconds=45)


def test_just_the_actions_with_a_shutdown_step_mention_the_timeout():
    shutting_down = {
        name
        for operation in lifecycle.KINDS.values()
        for name, arguments in operation.KIND.actions.items()
        if "shutdown" in operation.STEPS and not arguments.get("hard")
    }
    assert {name for name, action in POWER_ACTIONS.items() if action.if_slow} == shutting_down


async def test_the_dialogs_name_the_zones_timeout(admin, vm):
    for action in ("poweroff", "undeploy", "terminate"):
        warning = (await describe(admin, f"vm-{action}", vm))["warning"]
        assert "After 45 seconds, " in warning
        assert warning in (await describe(admin, "vm-schedule", vm, ACTION=action))["warning"]


async def test_terminate_names_the_disks_that_it_deletes_and_keeps(admin, one, database):
    add_image(database, 0, "debian")
    add_image(database, 1, "data")
    await one("image.persistent", 1, True)
    disks = "DISK=[IMAGE_ID=0, TARGET=vda] DISK=[IMAGE_ID=1, TARGET=vdb]"
    text = f"CPU=1 MEMORY=64 {disks} DISK=[TYPE=fs, SIZE=1, TARGET=vdc]"
    vm = await one("vm.allocate", text, True)
    assert (await describe(admin, "vm-terminate", vm))["notes"] == [
        "Disks that are deleted: vda (its copy of debian), vdc (volatile).",
        "Persistent disks stay on the Images page: data.",
    ]
