"""Plans OneZoneTasks (one-time operations on a zone), one at a time and oldest first.

The functions only return steps, and change nothing themselves. A task's status records the
parameters that it started with, so its progress can always be observed. An unconfirmed task does
not block others.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from onezone_operator import naming
from onezone_operator.models.base import timestamp
from onezone_operator.models.observed import Fitness, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.onezonetask import OneZoneTask, OneZoneTaskStatus
from onezone_operator.reconcile.quorum import Diagnosis, majority
from onezone_operator.reconcile.servers.fitness import (
    RELEASED,
    find_objection,
    qualify,
    read_fitness,
    would_hand_back,
)
from onezone_operator.reconcile.servers.lost_nodes import is_node_lost
from onezone_operator.reconcile.servers.membership import build_registration, own_members
from onezone_operator.reconcile.steps import (
    BEST_SERVER,
    DeleteObject,
    DeleteVolume,
    HandOver,
    ReleaseLeader,
    RemoveMember,
    ReportTask,
    Step,
    Wait,
)
from onezone_operator.reconcile.verdict import TEXT_MAX, Verdict, progress

HAND_OVER_WITHIN = timedelta(minutes=2)
"""A leadership transfer that takes longer fails."""


@dataclass(frozen=True, slots=True)
class KeepVolume(ReportTask):
    """Make a PVC's volume outlive it, and only then start the task that replaces its server."""

    claim: str


def active_task(observed: ObservedZone) -> OneZoneTask | None:
    """Return the running task, or else the oldest one that may start, or None.

    Tasks that are being deleted are ignored.
    """
    ready = [
        task
        for task in observed.tasks
        if not task.is_finished
        and task.metadata.deletion_timestamp is None
        and (task.is_started or task.spec.confirm or not task.shows_first)
    ]
    started = [task for task in ready if task.is_started]
    return min(started or ready, key=lambda task: task.order, default=None)


def plan_finished_tasks(observed: ObservedZone, now: datetime) -> Step | None:
    """Plan to delete the next finished task whose TTL has expired, or return None."""
    for task in observed.tasks:
        seconds = task.spec.ttl_seconds_after_finished
        ended = task.status.completed_at
        if not task.is_finished or seconds is None or ended is None:
            continue
        if now >= datetime.fromisoformat(ended) + timedelta(seconds=seconds):
            reason = "which finished long ago"
            return DeleteObject(naming.TASK_KIND, task.name, task.uid, reason)
    return None


def plan_task(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Step | None:
    """Return the next step of the active HandOver, ReleaseLeader or ReplaceServer task.

    Return None if there is no such task, if the zone has no confirmed leader, if the task's status
    already says why it cannot start, or if it only waits for work that other planners do, such as
    starting a pod.
    """
    task = active_task(observed)
    if task is None or diagnosis.leader is None:
        return None
    if task.spec.type == "HandOver":
        return _plan_hand_over(task, observed, diagnosis, now)
    if task.spec.type == "ReleaseLeader":
        return _plan_release(task, observed, diagnosis, now)
    if task.spec.type == "ReplaceServer":
        return _plan_replacement(zone, observed, diagnosis, task, now)
    return None


def _plan_hand_over(
    task: OneZoneTask, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Step | None:
    """Return the next step of a HandOver task: start, transfer leadership, wait or finish.

    The task fails if the target cannot lead, or after ``HAND_OVER_WITHIN``.
    """
    assert diagnosis.leader is not None
    leader = diagnosis.leader.name
    term = diagnosis.leader.term
    wanted = task.spec.server
    if not task.is_started and (fault := _hand_over_fault(wanted, diagnosis)):
        return fail(task, fault, now)
    fitness = read_fitness(observed, diagnosis)
    asked = task.spec.despite or ()
    despite = tuple(sorted(set(asked)))
    is_reached = leader == wanted if wanted else task.status.former_leader not in {None, leader}
    if is_reached and despite in {(), fitness[leader].despite}:
        return succeed(task, _who_leads(task, leader, fitness[leader]), now)
    has_moved = term > (task.status.former_term or term)
    # Without despite, an impaired server gets one attempt: it may hand back.
    if wanted in fitness and (asked or has_moved):
        if objection := find_objection(wanted, fitness[wanted], asked):
            return fail(task, objection, now)
    if task.status.started_at is None:
        text = f"Transferring leadership from {leader} to {wanted or 'the best server'}"
        text = f"Keeping {leader} as the leader" if is_reached else text
        return start(task, text, now, former_leader=leader, former_term=term)
    if wanted is None and has_moved and would_hand_back(observed, diagnosis):
        return fail(task, f"{leader} leads again, because all other servers are impaired", now)
    if now - datetime.fromisoformat(task.status.started_at) > HAND_OVER_WITHIN:
        return fail(task, f"{leader} still leads. {task.status.message}", now)
    if wanted is None:
        return HandOver(task, leader, None, BEST_SERVER)
    if wanted not in diagnosis.healthy:
        return Wait("HandOverWaiting", f"Waiting for {wanted} to follow before it can lead")
    ids = {member.name: member.id for member in diagnosis.members}
    return HandOver(task, leader, wanted, ids[wanted], despite)


def _who_leads(task: OneZoneTask, leader: str, fitness: Fitness) -> str:
    """Return the success message of a HandOver task, which names ``leader`` and warns of its
    faults.
    """
    text = f"{leader} leads" if task.is_started else f"{leader} leads already"
    return text + qualify(leader, fitness)


def _plan_release(
    task: OneZoneTask, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Step:
    """Return the next step of a ReleaseLeader task, which unpins a leader kept despite faults.

    The task succeeds once no server is pinned, and fails after ``HAND_OVER_WITHIN``.
    """
    assert diagnosis.leader is not None
    fitness = read_fitness(observed, diagnosis)
    kept = next((name for name, server_fitness in fitness.items() if server_fitness.despite), None)
    if kept is None:
        return succeed(task, RELEASED, now)
    step = ReleaseLeader(diagnosis.leader.name, kept)
    if task.status.started_at is None:
        return start(task, step.sentence, now, server=kept)
    if now - datetime.fromisoformat(task.status.started_at) > HAND_OVER_WITHIN:
        return fail(task, f"{kept} is still kept: see the operator's log", now)
    return step


def _hand_over_fault(wanted: str | None, diagnosis: Diagnosis) -> str:
    """Return why leadership cannot move to ``wanted`` (None: any other voter), or "" if it can."""
    voters = {member.name for member in diagnosis.voters}
    if len(voters) < 2:  # noqa: PLR2004 - somebody else
        return "The zone has only one voter: no other server can lead"
    if wanted is None or wanted in voters:
        return ""
    if any(member.name == wanted for member in diagnosis.members):
        return f"{wanted} has no vote yet: it gets one when it has caught up"
    return f"{wanted} is not a member of the zone, which has {', '.join(sorted(voters))}"


def _plan_replacement(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, task: OneZoneTask, now: datetime
) -> Step | None:
    """Return the next step of a ReplaceServer task, or None to let the rest of the plan run.

    The task removes the member, deletes its volume and pod, and registers it again under its name.
    It succeeds when the new server is a healthy voter.
    """
    assert diagnosis.leader is not None
    server = str(task.spec.server)
    ordinal = naming.server_ordinal(zone.name, server)
    if not task.is_started:
        return _begin_replacement(zone, observed, diagnosis, task, now)
    assert ordinal is not None
    if ordinal >= zone.spec.replicas:
        return fail(task, f"{server} is no longer needed: spec.replicas was reduced", now)
    if not diagnosis.is_settled:
        return Wait("MembershipChanging", "Waiting until the last membership change is committed")
    leader = diagnosis.leader.name
    member = own_members(zone, diagnosis.members).get(ordinal)
    if member is not None and member.id == task.status.server_id:
        veto = _replacement_veto(diagnosis, server)
        if veto:
            return Wait("TooFewHealthyServers", veto, is_trouble=True)
        if leader == server and not would_hand_back(observed, diagnosis):
            return HandOver(task, leader, None, BEST_SERVER)
        return RemoveMember(server, member.id, leader)
    step = _plan_volume_deletion(observed, task, ordinal=ordinal, zone=zone, leader=leader)
    if step is not None:
        return step
    if member is None:
        # Register it here: for the last server, the membership plan would remove the pod first.
        return build_registration(zone, diagnosis, ordinal)
    pod = observed.pod(server)
    if member.voter and server in diagnosis.healthy and pod is not None and pod.ready:
        text = f"{server} was replaced and votes again (new server id {member.id})"
        if task.status.kept_volume:
            text += f". Its old data is in PersistentVolume {task.status.kept_volume}"
        return succeed(task, text, now)
    return None


def _begin_replacement(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, task: OneZoneTask, now: datetime
) -> Step | None:
    """Validate a new ReplaceServer task, and return the step that starts, fails or delays it.

    Return None if the task must wait, and its status already says why.
    """
    server = str(task.spec.server)
    ordinal = naming.server_ordinal(zone.name, server)
    member = None
    if ordinal is not None:
        member = own_members(zone, diagnosis.members).get(ordinal)
    if ordinal is None or member is None:
        names = ", ".join(sorted(other.name for other in diagnosis.members))
        return fail(task, f"{server} is no server of this zone, which has {names}", now)
    if ordinal >= zone.spec.replicas:
        return fail(task, f"{server} is about to be removed: spec.replicas was reduced", now)
    if len(diagnosis.members) < 2:  # noqa: PLR2004 - it and another
        text = "The only server of a zone cannot be replaced: add servers first (spec.replicas)"
        return fail(task, text, now)
    if veto := find_veto(diagnosis, server):
        return report(task, veto, now)
    volume = observed.volume(naming.volume_name(zone.name, ordinal))
    step = start(
        task,
        f"Replacing {server}",
        now,
        server=server,
        server_id=member.id,
        volume_uid=None if volume is None else volume.uid,
    )
    return KeepVolume(task, step.status, volume.name) if volume and task.spec.keep_volume else step


def _plan_volume_deletion(
    observed: ObservedZone, task: OneZoneTask, *, ordinal: int, zone: OneZone, leader: str
) -> Step | None:
    """Return the step that deletes the old PVC and the pod of the server that ``task`` replaces.

    Return a ``Wait`` while they are terminating, and None once that PVC is gone. The deletion of a
    pod on a lost node is forced.
    """
    server = str(task.spec.server)
    volume = observed.volume(naming.volume_name(zone.name, ordinal))
    if volume is None or not task.status.volume_uid or volume.uid != task.status.volume_uid:
        return None
    pod = observed.pod(server)
    # The process may still run, but it is no member, and its volume is never mounted again.
    is_forced = pod is not None and not pod.is_force_deleted and is_node_lost(observed, pod)
    is_pod_there = pod is not None and (is_forced or not pod.is_terminating)
    if volume.is_terminating and not is_pod_there:
        return Wait("VolumeTerminating", f"Waiting until the old volume of {server} is gone")
    uid = pod.uid if pod is not None and is_pod_there else None
    return DeleteVolume(server, volume.name, volume.uid, uid, leader, is_forced)


def find_veto(diagnosis: Diagnosis, server: str) -> str:
    """Return why the replacement of ``server`` cannot start yet, or "" if it can."""
    return _replacement_veto(diagnosis, server) or _unfinished(diagnosis, server)


def _replacement_veto(diagnosis: Diagnosis, server: str) -> str:
    """Return a message if the other voters would have no quorum without ``server``, or else ""."""
    others = [member for member in diagnosis.voters if member.name != server]
    healthy = sum(member.name in diagnosis.healthy for member in others)
    needed = majority(len(others))
    if others and healthy >= needed:
        return ""
    unhealthy = sorted(member.name for member in others if member.name not in diagnosis.healthy)
    return (
        f"Without {server} the quorum would be lost: {needed} other healthy voters are needed,"
        f" {healthy} are there; waiting for {', '.join(unhealthy) or 'more servers'}"
    )


def _unfinished(diagnosis: Diagnosis, server: str) -> str:
    """Return a message naming the other members that are still catching up, or "" if none is."""
    learners = [
        member.name for member in diagnosis.members if not member.voter and member.name != server
    ]
    return f"Waiting until {', '.join(learners)} has caught up" if learners else ""


def start(task: OneZoneTask, message: str, now: datetime, **record: Any) -> ReportTask:
    """Return the step that marks the task as running, and stores ``record`` in its status.

    ``record`` has further status fields, such as ``server``. So the task's parameters are saved
    before the zone is changed.
    """
    running = Verdict("Unknown", "Running", message)
    return _status_step(task, running, now, started_at=timestamp(now), **record)


def succeed(task: OneZoneTask, message: str, now: datetime) -> ReportTask:
    """Return the step that marks the task as succeeded."""
    return _status_step(task, Verdict("True", "Done", message), now)


def fail(task: OneZoneTask, message: str, now: datetime) -> ReportTask:
    """Return the step that marks the task as failed."""
    return _status_step(task, Verdict("False", "Failed", message), now)


def report(
    task: OneZoneTask,
    message: str,
    now: datetime,
    *,
    preview: Sequence[str] | None = None,
    is_refused: bool = False,
) -> ReportTask | None:
    """Return the step that writes a waiting message or a preview to the task's status.

    Return None if the status would not change. ``is_refused`` sets the condition Stalled.
    """
    record: dict[str, Any] = {} if preview is None else {"preview": list(preview)}
    reason = "Waiting" if preview is None else "Preview"
    step = _status_step(
        task, Verdict("Unknown", reason, message), now, is_refused=is_refused, **record
    )
    return None if step.status == task.status else step


def _status_step(
    task: OneZoneTask, verdict: Verdict, now: datetime, *, is_refused: bool = False, **record: Any
) -> ReportTask:
    """Return the step that writes the task's status, with ``verdict`` as its condition Succeeded.

    ``record`` has further status fields to set. ``is_refused`` sets the condition Stalled.
    """
    if "preview" in record:
        record["preview"] = [line[:TEXT_MAX] for line in record["preview"]]
    fields = task.status.model_dump() | record | progress(task, verdict, now, is_refused=is_refused)
    return ReportTask(task, OneZoneTaskStatus.model_validate(fields))
