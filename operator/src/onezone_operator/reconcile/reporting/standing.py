"""Decides the *zone standing*: whether its spec is Reconciled, Reconciling or Stalled.

A spec is stalled if the operator refuses it, or if somebody has to correct something first. It is
reconciled only if the plan has nothing left to do, so every unknown wait counts as work in
progress. Refusals are derived from the observed state, not only from the step, so that a repair
cannot hide one.

``step`` is the action that this reconciliation has planned.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import datetime, timedelta

from onezone_operator import naming
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.bootstrap.restore import is_restored
from onezone_operator.reconcile.identity import is_bootstrapped
from onezone_operator.reconcile.losses import list_losses
from onezone_operator.reconcile.objects.certificates import find_unused_certificate
from onezone_operator.reconcile.plan import plan
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.servers.federation import plan_join
from onezone_operator.reconcile.servers.fencing import fenced_servers
from onezone_operator.reconcile.servers.maintenance_windows import find_opening
from onezone_operator.reconcile.steps import (
    FENCED,
    CreateObject,
    DeleteObject,
    Nothing,
    ReportBackup,
    Rest,
    SendBackupReport,
    Step,
    Wait,
)
from onezone_operator.reconcile.verdict import Standing, Verdict

PROGRESS_DEADLINE = timedelta(minutes=10)
"""A server that has not started within this time stalls the zone, as in a Deployment."""

STALLING = frozenset(
    {
        "AddressRefused",
        "ApiCertificateUnusable",
        "BackupsKept",
        "BackupsLost",
        "BadSchedule",
        "CertManagerMissing",
        "CertificateRefused",
        "CompanionNotStarting",
        "CopyNotOpened",
        "CredentialsMissing",
        "DataLost",
        "EndpointUnusable",
        "ExpansionRefused",
        "FenceRefused",
        "ImportFailed",
        "ImportRefused",
        "ImportSecretUnusable",
        "InvalidConfig",
        "KeysKept",
        "KeysUnusable",
        "LoginRefused",
        "MasterWaiting",
        "NameTaken",
        "NotAllowed",
        "ObjectsContested",
        "OlderStorageClass",
        "PodRefused",
        "RecoveryKeyMissing",
        "SealingKeyMissing",
        "ServerAdminPasswordUnknown",
        "ShrinkRefused",
        "SourceRefused",
        "SplitBrain",
        "StandbyFailing",
        "StepFailed",
        "TooFewServers",
        "UpgradeBlocked",
        "VolumeNotReplaceable",
        "VolumesKept",
        "VolumesLost",
        "VolumesOfDifferentZones",
        "WindowNeverOpens",
        "ZoneMismatch",
    }
)
"""Reasons of waits and conditions that always stall a zone. ``_is_stalling`` decides on others."""

_Conditions = Mapping[str, Verdict]
_Cause = tuple[str, str]
"""A reason and its message."""


def judge_standing(
    zone: OneZone,
    observed: ObservedZone,
    diagnosis: Diagnosis,
    step: Step,
    *,
    conditions: _Conditions,
    now: datetime,
) -> Standing:
    """Return the zone's standing, given the planned step and its other conditions."""
    step = _step_for_spec(zone, observed, step, now)
    if refusal := next(_refusals(zone, observed, diagnosis, step, conditions, now), None):
        return Standing.stalled(*refusal)
    if pending := next(_pending(zone, observed, diagnosis, step, conditions), None):
        return Standing.reconciling(*pending)
    return Standing.reconciled("AsDesired", "The spec is in force")


def _step_for_spec(zone: OneZone, observed: ObservedZone, step: Step, now: datetime) -> Step:
    """Return the step that would be planned if the zone were not paused and had no backup work."""
    if zone.spec.paused:
        zone = _with_spec(zone, paused=False)
        step = plan(zone, observed, now)
    is_for_backup = (
        isinstance(step, ReportBackup | SendBackupReport)
        or (isinstance(step, CreateObject) and is_bootstrapped(zone, observed))
        or (isinstance(step, DeleteObject) and step.kind == naming.BACKUP_KIND)
    )
    if not is_for_backup:
        return step
    if zone.spec.backup is not None:
        zone = _with_spec(zone, backup=zone.spec.backup.model_copy(update={"suspend": True}))
    reports = {name: replace(report, backup=None) for name, report in observed.reports.items()}
    return plan(zone, replace(observed, backups=(), reports=reports), now)


def _with_spec(zone: OneZone, **fields: object) -> OneZone:
    """Return a copy of the zone with these fields of its spec replaced."""
    return zone.model_copy(update={"spec": zone.spec.model_copy(update=fields)})


def _refusals(  # noqa: PLR0917 - the arguments of judge_standing
    zone: OneZone,
    observed: ObservedZone,
    diagnosis: Diagnosis,
    step: Step,
    conditions: _Conditions,
    now: datetime,
) -> Iterator[_Cause]:
    """Yield (reason, message) for each cause that stalls the spec, the most specific first."""
    for loss in list_losses(zone, observed, diagnosis, now):
        if loss.reason in STALLING:
            yield loss.reason, loss.message
    if isinstance(step, Wait) and _is_stalling(zone, observed, step, conditions):
        yield step.reason, step.message
    for verdict in conditions.values():
        if verdict.status == "False" and verdict.reason in STALLING:
            yield verdict.reason, verdict.message
    certificates = conditions["CertificatesReady"]
    if certificates.reason == "ApiCertificateMissing" and zone.spec.tls.secret_ref is not None:
        yield certificates.reason, certificates.message
    yield from _invalid_fields(zone, observed, now)
    archive = diagnosis.leader.archive if diagnosis.leader else None
    if archive is not None and archive.since is None and archive.is_failing:
        yield "ArchiveFailing", "The leader cannot write to spec.archive: see its log"
    if zone.spec.paused and not (isinstance(step, Rest) and _has_template(zone, conditions)):
        yield "Paused", f"spec.paused holds back a change: {step.sentence}"
    yield from _overdue_servers(zone, observed, step, now)


def _is_stalling(
    zone: OneZone, observed: ObservedZone, wait: Wait, conditions: _Conditions
) -> bool:
    """Return True if this wait blocks the spec until a user corrects something."""
    match wait.reason:
        case "BackupMissing":
            reference = zone.restore.backup_ref if zone.restore else None
            backup = observed.backup(reference.name) if reference else None
            return backup is None or backup.is_finished
        case reason if reason == FENCED:
            # Either the fence is all that the spec asks for, or it blocks a change.
            is_too_large = len(observed.pods) > zone.spec.replicas
            return is_too_large or conditions["ConfigInSync"].status == "False"
        case "OutOfFederation":  # Only the wait: a new token may be on its way to the master.
            return True
        case "VolumeGrowing":
            return wait.is_trouble
        case reason:
            return reason in STALLING


def _has_template(zone: OneZone, conditions: _Conditions) -> bool:
    """Return True if no pod update is pending: ConfigInSync is not False, or the zone
    hibernates.
    """
    return zone.spec.hibernated or conditions["ConfigInSync"].status != "False"


def _invalid_fields(zone: OneZone, observed: ObservedZone, now: datetime) -> Iterator[_Cause]:
    """Yield (reason, message) for spec fields that cannot work, but do not block the plan.

    These are missing references, maintenance windows that never open, and unknown fenced servers.
    """
    if observed.missing_reference:
        yield "ReferenceMissing", observed.missing_reference
    for window in zone.spec.update_strategy.maintenance_windows:
        opening = find_opening([window], now)
        if not opening.is_open and opening.following is None:
            trouble = opening.trouble or f"no date fits {window.schedule!r}"
            yield "WindowNeverOpens", f"A maintenance window never opens: {trouble}"
    servers = {naming.server_name(zone.name, ordinal) for ordinal in range(zone.spec.replicas)}
    for name in zone.spec.fenced_servers:
        if name not in servers and observed.pod(name) is None:
            yield "FenceRefused", f"Cannot fence {name}: the zone has no such server"


def _overdue_servers(
    zone: OneZone, observed: ObservedZone, step: Step, now: datetime
) -> Iterator[_Cause]:
    """Yield (reason, message) for each pod that has not started within ``PROGRESS_DEADLINE``.

    Fenced servers and hibernated zones are exempt. During a restore or import, only pods with a
    reported failure count.
    """
    known = zone.status.condition("AllServersReady")
    if known is None or known.status == "True" or zone.spec.hibernated:
        return
    since = datetime.fromisoformat(known.last_transition_time)
    # A restore or an import takes as long as its data needs, unless it fails.
    is_loading = step.awaited == "Founding" or (
        is_restored(zone) and not is_bootstrapped(zone, observed)
    )
    for pod in observed.pods:
        if pod.ready or pod.name in observed.reports or pod.is_fenced:
            continue
        if now - max(since, pod.created) > PROGRESS_DEADLINE and (pod.trouble or not is_loading):
            cause = pod.trouble or f"see kubectl -n {zone.namespace} describe pod {pod.name}"
            yield "ServerNotStarting", f"{pod.name} does not start: {cause}"


def _pending(
    zone: OneZone,
    observed: ObservedZone,
    diagnosis: Diagnosis,
    step: Step,
    conditions: _Conditions,
) -> Iterator[_Cause]:
    """Yield (reason, message) for unfinished work, starting with the operator's own.

    For a hibernated zone, only ``step`` counts.
    """
    if not isinstance(step, Nothing) and step.awaited != FENCED:
        yield step.reason if isinstance(step, Wait) else type(step).__name__, step.sentence
    if zone.spec.hibernated:
        return
    fenced = fenced_servers(observed)
    servers = ("Quorate", "RoutingInSync") if fenced else ("Ready",)
    for kind in (*servers, "ConfigInSync", "VolumesInSync"):
        if not conditions[kind].holds and conditions[kind].reason != "NotCreated":
            yield conditions[kind].reason, conditions[kind].message
    for name in sorted(fenced):
        if (report := observed.reports.get(name)) is not None and report.state != "fenced":
            yield FENCED, f"Waiting until {name} has cut itself off"
    if (join := plan_join(zone, diagnosis, observed.token)) is not None:
        yield FENCED, f"{join.sentence}, once no server is fenced"
    yield from _pending_elsewhere(zone, observed, diagnosis, conditions)


def _pending_elsewhere(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, conditions: _Conditions
) -> Iterator[_Cause]:
    """Yield (reason, message) for unfinished work of servers, cert-manager or the load balancer."""
    for verdict in conditions.values():
        if verdict.reason in {"ApiCertificateMissing", "Activating", "MasterRecovering"}:
            yield verdict.reason, verdict.message
    if unused := find_unused_certificate(observed):
        yield "CertificatesSpreading", unused
    archive = diagnosis.leader.archive if diagnosis.leader else None
    if archive is not None and archive.since is None:
        yield "ArchiveStarting", "Waiting for the first base in spec.archive"
    service = observed.objects.get(("Service", naming.leader_service_name(zone.name)), {})
    addresses = service.get("status", {}).get("loadBalancer", {}).get("ingress")
    if zone.spec.endpoint.is_load_balancer and not addresses:
        yield "AddressPending", "Waiting for the load balancer to assign an address"
