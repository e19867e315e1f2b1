"""A tenant backs up VMs every night, and sees which have no recent backup."""

import pytest
from playwright.sync_api import expect

from tests.console import words

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

NORA = "nora:a-secret"


def test_a_set_of_vms_is_backed_up_every_night(demo, visit):
    demo.call("user.allocate", "nora", "a-secret", "core", [1])
    demo.call("datastore.allocate", "NAME=vault TYPE=BACKUP_DS DS_MAD=dummy", -1)
    for name in ("shop", "mail"):
        demo.run_vm(name, NORA)
    demo.call("vm.allocate", "NAME=draft CPU=0.1 MEMORY=64", True, session=NORA)
    nora = visit(demo.url, NORA)
    page = nora.page
    dialog = page.get_by_role("dialog")
    devtools = page.context.new_cdp_session(page)
    devtools.send("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Tokyo"})

    def check(name):
        nora.inspect(f"nightly-{name}")
        nora.faults += words.of_page(page)

    def follow(*links):
        for name in links:
            page.get_by_role("link", name=name, exact=True).first.click()

    def row(name):
        return page.get_by_role("row").filter(has_text=name)

    follow("VMs")
    for name in ("shop", "draft"):
        page.get_by_label(f"Select {name}").check()
    nora.button("Back up nightly").click()
    expect(dialog.get_by_label("Every day at")).to_have_value("02:00")
    nora.answer("Every day at", "03:30", dialog)
    nora.sees("03:30 Asia/Tokyo", "dialog")
    check("add")
    dialog.get_by_role("button", name="Back up nightly").click()
    nora.has_state("Never run")
    nora.sees("03:30:00")

    # The schedule starts the first run. A VM on hold cannot be backed up.
    demo.call("backupjob.schedupdate", 0, 0, "SCHED_ACTION=[TIME=+1]")
    nora.has_state("1 of 2 failed")
    expect(row("draft")).to_contain_text("wrong state")
    nora.fill_in("Set time", {"Every day at": "01:15"})
    nora.sees("01:15:00")
    check("job")
    follow("Overview", "The backup job nightly", "Backup jobs")
    nora.sees("vault")
    check("jobs")
    follow("VM coverage")
    expect(row("shop")).to_contain_text("Recent")
    expect(row("mail")).to_contain_text("Missing")
    check("coverage")

    follow("mail")
    nora.fill_in("Back up nightly", {"Backup job": "nightly"})
    nora.button("Edit").click()
    nora.answer("draft", "NO", dialog)
    nora.answer("Backups to keep", "1", dialog)
    nora.sees("all but the last 1", "dialog")
    check("edit")
    dialog.get_by_role("button", name="Edit backup job").click()
    nora.button("Run now").click()
    nora.has_state("2 of 2 backed up")
    follow("mail")
    nora.sees("01:15:00", ".facts")
    check("vm")

    page.locator("td[data-label=Backup] a").click()
    nora.confirm("Delete")
    follow("Jobs", "nightly")
    nora.confirm("Delete")
    nora.sees("No backup jobs yet")
    follow("VM coverage")
    expect(row("mail")).to_contain_text("Missing")
    expect(row("shop")).to_contain_text("Recent")
    expect(row("shop")).to_contain_text("Not scheduled")
    nora.fill_in("Add backup job", {"mail": "YES"})
    nora.sees("02:00:00")
