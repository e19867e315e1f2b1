"""Plans the steps for a copy: a OneZone with the volumes or Secrets of another, the original.

The copy's certificates and Raft members still name the original. The operator puts the *copy mark*,
an annotation, on it, which hides the original's addresses from its spec (``OneZone.completed``).
The copy is closed at first: its servers are fenced, that is, cut off from all peers. A forced
bootstrap, which rebuilds the cluster from one server, opens it as an inactive zone with a new
history. The mark is removed once an administrator has activated the zone, so that it manages hosts.
"""

from dataclasses import dataclass
from datetime import datetime
from typing import override

from onezone_operator import naming
from onezone_operator.models.copies import CopyMark, home_of
from onezone_operator.models.observed import ObservedZone, ServerReport
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.onezonetask import OneZoneTask
from onezone_operator.reconcile.bootstrap.forced_bootstrap import live_request, request_of
from onezone_operator.reconcile.diagnosis import describe_closed_copy
from onezone_operator.reconcile.effects import State
from onezone_operator.reconcile.identity import zone_uuid
from onezone_operator.reconcile.quorum import Diagnosis, diagnose
from onezone_operator.reconcile.servers.membership import plan_lost_quorum
from onezone_operator.reconcile.steps import (
    DeleteObject,
    FenceServer,
    IssueCertificates,
    Notice,
    Step,
    Wait,
)
from onezone_operator.reconcile.tasks import active_task, fail
from onezone_operator.resources.children import Shape
from onezone_operator.resources.companions import COMPANIONS
from onezone_operator.resources.console import INGRESS
from onezone_operator.resources.metadata import is_foreign, is_owned
from onezone_operator.resources.services import second_slice_name


@dataclass(frozen=True, slots=True)
class MarkCopy(Step):
    """Write the OneZone's mark, or remove it if ``mark`` is None."""

    mark: CopyMark | None

    @property
    def sentence(self) -> str:
        """The step's description for users."""
        if self.mark is None:
            return "The copy is active: applying its addresses and its backup schedule"
        if self.mark.opened:
            return f"Opening the copy of {self.mark.of}"
        return f"Isolating the zone, which is a copy of {self.mark.of}"

    @property
    def notice(self) -> Notice:
        """The Event to record: CopyDetected (a warning), CopyOpened or CopyActivated."""
        if self.mark is not None and not self.mark.opened:
            return Notice("Warning", "CopyDetected", self.sentence)
        return Notice("Normal", "CopyOpened" if self.mark else "CopyActivated", self.sentence)

    @override
    def effect(self, state: State) -> None:
        """The mark decides which parts of the spec apply, so the OneZone must be read again."""


def plan_copy(zone: OneZone, observed: ObservedZone, now: datetime) -> Step | None:
    """Return the next step that a copy needs, or None if there is none or the zone is no copy.

    The step writes or removes the mark, fences a pod, deletes an object that came from the original
    (such as its leader Service), or fails a rebuild task that came from it. For an active zone, it
    may reissue certificates that name the original. This runs before all other planners.
    """
    uuid = zone_uuid(zone, observed)
    mark = zone.copy_mark
    certified = {
        server: home
        for server, home in observed.peers.homes.items()
        if home != zone.home and server in observed.certificates
    }
    databases = [
        report
        for report in observed.reports.values()
        if report.members and report.zone_uuid == uuid
    ]
    registered = {_original(zone, report) for report in databases}
    if mark is None and not certified and not any(registered):
        return None
    is_at_home = "" in registered
    is_known = is_owned(zone, observed.objects.get(("StatefulSet", zone.name), {}))
    leader = diagnose(observed, zone_uuid=uuid).leader
    # A single server may be active in another namespace than its members name. Do not stop it.
    if leader and leader.activation == "active" and (is_at_home or (is_known and mark is None)):
        if certified:
            return IssueCertificates(tuple(sorted(certified)))
        return MarkCopy(None) if mark else None
    if mark is None:
        if is_known and not _show_a_copy(databases, is_at_home=is_at_home):
            return None
        original = min((registered - {""}) or certified.values())
        return MarkCopy(CopyMark(of=original, uid=zone.metadata.uid, opened=is_at_home))
    task = _rebuilding_task(zone, observed)
    if task is not None and databases and not is_at_home:
        return fail(
            task, f"The task belongs to {mark.of}, where it ran when the copy was made", now
        )
    opened = is_at_home if databases else mark.opened or task is not None
    if opened != mark.opened:
        return MarkCopy(mark.model_copy(update={"opened": opened}))
    return _plan_fences(zone, observed) or _plan_restored_objects(zone, observed)


def plan_closed_copy(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, shape: Shape
) -> Step | None:
    """For a closed copy, return the step that creates its missing pods, or else a ``Wait``.

    Return None for any other zone. The fenced pods must run, because they report whose log is the
    longest.
    """
    if not zone.is_closed_copy:
        return None
    wait = Wait("CopyNotOpened", describe_closed_copy(zone), is_slow=active_task(observed) is None)
    return plan_lost_quorum(zone, observed, diagnosis, shape) or wait


def _original(zone: OneZone, report: ServerReport) -> str:
    """Return the "namespace/name" of the OneZone whose pods ``report`` lists as Raft members.

    Return "" if any member is a pod of ``zone`` itself, or if no member is a pod.
    """
    homes = {home for member in report.members if (home := home_of(member.endpoint))}
    return "" if zone.home in homes else min(homes, default="")


def _show_a_copy(databases: list[ServerReport], *, is_at_home: bool) -> bool:
    """Return True if ``databases``, the reports of servers with a database, prove the zone a copy.

    ``is_at_home`` is False if all these servers list another OneZone's pods as their members. Then
    the proof is a server that is fenced or lists several members. If ``is_at_home`` is True, the
    only proof is a server that reports the zone as inactive. So foreign certificates alone never
    stop a zone that already runs here.
    """
    if is_at_home:
        return any(report.activation == "inactive" for report in databases)
    return any(report.state == "fenced" or len(report.members) > 1 for report in databases)


def _rebuilding_task(zone: OneZone, observed: ObservedZone) -> OneZoneTask | None:
    """Return the running task whose forced bootstrap is in the servers' ConfigMap, or None.

    That request makes all servers drop their members before they start.
    """
    task = active_task(observed)
    if task is None or not task.is_started:
        return None
    return task if f'"{request_of(task).id}"' in live_request(zone, observed) else None


def _plan_fences(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Plan to fence the next unfenced pod of a closed copy, or return None.

    The pod is not deleted, because a backup tool may still be filling its volume.
    """
    for pod in observed.pods if zone.is_closed_copy else ():
        if not (pod.is_fenced or pod.is_terminating):
            return FenceServer(pod.name, pod.uid, is_fenced=True)
    return None


def _plan_restored_objects(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Plan to delete one copied object that still points at the original, or return None.

    These are the leader's Service and EndpointSlices, the console's Ingress, and the workloads of
    FireEdge and OneFlow. Applying them would not be enough: their fields belong to the tool that
    has restored them.
    """
    replaced = (
        ("EndpointSlice", naming.leader_slice_name(zone.name)),
        ("EndpointSlice", second_slice_name(zone)),
        ("Service", naming.leader_service_name(zone.name)),
    )
    unwanted = (
        (INGRESS, naming.console_name(zone.name)),
        *((companion.kind, companion.object_name(zone)) for companion in COMPANIONS),
    )
    for key in (*replaced, *unwanted):
        live = observed.objects.get(key)
        if live is None or is_foreign(zone, live) or live["metadata"].get("deletionTimestamp"):
            continue
        is_exposed = live.get("spec", {}).get("type", "ClusterIP") != "ClusterIP"
        if key in unwanted or is_exposed or not is_owned(zone, live):
            return DeleteObject(*key, live["metadata"]["uid"], f"which came from {zone.copy_of}")
    return None
