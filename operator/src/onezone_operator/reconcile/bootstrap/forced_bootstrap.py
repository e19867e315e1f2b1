"""Plans RecoverQuorum and Restore: the zone is rebuilt on one server, and the others rejoin.

Both tasks discard data that only the other servers have. So both show a preview in their status and
need a confirmation, and a quorum is recovered only if it is certainly lost. All pods are stopped,
and a request in the ConfigMap names the server to rebuild on. It starts first; the others then
rename their old databases and join empty. Volumes are kept.
"""

import json
from dataclasses import dataclass, replace
from datetime import datetime

from onezone_operator import naming
from onezone_operator.models.inventory import VOLUME
from onezone_operator.models.memo import first_uid
from onezone_operator.models.observed import ObservedZone, ServerReport
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.onezonetask import OneZoneTask
from onezone_operator.models.recovery import RecoveryTarget
from onezone_operator.reconcile.allowlist import find_refused_location
from onezone_operator.reconcile.bootstrap import federated, opening, point_in_time, source_check
from onezone_operator.reconcile.bootstrap.restore_site import can_mount, find_empty_volume
from onezone_operator.reconcile.bootstrap.restore_sources import source_of_task
from onezone_operator.reconcile.quorum import Diagnosis, Health
from onezone_operator.reconcile.refusals import find_refusal
from onezone_operator.reconcile.servers.federation import explain_federation
from onezone_operator.reconcile.servers.lost_volumes import find_deleted
from onezone_operator.reconcile.servers.membership import known_size
from onezone_operator.reconcile.servers.upgrade import find_outdated
from onezone_operator.reconcile.steps import ApplyObjects, DeleteObject, SetReplicas, Step, Wait
from onezone_operator.reconcile.tasks import active_task, fail, report, start, succeed
from onezone_operator.resources.children import (
    Shape,
    build_forgotten_route,
    build_found_config_map,
    build_sized_stateful_set,
)

_TYPES = frozenset({"RecoverQuorum", "Restore"})
_UNCLEAR = frozenset({Health.SPLIT, Health.UNCERTAIN})
"""A zone is not overwritten with a backup while it may be healthier than it looks."""

CONFIRM = "Set spec.confirm to true to do this"

_ACCOUNTS = (
    "Users and passwords become those of the backup; oneadmin's password stays the one in the"
    " zone's Secret."
)


@dataclass(frozen=True, slots=True)
class ForcedBootstrap:
    """The request that ``onedb prepare`` reads before a server starts.

    Attributes:
        id: identifies the rebuild, which each server carries out once.
        server: the server to rebuild on. Empty once it has done so; the others still start empty.
        source: URL of a backup, or None for the server's own database.
        target: the point to restore, if the source is an archive. Written only with a server.
        inactive: keep the zone inactive in any case. Written only with a server.
        standby: the zone goes on to follow the archive. Written only with a server.
        roll_back_accounts: a federation's master waits for the command that rolls all zones'
            accounts back. Written only with a server.
    """

    id: str
    server: str
    source: str | None
    target: RecoveryTarget | None = None
    inactive: bool = False
    standby: bool = False
    roll_back_accounts: bool = False

    def text(self) -> str:
        """Return the request as the JSON text that is stored in the ConfigMap."""
        fields: dict[str, object] = {"id": self.id, "server": self.server, "source": self.source}
        if self.target is not None and self.server:
            fields |= self.target.model_dump(exclude_defaults=True, exclude={"zone_name"})
        for flag in ("inactive", "standby", "roll_back_accounts"):
            if getattr(self, flag) and self.server:
                fields[flag] = True
        return json.dumps(fields, separators=(",", ":"))


def request_of(task: OneZoneTask) -> ForcedBootstrap:
    """Build the rebuild request for the ConfigMap from the spec and status of a started task."""
    return ForcedBootstrap(
        first_uid(task.metadata),
        str(task.status.server),
        task.status.location,
        point_in_time.target_of(task),
        roll_back_accounts=bool(task.spec.roll_back_accounts),
    )


def keeps_volumes(observed: ObservedZone) -> bool:
    """Return True while a RecoverQuorum or Restore task is running."""
    task = active_task(observed)
    return task is not None and task.is_started and task.spec.type in _TYPES


def plan_previews(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Step | None:
    """Plan to write the current preview to the first unconfirmed task whose status is outdated.

    If the task could not start now, its status gets the reason instead. Return None if no status
    would change.
    """
    for task in observed.tasks:
        if task.is_finished or task.is_started or task.spec.confirm or not task.shows_first:
            continue
        fault, sentences = _preview(zone, observed, diagnosis, task, now)
        is_refused = bool(fault) and not _is_passing(zone, observed, diagnosis, task)
        step = report(task, fault or CONFIRM, now, preview=sentences, is_refused=is_refused)
        if step is not None:
            return step
    return None


def plan_forced_bootstrap(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, shape: Shape, now: datetime
) -> Step | None:
    """Return the next step of the active RecoverQuorum or Restore task, or None if none is due.

    Without such a task, plan to mark as done any request that a deleted task has left in the
    ConfigMap.
    """
    task = active_task(observed)
    if task is None or task.spec.type not in _TYPES:
        return _plan_abandoned(zone, observed, diagnosis, shape)
    if not task.is_started:
        return _begin(zone, observed, diagnosis, task, now)
    request = replace(request_of(task), inactive=bool(zone.copy_of))
    live = live_request(zone, observed)
    if live == replace(request, server="").text():
        return _plan_completion(zone, observed, diagnosis, task, now)
    if live != request.text():
        return _plan_stop(zone, observed, task, request, shape)
    return _plan_start(zone, observed, diagnosis, request, shape)


def _begin(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, task: OneZoneTask, now: datetime
) -> Step | None:
    """Check a confirmed task, and return the step that starts, delays or fails it.

    The step may first create a Job that verifies the backup. Return None if the task must wait, and
    its status already says why.
    """
    if task.spec.type == "RecoverQuorum" and diagnosis.is_quorate and not zone.is_closed_copy:
        return fail(task, f"The zone has a quorum ({diagnosis.health}): nothing to do", now)
    fault, sentences = _preview(zone, observed, diagnosis, task, now)
    if fault and find_deleted(observed, diagnosis):
        return fail(task, fault, now)  # Waiting would hold back the task that replaces the server.
    if fault:
        return report(task, fault, now, is_refused=not _is_passing(zone, observed, diagnosis, task))
    check = source_check.plan_task_check(zone, observed, task, diagnosis.leader)
    if isinstance(check, Wait):
        conclude = fail if check.reason == source_check.REFUSED else report
        return conclude(task, check.message, now)
    if refusal := find_refusal(zone, observed, check):
        return report(task, refusal.message, now, is_refused=True)
    if check is not None:
        return check
    server = _choose_server(zone, observed, diagnosis, task)
    message = f"Rebuilding the zone from {server}"
    location = _source(zone, observed, task)
    history = point_in_time.pinned_history(task, diagnosis.leader)
    empty = find_empty_volume(observed, server, source_of_task(zone, observed, task))
    record = {"location": location, "history": history, "volume_uid": empty and empty.uid}
    return start(task, message, now, server=server, preview=sentences, **record)


def _preview(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, task: OneZoneTask, now: datetime
) -> tuple[str, list[str]]:
    """Return (why the task cannot start now, []), or else ("", the sentences of its preview)."""
    if deleted := ", ".join(find_deleted(observed, diagnosis)):
        return f"Stopping {deleted} would destroy a deleted PVC: see the zone's status", []
    if zone.spec.hibernated:
        return "The zone is hibernated: wake it first (spec.hibernated)", []
    if outdated := find_outdated(observed):
        return f"The zone cannot be rebuilt: {outdated}", []
    if task.spec.type == "RecoverQuorum" and zone.is_closed_copy:
        return opening.preview(zone, observed, task)
    if task.spec.type == "RecoverQuorum":
        fault, sentences = _recovery_preview(observed, diagnosis, task)
        return fault, sentences and [*sentences, *federated.describe(zone, task)]
    return _restore_preview(zone, observed, diagnosis, task, now)


def _is_passing(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, task: OneZoneTask
) -> bool:
    """Return True if the obstacle to the task may be temporary, such as a running backup."""
    if zone.is_closed_copy and task.spec.type == "RecoverQuorum":
        return not zone.spec.hibernated  # Its pods are starting.
    backup = observed.backup(_backup_name(task))
    return diagnosis.health is Health.UNCERTAIN or (backup is not None and not backup.is_finished)


def _recovery_preview(
    observed: ObservedZone, diagnosis: Diagnosis, task: OneZoneTask
) -> tuple[str, list[str]]:
    """Return (why a RecoverQuorum task cannot start, []), or ("", its preview's sentences)."""
    if diagnosis.health is not Health.NO_QUORUM:
        return (
            (
                f"The zone is {diagnosis.health}. A quorum can be recovered only when it is"
                " certainly lost (NoQuorum)"
            ),
            [],
        )
    answering = _answering(observed, diagnosis)
    if not answering:
        return "No voter answers: there is no log to rebuild the zone from", []
    best = max(answering, key=_log_end)
    chosen = best
    if task.spec.server is not None:
        named = [voter for voter in answering if voter.name == task.spec.server]
        if not named:
            names = ", ".join(sorted(voter.name for voter in answering))
            return f"{task.spec.server} is not a voter that answers; these are: {names}", []
        chosen = named[0]
    given_up = sorted(member.name for member in diagnosis.members if member.name != chosen.name)
    silent = sorted(
        {member.name for member in diagnosis.voters} - {voter.name for voter in answering}
    )
    sentences = [
        (
            f"All servers are stopped. The zone is rebuilt from {chosen.name}, at first its only"
            f" member, with its whole log, which ends with entry {chosen.log_index} of term"
            f" {chosen.log_term}."
        ),
        (
            f"The databases of {', '.join(given_up)} are no longer used: they are renamed to"
            " one.db.replaced-…, not deleted. These servers join again empty, one at a time."
        ),
    ]
    if silent:
        sentences.append(
            f"Changes that only {', '.join(silent)} have are lost, including acknowledged ones."
            " It is not possible to tell whether there are any."
        )
    if _log_end(chosen) != _log_end(best):
        sentences.append(
            f"The log of {best.name} is longer: it ends with entry {best.log_index} of term"
            f" {best.log_term}. What only it holds is lost."
        )
    sentences.append("Changes whose clients got no confirmation may still be applied.")
    return "", sentences


def _restore_preview(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, task: OneZoneTask, now: datetime
) -> tuple[str, list[str]]:
    """Return (why a Restore task cannot start, []), or ("", its preview's sentences)."""
    if diagnosis.health in _UNCLEAR:
        return f"The zone is {diagnosis.health}: nothing is replaced until its state is certain", []
    source = source_of_task(zone, observed, task)
    if source is None and task.spec.archive is not None:
        return "The zone has no spec.archive", []
    if source is None:
        return f"Waiting for backup {_backup_name(task)} to exist and to succeed", []
    location = source.location
    refused = find_refused_location(location, source.storage, observed.allowed)
    refused = refused or federated.find_refusal(zone, task)
    refused = refused or source_check.find_key_problem(source, observed)
    if source.target is not None:
        refused = refused or point_in_time.find_unreachable(source.target, diagnosis.leader, now)
    if refused is not None:
        return refused, []
    server = _choose_server(zone, observed, diagnosis, task)
    ordinal = naming.server_ordinal(zone.name, server)
    if ordinal is None or ordinal >= max(known_size(zone, diagnosis), 1):
        return f"{server} is no server of this zone", []
    if not can_mount(observed, server, source):
        return (
            f"No node can mount both the PVC of {server} and that of the backup. Name another"
            " server, or restore the backup as a new zone (kubectl onezone restore --as)"
        ), []
    return "", [
        (
            f"All servers are stopped. The zone is rebuilt on {server}, at first its only member,"
            f" from {location}."
        ),
        point_in_time.describe_loss(source.target)
        if source.target is not None
        else "Everything that was changed since that backup was taken is lost.",
        *(federated.describe(zone, task) or [_ACCOUNTS]),
        (
            "The databases of all servers are renamed to one.db.replaced-…, not deleted. The other"
            " servers join again empty, one at a time."
        ),
    ]


def _choose_server(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, task: OneZoneTask
) -> str:
    """Return the name of the server to rebuild on.

    Unless the task names one, it is the first server that can mount the backup for Restore. For
    RecoverQuorum, it has the newest log of the answering voters with a usable database. In a closed
    copy, non-voters count too.
    """
    if task.spec.server is not None:
        return task.spec.server
    if task.spec.type == "RecoverQuorum" and zone.is_closed_copy:
        return opening.candidates(zone, observed)[0].name
    if task.spec.type == "RecoverQuorum":
        return max(_answering(observed, diagnosis), key=_log_end).name
    source = source_of_task(zone, observed, task)
    size = max(known_size(zone, diagnosis), 1)
    servers = [naming.server_name(zone.name, ordinal) for ordinal in range(size)]
    return next((name for name in servers if can_mount(observed, name, source)), servers[0])


def _answering(observed: ObservedZone, diagnosis: Diagnosis) -> list[ServerReport]:
    """Return the reports of voters with a usable database."""
    voters = {member.name for member in diagnosis.voters}
    return [
        server_report
        for name, server_report in observed.reports.items()
        if name in voters and server_report.initialised and server_report.database in {"", "ok"}
    ]


def _log_end(server_report: ServerReport) -> tuple[int, int, str]:
    """Return the sort key (last log term, last log index, name). The newest log sorts last."""
    return server_report.log_term, server_report.log_index, server_report.name


def _source(zone: OneZone, observed: ObservedZone, task: OneZoneTask) -> str | None:
    """Return the URL of the backup or archive that the task restores, or None if there is none."""
    source = source_of_task(zone, observed, task)
    return source.location if source is not None else None


def _backup_name(task: OneZoneTask) -> str:
    """Return the name in the task's spec.backupRef, or ""."""
    return task.spec.backup_ref.name if task.spec.backup_ref is not None else ""


def live_request(zone: OneZone, observed: ObservedZone) -> str:
    """Return the ``ForcedBootstrap`` that is in the ConfigMap, as JSON; empty if there is none."""
    live = observed.objects.get(("ConfigMap", naming.config_map_name(zone.name)), {})
    data = live.get("data") or {}
    return str(data.get(naming.FORCED_BOOTSTRAP_KEY) or data.get(naming.RETIRED_BOOTSTRAP_KEY, ""))


def _plan_stop(
    zone: OneZone, observed: ObservedZone, task: OneZoneTask, request: ForcedBootstrap, shape: Shape
) -> Step:
    """Return the next step that prepares a rebuild.

    Successive calls scale the StatefulSet to zero, wait until the pods are gone, delete an
    empty PVC that the task has recorded, reset the Raft term on the leader's EndpointSlice, and
    write ``request`` to the ConfigMap. All servers stop first, so that each reads the request when
    it starts.
    """
    assert observed.statefulset is not None
    if observed.statefulset.replicas:
        manifest = build_sized_stateful_set(zone, replace(shape, replicas=0))
        return SetReplicas(manifest, observed.statefulset.replicas, 0)
    if observed.pods:
        names = ", ".join(sorted(pod.name for pod in observed.pods))
        return Wait("PodTerminating", f"Waiting until {names} is gone, to rebuild the zone")
    for volume in observed.volumes:
        if volume.uid == task.status.volume_uid and not volume.is_terminating:
            return DeleteObject(VOLUME, volume.name, volume.uid, "which is empty")
    if observed.route is not None and observed.route.term:
        # The rebuilt zone continues with the term of its log, which may be much lower. Reset the
        # route's term, or the leader Service would keep pointing at the old leader.
        manifest = build_forgotten_route(zone, observed.objects)
        name = f"{manifest['kind']}/{manifest['metadata']['name']}"
        return ApplyObjects((manifest,), (f"{name}: no former leader is left",))
    return _write_request(zone, request, shape, f"the zone is rebuilt from {request.server}")


def _plan_start(
    zone: OneZone,
    observed: ObservedZone,
    diagnosis: Diagnosis,
    request: ForcedBootstrap,
    shape: Shape,
) -> Step:
    """Return the next step that starts the rebuilt zone.

    Successive calls scale the StatefulSet up to ``request.server``, wait for a leader, and mark the
    request as done in the ConfigMap. Scaling also starts all pods with lower ordinals.
    """
    assert observed.statefulset is not None
    ordinal = naming.server_ordinal(zone.name, request.server)
    assert ordinal is not None
    pods = observed.statefulset.replicas
    if pods <= ordinal:
        manifest = build_sized_stateful_set(zone, replace(shape, replicas=ordinal + 1))
        return SetReplicas(manifest, pods, ordinal + 1)
    if not diagnosis.is_quorate:
        pod = observed.pod(request.server)
        trouble = f": {pod.trouble}" if pod is not None and pod.trouble else ""
        message = f"Waiting for {request.server} to rebuild the zone{trouble}"
        return Wait("Founding", message, is_trouble=bool(trouble))
    # All servers were stopped before the request was written, so any leader belongs to the rebuilt
    # zone. From now on, a server that loses its volume must join, not rebuild again.
    return _write_request(
        zone, replace(request, server=""), shape, f"{request.server} has rebuilt it"
    )


def _plan_completion(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, task: OneZoneTask, now: datetime
) -> Step | None:
    """Return the step that marks the task as succeeded once all servers are back, or else None."""
    ready = observed.ready_servers
    voters = {member.name for member in diagnosis.voters}
    is_complete = (
        diagnosis.health is Health.HEALTHY
        and diagnosis.is_settled
        and len(voters) == len(diagnosis.members) == zone.spec.replicas
        and voters <= ready
    )
    if not is_complete:
        return None
    message = f"The zone was rebuilt from {task.status.server}; all servers are back"
    reclaim = f"kubectl onezone reclaim {zone.name} -n {zone.namespace}"
    message += f". To take in what has changed on hosts, run '{reclaim}'"
    if wait := explain_federation(zone, observed, diagnosis):
        message += f". {wait.message}"
    return succeed(task, message, now)


def _plan_abandoned(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, shape: Shape
) -> Step | None:
    """Plan to mark a deleted task's request as done, so that it is not carried out again.

    Return None if there is no open request, or the zone has no quorum.
    """
    try:
        fields = json.loads(live_request(zone, observed) or "{}")
        abandoned = ForcedBootstrap(fields["id"], fields["server"], fields["source"])
    except ValueError, KeyError, TypeError:
        return None
    if not abandoned.server or not diagnosis.is_quorate:
        return None
    return _write_request(
        zone, replace(abandoned, server=""), shape, f"{abandoned.server} has rebuilt it"
    )


def _write_request(
    zone: OneZone, request: ForcedBootstrap, shape: Shape, reason: str
) -> ApplyObjects:
    """Return the step that writes ``request`` to the servers' ConfigMap."""
    manifest = build_found_config_map(zone, replace(shape, forced_bootstrap=request.text()))
    return ApplyObjects((manifest,), (f"ConfigMap/{manifest['metadata']['name']}: {reason}",))
