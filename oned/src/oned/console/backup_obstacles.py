"""Predicts whether planned backups would be refused if they were due now.

A *backup obstacle* is a sentence with the reason, or "" if there is none. A backup runs with the
rights of its job's owner or its schedule's author. Those rights, the datastore and the VM's state
are checked as in ``oned.resources.vms.methods.backup_queue``; disks, free space and quotas are not.
"""

from collections.abc import Iterable
from functools import cached_property

from oned.console import backup_facts
from oned.console.backup_facts import VmFacts
from oned.console.names import Names
from oned.console.viewer import Viewer
from oned.model.access.permissions import Right
from oned.model.access.rules import Rules
from oned.model.accounts.denials import LOGIN_TABLES
from oned.model.calls import access, wording
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.pools.objects import PoolObject
from oned.resources.backups.job_runs.members import FOR_ALL
from oned.resources.datastores import Datastore
from oned.resources.settings.backup_settings import Backups
from oned.resources.vm_sets.backupjobs.attributes import DATASTORE_ID
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms import callers, lifecycle
from oned.resources.vms.attributes.schedules import BACKUP
from oned.resources.vms.backups import locks
from oned.resources.vms.model import Vm
from oned.resources.vms.operations.backup import BackUp
from oned.resources.vms.schedules import reading
from oned.resources.vms.schedules.model import OWNER, SCHEDULES, ScheduledAction
from oned.transactions.fair_scheduling import pause

TABLES = (*LOGIN_TABLES, Datastore.KIND.table)
"""The tables on which obstacles depend, besides those of VMs, jobs, schedules and ACL rules."""

_NO_CLAIM = "The job's owner may not manage this VM. Back up nightly can move it to another job."


class Obstacles:
    """Finds obstacles, and reads each user, job and datastore only once.

    Pass only VMs and jobs that the caller may see. ``rules`` replaces the zone's ACL rules.
    """

    def __init__(self, call: Call, rules: Rules | None = None) -> None:
        self._call = call
        self._rules = rules or call.rules
        self._runners: dict[tuple[int, int], Call | None] = {}
        self._of_jobs: dict[int, str] = {}

    def of_job(self, job: BackupJob) -> str:
        """Return why all backups of a job would be refused."""
        if job.oid not in self._of_jobs:
            store = DATASTORE_ID.read(job.template.get("DATASTORE_ID"), -1)
            if store < 0 and not Backups(job.settings).is_incremental:
                obstacle = "The job has no datastore."
            else:
                obstacle = self._of_runner("The job's owner", job.uid, job.egid, store)
            self._of_jobs[job.oid] = obstacle
        return self._of_jobs[job.oid]

    def of_member(self, job: BackupJob, vm: VmFacts) -> str:
        """Return why a job's backup of one VM would be refused."""
        return self.of_job(job) or (_of_state(vm) if self.has_claim(job, vm) else _NO_CLAIM)

    def has_claim(self, job: BackupJob, vm: VmFacts) -> bool:
        """Return True if the job's owner may manage the VM, so that no other job can take it.

        The API tells this to those who manage the VM, even if they may not see the job.
        """
        runner = self._runner(job.uid, job.egid)
        return runner is not None and self._may(runner, _managing(vm))

    def of_schedule(self, action: ScheduledAction, vm: VmFacts) -> str:
        """Return why a VM's own scheduled backup would be refused, whatever the VM's state."""
        uid = vm.header.uid if action.uid == OWNER else action.uid
        if runner := self._runner(uid, action.egid):
            right = lifecycle.right(runner, "sched-action")
            if not self._may(runner, check := locks.check(right, vm.header, Vm.KIND)):
                lacks_right = "The schedule's author may not manage this VM."
                return "The VM is locked." if check.blocked else lacks_right
        try:
            _, (_, store, _) = reading.api_call(action)
        except Failure:  # An imported action may have any arguments.
            return "The schedule names no valid datastore."
        return self._of_runner("The schedule's author", uid, action.egid, int(store))

    def plan(self, vm: VmFacts) -> dict[str, object]:
        """Return the ``obstacle`` to a VM's next backup, without revealing a hidden job.

        ``next_own`` is the time of its next backup by a schedule or a job for all VMs, preferably
        one without an obstacle, or None. ``may_join`` says that another job could take the VM.
        """
        call = self._call
        if job := call.peek(BackupJob, vm.job):
            may_join = not self.has_claim(job, vm) and call.may(_managing(vm))
            if call.may(access.needs(Right.USE, job, job.KIND, lock=False)):
                obstacle = self.of_member(job, vm)
            else:
                obstacle = _NO_CLAIM if may_join else _of_state(vm)
            return {"obstacle": obstacle, "next_own": None, "may_join": may_join}
        runs = [
            (self.of_schedule(action, vm) or _of_state(vm), action.time)
            for action in _scheduled_backups(call, vm.header.oid)
        ]
        runs += [
            (self.of_member(job, vm), time)
            for job, time in self._for_all
            if self.has_claim(job, vm)
        ]
        obstacle, time = min(runs) if runs else ("", None)
        return {"obstacle": obstacle, "next_own": time, "may_join": True}

    @cached_property
    def _for_all(self) -> list[tuple[BackupJob, int]]:
        """The scheduled jobs that cover all VMs, each with the time of its next run."""
        call = self._call
        jobs = BackupJob.load_all(call.reader, {row.job for row in FOR_ALL.find(call.reader)})
        return [(job, time) for job in jobs if (time := backup_facts.next_run(call, job))]

    def _of_runner(self, who: str, uid: int, egid: int, store_id: int) -> str:
        """Return why the user ``uid``, called ``who``, cannot back up to a datastore.

        The datastore -1, which continues an incremental chain, is not checked.
        """
        if (runner := self._runner(uid, egid)) is None:
            return f"{who} is disabled or deleted, or has left the group."
        store = self._call.peek(Datastore, store_id)
        if store_id < 0 or (
            store
            and store.is_backup
            and self._may(runner, access.needs(Right.USE, store, store.KIND))
        ):
            return ""
        return f"{who} may not back up to its datastore, or that is deleted."

    def _runner(self, uid: int, egid: int) -> Call | None:
        """Return a call with a user's rights, or None if nothing can run as that user."""
        if (uid, egid) not in self._runners:
            runner = self._call.again()
            try:
                runner.caller = callers.caller(runner, uid, egid)
                self._runners[uid, egid] = runner
            except Failure:
                self._runners[uid, egid] = None
        return self._runners[uid, egid]

    def _may(self, runner: Call, check: access.AccessCheck) -> bool:
        """Return True if the user of ``runner`` passes the check under the assumed ACL rules."""
        return not access.refusal(runner.caller, check, self._rules)


def _managing(vm: VmFacts) -> access.AccessCheck:
    """Build the check of the right to manage a VM, ignoring its lock."""
    return access.needs(Right.MANAGE, vm.header, Vm.KIND, lock=False)


def _of_state(vm: VmFacts) -> str:
    """Return why the VM's state allows no backup. A backup waits for a transient state to end."""
    if vm.state.is_changing or vm.state in BackUp.KIND.begins_in:
        return ""
    return f"No backup can be taken while the state is “{wording.state(vm.state.name)}”."


def _scheduled_backups(call: Call, oid: int) -> list[ScheduledAction]:
    """Return the pending scheduled backups of the VM ``oid``."""
    actions = SCHEDULES.find(call.reader, vm=oid)
    return [action for action in actions if action.action == BACKUP and action.is_pending]


async def notes_on_change(
    viewer: Viewer, drafted: Iterable[PoolObject], rules: Rules | None = None
) -> list[str]:
    """Return a note that names the visible VMs whose backups a change of rights would stop.

    ``drafted`` are the objects after the change, and ``rules`` the ACL rules if those change.
    """
    call = viewer.call()
    changed_call = viewer.call()
    changed_vms: dict[int, VmFacts] = {}
    members: set[int] = set()
    for target in list(drafted):
        if isinstance(target, Vm) and (target.backups.job >= 0 or target.sched_actions):
            changed_vms[target.oid] = backup_facts.of_vm(target.body())
            await pause()
        elif isinstance(target, BackupJob):
            changed_call.assume(target)
            if (stored := call.peek(BackupJob, target.oid)) and stored.uid != target.uid:
                members.update(target.vms)
    before = Obstacles(call)
    after = Obstacles(changed_call, rules)
    stopped = []
    for oid, old in (await backup_facts.of_vms(viewer, {*members, *changed_vms})).items():
        new = changed_vms.get(oid, old)
        if job := changed_call.peek(BackupJob, new.job):
            former = call.peek(BackupJob, old.job)
            stops = former and before.has_claim(former, old) and not after.has_claim(job, new)
        else:
            stops = any(
                after.of_schedule(action, new) and not before.of_schedule(action, old)
                for action in _scheduled_backups(call, oid)
                if action.uid not in (OWNER, old.header.uid)  # Those pass to a new owner.
            )
        if stops:
            stopped.append(oid)
        await pause()
    if not (stopped and (names := await Names(viewer).summary("vm", stopped))):
        return []
    cause = "the user who runs them would lose access"
    return [f"Backups of {names} stop, because {cause}. Choose Back up nightly afterwards."]
