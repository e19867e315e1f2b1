"""The API methods of backup jobs, ``one.backupjob.*``. A job backs up a list of VMs, or all."""

from collections.abc import Callable

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.calls.access import create
from oned.model.calls.call import Call
from oned.model.calls.draft import UPDATED, Draft, save
from oned.model.calls.failures import action_error, unauthorized
from oned.model.calls.registry import Registry, integer, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import checks, footprint, verbs, weak_references
from oned.model.common.resource import Resource
from oned.model.common.weak_references import ById
from oned.model.pools.paths import BodyFields, BodyPath
from oned.resources.backups.job_runs import members, schedules
from oned.resources.vm_sets.backupjobs import attributes
from oned.resources.vm_sets.backupjobs.attributes import PRIORITY
from oned.resources.vm_sets.backupjobs.model import DEFAULT_PRIORITY, BackupJob
from oned.resources.vms import callers
from oned.resources.vms.attributes.schedules import NAME
from oned.resources.vms.backups import locks
from oned.template import Template, Vector

KIND = BackupJob.KIND
SIZE_MAX = 256 * 1024
"""The size limit of a job's body, because each step of a run writes all of it to the log."""
_SCHEDULES = BodyFields(BackupJob.KIND, "SCHED_ACTIONS")
_TEMPLATE = BodyPath(BackupJob.KIND, "TEMPLATE")


def _updated(call: Call, job: BackupJob, _former: Template) -> None:
    """Validate a job's new template, add its defaults, and move PRIORITY to ``job.priority``.

    Scheduled actions are removed from the template: clients may send the existing ones back, but
    new ones are refused. Only group oneadmin may raise the priority above the default. If the
    caller is the owner, the job records the group to which their session is limited.
    """
    priority = checks.optional(job.template, "PRIORITY", PRIORITY, job.priority)
    if priority > max(job.priority, DEFAULT_PRIORITY) and not call.caller.is_admin:
        raise unauthorized(call.caller.uid, f"A PRIORITY above {DEFAULT_PRIORITY} needs oneadmin")
    own = set(map(str, job.sched_actions))
    if any(
        checks.given(action) and action.get("ID") not in own
        for action in job.template.vectors(NAME)
    ):
        raise action_error(f"An update cannot add a {NAME}: use one.backupjob.schedadd")
    job.priority = priority
    for name in ("PRIORITY", NAME):
        job.template.remove(name)
    attributes.complete(job.template)
    callers.keep_group(call, job)


@UPDATED.of(BackupJob)
def _follow_template(draft: Draft, job: BackupJob) -> None:
    """Add and remove a job's VMs after its template was updated."""
    members.follow(draft, job, draft.call.load(BackupJob, job.oid).template)


def _cascade(draft: Draft, job: BackupJob) -> None:
    """Detach the VMs of a job that is being deleted, and delete the job's scheduled actions."""
    members.release(draft, job)
    schedules.delete(draft, job, *job.sched_actions)


def _shown(call: Call, oid: int, body: str) -> str:
    """Return a job's XML with its scheduled actions inserted into the template."""
    if not _SCHEDULES.read(body)[0]:
        return body
    return _TEMPLATE.insert(body, last=schedules.to_xml(call, oid))


RESOURCE: Resource[BackupJob] = Resource(
    noun="backupjob",
    model=BackupJob,
    verbs=("info", "filtered_list", "update", "rename", "delete", "chmod", "chown", "lock"),
    schema=attributes.SCHEMA,
    after_update=_updated,
    cascade=_cascade,
    quota=footprint.within(KIND, SIZE_MAX),
    show=_shown,
)
weak_references.declare(BackupJob, "backupjob", ById(ObjectType.DATASTORE, "TEMPLATE/DATASTORE_ID"))


def register(registry: Registry) -> None:
    template_param = template("template")
    action = integer("sched_id")
    registry.write(
        "one.backupjob.allocate",
        _allocate,
        template_param,
        rights=verbs.needed(Right.CREATE, KIND),
        summary="Create a backup job; also needs MANAGE on its VMs, and USE on its datastore",
    )
    for verb, handler, parameters, summary in (
        (
            "backup",
            _acting(members.run, may_be_locked=True),
            (),
            "Queue the backups of a job's VMs",
        ),
        ("cancel", _acting(members.cancel), (), "Cancel the backups that wait or run"),
        (
            "retry",
            _acting(members.retry, may_be_locked=True),
            (),
            "Queue the backups that have failed",
        ),
        ("priority", _prioritize, (integer("priority"),), "0 to 99; from 50 on it needs ADMIN"),
        ("schedadd", _add_action, (template_param,), "Schedule a backup job"),
        ("schedupdate", _update_action, (action, template_param), "Change a scheduled action"),
        ("scheddelete", _delete_action, (action,), "Delete a scheduled action"),
    ):
        registry.write(
            f"one.backupjob.{verb}",
            handler,
            *(integer("id"), *parameters),
            rights=verbs.needed(Right.MANAGE, KIND),
            summary=summary,
        )
    verbs.register(registry, RESOURCE)


def _allocate(call: Call, given: TemplateArgument) -> int:
    """Create a job with the VMs and scheduled actions of a template, and return its ID."""
    call.authorize(create(KIND))
    new = given.accept()
    job = call.own(BackupJob(name=new.get("NAME"), template=new))
    vectors = new.vectors(NAME)
    verbs.check_free_name(call, RESOURCE, job.name)
    for name in ("NAME", NAME):
        new.remove(name)
    checks.accept(attributes.SCHEMA, new)
    _updated(call, job, Template())
    check_quota = RESOURCE.quota(call, job.uid, job.oid)
    with Draft(call) as draft:
        members.follow(draft, draft.insert(job), Template())
        for number, vector in enumerate(filter(checks.given, vectors)):
            with checks.within(f"{NAME} {number}"):
                schedules.write(draft, job, schedules.allocate(draft, job), vector)
        check_quota(job)
    return job.oid


def _load(draft: Draft, oid: int) -> BackupJob:
    """Load a job into the draft for editing, and require the MANAGE right on it."""
    return draft.update(draft.call.load_authorized(BackupJob, oid, Right.MANAGE))


def _acting(
    act: Callable[[Draft, BackupJob], None], *, may_be_locked: bool = False
) -> Callable[[Call, int], int]:
    """Return an API handler that calls ``act`` on a job that the caller may manage."""

    def handler(call: Call, oid: int) -> int:
        """Authorize the caller, call ``act`` on the job, commit the draft, and return ``oid``."""
        with Draft(call) as draft:
            if may_be_locked:
                act(draft, draft.update(locks.load(call, BackupJob, oid, Right.MANAGE)))
            else:
                act(draft, _load(draft, oid))
        return oid

    return handler


def _prioritize(call: Call, oid: int, priority: int) -> int:
    """Set a job's priority, and return ``oid``. The default priority and higher need ADMIN."""
    right = Right.ADMIN if priority >= DEFAULT_PRIORITY else Right.MANAGE
    job = call.load_authorized(BackupJob, oid, right)
    if not PRIORITY.least <= priority <= PRIORITY.most:
        raise action_error(f"Wrong priority value. It must be from 0 to {PRIORITY.most}")
    job.priority = priority
    save(call, job)
    return oid


def _add_action(call: Call, oid: int, given: TemplateArgument) -> int:
    """Add a scheduled action to a job, and return the action's ID."""
    with Draft(call) as draft:
        callers.keep_group(call, job := _load(draft, oid))
        return schedules.write(draft, job, schedules.allocate(draft, job), _vector(given))


def _update_action(call: Call, oid: int, sched_id: int, given: TemplateArgument) -> int:
    """Change a job's scheduled action, and return the action's ID."""
    with Draft(call) as draft:
        callers.keep_group(call, job := _load(draft, oid))
        return schedules.write(draft, job, schedules.find(draft, job, sched_id), _vector(given))


def _delete_action(call: Call, oid: int, sched_id: int) -> int:
    """Delete a job's scheduled action, and return the action's ID."""
    with Draft(call) as draft:
        job = _load(draft, oid)
        schedules.delete(draft, job, schedules.find(draft, job, sched_id).id)
    return sched_id


def _vector(given: TemplateArgument) -> Vector:
    """Return the template's only SCHED_ACTION. Refuse if it has none or several."""
    vectors = given.accept().vectors(NAME)
    if len(vectors) != 1:
        raise action_error(f"{'More than one' if vectors else 'No'} {NAME} attribute in template")
    return vectors[0]
