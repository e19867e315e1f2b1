"""A tenant installs a system from an ISO at a real guest's screen, rescues it and clones it."""

import subprocess

import pytest
from lxml import etree
from playwright.sync_api import expect

from lab.cloudlab import gates
from lab.cloudlab.cloud import DATASTORES, NAME, settle, vm_template
from lab.cloudlab.gates import Moment
from lab.cloudlab.servers import Fault
from lab.hostlab import guests
from oned.model.vm_states import State
from tests.cloud.conftest import cloud, debian, lab, zone  # noqa: F401 (fixtures)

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
    cloud.call("user.allocate", "carol", "a-secret", "core", [])
    leader, term = zone.leader()
    cloud.client = zone.client(avoiding=leader)
    tenant = visit(cloud.client.endpoint.replace("/RPC2", "/console/"), "carol:a-secret")
    page, dialog = tenant.page, tenant.page.get_by_role("dialog")

    def tab(name):
        page.get_by_role("navigation", name="This VM").get_by_role("link", name=name).click()

    def has_booted(oid, count):
        settle(lambda: (it := boots(cloud, oid, tmp_path / "raw")) != count and f"{it} boots")

    def installer_shows():
        tenant.sees("Connected")
        settle(lambda: not page.locator("canvas").evaluate(_IS_BLUE) and "the screen is not blue")

    def restart():
        page.get_by_text("Power", exact=True).click()
        tenant.fill_in("Force off")
        tenant.has_state("Powered off")
        tenant.button("Start").click()
        tenant.has_state("Running")

    tenant.go("vms/new", "No templates yet")
    page.get_by_role("link", name="Install from an ISO", exact=True).click()
    tenant.answer("Name", "half-filled")
    with page.expect_file_chooser() as chooser:
        tenant.button("Upload an ISO").click()
    chooser.value.set_files(guests.installer())
    tenant.answer("Datastore", NAME, dialog)
    tenant.button("Upload").click()
    iso = page.get_by_label("ISO image", exact=True)
    expect(iso.locator("option:checked")).to_contain_text("installer")
    expect(page.get_by_label("Name", exact=True)).to_have_value("half-filled")
    tenant.go(f"images/{iso.input_value()}", "installer")
    page.get_by_role("link", name="Install a VM").click()
    tenant.answer("System", "Windows 11")
    expect(page.get_by_label("Disk size", exact=True)).to_have_value("64")
    expect(page.get_by_label("Devices")).to_have_value("emulated")
    tenant.inspect("install-windows")
    tenant.answer("System", "Linux")
    expect(page.get_by_label("Devices")).to_have_value("virtio")
    model = page.get_by_label("CPU model").input_value()
    answers = {"Name": "web", "vCPUs": "1", "CPU share": "0.1", "Datastore": NAME}
    units = {"Unit of Memory": "MB", "Memory": "32", "Unit of Disk size": "MB", "Disk size": "16"}
    for label, value in (answers | units).items():
        tenant.answer(label, value)
    tenant.sees("+32 MB")
    tenant.inspect("install-form")
    tenant.button("Create VM").click()

    installer_shows()
    vm = cloud.find("vm", "web")
    assert cloud.info("vm", vm).findtext("TEMPLATE/CPU_MODEL/MODEL") == model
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


def domain_of(cloud, vm):
    """Wait until the VM runs, and return its domain as libvirt shows it."""
    cloud.wait_for_vm(vm, State.RUNNING)
    name = cloud.info("vm", vm).findtext("HISTORY_RECORDS/HISTORY[last()]/HOSTNAME")
    (host,) = (host for host in cloud.lab.hosts if host.address == name)
    return etree.fromstring(host.virsh("dumpxml", f"one-{vm}"))


def test_the_machine_for_windows_starts_without_virtio_drives(cloud, visit):
    cloud.import_image("setup", guests.installer(), "TYPE = CDROM")
    admin = visit(cloud.client.endpoint.replace("/RPC2", "/console/"), cloud.client.session)
    admin.go("vms/new?iso=any", "CPU model")
    for label, value in {"Name": "desk", "Datastore": NAME, "System": "Windows 11"}.items():
        admin.answer(label, value)
    admin.answer("Disk size", "1")
    admin.sees("needs at least 64 GB")
    admin.button("Create VM").click()
    admin.sees("Connected")
    domain = domain_of(cloud, cloud.find("vm", "desk"))
    assert domain.xpath("//disk/target/@bus") == ["sata"] * 3
    path = "//loader/@secure | //clock/@offset | //interface/model/@type | //tpm/@model"
    assert domain.xpath(path) == ["yes", "localtime", "e1000e", "tpm-crb"]


def test_a_vm_that_is_off_gets_a_tpm_and_another_cpu(cloud, visit):
    vm = cloud.deploy(vm_template(cloud.import_image("tiny", guests.tiny())), cloud.lab.hosts[0])
    cloud.call("vm.action", "poweroff-hard", vm)
    cloud.wait_for_vm(vm, State.POWEROFF)
    cloud.call("vm.updateconf", vm, "OS = [MACHINE = q35]", 1)
    admin = visit(cloud.client.endpoint.replace("/RPC2", "/console/"), cloud.client.session)
    admin.go(f"vms/{vm}/hardware", "Boot and screen")
    admin.inspect("hardware-without-tpm")
    admin.fill_in("Add TPM")
    admin.sees("tpm-crb")
    admin.fill_in("Set CPU model", {"CPU model": "Penryn"})
    admin.sees("Penryn")
    admin.button("Start").click()
    path = "cpu/model/text() | //disk[@device='cdrom']/target/@bus | //tpm/@model"
    assert domain_of(cloud, vm).xpath(path) == ["Penryn", "scsi", "tpm-crb"]
