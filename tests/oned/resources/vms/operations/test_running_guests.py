"""No operation cuts a guest's power or forgets a running guest, unless it was asked to."""

import pytest

from oned.model.calls.failures import Failure
from oned.model.tables import levels, orders
from oned.model.vm_states import State
from oned.resources.hosts import reports
from oned.resources.reactions import results
from tests.oned.resources.support.life_cycle import REPORT, SMALL, Cloud, drain

DELETE_DB, DISABLED, OFFLINE = 5, 1, 2
STOPS = {
    "poweroff": ("vm.action", "poweroff", 0),
    "undeploy": ("vm.action", "undeploy", 0),
    "terminate": ("vm.action", "terminate", 0),
    "migrate": ("vm.migrate", 0, 1, False, False, -1, 1, False),
}


def shutdown_order(cloud, name):
    cloud.admin(*STOPS[name])
    while True:
        row = orders.OpenOrder.parse(orders.ROWS.find(cloud.known)[0].body)
        if row.order["work"]["action"] == "shutdown":
            return row.order["work"]
        cloud.known.decide(results.finish, row, {"outcome": "done"})


@pytest.mark.parametrize("name", STOPS)
def test_a_slow_guest_whose_disks_survive_keeps_running(known, name):
    cloud = Cloud(known)
    cloud.create_image()
    cloud.finish_image()
    cloud.start(SMALL + "DISK=[IMAGE_ID=0]")
    assert shutdown_order(cloud, name)["is_patient"]
    cloud.answer("shutdown", "failed", running=True, message="It did not shut down")
    drain(cloud)
    assert cloud.vm().lifecycle_state is State.RUNNING
    assert "It did not shut down" in cloud.vm().template.get("ERROR")


def test_a_terminate_forces_a_guest_off_whose_disks_are_deleted_anyway(known):
    cloud = Cloud(known)
    cloud.start(SMALL + "DISK=[TYPE=fs, SIZE=10]")
    assert "is_patient" not in shutdown_order(cloud, "terminate")


def test_orders_keep_their_format_while_the_upgrade_can_be_rolled_back(known):
    cloud = Cloud(known)
    cloud.start()
    known.write(levels.reached(levels.Level.MAINTENANCE))
    assert "is_patient" not in shutdown_order(cloud, "poweroff")


@pytest.mark.parametrize("is_disabled", [False, True])
@pytest.mark.parametrize("fate", ["silent", "offline"])
def test_delete_db_needs_a_host_that_is_gone(known, fate, is_disabled):
    cloud = Cloud(known)
    cloud.start()
    if is_disabled:
        cloud.admin("host.status", 0, DISABLED)
    with pytest.raises(Failure, match=r"Host 0 is reachable.*recover --delete 0"):
        cloud.admin("vm.recover", 0, DELETE_DB)
    if fate == "silent":
        known.decide(reports.record_error, 0, "No route to host")
    else:
        cloud.admin("host.status", 0, OFFLINE)
    cloud.admin("vm.recover", 0, DELETE_DB)
    assert cloud.vm().lifecycle_state is State.DONE


def test_delete_db_takes_a_vm_that_is_off_unless_its_host_reports_the_guest(known):
    cloud = Cloud(known)
    cloud.start()
    cloud.act("poweroff-hard")
    cloud.answer("destroy", running=False)
    known.observed.hosts[0] = 0, REPORT | {"domains": {"one-0": "uuid"}}
    with pytest.raises(Failure, match="may still run the guest"):
        cloud.admin("vm.recover", 0, DELETE_DB)
    known.observed.hosts[0] = 0, REPORT
    cloud.admin("vm.recover", 0, DELETE_DB)
    assert cloud.vm().lifecycle_state is State.DONE
