"""Everyday work in Sunstone's forms. The API shows what each of them has stored."""

import pytest

from oned.cli.client import ApiError
from tests.fireedge.cloud import DEMO_DATASTORE, TENANT, find, run_vm, shown, wait_for
from tests.fireedge.sunstone import ACCEPT, NEXT, SNAPSHOT_NAME

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5 ann@example.com"
RUNNING, READY = "3", "1"
VOLATILE = "TEMPLATE/DISK[TYPE='fs']"


def test_a_tenant_sets_a_key_and_creates_a_template_and_a_vm(demo, tenant):
    tenant.go("/settings")
    tenant.click("setting-security")
    tenant["settings-ui-SSH_PUBLIC_KEY"].get_by_role("button").click()
    tenant.page.locator("textarea:visible").first.fill(KEY)
    tenant.page.keyboard.press("Tab")
    tenant.settle()
    wait_for(demo, "user", find(demo, "user", TENANT), "TEMPLATE/SSH_PUBLIC_KEY", KEY)

    tenant.go("/vm-template/create")
    tenant["general-hypervisor-HYPERVISOR"].get_by_text("dummy").click()
    tenant.fill("general-information-NAME", "web")
    tenant.fill("general-capacity-MEMORY", 128)
    tenant.fill("general-capacity-VCPU", 1)
    tenant.click(NEXT)
    assert "tab-booting" in tenant.open_tabs()
    tenant.click("tab-storage", "vm-template-storage-attach-disk", "vm-template-storage-image-disk")
    tenant.click("images-0", NEXT, NEXT, NEXT, NEXT)
    template = find(demo, "template", "web")

    tenant.go("/vm/create")
    tenant.click(f"vm-template-{template}")
    tenant.fill("information-name", "web-1")
    tenant.click(NEXT, NEXT)
    vm = find(demo, "vm", "web-1")
    tenant.shows(f"vms-{vm}", "Running")
    stored = "UNAME | TEMPLATE/CONTEXT/SSH_PUBLIC_KEY | TEMPLATE/DISK/IMAGE | TEMPLATE/MEMORY"
    assert shown(demo, "vm", vm, stored) == [TENANT, KEY, "demo", "128"]


def test_a_tenant_attaches_a_disk_takes_a_snapshot_and_gets_a_console(demo, tenant):
    vm = run_vm(demo, "worker", f"{TENANT}:a-secret")
    tenant.go("/vm")
    tenant.click("refresh", f"vms-{vm}", "tab-storage")
    tenant.click("action-disk-attach", "action-disk-attach-volatile")
    tenant.fill("attach-disk-SIZE", 64)
    tenant.choose("attach-disk-TYPE", "FS")
    tenant.choose("attach-disk-FORMAT", "Raw")
    tenant.click(NEXT, NEXT)
    wait_for(
        demo, "vm", vm, f"LCM_STATE | {VOLATILE}/FORMAT | {VOLATILE}/SIZE", RUNNING, "raw", "64"
    )

    tenant.click("tab-snapshot", "snapshot-create")
    tenant.fill(SNAPSHOT_NAME, "before")
    tenant.click(ACCEPT)
    tenant.shows("snapshots-0", "before")
    assert shown(demo, "vm", vm, "TEMPLATE/SNAPSHOT/NAME") == ["before"]

    consoles = tenant.url.replace("/sunstone", "/api/vm/{}/guacamole/vnc")
    assert tenant.page.request.get(consoles.format(vm)).ok
    assert not tenant.page.request.get(consoles.format(0)).ok


def test_a_tenant_takes_an_app_and_uploads_an_image(demo, tenant, tmp_path):
    tenant.select("/marketplace-app", "alpine")
    tenant.click("action-marketapp-export", NEXT, f"datastores-{DEMO_DATASTORE}", NEXT)
    image, template = find(demo, "image", "alpine"), find(demo, "template", "alpine")
    assert shown(demo, "template", template, "UNAME | .//IMAGE_ID") == [TENANT, str(image)]

    (disk := tmp_path / "disk.raw").write_bytes(bytes(4096))
    tenant.go("/image/create")
    tenant.fill("general-NAME", "uploaded")
    tenant["general-IMAGE_LOCATION"].get_by_text("upload").click()
    tenant.page.locator("input[type=file]").set_input_files(disk)
    tenant.click(NEXT, f"datastores-{DEMO_DATASTORE}", NEXT, NEXT, NEXT)
    wait_for(demo, "image", find(demo, "image", "uploaded"), "UNAME | STATE", TENANT, READY)


def test_an_administrator_migrates_reconfigures_backs_up_and_saves_a_vm(demo, admin):
    vm = run_vm(demo, "mover")
    hosts = "HISTORY_RECORDS/HISTORY/HID"
    (source,) = shown(demo, "vm", vm, hosts)
    target = str((int(source) + 1) % 3)
    admin.go("/vm")
    admin.click("refresh", f"vms-{vm}", "action-vm-host", "action-live-migrate")
    admin.click(f"hosts-{target}", NEXT, NEXT)
    wait_for(demo, "vm", vm, f"LCM_STATE | {hosts}", RUNNING, source, target)
    admin.shows(f"vms-{vm}", f"sim-{target}")

    admin.click("tab-storage", "action-disk-attach", "action-disk-attach-image")
    admin.click("images-0", NEXT, NEXT)
    wait_for(demo, "vm", vm, "LCM_STATE | TEMPLATE/DISK/IMAGE", RUNNING, "demo", "demo")

    kept = "TEMPLATE/OS/* | TEMPLATE/GRAPHICS/PORT | TEMPLATE/CONTEXT/ETH0_IP"
    before = shown(demo, "vm", vm, kept)
    admin.click("tab-configuration", "update-conf", ACCEPT, "tab-backup", "backup-vm")
    admin.fill("backup-configuration-BACKUP_CONFIG-KEEP_LAST", 3)
    admin.click(ACCEPT)
    wait_for(demo, "vm", vm, "BACKUPS/BACKUP_CONFIG/KEEP_LAST", "3")
    assert shown(demo, "vm", vm, kept) == before

    vault = find(demo, "datastore", "vault")
    admin.click("action-vm-host", "action-backup", NEXT, f"datastores-{vault}", NEXT)
    wait_for(demo, "vm", vm, "LCM_STATE[../BACKUPS/BACKUP_IDS/ID]", RUNNING)
    (backup,) = shown(demo, "vm", vm, "BACKUPS/BACKUP_IDS/ID")
    assert shown(demo, "image", int(backup), "DATASTORE") == ["vault"]

    admin.click("action-vm-manage", "action-poweroff", ACCEPT)
    admin.shows(f"vms-{vm}", "Poweroff")
    admin.page.get_by_label("Save as Template").click()
    admin.fill("form-dg-name", "saved")
    admin.click(ACCEPT)
    assert len(shown(demo, "template", find(demo, "template", "saved"), "TEMPLATE/DISK")) == 2


def test_an_administrator_edits_a_network(demo, admin):
    network = find(demo, "vn", "lan")
    kept = "BRIDGE | VN_MAD | TEMPLATE/SECURITY_GROUPS | AR_POOL/AR/IP | AR_POOL/AR/SIZE"
    before = shown(demo, "vn", network, kept)
    admin.go("/virtual-network")
    admin.click(f"vnets-{network}", "action-vnet-update_dialog", NEXT, "tab-context")
    admin.fill("context-DNS", "10.1.0.2")
    admin.click(NEXT)
    wait_for(demo, "vn", network, "TEMPLATE/DNS", "10.1.0.2")
    assert shown(demo, "vn", network, kept) == before


def test_an_administrator_creates_a_user_and_edits_groups_and_quota(demo, admin):
    group = find(demo, "group", "web")
    admin.go("/user/create")
    admin.fill("general-username", "bob")
    admin.fill("general-password", "a<long>&secret")
    admin.fill("general-confirmPassword", "a<long>&secret")
    admin.click(NEXT, "groups-1", NEXT, NEXT)
    user = find(demo, "user", "bob")

    admin.click("refresh", f"users-{user}")
    admin.click("tab-group", "add-to-group", f"group-{group}", ACCEPT)
    wait_for(demo, "user", user, "GROUPS/ID", "1", str(group))

    admin.click("tab-quota")
    admin.choose("qc-identifier-selector", "Virtual Machines")
    admin.fill("qc-value-input", 1)
    admin.click("qc-apply-button")
    wait_for(demo, "user", user, "VM_QUOTA/VM/CPU | VM_QUOTA/VM/VMS", "-1", "1")
    demo.run_vm("allowed", "bob:a<long>&secret")
    with pytest.raises(ApiError, match="limit of 1 reached for VMS"):
        demo.run_vm("refused", "bob:a<long>&secret")
