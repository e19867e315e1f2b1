"""Stores a reclaimed VM with its owner, quota usage, history, VM group and scheduled actions.

The ``Intake`` holds the VM, the draft, notes for the administrator, and the obstacles that prevent
the change.
"""

from oned.model.access.callers import ONEADMIN
from oned.model.accounts.groups import Group
from oned.model.accounts.users import NO_EGID, User
from oned.model.common import sealing, usage
from oned.model.common.ownership import CHOWNED
from oned.model.tables import series
from oned.resources.backups import chains
from oned.resources.images import Image
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vmgroups.model import MEMBERS, VmGroup
from oned.resources.vms.capacity import demand
from oned.resources.vms.definition import spec
from oned.resources.vms.history import ledger
from oned.resources.vms.lifecycle import group_membership
from oned.resources.vms.machine import hardware, uuids
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules import recurrence
from oned.resources.vms.schedules.model import OWNER, SCHEDULES
from oned.resources.zone.reclaiming.intake import Intake
from oned.template import Template, Vector


def book(intake: Intake, former: Vm | None) -> None:
    """Adapt the record's VM to this zone, charge its quotas, and put it into the draft.

    It replaces ``former``, whose resources must have been released.
    """
    draft = intake.draft
    vm = intake.vm
    recorded_owner = vm.uid
    intake.set_owner(vm, "it")
    keeps_owner = vm.uid == recorded_owner
    if vm.egid != NO_EGID and not (keeps_owner and intake.same(Group, vm.egid)):
        vm.egid = vm.gid
    if not keeps_owner and "CREATED_BY" in vm.spec:  # Its guest would call OneGate as oneadmin.
        vm.spec.remove("CREATED_BY")
        intake.note("its OneGate token is revoked")
    vm.resched = 0
    template_id = vm.spec.get("TEMPLATE_ID")
    if template_id.isdecimal() and not intake.same(VmTemplate, int(template_id)):
        vm.spec.remove("TEMPLATE_ID")
    for template in (vm.spec, vm.template):  # The record may be older than the zone's key.
        sealing.unseal(intake.call, Vm.KIND, template)
        sealing.seal(draft, Vm.KIND, template, old=Template())
    spec.set_automatic_requirements(vm, sorted(spec.clusters(intake.call, vm) or ()))
    _claim_uuid(intake)
    _join_group(intake)
    _continue_history(intake, former)
    job = intake.reference(BackupJob, vm.backups.job)
    chains.relink(draft, vm)
    if job.name and job.oid != vm.backups.job:
        intake.note(f'it is no longer in backup job "{job.name}": add it again')
    usage.charge(draft, vm.uid, vm.gid, demand.usage(draft.call, vm), check=False)
    draft.reinstate(vm)
    _follow_owner(intake, former)
    _schedule(intake, keeps_owner=keeps_owner)  # Afterwards, because they have followed already.


def _follow_owner(intake: Intake, former: Vm | None) -> None:
    """Run the reactions to a change of owner that the database has missed, and note their warnings.

    If the database lacks the VM, only note the backups that belong to other users.
    """
    call = intake.call
    vm = intake.vm
    if former is None:
        for image in Image.load_all(call.reader, vm.backups.images):
            if image.uid != vm.uid:
                intake.note(f"backup {image.oid} stays with {image.uname}: see 'oneimage chown'")
    elif (former.uid, former.gid) != (vm.uid, vm.gid):
        known = set(call.warnings)
        egid = vm.egid  # A limit in the record was set after the change, or has outlasted it.
        CHOWNED.run(intake.draft, vm)
        vm.egid = egid
        for warning in call.warnings:
            if warning not in known:
                intake.note(warning)


def _claim_uuid(intake: Intake) -> None:
    """Register the VM's UUID. Add an obstacle if it is new for this VM, and another VM has it."""
    vm = intake.vm
    uuid = hardware.section(vm, "OS").get("UUID", "").lower()
    if uuid:
        stored = uuids.UUIDS.get(intake.call.reader, vm.oid)
        is_new = stored is None or stored.uuid != uuid  # Imported VMs may share one.
        for other in intake.draft.find(uuids.UUIDS, uuid=uuid) if is_new else ():
            intake.block(f"change the OS/UUID of VM {other.oid}, which is the same", [other.oid])
        intake.draft.put(uuids.UUIDS, uuids.VmUuid(vm.oid, uuid))


def _join_group(intake: Intake) -> None:
    """Add the VM to its VM group, or remove its VMGROUP if the group or role is missing."""
    vm = intake.vm
    if (member := group_membership.of(vm)) is None:
        return
    group = intake.find(VmGroup, member.group_id)
    if group and group.find_role("NAME", member.role):
        vm.spec.set("VMGROUP", Vector({"VMGROUP_ID": str(group.oid), "ROLE": member.role}))
        intake.draft.put(MEMBERS, member._replace(group_id=group.oid))
        return
    vm.spec.remove("VMGROUP")
    if name := intake.reference(VmGroup, member.group_id).name:
        intake.note(f'it leaves the unknown role "{member.role}" of VM group "{name}"')


def _schedule(intake: Intake, *, keeps_owner: bool) -> None:
    """Store the record's scheduled actions, and skip their overdue runs.

    An action is dropped if this zone lacks its user or group, because it would run with another's
    rights. For the actions that run as the VM's owner, ``keeps_owner`` says whether that user
    exists.
    """
    vm = intake.vm
    now = intake.call.now
    vm.sched_actions = set()
    for action in intake.record.schedules:
        has_user = keeps_owner if action.uid == OWNER else intake.same(User, action.uid)
        if not (has_user and (action.egid == NO_EGID or intake.same(Group, action.egid))):
            intake.note(f"{action.title} is deleted: its user or group is unknown")
            continue
        row = action
        if action.is_due(now):
            intake.note(f"{action.title} is skipped: it is overdue")
            row = recurrence.after_run(action, now)
            row = row._replace(message="Skipped: it was due before the VM was reclaimed")
        vm.sched_actions.add(row.id)
        intake.draft.put(SCHEDULES, row)
        intake.draft.skip_ids(SCHEDULES.name, row.id + 1)


def _continue_history(intake: Intake, former: Vm | None) -> None:
    """Join the reclaimed VM's history to that of ``former``, and update the accounting.

    ``former`` is the database's version of the VM. Its last history record is closed where the
    reclaimed VM's begins, unless the two describe the same stay on a host. So no time is billed
    twice.
    """
    draft = intake.draft
    vm = intake.vm
    old = former.record if former else None
    new = vm.record
    if new is None:
        if old:
            old.close(intake.call.now)
        vm.record = old
        return
    if new.uid != ONEADMIN and not (intake.same(User, new.uid) and intake.same(Group, new.gid)):
        new.uid = new.gid = -1
    is_same_stay = old and (old.seq, old.stime, old.hid) == (new.seq, new.stime, new.hid)
    if old and not (is_same_stay and (new.etime or not old.etime)):
        old.close(max(new.stime, old.stime, old.rstime))
        draft.put(series.HISTORY.rows, series.HISTORY.row(vm.oid, old.seq, old.to_xml()))
        ledger.close(draft, old)
        new.seq = max(new.seq, old.seq + 1)
        for name in ("stime", "etime", "pstime", "petime", "rstime", "retime", "estime", "eetime"):
            if time := getattr(new, name):
                setattr(new, name, max(time, old.etime))
    stored = draft.get(ledger.LEDGER, series.key(vm.oid, new.seq))
    if not (stored and stored.etime):
        draft.put(
            ledger.LEDGER, ledger.closed(vm, new, "") if new.etime else ledger.opened(vm, new)
        )
        ledger.store_span(draft, vm, new)
