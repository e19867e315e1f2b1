"""Builds ``status.backup``, the condition BackupReady, and the backup report for the zone.

The report lets the zone's servers warn of failed or overdue backups themselves.
"""

from datetime import datetime

from onezone_operator.models.base import timestamp
from onezone_operator.models.observed import BackupReport, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.onezonebackup import OneZoneBackup
from onezone_operator.models.status import BackupStatus
from onezone_operator.naming import GIVEN_UP_ANNOTATION
from onezone_operator.reconcile.backup.ownership import former_backups, own_backups
from onezone_operator.reconcile.backup.schedule import read_calendar, redated
from onezone_operator.reconcile.clock import is_future
from onezone_operator.reconcile.identity import zone_uuid
from onezone_operator.reconcile.quorum import diagnose
from onezone_operator.reconcile.steps import SendBackupReport
from onezone_operator.reconcile.verdict import Verdict

_NAMED_MAX = 10
"""Backups that one message names."""


def build_backup_status(
    zone: OneZone, observed: ObservedZone, now: datetime
) -> BackupStatus | None:
    """Build the backup status, or None if no backups exist and none are configured."""
    backups = redated(own_backups(zone, observed), now)
    before = zone.status.backup
    if zone.spec.backup is None and not backups:
        return None
    successful = _newest_first([backup for backup in backups if backup.has_succeeded])
    verified = [backup for backup in successful if backup.status.verified]
    scheduled = [
        str(backup.scheduled_for) for backup in backups if backup.scheduled_for is not None
    ]
    if before is not None and before.last_scheduled_time is not None:
        scheduled.append(before.last_scheduled_time)
    following = None
    if zone.spec.backup is not None and not zone.spec.backup.suspend:
        following = read_calendar(zone.spec.backup, now).following
    return BackupStatus(
        last_successful=successful[0].name if successful else None,
        last_successful_time=successful[0].status.started_at if successful else None,
        last_verified_time=verified[0].status.started_at if verified else None,
        last_scheduled_time=max(
            (moment for moment in scheduled if not is_future(moment, now)), default=None
        ),
        next_time=None if following is None else timestamp(following),
        failures=len(_failures(backups, successful[0].status.started_at if successful else None)),
    )


def judge_backups(zone: OneZone, observed: ObservedZone, now: datetime) -> Verdict:
    """Evaluate the condition BackupReady: whether scheduled backups succeed, and are recent.

    It is Unknown if there is no schedule, or if it is suspended.
    """
    schedule = zone.spec.backup
    if schedule is None or schedule.schedule is None:
        return Verdict("Unknown", "NotConfigured", "There is no spec.backup.schedule")
    if schedule.suspend:
        return Verdict("Unknown", "Suspended", "spec.backup.suspend is set")
    calendar = read_calendar(schedule, now)
    if calendar.trouble:
        return Verdict("False", "BadSchedule", calendar.trouble)
    backups = redated(own_backups(zone, observed), now)
    successful = _newest_first([backup for backup in backups if backup.has_succeeded])
    newest = successful[0] if successful else None
    began = newest.status.started_at if newest is not None else None
    failures = _failures(backups, began)
    if failures:
        last = failures[-1]
        count = f"Scheduled backups that failed since the last success: {len(failures)}"
        text = f"{count}. {last.name}: {last.status.message}"
        return Verdict("False", "Failing", text[:1024])
    if newest is None or began is None:
        return Verdict("False", "NoBackup", "No backup has succeeded yet")
    if calendar.before is not None and datetime.fromisoformat(began) < calendar.before:
        text = (
            f"The newest backup, {newest.name}, is from {began}; two scheduled backups were missed"
        )
        return Verdict("False", "Stale", text)
    checked = "verified" if newest.status.verified else "not verified"
    text = f"The newest backup is {newest.name} from {began}, {checked}"
    return Verdict("True", "Fresh", text + _describe_former(zone, observed))


def _describe_former(zone: OneZone, observed: ObservedZone) -> str:
    """Return sentences about the scheduled backups that no retention deletes; "" if none exist."""
    names = [backup.name for backup in former_backups(zone, observed) if backup.scheduled_for]
    if not names:
        return ""
    return (
        f". Backups of an earlier zone or history, which do not expire: {len(names)}. To delete the"
        f" oldest with their files, run 'kubectl -n {zone.namespace} annotate --overwrite"
        f" onezonebackup {' '.join(names[:_NAMED_MAX])} {GIVEN_UP_ANNOTATION}=delete'"
    )


def build_backup_report(zone: OneZone, observed: ObservedZone, now: datetime) -> BackupReport:
    """Return a report that scheduled backups are failing, or else the next one's deadline.

    The deadline is the second scheduled time after the newest successful backup began, or after the
    oldest scheduled backup if none has succeeded. It lets the zone detect missed backups while the
    operator is down. The report is empty without an active schedule, or without a backup to count
    from. An invalid schedule counts as failing.
    """
    verdict = judge_backups(zone, observed, now)
    schedule = zone.spec.backup
    if schedule is None or verdict.status == "Unknown":
        return BackupReport()
    if verdict.reason in {"BadSchedule", "Failing"}:
        return BackupReport(has_failed=True)
    backups = redated(own_backups(zone, observed), now)
    successful = _newest_first([backup for backup in backups if backup.has_succeeded])
    scheduled = [backup.scheduled_for for backup in backups if backup.scheduled_for]
    since = successful[0].status.started_at if successful else min(scheduled, default=None)
    due = read_calendar(schedule, datetime.fromisoformat(since)).following if since else None
    return BackupReport(read_calendar(schedule, due).following if due else None)


def plan_backup_report(
    zone: OneZone, observed: ObservedZone, now: datetime
) -> SendBackupReport | None:
    """Return the step that sends the backup report to the zone's leader, if its copy is outdated.

    Return None if it is current, or if the zone is hibernated or has no leader that serves.
    """
    diagnosis = diagnose(observed, zone_uuid=zone_uuid(zone, observed))
    leader = diagnosis.leader
    if zone.spec.hibernated or not diagnosis.is_quorate or leader is None:
        return None
    if leader.backup is None:
        return None
    report = build_backup_report(zone, observed, now)
    return None if report == leader.backup else SendBackupReport(leader.name, report)


def _newest_first(backups: list[OneZoneBackup]) -> list[OneZoneBackup]:
    return sorted(
        backups, key=lambda backup: (str(backup.status.started_at), backup.name), reverse=True
    )


def _failures(backups: tuple[OneZoneBackup, ...], good_since: str | None) -> list[OneZoneBackup]:
    """Return the failed scheduled backups that are newer than ``good_since``, in the given order.

    ``good_since`` is the start time of the last successful backup. With None, all failures count.
    """
    failed = [
        backup
        for backup in backups
        if backup.is_finished and not backup.has_succeeded and backup.scheduled_for is not None
    ]
    return [
        backup
        for backup in failed
        if good_since is None or str(backup.status.started_at or backup.scheduled_for) > good_since
    ]
