"""A submit's notice and Activity follow its task to the end, across a reload and a failover."""

from signal import SIGKILL

import pytest
from playwright.sync_api import expect

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]


def test_a_queued_task_ends_after_its_leader_was_killed(demo, visit):
    template = 'NAME=patient CPU=0.1 MEMORY=64 SCHED_REQUIREMENTS="NAME = late"'
    vm = demo.call("vm.allocate", template, True)
    admin = visit(demo.url, demo.session)
    admin.go(f"vms/{vm}/activity", "patient")
    admin.button("Release").click()
    admin.sees("Queued for", "#notices")
    admin.page.reload()
    admin.sees("No host meets", "#notices")
    release = admin.page.locator("[data-key=activity] tbody tr", has_text="Release")
    expect(release).to_contain_text("Queued for")
    admin.inspect("task-queued")

    demo.send(SIGKILL, demo.leader())
    demo.start()
    host = demo.call("host.allocate", "late", "dummy", "dummy", -1)
    admin.sees("Done in", "#notices")
    expect(release).to_contain_text("Done in")

    admin.go(f"hosts/{host}", "patient")
    admin.confirm("Flush for maintenance")
    admin.sees("0 of 1 VMs moved", "#notices")
    job = demo.call("backupjob.allocate", f"NAME=nightly BACKUP_VMS={vm}")
    demo.call("backupjob.backup", job)
    admin.go("activity", "1 of 1 backups failed")
    admin.inspect("task-ends")
    demo.call("host.status", host, 0)
    admin.sees("Cancelled after", "#notices")
    admin.go("", "Cancelled after")
    admin.inspect("task-overview")
