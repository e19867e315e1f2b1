"""Backups of VMs, decided without a server."""

import json
from contextlib import closing

import pytest

from oned.model.calls.failures import Failure
from oned.model.vm_states import State
from oned.resources.catalogue import all_methods
from oned.resources.reactions import results
from oned.resources.vms.backups.rows import BACKUPS
from oned.resources.vms.methods import due_actions
from tests.oned.resources.support.backup_zone import (
    INCREMENTAL,
    RESTIC,
    STORED_MB,
    VAULT,
    Backups,
    text,
)
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.hotplug_zone import (
    DELETE,
    DELETE_DB,
    FAILURE,
    NIC,
    RECREATE,
)
from tests.oned.resources.support.recoveries import recover

S3 = "RESTIC_BACKEND=S3 RESTIC_S3_BUCKET=b RESTIC_S3_ACCESS_KEY_ID=k RESTIC_S3_SECRET_ACCESS_KEY=s"
FIRST = 3
"""The id of the first backup's image."""
BOTH = ["capture", "store-backup"]


@pytest.fixture
def empty():
    with closing(Backups()) as zone:
        yield zone


@pytest.fixture
def zone(empty):
    empty.fill(empty.boot, INCREMENTAL)
    return empty


def test_a_full_backup_is_an_image_of_the_vms_owner(empty):
    empty.boot(disks="DISK=[IMAGE=linux] DISK=[IMAGE=cd] DISK=[TYPE=fs, SIZE=5] DISK=[IMAGE=data]")
    empty.admin("vm.backup", 0, VAULT, False)
    assert empty.charged() == (1, 517)
    assert empty.answer() == "capture"
    assert (empty.state(), empty.shown("BACKUPS/BACKUP_IDS/ID")) == (State.BACKUP, [])
    empty.answer(details={"source": (source := "0123abcd")})
    assert (empty.state(), empty.charged()) == (State.RUNNING, (1, STORED_MB))
    assert empty.shown("BACKUPS/BACKUP_IDS/ID") == [str(FIRST)]
    assert empty.shown(
        "UNAME|NAME|TYPE|PERSISTENT|SOURCE|STATE|VMS/ID|BACKUP_DISK_IDS/ID|BACKUP_INCREMENTS/*",
        *("image", FIRST),
    ) == ["alice", "0 14-Nov 22.13.20", "6", "1", source, "1", "0", "0", "2", "3"]
    assert empty.rows("SELECT * FROM open_orders") == BACKUPS.find(empty) == []
    empty.admin("image.delete", FIRST, False)
    assert empty.finish() == ["delete-backups"]
    assert empty.works[-1]["sources"] == [source]
    assert (empty.chains(), empty.backups(), empty.charged()) == ([], [], (0, 0))
    assert not empty.rows(f"SELECT * FROM object_references WHERE owner_id = {FIRST}")


def test_only_hosts_get_the_password(zone):
    zone.admin("vm.backup", 0, VAULT, False)
    zone.answer()
    order = zone.order().order
    assert "open-sesame" not in json.dumps(order) + zone.admin("datastore.info", VAULT, False)
    repository = zone.decide(results.decrypted, order)["work"]["repository"]
    assert repository["password"] == "open-sesame"
    assert repository["path"] == f"/var/lib/one/datastores/{VAULT}/0"


def test_an_increment_follows_the_last_one_that_was_stored(zone):
    zone.back_up()
    zone.admin("vm.backup", 0, -1, False)
    zone.answer()
    zone.answer("failed")
    assert zone.finish() == ["discard-backup"]
    assert "BACKUP: why" in zone.shown("USER_TEMPLATE/ERROR")[0]
    assert (zone.state(), zone.charged()) == (State.RUNNING, (1, STORED_MB))
    zone.act("poweroff")
    zone.back_up(datastore=-1)
    full, failed, last = (it for it in zone.works if it["action"] == "capture")
    assert (full["parent"], failed["parent"], last["parent"]) == ("", *[full["label"]] * 2)
    assert (zone.chains(), last["increment"], last["is_live"]) == ([[0, 1]], 1, False)
    assert zone.shown("*/INCREMENT/PARENT_ID|*/INCREMENT/TYPE", "image", FIRST) == [
        *("-1", "FULL", "0", "INCREMENT")
    ]
    assert zone.shown(".//INCREMENTAL_BACKUP_ID|.//LAST_INCREMENT_ID") == [str(FIRST), "1"]


def _call(method, *arguments):
    return lambda zone: zone.admin(method, *arguments)


BREAKS = {
    "resize": [_call("vm.diskresize", 0, 0, "300")],
    "system revert": [_call("vm.snapshotcreate", 0, ""), _call("vm.snapshotrevert", 0, 0)],
    "disk revert": [
        _call("vm.disksnapshotcreate", 0, 0, ""),
        _call("vm.action", "poweroff", 0),
        _call("vm.disksnapshotrevert", 0, 0, 0),
    ],
    "attach": [_call("vm.attach", 0, text("DISK=[IMAGE=data, DEV_PREFIX=vd]"))],
    "another disk": [
        _call("vm.detach", 0, 0),
        _call("vm.attach", 0, text("DISK=[IMAGE=linux, DEV_PREFIX=vd]")),
    ],
    "restore": [_call("vm.action", "poweroff", 0), _call("vm.restore", 0, FIRST, -1, -1)],
    "recreate": [_call("vm.recover", 0, RECREATE), _call("vm.deploy", 0, 0, False, -1, "")],
    "mode": [lambda it: it.configure("MODE=FULL"), lambda it: it.configure("MODE=INCREMENT")],
    "owner": [_call("image.chown", FIRST, 0, -1)],
}


@pytest.mark.parametrize("change", BREAKS)
def test_a_change_that_is_not_tracked_begins_a_new_chain(zone, change):
    zone.back_up()
    for call in BREAKS[change]:
        call(zone)
        zone.finish()
    zone.back_up()
    assert zone.chains() == [[0], [0]]


def test_a_change_during_the_upload_begins_a_new_chain(zone):
    zone.back_up()
    zone.admin("vm.backup", 0, -1, False)
    zone.answer()
    zone.admin("vm.diskresize", 0, 0, "300")
    zone.finish()
    zone.back_up()
    assert zone.chains() == [[0, 1], [0]]


@pytest.mark.parametrize("step", [0, 1], ids=["on the host", "in the repository"])
def test_a_chain_that_turns_out_broken_leads_to_a_full_backup(zone, step):
    zone.back_up()
    zone.admin("vm.backup", 0, -1, False)
    if step:
        zone.answer()
    zone.answer(details={"is_broken": True})
    zone.finish()
    zone.visit()
    zone.finish()
    assert (zone.chains(), zone.charged()) == ([[0], [0]], (2, 2 * STORED_MB))
    assert zone.shown("STATE", "image", FIRST) == ["1"]


def test_keep_last_merges_increments_before_it_deletes_any(zone):
    zone.configure("KEEP_LAST=2")
    zone.back_up(), zone.back_up()
    sources = zone.shown("*/INCREMENT/SOURCE", "image", FIRST)
    zone.admin("vm.backup", 0, -1, False)
    zone.answer(), zone.answer()
    with pytest.raises(Failure, match="being merged"):
        zone.admin("image.restore", FIRST, 1, text(""))
    zone.answer(size_mb=15, details={"source": "0123abcd"})
    assert zone.finish() == ["delete-backups"]
    assert zone.works[-1]["sources"] == sources
    assert (zone.chains(), zone.charged(), zone.state()) == ([[1, 2]], (1, 25), State.RUNNING)
    assert zone.shown("SOURCE|*/INCREMENT[1]/TYPE", "image", FIRST) == ["0123abcd", "FULL"]
    zone.admin("vm.backup", 0, -1, False)
    zone.answer(), zone.answer(), zone.answer("failed")
    assert (zone.chains(), zone.state()) == ([[1, 2, 3]], State.RUNNING)


def test_keep_last_waits_while_the_date_is_in_doubt(empty):
    empty.boot("BACKUP_CONFIG=[KEEP_LAST=1]")
    empty.is_time_sure = False
    empty.back_up(), empty.back_up()
    assert empty.backups() == [FIRST, FIRST + 1]
    empty.is_time_sure = True
    empty.back_up()
    assert empty.backups() == [FIRST + 2]


def test_keep_last_deletes_old_backups_unless_they_are_locked(empty):
    empty.boot("BACKUP_CONFIG=[KEEP_LAST=2]")
    empty.back_up()
    empty(ALICE, "one.image.lock", FIRST, 2, False)
    for _ in range(3):
        empty.back_up()
    assert empty.backups() == [FIRST, FIRST + 2, FIRST + 3]


@pytest.mark.parametrize(
    ("call", "actions"),
    [
        (("vm.action", "poweroff", 0), ["shutdown"]),
        (("vm.action", "reboot", 0), ["reboot"]),
        (("vm.attachnic", 0, text(NIC)), ["plug"]),
        (("vm.disksnapshotcreate", 0, 0, ""), ["create-disk-snapshot"]),
    ],
)
def test_another_operation_interrupts_the_copy_which_starts_again(zone, call, actions):
    zone.admin("vm.backup", 0, VAULT, False)
    zone.admin(*call)
    assert (zone.backups(), zone.charged()) == ([], (0, 0))
    assert zone.finish() == ["discard-capture", *actions]
    assert (zone.visit(), zone.finish(), zone.chains()) == ([0], BOTH, [[0]])


def test_a_backup_is_not_interrupted_for_ever(zone):
    zone.admin("vm.backup", 0, VAULT, False)
    for _ in range(4):
        zone.act("reboot")
        zone.visit()
    assert "Interrupted 4 times" in zone.shown("USER_TEMPLATE/ERROR")[0]
    assert BACKUPS.find(zone) == []


def test_a_vm_cannot_be_terminated_until_its_disks_are_copied(zone):
    zone.admin("vm.backup", 0, VAULT, False)
    with pytest.raises(Failure, match="not available for state BACKUP"):
        zone.admin("vm.action", "terminate", 0)
    zone.answer()
    zone.act("terminate")
    assert (zone.state(), len(zone.chains())) == (State.DONE, 1)


def test_a_vm_is_shown_as_running_while_a_slow_upload_continues(zone):
    zone.admin("vm.backup", 0, VAULT, False)
    zone.answer()
    zone.decide(results.finish, super(Backups, zone).order(), {"outcome": "done"})
    assert (zone.state(), zone.chains()) == (State.RUNNING, [])
    with pytest.raises(Failure, match="still being stored"):
        zone.admin("vm.backup", 0, VAULT, False)
    with pytest.raises(Failure, match="Active backup"):
        zone.admin("image.delete", FIRST, True)
    assert (zone.finish(), zone.chains()) == (["inspect", "store-backup"], [[0]])


@pytest.mark.parametrize("stored", [0, 1], ids=["full", "increment"])
@pytest.mark.parametrize(
    ("answered", "call"),
    [
        (0, ("vm.backupcancel", 0)),
        (1, ("vm.backupcancel", 0)),
        *((0, ("vm.recover", 0, mode)) for mode in (FAILURE, DELETE, DELETE_DB, RECREATE)),
    ],
)
def test_a_backup_that_is_ended_leaves_nothing(zone, stored, answered, call):
    if stored:
        zone.back_up()
    zone.admin("vm.backup", 0, VAULT, False)
    if answered:
        zone.answer()
    if call[0] == "vm.recover":
        recover(zone, call[2])
    else:
        zone.admin(*call)
    assert not zone.state().is_backup
    zone.finish(), zone.visit()
    assert (zone.chains(), zone.charged()) == ([[0]] * stored, (stored, stored * STORED_MB))
    assert (BACKUPS.find(zone), len(zone.backups())) == ([], stored)
    with pytest.raises(Failure, match="no backup in progress"):
        zone.admin("vm.backupcancel", 0)


def test_a_guest_that_stops_meanwhile_is_backed_up_as_it_is_then(zone):
    zone.admin("vm.backup", 0, VAULT, False)
    zone.answer("failed", running=False)
    assert (zone.state(), zone.visit()) == (State.POWEROFF, [0])
    assert (zone.finish(), zone.chains()) == (["discard-capture", *BOTH], [[0]])


@pytest.mark.parametrize(("limit", "reason"), [("IMAGES=0", "IMAGES"), ("SIZE=255", "SIZE")])
def test_the_owners_quota_is_enforced(zone, limit, reason):
    zone.admin("user.quota", 2, text(f"DATASTORE=[ID={VAULT}, {limit}]"))
    with pytest.raises(Failure, match=reason):
        zone.admin("vm.backup", 0, VAULT, False)
    assert (zone.state(), zone.backups()) == (State.RUNNING, [])


def test_an_owner_may_schedule_a_backup_but_not_start_one(zone):
    with pytest.raises(Failure, match="ADMIN VM"):
        zone(ALICE, "one.vm.backup", 0, VAULT, False)
    zone.back_up()
    action = f'SCHED_ACTION=[ACTION=backup, TIME=+0, ARGS="{VAULT},1"]'
    zone(ALICE, "one.vm.schedadd", 0, text(action))
    zone.decide(due_actions.run_due, all_methods(), 0)
    assert (zone.visit(), zone.finish(), zone.chains()) == ([0], BOTH, [[0], [0]])
    zone.admin("datastore.chmod", VAULT, 1, 1, 0, 0, 0, 0, 0, 0, 0)
    for rule in zone.rules.rules:
        if "DATASTORE" in str(rule):
            zone.admin("acl.delrule", rule.oid)
    zone(ALICE, "one.vm.schedadd", 0, text(action))
    zone.decide(due_actions.run_due, all_methods(), 0)
    assert "USE DATASTORE" in zone.shown("TEMPLATE/SCHED_ACTION/MESSAGE")[1]


def test_the_settings_are_shown_as_opennebula_does(empty):
    empty.boot("BACKUP_CONFIG=[MODE=increment, KEEP_LAST=3]")
    assert empty.shown("USER_TEMPLATE/*") == []
    assert empty.shown("BACKUPS/BACKUP_CONFIG/*") == [
        *("YES", "NONE", "-1", "CBT", "NO", "3", "-1", "INCREMENT")
    ]
    empty.configure("FS_FREEZE=agent, INCREMENTAL_BACKUP_ID=1, BACKUP_JOB_ID=1")
    assert empty.shown(".//FS_FREEZE|.//INCREMENTAL_BACKUP_ID|.//BACKUP_JOB_ID") == ["AGENT", "-1"]


@pytest.mark.parametrize(
    ("call", "reason"),
    [
        (("vm.backup", 0, 1, False), "needs to be of type BACKUP"),
        (("vm.updateconf", 0, text("BACKUP_CONFIG=[DISK_IDS=7]"), 1), "disk 7 cannot be backed up"),
        (("vm.restore", 0, FIRST, -1, -1), "must be in poweroff"),
        (("vm.allocate", text(f"CPU=1 MEMORY=1 DISK=[IMAGE_ID={FIRST}]"), True), "is a BACKUP"),
        (("image.restore", 0, 1, text("")), "Can only restore images of type BACKUP"),
        (("image.clone", FIRST, "copy", 1), "cannot be cloned"),
        (("image.chtype", FIRST, "OS"), "incompatible type"),
        (("image.persistent", FIRST, False), "is a BACKUP"),
        (("image.enable", FIRST, False), "is a BACKUP"),
        (("datastore.delete", VAULT), "not empty"),
        (("datastore.update", VAULT, text("RESTIC_SFTP_SERVER=new"), 1), "would stay behind"),
        (("datastore.update", VAULT, text("DS_MAD=dummy"), 1), "drivers must stay"),
        (("datastore.update", VAULT, text("RESTIC_BACKEND=S3"), 1), "RESTIC_S3_ACCESS_KEY_ID"),
        (("datastore.update", VAULT, text(S3), 1), "would stay behind"),
        (("datastore.update", VAULT, text("RESTIC_S3_ENDPOINT=http://a:b@c"), 1), "without user"),
        (("datastore.update", VAULT, text('RESTIC_SFTP_USER="-oProxy"'), 1), "name of a user"),
        (("datastore.update", VAULT, text('RSYNC_ARGS="-e sh"'), 1), "speed or compression"),
        (("datastore.allocate", text("NAME=a TYPE=BACKUP_DS DS_MAD=rsync"), -1), "RSYNC_USER"),
    ],
)
def test_a_wrong_call_is_refused(zone, call, reason):
    zone.back_up()
    with pytest.raises(Failure, match=reason):
        zone(ONEADMIN, f"one.{call[0]}", *call[1:])


def test_only_administrators_choose_the_backup_server(empty):
    empty.admin("datastore.chown", VAULT, 2, -1)
    empty(ALICE, "one.datastore.update", VAULT, text("RESTIC_BWLIMIT=100"), 1)
    with pytest.raises(Failure, match="restricted attribute RESTIC_SFTP_SERVER"):
        empty(ALICE, "one.datastore.update", VAULT, text(RESTIC.replace("example", "test")), 1)
