"""An open page while the leader dies, and a switch to another zone."""

from signal import SIGKILL

import pytest

from lab.processes import wait_until
from oned.cli.server.local_zone import LocalZone
from tests.fireedge.cloud import TENANT, run_vm, shown
from tests.fireedge.sunstone import ACCEPT, SNAPSHOT_NAME

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

FIRST = "server-0"
"""The servers of the demo share the event port, and this one took it first."""


def test_forms_and_live_updates_outlive_the_leader(demo, tenant):
    vm = run_vm(demo, "survivor", f"{TENANT}:a-secret")
    if demo.leader() != FIRST:
        demo.call("zone.transferleader", 0, demo.zone.entries[FIRST].id)
        wait_until(lambda: demo.leader() == FIRST, "the leader")
    tenant.go("/vm")
    tenant.click("refresh")

    def watch(action, state):
        demo.call("vm.action", action, vm)
        tenant.shows(f"vms-{vm}", state)

    watch("suspend", "Suspended")
    watch("resume", "Running")

    tenant.click(f"vms-{vm}", "tab-snapshot", "snapshot-create")
    tenant.fill(SNAPSHOT_NAME, "once")
    demo.send(SIGKILL, FIRST)
    tenant.click(ACCEPT)
    tenant.shows("snapshots-0", "once")
    wait_until(lambda: demo.zone.leader() is not None, "a new leader")
    assert shown(demo, "vm", vm, "TEMPLATE/SNAPSHOT/NAME") == ["once"]

    watch("poweroff", "Poweroff")
    watch("resume", "Running")
    demo.start()


def test_an_administrator_switches_to_another_zone(demo, start_fireedge, log_in):
    """FireEdge reads the zones only once, so this needs a new one."""
    demo.python("-m", "oned", "demo", "--zones", "2", "--dir", str(demo.directory))
    slave = LocalZone(demo.directory / "zone-2")
    slave.load()
    leader, status = slave.wait_for_leader()
    client = slave.client(slave.servers[leader].endpoint)
    client.call("one.vm.rename", 0, "far-away")

    admin = log_in(start_fireedge(), demo.session)
    admin.go("/vm")
    admin.shows("vms-0", "demo-vm-0")
    admin.click("header-zone-button", f"header-zone-{status['zone_id']}")
    admin.page.keyboard.press("Escape")
    admin.go("/vm")
    admin.shows("vms-0", "far-away")
    admin.click("vms-0", "action-vm-manage", "action-poweroff", ACCEPT)
    wait_until(lambda: "<STATE>8<" in client.call("one.vm.info", 0), "powered off")
    assert shown(demo, "vm", 0, "LCM_STATE") == ["3"]

    admin.click("header-zone-button", "header-zone-0")
    admin.go("/vm")
    admin.shows("vms-0", "demo-vm-0")
    assert admin.faults == []
