"""Plans OneZoneBackups: taking them, the zone's schedule, and its retention.

A zone takes one backup at a time, oldest first. An attempt's parameters are written to the backup's
status before its Job is created, so the progress can always be observed. No step here waits: the
rest of the plan continues while a Job runs. The planners change nothing: each returns a step, or
None if there is nothing to do.
"""

import json
from datetime import datetime
from typing import Any

from onezone_operator.models.backups import BackupStorage
from onezone_operator.models.base import timestamp
from onezone_operator.models.observed import ObservedJob, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.onezonebackup import OneZoneBackup
from onezone_operator.models.sealing import SEALED_SUFFIX
from onezone_operator.naming import (
    BACKUP_KIND,
    GIVEN_UP_ANNOTATION,
    backup_claim_name,
    backup_job_name,
    delete_job_name,
    scheduled_backup_name,
)
from onezone_operator.reconcile.allowlist import NOT_ALLOWED, find_refused_storage
from onezone_operator.reconcile.backup.ownership import (
    former_backups,
    is_in_own_volume,
    own_backups,
    zone_backups,
)
from onezone_operator.reconcile.backup.schedule import find_expired, read_calendar, redated
from onezone_operator.reconcile.clock import find_skew, is_future
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.refusals import find_refusal, unless_refused
from onezone_operator.reconcile.sealing_steps import StartSealedBackup, WriteDeposit
from onezone_operator.reconcile.steps import (
    CreateObject,
    DeleteObject,
    ReportBackup,
    Step,
    Wait,
)
from onezone_operator.reconcile.verdict import TEXT_MAX, Verdict, progress
from onezone_operator.resources.backup_job import (
    build_backup_claim,
    build_backup_job,
    build_delete_job,
    build_scheduled_backup,
)
from onezone_operator.resources.storages import file_location

_NAMED_MAX = 15
"""Backups that one message names."""

ATTEMPTS_MAX = 3
"""Attempts per backup, each on another server if there is one."""

_SHA256_LENGTH = 64


def active_backup(zone: OneZone, observed: ObservedZone) -> OneZoneBackup | None:
    """Return the running backup, or else the oldest pending one, or None.

    Backups that are being deleted are ignored.
    """
    unfinished = [
        backup
        for backup in zone_backups(zone, observed)
        if not backup.is_finished and backup.metadata.deletion_timestamp is None
    ]
    started = [backup for backup in unfinished if backup.is_started]
    return min(started or unfinished, key=lambda backup: backup.order, default=None)


def plan_waiting_backup(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Step | None:
    """If the zone has no quorum, plan to write that to the status of the next pending backup.

    Return None while a backup is running, or if the status already says so.
    """
    backup = active_backup(zone, observed)
    if diagnosis.is_quorate or backup is None or backup.is_started:
        return None
    message = f"Waiting for a leader: the zone is {diagnosis.health}"
    return _report_waiting(backup, "Waiting", message, now)


def plan_backups(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Step | None:
    """Return the next step that advances a backup, schedules one or deletes an expired one, or
    None.

    Steps that Kubernetes has refused are skipped. The zone must have a leader with a quorum.
    """
    if (lost := explain_lost_backups(zone, observed)) is not None:
        if (backup := active_backup(zone, observed)) is None:
            return None
        step = _report_waiting(backup, "Waiting", lost.message, now, is_refused=True)
        return unless_refused(zone, observed, step)
    return (
        unless_refused(zone, observed, _plan_volume(zone, observed, now))
        or unless_refused(zone, observed, _plan_taking(zone, observed, diagnosis, now))
        or unless_refused(zone, observed, _plan_schedule(zone, observed, now))
        or unless_refused(zone, observed, _plan_retention(zone, observed, now))
    )


def explain_lost_backups(zone: OneZone, observed: ObservedZone) -> Wait | None:
    """Return a ``Wait`` if the default PVC is deleted although it has backups, or else None.

    It is not created again until those are deleted, or they would seem to be in the empty one.
    """
    if not (observed.lacks_backup_volume or observed.is_backup_volume_deleted) or zone.copy_of:
        return None
    claim = backup_claim_name(zone.name)
    names = [
        backup.name
        for backup in own_backups(zone, observed)
        if backup.has_succeeded and is_in_own_volume(zone, backup)
    ]
    if not names:
        return None
    loss = (
        "is deleted, and goes with the pods of their Jobs. To save them, set its volume's reclaim"
        " policy to Retain now"
        if observed.is_backup_volume_deleted
        else "is gone"
    )
    return Wait(
        "BackupsLost",
        f"PVC {claim}, which has {len(names)} backups, {loss}. No backup is taken until you bring"
        f" it back, or give them up with 'kubectl delete onezonebackup -n {zone.namespace}"
        f" {' '.join(names[:_NAMED_MAX])}'",
        is_trouble=True,
        is_slow=True,
    )


def plan_deposit(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Plan to update the encrypted copy of the spec that servers add to sealed backups.

    Return None if that copy, the *deposit*, is current or not needed, before the StatefulSet
    exists, or while a backup's Job is running.
    """
    if zone.spec.sealing is None or observed.sealing.has_deposit or observed.statefulset is None:
        return None
    if zone.has_default_key and observed.sealing.default_key in {None, "Missing"}:
        return None
    backup = active_backup(zone, observed)
    is_running = backup is not None and any(
        job.backup == backup.uid and job.state == "Running" for job in observed.jobs
    )
    return None if is_running else WriteDeposit()


def _plan_volume(zone: OneZone, observed: ObservedZone, now: datetime) -> Step | None:
    """Plan to create the default PVC if a backup needs it, or to fail that backup; or None."""
    backup = active_backup(zone, observed)
    if not observed.lacks_backup_volume or backup is None or zone.spec.backup is None:
        return None
    storage = zone.spec.backup.storage
    if storage is None or backup.spec.storage not in (None, storage):
        return None
    if refused := find_refused_storage(storage, observed.allowed):
        return _status_step(backup, Verdict("False", NOT_ALLOWED, refused), now)
    step = CreateObject(build_backup_claim(zone, backup_claim_name(zone.name)), "for the backups")
    refusal = find_refusal(zone, observed, step)
    return step if refusal is None else fail_backup(backup, refusal.message, now)


def _plan_taking(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Step | None:
    """Return the next step for the running or oldest pending backup, or None.

    The step creates the backup's Job, or writes its start, progress, retry or result to its status.
    """
    backup = active_backup(zone, observed)
    if backup is None:
        return None
    if zone.copy_of:  # Its files would go into the original's folder.
        return _report_waiting(backup, "Waiting", "Waiting until the copy is activated", now)
    if not backup.is_started:
        return _begin(zone, observed, diagnosis, backup, now)
    name = backup_job_name(backup.name, backup.status.attempts)
    job = observed.job(name, backup.uid)
    if job is None:
        assert backup.status.server is not None
        assert backup.status.storage is not None
        assert backup.status.location is not None
        manifest = build_backup_job(
            zone,
            backup,
            attempt=backup.status.attempts,
            server=backup.status.server,
            storage=backup.status.storage,
            location=backup.status.location,
        )
        purpose = f"which takes backup {backup.name} from {backup.status.server}"
        step = CreateObject(manifest, purpose)
        if _is_sealed(backup):
            step = StartSealedBackup(manifest, purpose, backup, now)
        refusal = find_refusal(zone, observed, step)
        return step if refusal is None else _plan_refused_job(backup, refusal.message, now)
    if job.state == "Running" and job.refusal is not None:
        return _report_waiting(backup, "Waiting", job.refusal.message, now, is_refused=True)
    if job.state == "Running":
        text = f"Taking the backup from {backup.status.server}"
        return _report_waiting(
            backup, "Running", f"{text}: {job.trouble}" if job.trouble else text, now
        )
    report = _parse_result(job)
    if job.state == "Succeeded" and report is not None:
        return _succeed(backup, report, now)
    reason = _failure(job)
    if backup.status.attempts < ATTEMPTS_MAX and _is_sealed(backup) == _seals(zone, observed):
        return _try_again(observed, diagnosis, backup, reason, now)
    return fail_backup(backup, reason, now)


def _plan_refused_job(backup: OneZoneBackup, message: str, now: datetime) -> Step | None:
    """Plan to report that Kubernetes refuses the Job, or to fail the backup after its timeout.

    It must fail eventually, because later backups wait for it.
    """
    waited = now - datetime.fromisoformat(str(backup.status.started_at))
    if waited.total_seconds() > backup.spec.timeout_seconds * backup.status.attempts:
        return fail_backup(backup, message, now)
    return _report_waiting(backup, "Waiting", message, now, is_refused=True)


def fail_backup(backup: OneZoneBackup, reason: str, now: datetime) -> ReportBackup:
    """Return the step that ends a backup as failed."""
    return _status_step(backup, Verdict("False", "Failed", reason), now)


def _begin(
    zone: OneZone,
    observed: ObservedZone,
    diagnosis: Diagnosis,
    backup: OneZoneBackup,
    now: datetime,
) -> Step | None:
    """Plan to start a backup by recording its server, storage and file URL in its status.

    The backup fails if it has no allowed storage, and waits if no server is usable.
    """
    storage = backup.spec.storage
    if storage is None and zone.spec.backup is not None:
        storage = zone.spec.backup.storage
    if storage is None:
        text = "No storage: set spec.storage here, or spec.backup.storage of the zone"
        return _status_step(backup, Verdict("False", "NoStorage", text), now)
    refused = find_refused_storage(storage, observed.allowed, namespace=zone.namespace)
    if refused is not None:
        return _status_step(backup, Verdict("False", NOT_ALLOWED, refused), now)
    seals = _seals(zone, observed)
    server = _choose_server(observed, diagnosis, (), seals=seals)
    if server is None:
        text = "Waiting for a server that is ready and healthy"
        if any(pod.seals != seals for pod in observed.pods):
            text += ", and has restarted with the sealing key"
        return _report_waiting(backup, "Waiting", text, now)
    assert diagnosis.leader is not None
    record: dict[str, Any] = {
        "zone_uuid": diagnosis.leader.zone_uuid,
        "history": diagnosis.leader.history or None,
        "started_at": timestamp(now),
        "attempts": 1,
        "server": server,
        "storage": storage,
        "location": _location(zone, backup, storage, seals=seals),
    }
    return _status_step(
        backup, Verdict("Unknown", "Running", f"Taking the backup from {server}"), now, **record
    )


def _try_again(
    observed: ObservedZone,
    diagnosis: Diagnosis,
    backup: OneZoneBackup,
    reason: str,
    now: datetime,
) -> Step | None:
    """Return the step that records a retry in the backup's status, preferably on another server.

    ``reason`` says why the last attempt failed. If no server is usable, the step reports that the
    backup waits; None is returned if the status already says so.
    """
    tried = [*backup.status.tried, *([backup.status.server] if backup.status.server else [])]
    server = _choose_server(observed, diagnosis, tuple(tried), seals=_is_sealed(backup))
    if server is None:
        return _report_waiting(backup, "Waiting", f"Waiting for a healthy server. {reason}", now)
    record: dict[str, Any] = {
        "attempts": backup.status.attempts + 1,
        "server": server,
        "tried": tried,
    }
    return _status_step(
        backup, Verdict("Unknown", "Running", f"Retrying with {server}. {reason}"), now, **record
    )


def _choose_server(
    observed: ObservedZone, diagnosis: Diagnosis, tried: tuple[str, ...], *, seals: bool
) -> str | None:
    """Return the name of the healthy, ready voter to back up, or None if there is none.

    Its pod must have the sealing key exactly if ``seals`` is set. An untried server is preferred,
    then a follower, then the least lag.
    """
    assert diagnosis.leader is not None
    ready = observed.ready_servers & {pod.name for pod in observed.pods if pod.seals == seals}
    usable = [voter for voter in diagnosis.voters if voter.name in diagnosis.healthy & ready]
    best = min(
        usable,
        key=lambda voter: (
            voter.name in tried,
            voter.name == diagnosis.leader.name,  # type: ignore[union-attr]
            voter.lag or 0,
            voter.name,
        ),
        default=None,
    )
    return None if best is None else best.name


def _seals(zone: OneZone, observed: ObservedZone) -> bool:
    """Return True if the next backup is sealed.

    Servers of 0.7 get the default key with their upgrade, which may wait for a maintenance window.
    Until the first one has it, backups go on as before.
    """
    is_early = zone.has_default_key and not any(pod.seals for pod in observed.pods)
    return zone.spec.sealing is not None and not is_early


def _location(zone: OneZone, backup: OneZoneBackup, storage: BackupStorage, *, seals: bool) -> str:
    """Return the file's URL. The uid makes it unique if the backup's name is reused."""
    suffix = SEALED_SUFFIX if seals else ".bck"
    return file_location(storage, zone.name, f"{backup.name}-{backup.uid[:8]}{suffix}")


def _is_sealed(backup: OneZoneBackup) -> bool:
    return (backup.status.location or "").endswith(SEALED_SUFFIX)


def _parse_result(job: ObservedJob) -> dict[str, Any] | None:
    """Return the JSON result of the Job's ``onedb backup``, or None if it shows no success."""
    try:
        result = json.loads(job.outcome)
    except ValueError:
        return None
    if not isinstance(result, dict) or "error" in result or "sha256" not in result:
        return None
    return result


def _failure(job: ObservedJob) -> str:
    """Return why a Job failed, shortened, from its termination message or else from Kubernetes."""
    try:
        result = json.loads(job.outcome)
    except ValueError:
        result = None
    error = result.get("error") if isinstance(result, dict) else job.outcome.strip()
    return str(error or job.reason or "The backup Job left no result; see its log")[
        -TEXT_MAX // 2 :
    ]


def _succeed(backup: OneZoneBackup, report: dict[str, Any], now: datetime) -> Step:
    """Return the step that marks the backup as succeeded, with the details in the Job's report."""
    record: dict[str, Any] = {
        "zone_uuid": str(report.get("zone_uuid") or "") or None,
        "index": _number(report.get("index")),
        "size": _number(report.get("size")),
        "sha256": str(report.get("sha256"))[:_SHA256_LENGTH],
        "verified": report.get("verified") is True,
    }
    message = f"Stored in {backup.status.location}, up to entry {record['index']}"
    return _status_step(backup, Verdict("True", "Done", message), now, **record)


def _number(value: Any) -> int | None:
    """Return ``value`` if it is an integer and not a bool, or else None."""
    return value if isinstance(value, int) and not isinstance(value, bool) else None


def _plan_schedule(zone: OneZone, observed: ObservedZone, now: datetime) -> Step | None:
    """Plan to create one OneZoneBackup for the latest scheduled time, however many were missed.

    Return None if there is no active schedule, if that time already had its backup, or while a
    scheduled backup is unfinished.
    """
    schedule = zone.spec.backup
    if schedule is None or schedule.suspend or schedule.storage is None:
        return None
    latest = read_calendar(schedule, now).latest
    if latest is None:
        return None
    scheduled = [
        backup for backup in own_backups(zone, observed) if backup.scheduled_for is not None
    ]
    covered_times = [str(backup.scheduled_for) for backup in scheduled]
    if zone.status.backup is not None and zone.status.backup.last_scheduled_time is not None:
        covered_times.append(zone.status.backup.last_scheduled_time)
    if any(
        datetime.fromisoformat(moment) >= latest and not is_future(moment, now)
        for moment in covered_times
    ):
        return None
    if any(not backup.is_finished for backup in scheduled):
        return None
    if not covered_times and not _may_begin_default_schedule(zone, observed):
        return None
    # An earlier zone of this name may have a backup for the same time.
    for stamp in (f"{moment:%Y%m%d%H%M}" for moment in (latest, now)):
        if observed.backup(scheduled_backup_name(zone.name, stamp)) is None:
            manifest = build_scheduled_backup(zone, stamp=stamp, moment=timestamp(latest))
            return CreateObject(manifest, "as scheduled")
    return None


def _may_begin_default_schedule(zone: OneZone, observed: ObservedZone) -> bool:
    """Return False while a first backup that nobody asked for could get in the zone's way.

    Under a quota, the servers' PVCs and pods come first. So does an upgrade from 0.7.
    """
    if zone.stated is None or (zone.stated.backup and zone.stated.backup.schedule):
        return True
    has_servers = len(observed.ready_servers) >= zone.spec.replicas
    return has_servers and zone.api.is_https and _seals(zone, observed)


def _plan_retention(zone: OneZone, observed: ObservedZone, now: datetime) -> Step | None:
    """Return the next step that deletes an expired scheduled backup, oldest first, or None.

    Backups of an earlier zone or history neither count nor expire, until a user gives them up.
    With deletionPolicy Delete, a Job first deletes its file, and a later step deletes the
    OneZoneBackup. If the Job fails, that backup is skipped until the Job expires. Backups that an
    unfinished task refers to are kept. Nothing is deleted without an active schedule, or while the
    operator's clock disagrees with the zone's.
    """
    schedule = zone.spec.backup
    if schedule is None or schedule.schedule is None or schedule.suspend:
        return None
    if find_skew(observed, now):  # Delete nothing while the operator's clock may be wrong.
        return None
    needed = {
        task.spec.backup_ref.name
        for task in observed.tasks
        if task.spec.backup_ref is not None and not task.is_finished
    }
    former = {backup.name: backup for backup in former_backups(zone, observed)}
    current = redated((it for it in zone_backups(zone, observed) if it.name not in former), now)
    given_up = [
        backup
        for backup in former.values()
        if backup.is_finished and backup.metadata.annotations.get(GIVEN_UP_ANNOTATION) == "delete"
    ]
    for backup in (*given_up, *find_expired(current, schedule.retention, schedule.time_zone)):
        if backup.name in needed or backup.metadata.deletion_timestamp is not None:
            continue
        if backup.spec.deletion_policy == "Retain" or backup.status.location is None:
            return _delete(backup)
        name = delete_job_name(backup.name)
        if any(job.name == name and job.backup != backup.uid for job in observed.jobs):
            continue  # A restored Job has the name, until it expires.
        job = observed.job(name, backup.uid)
        if job is None:
            manifest = build_delete_job(zone, backup)
            return CreateObject(manifest, f"which deletes the file of backup {backup.name}")
        if job.state == "Succeeded":
            return _delete(backup)
        if job.state == "Running":
            return None
        # A failed deletion is retried once its Job has expired. Continue with the others.
    return None


def _delete(backup: OneZoneBackup) -> DeleteObject:
    """Return the step that deletes an expired OneZoneBackup resource, but not its file."""
    return DeleteObject(BACKUP_KIND, backup.name, backup.uid, "which is beyond the retention")


def _report_waiting(
    backup: OneZoneBackup, reason: str, message: str, now: datetime, *, is_refused: bool = False
) -> ReportBackup | None:
    """Return the step that writes an unfinished backup's progress, or None if it is unchanged."""
    step = _status_step(backup, Verdict("Unknown", reason, message), now, is_refused=is_refused)
    return None if step.status == backup.status else step


def _status_step(
    backup: OneZoneBackup,
    verdict: Verdict,
    now: datetime,
    *,
    is_refused: bool = False,
    **record: Any,
) -> ReportBackup:
    """Return the step that writes a backup's status, with ``verdict`` as its condition Succeeded.

    ``record`` has further status fields to set. ``is_refused`` sets the condition Stalled.
    """
    fields = record | progress(backup, verdict, now, is_refused=is_refused)
    return ReportBackup(backup, backup.status.model_copy(update=fields))
