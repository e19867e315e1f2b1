"""Requests the replacement of a server whose node is lost or whose PVC is deleted.

The request is the OneZoneTask that ``kubectl onezone replace`` creates, for a lost node with
``--keep-volume``. Tasks run one at a time, and ``reconcile.tasks`` guards the quorum.

A member is lost if it is unreachable, and its node is down or deleted.
"""

from datetime import datetime, timedelta

from onezone_operator import naming
from onezone_operator.models.observed import Manifest, Member, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.onezonetask import OneZoneTask
from onezone_operator.reconcile.identity import zone_uuid
from onezone_operator.reconcile.quorum import Diagnosis, diagnose, majority
from onezone_operator.reconcile.servers.fencing import fenced_servers
from onezone_operator.reconcile.servers.lost_nodes import find_lost, unreachable_seconds
from onezone_operator.reconcile.servers.lost_volumes import find_deleted, holds_deleted_volume
from onezone_operator.reconcile.servers.membership import own_members
from onezone_operator.reconcile.servers.topology import Topology
from onezone_operator.reconcile.steps import CreateObject, DeleteObject, Step, Wait
from onezone_operator.reconcile.tasks import active_task, fail, find_veto
from onezone_operator.resources.metadata import build_metadata

RETRY_AFTER = timedelta(minutes=5)
"""The pause before a failed replacement is requested again."""

GRANT_VOLUME_RIGHT = "set the chart's rbac.keepVolumes to true"
"""The advice for an operator that may not patch PersistentVolumes."""

_TASK_TTL_SECONDS = 30 * 86_400

_AWAITS_SERVERS = frozenset({"ServerNotReady", "ServerNotStarting", "CatchUp", "RolloutWaiting"})
"""Waits that a lost node explains."""


def plan_healing(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Step | None:
    """Plan to create a ReplaceServer task for the first member whose replacement is due.

    If an earlier task for that member exists, plan its deletion instead. While any task is active,
    only plan to fail it if it is an obsolete replacement. Return None if there is nothing to do.
    """
    lost = find_lost(zone, observed, diagnosis)
    if (task := active_task(observed)) is not None:
        reason = _find_reason_to_end(zone, observed, diagnosis, task, lost)
        return fail(task, reason, now) if reason else None
    if zone.spec.replace_unreachable_after_seconds is None:
        lost = []
    due = [member for member in lost if not _find_delay(zone, observed, diagnosis, member, now)]
    for member in (*due, *_find_replaceable(zone, observed, diagnosis, now)):
        if (earlier := _find_task(observed, member)) is None:
            is_lost = member in due
            cause = (
                f"node of {member.name} is lost" if is_lost else f"PVC of {member.name} is deleted"
            )
            return CreateObject(_build_task(zone, member, keeps_volume=is_lost), f"as the {cause}")
        if earlier.metadata.deletion_timestamp is None:
            return DeleteObject(naming.TASK_KIND, earlier.name, earlier.uid, "to try it again")
    return None


def _find_replaceable(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> list[Member]:
    """Return the members whose PVC is deleted, and that the others can do without now.

    Unhealthy ones come first, and the leader last. A zone that is to grow does that first.
    """
    leader = diagnosis.leader
    if leader is None or len(diagnosis.members) < zone.spec.replicas:
        return []
    members = [
        member
        for ordinal, member in sorted(own_members(zone, diagnosis.members).items())
        if ordinal < zone.spec.replicas
        and holds_deleted_volume(observed, member.name)
        and member.name not in fenced_servers(observed)
        and not find_veto(diagnosis, member.name)
        and not _find_recent_failure(observed, member, now)
    ]
    return sorted(members, key=lambda it: (it.name in diagnosis.healthy, it.name == leader.name))


def is_replacing_volumes(observed: ObservedZone, diagnosis: Diagnosis) -> bool:
    """Return True from the deletion of a member's PVC until that member has been replaced."""
    task = active_task(observed)
    if (
        task
        and naming.AUTOMATIC_ANNOTATION in task.metadata.annotations
        and not task.spec.keep_volume
    ):
        return True
    return bool(find_deleted(observed, diagnosis))


def explain_lost_node(zone: OneZone, observed: ObservedZone, step: Step, now: datetime) -> Step:
    """Replace a step that waits for a server by a ``Wait`` that names a lost member, if one exists.

    Its reason is NodeLost, and its message says how the member gets replaced. In all other cases,
    return ``step`` unchanged.
    """
    if step.awaited not in _AWAITS_SERVERS:
        return step
    diagnosis = diagnose(observed, zone_uuid=zone_uuid(zone, observed))
    member = next(iter(find_lost(zone, observed, diagnosis)), None)
    if member is None:
        return step
    sentences = [f"{member.name} is unreachable, and its node is down or deleted"]
    if zone.spec.replace_unreachable_after_seconds is not None:
        delay = _find_delay(zone, observed, diagnosis, member, now)
        sentences.append(f"Its replacement waits {delay or 'for its turn'}")
    command = f"kubectl onezone replace {zone.name} {member.name} -n {zone.namespace}"
    if not observed.lacks_volume_right:
        sentences.append(f"If the node is gone for good: {command} --keep-volume")
    else:
        sentences.append(f"If the node is gone for good, and the volume may go too: {command}")
    return Wait("NodeLost", ". ".join(sentences), is_trouble=True)


def _find_delay(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, member: Member, now: datetime
) -> str:
    """Return why the lost ``member`` cannot be replaced automatically yet, or "" if it can.

    The text continues "Its replacement waits", as in "for a healthy majority".
    """
    limit = zone.spec.replace_unreachable_after_seconds
    assert limit is not None
    if observed.lacks_volume_right:
        return f"for the right to keep its volume: {GRANT_VOLUME_RIGHT}"
    if not Topology(zone, observed).has_node_for(member.name):
        return "for a node that can take it without holding a majority"
    if unreachable_seconds(zone, observed, diagnosis, member, now) < limit:
        return f"until it has been unreachable for {limit} seconds"
    if diagnosis.healthy_voters < majority(len(diagnosis.voters)):
        return "for a healthy majority"
    if any(not other.voter and other != member for other in diagnosis.members):
        return "until all other servers vote"
    failure = _find_recent_failure(observed, member, now)
    return failure and f"to be tried again: {failure}"


def _find_recent_failure(observed: ObservedZone, member: Member, now: datetime) -> str:
    """Return why the member's automatic replacement ended within ``RETRY_AFTER``, or else ""."""
    earlier = _find_task(observed, member)
    if earlier is not None and earlier.status.completed_at is not None:
        if abs(now - datetime.fromisoformat(earlier.status.completed_at)) < RETRY_AFTER:
            return earlier.status.message or "it has failed"
    return ""


def _find_reason_to_end(
    zone: OneZone,
    observed: ObservedZone,
    diagnosis: Diagnosis,
    task: OneZoneTask,
    lost: list[Member],
) -> str:
    """Return why the active ReplaceServer task should be failed now, or "" to let it continue."""
    if task.spec.type != "ReplaceServer":
        return ""
    server = task.spec.server
    member = next((member for member in diagnosis.members if member.name == server), None)
    is_removed = task.is_started and (member is None or member.id != task.status.server_id)
    if is_removed and member in lost:
        return f"The new node of {server} is lost as well"
    if naming.AUTOMATIC_ANNOTATION not in task.metadata.annotations:
        return ""
    for other in observed.tasks:
        if other.shows_first and other.spec.confirm and not other.is_finished:
            return f"Cancelled in favour of task {other.name}"
    is_wanted = member in lost and zone.spec.replace_unreachable_after_seconds is not None
    is_wanted |= holds_deleted_volume(observed, str(server))
    if diagnosis.is_quorate and not is_removed and not is_wanted:
        return f"Cancelled: {server} no longer has to be replaced"
    return ""


def _task_name(member: Member) -> str:
    """Return the name of the task that replaces this member automatically."""
    return f"{member.name}-lost-{member.id}"


def _find_task(observed: ObservedZone, member: Member) -> OneZoneTask | None:
    """Return the automatic replacement task of this member, or None."""
    return next((task for task in observed.tasks if task.name == _task_name(member)), None)


def _build_task(zone: OneZone, member: Member, *, keeps_volume: bool) -> Manifest:
    """Build the automatic ReplaceServer task for this member."""
    annotations = {naming.AUTOMATIC_ANNOTATION: "true"}
    return {
        "apiVersion": naming.API_VERSION,
        "kind": naming.TASK_KIND,
        "metadata": build_metadata(zone, _task_name(member), annotations=annotations),
        "spec": {
            "zoneRef": {"name": zone.name},
            "type": "ReplaceServer",
            "server": member.name,
            "keepVolume": keeps_volume,
            "ttlSecondsAfterFinished": _TASK_TTL_SECONDS,
        },
    }
