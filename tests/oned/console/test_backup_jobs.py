"""Backup jobs are managed in forms, and a view says which VMs have no recent backup."""

import json
import time
from dataclasses import replace

import pytest

from oned.console import backup_facts
from oned.console.forms import user_schedules
from oned.model.tables.entry import Change
from oned.resources.datastores import measurements
from oned.resources.images.increments import Increment
from oned.resources.images.model import State, Type
from oned.resources.vms.backups.rows import FAILURES, Failures
from oned.resources.vms.model import Vm
from tests.oned.console.browser import describe, submit
from tests.oned.console.stock import add_image

DAY = 86400


@pytest.fixture(autouse=True)
async def objects(one, alice):
    """A backup datastore, alice's VMs 0 to 2, and the administrator's VM 3."""
    await one("datastore.allocate", "NAME=vault TYPE=BACKUP_DS DS_MAD=dummy", -1)
    for name in ("web", "db", "mail"):
        await one("vm.chown", await one("vm.allocate", f"NAME={name} CPU=1 MEMORY=64", True), 2, 1)
    await one("vm.allocate", "NAME=hidden CPU=1 MEMORY=64", True)


async def accepted(*arguments, **values):
    assert "error" not in (answer := await submit(*arguments, **values)), answer


async def read(browser, view, **query):
    return (await browser.view(view=view, **query))["data"]


def add_backup(database, oid, vm_id, age, **facts):
    usual = {"type": Type.BACKUP, "source": "s", "uid": 2, "regtime": int(time.time()) - age}
    add_image(database, oid, f"backup-{oid}", **usual | facts)
    vm = Vm.load(database, vm_id)
    vm.backups = replace(vm.backups, images=vm.backups.images | {oid})
    database.connection.execute("UPDATE vm_pool SET body = ? WHERE oid = ?", (vm.body(), vm_id))


async def test_a_tenant_creates_changes_and_deletes_a_job(alice, one):
    await accepted(alice, "backupjob-create", BACKUP_VMS="1,0", TIME="23:30")
    (job,) = (await read(alice, "backupjobs"))["rows"]
    assert (job["keep_last"], job["datastore_name"], job["next_run"] % DAY) == (7, "vault", 84600)
    assert -60 < job["next_run"] - time.time() <= DAY
    assert (await read(alice, "vm-backups", id=0))["visible_job"]["next_run"] == job["next_run"]
    assert (await describe(alice, "vm-backup", 0))["fields"]
    assert "already in" in (await submit(alice, "backupjob-create", BACKUP_VMS="0"))["error"]

    await one("backupjob.update", 0, "EXECUTION=PARALLEL", 1)
    await accepted(alice, "backupjob-add-vms", JOB="0", BACKUP_VMS="0,2")
    await accepted(alice, "backupjob-edit", 0, KEEP_LAST="3")
    await accepted(alice, "backupjob-schedule", 0, 0, TIME="00:05")
    template = (await one("backupjob.info", 0)).TEMPLATE
    assert (template["BACKUP_VMS"], template["EXECUTION"]) == ("1,0,2", "PARALLEL")
    job = await read(alice, "backupjob", id=0)
    assert (job["keep_last"], job["next_run"] % DAY, len(job["schedules"])) == (3, 300, 1)

    for form, is_running in (("backupjob-run", True), ("backupjob-cancel", False)):
        await accepted(alice, form, 0)
        assert (await read(alice, "backupjob", id=0))["is_running"] is is_running
    await accepted(alice, "backupjob-unschedule", 0, 0)
    assert (await read(alice, "backupjob", id=0))["next_run"] is None
    await accepted(alice, "backupjob-delete", 0)
    assert (await read(alice, "vm-backups", id=0))["job"] == -1


async def test_a_job_covers_all_vms_and_sets_only_what_was_chosen(alice, one):
    await accepted(alice, "backupjob-create", ALL_VMS="YES", MODE="INCREMENT")
    template = (await one("backupjob.info", 0)).TEMPLATE
    assert template["BACKUP_VMS"] == "ALL"
    assert not {"FS_FREEZE", "BACKUP_VOLATILE"} & template.keys()
    job = await read(alice, "backupjob", id=0)
    assert (await read(alice, "vm-backups", id=0))["next_own"] == job["next_run"]
    assert (await submit(alice, "backupjob-add-vms", JOB="0", BACKUP_VMS="0"))["field"] == "JOB"
    await accepted(alice, "backupjob-edit", 0, ALL_VMS="NO", BACKUP_VMS="1", MODE="")
    job = await read(alice, "backupjob", id=0)
    assert (job["covers_all"], job["vms"], job["is_incremental"]) == (False, 1, None)


async def test_bad_answers_are_refused_at_their_fields(alice):
    for field, answers in {
        "BACKUP_VMS": ("", "3", "99", "x"),
        "TIME": ("", "24:00", "2"),
        "DATASTORE_ID": ("99",),
        "KEEP_LAST": ("-1",),
        "JOB": ("7", "x"),
    }.items():
        for answer in answers:
            values = {"BACKUP_VMS": "0", field: answer}
            assert (await submit(alice, "backupjob-add-vms", **values))["field"] == field
    assert (await read(alice, "backupjobs"))["total"] == 0


async def test_forms_say_which_backups_are_deleted(alice, database):
    add_backup(database, 0, 1, DAY)
    form = await describe(alice, "backupjob-create", BACKUP_VMS="0")
    assert not form["warning"]
    assert "last 7" in (await describe(alice, "backupjob-create", BACKUP_VMS="1"))["warning"]
    await accepted(alice, "backupjob-create", BACKUP_VMS="1")
    for kept, warns in (("6", True), ("7", False), ("0", False)):
        form = await describe(alice, "backupjob-edit", 0, KEEP_LAST=kept)
        assert bool(form["warning"]) is warns


async def test_only_restorable_backups_count(admin, alice, database, monkeypatch):
    add_backup(database, 0, 0, 3 * DAY)
    add_backup(database, 1, 0, 0, state=State.ERROR)
    add_backup(database, 2, 0, 0, state=State.DELETE)
    add_backup(database, 3, 3, 0, state=State.LOCKED, source="")
    chain = (Increment(0, "a", 1, 5), Increment(1, "b", 1, int(time.time())))
    add_backup(database, 4, 1, 9 * DAY, state=State.LOCKED, increments=chain)
    add_backup(database, 5, 2, 60, uid=0)

    async def groups(browser, seconds=DAY, **query):
        rows = (await read(browser, "backup-coverage", seconds=seconds, **query))["rows"]
        return ", ".join(f"{row['name']} {row['group']}" for row in rows)

    assert await groups(admin) == "hidden missing, web outdated, mail recent, db recent"
    monkeypatch.delattr(backup_facts, "objects")  # Unchanged VMs are not read again.
    assert await groups(alice) == "web outdated, mail unknown, db recent"
    assert await groups(alice, 4 * DAY, search="#0") == "web recent"
    assert await groups(admin, group="recent", offset=1) == "db recent"


async def test_a_tenant_sees_neither_a_foreign_job_nor_its_vms(admin, alice, one, database):
    await accepted(admin, "backupjob-create", NAME="hidden", BACKUP_VMS="0,3")
    for vm, cause in ((0, "No space"), (3, "A hidden cause")):
        database.apply(Change((FAILURES.insert(Failures(vm, 1, cause)),)))
    views = ("backupjobs", "backupjob", "backup-coverage", "vm-backups")
    sent = [await alice.view(view=view, id=0) for view in views]
    sent.append(await describe(alice, "backupjob-add-vms", JOB="0", BACKUP_VMS="3"))
    await one("backupjob.rename", 0, "hers")
    await one("backupjob.chown", 0, 2, 1)
    sent += [await read(alice, "backupjob", id=0), await describe(alice, "backupjob-edit", 0)]
    assert "hidden" not in json.dumps(sent)
    assert "No space" in json.dumps(sent)


async def test_ending_an_account_names_the_schedules_that_stop(admin, alice, monkeypatch):
    monkeypatch.setattr(user_schedules, "_BATCH", 1)
    await accepted(alice, "backupjob-create", BACKUP_VMS="0")
    await accepted(admin, "backupjob-create", NAME="other", BACKUP_VMS="3")
    await accepted(alice, "vm-schedule", 1, ACTION="backup")
    await accepted(alice, "vm-schedule", 2)
    await accepted(admin, "vm-schedule", 2, ACTION="backup")
    notes = (await describe(admin, "user-disable", 2))["notes"]
    assert [note.partition(".")[0] for note in notes[-3:]] == [
        "These backup jobs stop: nightly",
        "Scheduled backups stop on db",
        "Scheduled actions other than backups stop on mail",
    ]
    assert "1 backup job (nightly)" in (await describe(admin, "user-delete", 2))["refusal"]["text"]


async def test_a_broken_datastore_is_marked_and_not_proposed(admin, alice, one):
    dead = await one("datastore.allocate", "NAME=dead TYPE=BACKUP_DS DS_MAD=dummy", -1)
    failure = {"outcome": "failed", "message": "Connection refused"}
    await admin.api.changes.decide(measurements.record, dead, failure)
    fields = (await describe(alice, "backupjob-create"))["fields"]
    (field,) = (field for field in fields if field["name"] == "DATASTORE_ID")
    assert field["value"] == "100"
    assert [option["detail"] for option in field["options"]] == ["", "has an error"]


async def test_a_transfer_says_to_rename_a_namesake(admin, alice):
    await accepted(alice, "backupjob-create", BACKUP_VMS="0")
    await accepted(admin, "backupjob-create", BACKUP_VMS="3")
    for form, oid in (("user-transfer", 2), ("backupjob-owner", 0)):
        error = (await submit(admin, form, oid, OWNER="0"))["error"]
        assert error.endswith("another backup job of this name. Rename one of them first.")


async def test_forms_say_when_a_change_of_rights_stops_backups(admin, alice, one):
    async def stops(*arguments, **values):
        form = await describe(admin, *arguments, **values)
        assert "refusal" not in form
        return any(note.startswith("Backups of ") for note in form["notes"])

    await one("user.allocate", "bob", "a-secret", "core", [1])
    await accepted(alice, "backupjob-create", BACKUP_VMS="0")
    await accepted(alice, "vm-schedule", 1, ACTION="backup")
    assert await stops("vm-owner", 0, OWNER="3")
    assert await stops("backupjob-owner", 0, OWNER="3")
    assert not await stops("vm-owner", 1, OWNER="3")
    assert not await stops("user-transfer", 2, OWNER="3")
    await one("vm.chown", 0, 3, 1)
    for who in ({}, {"WHO": "user", "USER_ID": "2"}):
        await accepted(admin, "vm-share", 0, **who, ACCESS="operate")
        assert not await stops("vm-share", 0, **who, ACCESS="operate")
        assert await stops("vm-share", 0, **who, ACCESS="view")
        await accepted(admin, "vm-share", 0, **who, ACCESS="none")


async def test_a_new_owner_is_led_out_of_the_former_owners_job(admin, alice, one):
    await accepted(admin, "backupjob-create", BACKUP_VMS="0")
    await one("backupjob.chown", 0, await one("user.allocate", "bob", "a-secret", "core", [1]), 1)
    assert (await read(alice, "vm-backups", id=0))["may_join"]
    form = await describe(alice, "backupjob-add-vms", BACKUP_VMS="0")
    assert "takes web from a job" in form["notes"][-1]
    await accepted(alice, "backupjob-add-vms", BACKUP_VMS="0")
