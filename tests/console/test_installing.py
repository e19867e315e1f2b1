"""A tenant installs a system from an ISO at a real guest's screen, rescues it and clones it."""

from __future__ import annotations

import subprocess

import pytest
from playwright.sync_api import expect

from lab.cloudlab import gates
from lab.cloudlab.cloud import DATASTORES, NAME, settle
from lab.cloudlab.gates import Moment
from lab.cloudlab.servers import Fault
from lab.hostlab import guests
from oned.model.vm_states import State
from tests.cloud.conftest import cloud, lab, zone  # noqa: F401 (fixtures)

# ruff: noqa: F811 (fixtures)

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(900)]

_IS_BLUE = """(canvas) => {
  const [red, , blue] = canvas.getContext("2d").getImageData(9, canvas.height - 9, 1, 1).data;
  return blue > 128 && red < 64;
}"""


def boots(cloud, vm, scratch):
    """What the tiny guest has counted on a VM's first disk."""
    host = cloud.info("vm", vm).findtext("HISTORY_RECORDS/HISTORY[last()]/HOSTNAME")
    (disk,) = (
        it.path(f"{DATASTORES}/0/{vm}/disk.0") for it in cloud.lab.hosts if it.address == host
    )
    subprocess.run(["qemu-img", "convert", "-U", "-f", "qcow2", disk, scratch], check=True)
    return guests.tiny_boots(scratch)


def test_from_an_uploaded_iso_to_a_clone(cloud, zone, visit, tmp_path):
    cloud.call("user.allocate", "carol", "secret", "core", [])
    leader, term = zone.leader()
    cloud.client = zone.client(avoiding=leader)
    tenant = visit(cloud.client.endpoint.replace("/RPC2", "/console/"), "carol:secret")
    page, dialog = tenant.page, tenant.page.get_by_role("dialog")

    def tab(name):
        page.get_by_role("navigation", name="This VM").get_by_role("link", name=name).click()

    def has_booted(oid, count):
        settle(lambda: (it := boots(cloud, oid, tmp_path / "raw")) != count and f"{it} boots")

    def installer_shows():
        tenant.sees("Connected")
        settle(lambda: not page.locator("canvas").evaluate(_IS_BLUE) and "the screen is not blue")

    def restart():
        page.get_by_text("More", exact=True).click()
        tenant.fill_in("Force off")
        tenant.has_state("Powered off")
        tenant.button("Start").click()
        tenant.has_state("Running")

    tenant.go("vms/new", "No templates yet")
    page.get_by_role("link", name="Install from an ISO", exact=True).click()
    with page.expect_file_chooser() as chooser:
        tenant.button("Upload an ISO").click()
    chooser.value.set_files(guests.installer())
    tenant.answer("Datastore", NAME, dialog)
    tenant.button("Upload").click()
    page.get_by_role("link", name="Install a VM").click()
    answers = {"Name": "web", "vCPUs": "1", "CPU share": "0.1", "Datastore": NAME}
    units = {"Unit of Memory": "MB", "Memory": "32", "Unit of Disk size": "MB", "Disk size": "16"}
    for label, value in (answers | units).items():
        tenant.answer(label, value)
    tenant.sees("+32 MB")
    tenant.inspect("install-form")
    tenant.button("Create VM").click()

    installer_shows()
    vm = cloud.find("vm", "web")
    tenant.sees(cloud.address(vm))
    tenant.inspect("install-screen")
    assert boots(cloud, vm, tmp_path / "raw") == 0
    page.locator("canvas").click()
    page.keyboard.press("Enter")
    has_booted(vm, 1)
    tenant.fill_in("Eject", opener="Eject installer")
    expect(tenant.button("Eject installer")).to_have_count(0)
    tenant.has_state("Running")
    restart()
    has_booted(vm, 2)

    tab("Snapshots")
    tenant.fill_in("Take disk snapshot", {"Name": "installed"})
    tenant.sees("installed")
    tenant.has_state("Running")
    tab("Backups")
    expect(page.locator("main")).to_contain_text("vda")
    expect(page.locator("main")).not_to_contain_text("Left out")

    tab("Hardware")
    tenant.fill_in("Attach ISO")
    tenant.sees("2. installer")
    tenant.has_state("Running")
    tenant.fill_in("Set boot order", {"Boot first from": "installer"})
    tenant.sees("1. installer")
    tenant.inspect("install-hardware")
    restart()
    tab("Screen")
    installer_shows()
    tenant.fill_in("Eject", opener="Eject installer")
    expect(tenant.button("Eject installer")).to_have_count(0)
    tenant.has_state("Running")
    restart()
    has_booted(vm, 3)

    with gates.hold(cloud.lab, term, f"vm-{vm}", "export-disk", Moment.DURING) as gate:
        page.get_by_text("More", exact=True).click()
        tenant.fill_in("Clone")
        tenant.sees("It waits for its disks")
        settle(lambda: not gate.is_reached() and "the copy has not begun")
        zone.inject(Fault.KILL, leader)
        settle(lambda: gates.lowest_term(cloud.lab) == term)
    cloud.wait_for_vm(clone := cloud.find("vm", "web-copy"), State.RUNNING)
    tenant.has_state("Running")
    has_booted(clone, 4)
    names = sorted(it.findtext("NAME") for it in cloud.pool("image"))
    assert names == ["installer", f"web-{vm}-disk-0", "web-copy-disk-0"]
