"""The commands of backups, and pyone, on a real zone with dummy drivers whose leader is killed."""

import re

import pyone
import pytest

from oned.resources.vms.backups import moves
from tests.oned.processes.simulated_cloud import Shell, until, zone

__all__ = ["zone"]  # a fixture

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]


@pytest.fixture
def typed(zone, capsys, monkeypatch, tmp_path):
    """Types commands at a follower."""
    follower = next(it for it in zone.listed() if it != zone.leader())
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("ONE_XMLRPC", follower["endpoint"])
    monkeypatch.setenv("ONE_AUTH", str(zone.directory / "one_auth"))
    shell = Shell(capsys, monkeypatch)
    shell.one = zone.client(follower)
    return shell


def test_vms_are_backed_up_and_restored(zone, typed):
    one = typed.one

    def wait(vm, state):
        until(lambda: pyone.VM_STATE(one.vm.info(vm).STATE).name, state)
        until(lambda: one.vm.info(vm).LCM_STATE in (0, pyone.LCM_STATE.RUNNING), True)

    typed("onedatastore create", "NAME=vault\nTYPE=BACKUP_DS\nDS_MAD=dummy\nTM_MAD=-")
    for vm, name in enumerate(("web", "db")):
        typed(f"onevm create --name {name} --cpu 0.1 --memory 64 --disk os --nic lan")
        wait(vm, "ACTIVE")
    typed("onevm backupmode web increment")
    for options in ("-d vault", ""):
        typed(f"onevm backup web {options}")
        wait(0, "ACTIVE")
    (backup,) = one.vm.info(0).BACKUPS.BACKUP_IDS.ID
    increments = one.image.info(backup).BACKUP_INCREMENTS.INCREMENT
    assert [it.TYPE for it in increments] == ["FULL", "INCREMENT"]
    assert re.search(rf'MODE="INCREMENT".*IMAGE IDS: {backup}', typed("onevm show web"), re.DOTALL)
    assert re.search(r"TYPE +: INCREMENTAL.* 1 +0 I ", typed(f"oneimage show {backup}"), re.DOTALL)
    assert typed("oneimage list --backup -l ID --no-header").split() == [str(backup)]
    assert "no backup in progress" in typed.run("onevm backup-cancel web")[2]

    typed("onevm poweroff web")
    wait(0, "POWEROFF")
    typed(f"onevm restore web {backup} --increment 0")
    wait(0, "POWEROFF")
    restored = typed(f"oneimage restore {backup} -d store --name copy --no_ip")
    assert restored == f"VM Template: 0\nImages: {backup + 1}\n"
    typed("onetemplate instantiate copy")
    wait(2, "ACTIVE")
    typed("onevm backup db -d vault --reset --schedule now")
    until(lambda: len(one.vm.info(1).BACKUPS.BACKUP_IDS.ID), 1)

    create = "onebackupjob create --name nightly --vms 2,1 -d vault --keep 5 --hourly 24"
    assert typed(f"{create} --schedule +3") == "ID: 0\n"
    zone.kill(zone.leader())
    zone.leader()
    until(lambda: one.backupjob.info(0).UPDATED_VMS.ID, [1, 2])
    assert [len(one.vm.info(it).BACKUPS.BACKUP_IDS.ID) for it in (1, 2)] == [2, 1]

    typed("onebackupjob priority nightly 70")
    typed("onebackupjob sched-update nightly 1", "DAYS=12")
    assert re.search(r"UPDATED +: 1,2.*Hourly 12", typed("onebackupjob show nightly"), re.DOTALL)
    assert re.search(r"70 +nightly .* 2,1", typed("onebackupjob list"))
    typed("onebackupjob sched-delete nightly 1")
    typed("onebackupjob chmod nightly 640")
    typed("onebackupjob chown nightly ann")
    typed("onebackupjob lock nightly")
    assert "locked" in typed.run("onebackupjob priority nightly 60")[2]
    typed("onebackupjob unlock nightly")
    (job,) = one.backupjobpool.info(-2, -1, -1).BACKUPJOB
    assert (job.UNAME, job.PERMISSIONS.GROUP_U, job.SCHED_ACTIONS.ID) == ("ann", 1, [])
    typed("onebackupjob delete nightly")
    assert one.vm.info(1).BACKUPS.BACKUP_CONFIG.BACKUP_JOB_ID is None

    zone.up()
    typed("onebackupjob create --name all --vms all -d vault")
    typed("onebackupjob backup all")
    zone.kill(zone.leader())
    one = zone.client(zone.leader())
    until(lambda: one.backupjob.info(1).UPDATED_VMS.ID, [0, 1, 2])
    assert [len(one.vm.info(it).BACKUPS.BACKUP_IDS.ID) for it in (1, 2)] == [3, 2]


def test_the_next_leader_completes_the_members_of_a_large_job(zone, typed):
    zone.up()  # An earlier test may have killed a server.
    one = typed.one
    vms = [one.vm.allocate("CPU=0.1\nMEMORY=32", True) for _ in range(2 * moves.BATCH_VMS + 1)]

    def jobs():
        return {one.vm.info(vm).BACKUPS.BACKUP_CONFIG.BACKUP_JOB_ID for vm in vms}

    job = one.backupjob.allocate(f'NAME=large\nBACKUP_VMS="{",".join(map(str, vms))}"')
    until(lambda: set(map(str, jobs())), {str(job)})
    one.backupjob.delete(job)
    zone.kill(zone.leader())
    zone.leader()
    until(jobs, {None})
