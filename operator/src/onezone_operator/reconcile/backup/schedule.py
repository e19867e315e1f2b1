"""Computes when scheduled backups are due, and which of them have expired."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from cronsim import CronSim, CronSimError

from onezone_operator.models.backups import BackupSchedule, Retention
from onezone_operator.models.onezonebackup import OneZoneBackup
from onezone_operator.naming import SCHEDULED_ANNOTATION
from onezone_operator.reconcile.clock import is_future

FAILED_KEPT = 3
"""Number of failed scheduled backups that are kept for inspection."""


@dataclass(frozen=True, slots=True)
class Calendar:
    """The scheduled times around now, in UTC.

    Attributes:
        latest: the last time up to now, if any.
        before: the one before it.
        following: the next one.
        trouble: why the schedule is invalid; then there are no times.
    """

    latest: datetime | None = None
    before: datetime | None = None
    following: datetime | None = None
    trouble: str = ""


def read_calendar(schedule: BackupSchedule, now: datetime) -> Calendar:
    """Return the last two scheduled times up to ``now``, and the next one.

    There are no times if the cron expression is absent or invalid. In the latter case, ``trouble``
    says why.
    """
    if schedule.schedule is None:
        return Calendar()
    try:
        local = now.astimezone(ZoneInfo(schedule.time_zone))
        # Include the current second.
        past = CronSim(schedule.schedule, local + timedelta(seconds=1), reverse=True)
        latest, before = next(past, None), next(past, None)
        following = next(CronSim(schedule.schedule, local), None)
    except (CronSimError, ZoneInfoNotFoundError, ValueError, OSError) as error:
        return Calendar(trouble=f"{schedule.schedule!r} in {schedule.time_zone}: {error}")
    return Calendar(_utc(latest), _utc(before), _utc(following))


def redated(backups: Iterable[OneZoneBackup], now: datetime) -> tuple[OneZoneBackup, ...]:
    """Return the backups, with dates in the future replaced by each backup's creation time.

    A wrong clock leaves such dates. These backups would count as the newest, stop the schedule and
    displace good ones. The API server records the creation time. If that is in the future too, the
    backup is left out, so it is neither counted nor deleted.
    """
    corrected = []
    for backup in backups:
        created = backup.metadata.creation_timestamp
        if not (is_future(backup.scheduled_for, now) or is_future(backup.status.started_at, now)):
            corrected.append(backup)
        elif created and not is_future(created, now):
            dates = {SCHEDULED_ANNOTATION: created} if backup.scheduled_for else {}
            annotations = {**backup.metadata.annotations, **dates}
            update = {
                "metadata": backup.metadata.model_copy(update={"annotations": annotations}),
                "status": backup.status.model_copy(update={"started_at": created}),
            }
            corrected.append(backup.model_copy(update=update))
    return tuple(corrected)


def kept(
    backups: Sequence[OneZoneBackup], retention: Retention, time_zone: str = "UTC"
) -> frozenset[str]:
    """Return the names of the successful scheduled backups that ``retention`` keeps.

    The newest verified one among them is always included. The daily and weekly rules count only
    days and weeks that have a backup, so nothing expires when backups stop.
    """
    try:
        zone: ZoneInfo | None = ZoneInfo(time_zone)
    except ZoneInfoNotFoundError, ValueError, OSError:
        zone = None
    successful = [
        (datetime.fromisoformat(backup.scheduled_for), backup.name)
        for backup in backups
        if backup.has_succeeded and backup.scheduled_for is not None
    ]
    successful.sort(reverse=True)
    names = [name for _, name in successful[: retention.last]]
    verified = {backup.name for backup in backups if backup.status.verified}
    names += [name for _, name in successful if name in verified][:1]
    days: dict[object, str] = {}
    weeks: dict[object, str] = {}
    for moment, name in successful:
        local = moment.astimezone(zone or UTC)
        days.setdefault(local.date(), name)
        weeks.setdefault(local.isocalendar()[:2], name)
    names += list(days.values())[: retention.daily]
    names += list(weeks.values())[: retention.weekly]
    return frozenset(names)


def find_expired(
    backups: Iterable[OneZoneBackup], retention: Retention, time_zone: str = "UTC"
) -> tuple[OneZoneBackup, ...]:
    """Return the finished scheduled backups that may be deleted, oldest first.

    Those are the successful ones that ``retention`` does not keep, and the failed ones except the
    newest ``FAILED_KEPT``.
    """
    scheduled = sorted(
        (backup for backup in backups if backup.scheduled_for is not None and backup.is_finished),
        key=lambda backup: (str(backup.scheduled_for), backup.name),
    )
    retained = kept(scheduled, retention, time_zone)
    failed = [backup.name for backup in scheduled if not backup.has_succeeded]
    spared = retained | set(failed[-FAILED_KEPT:])
    return tuple(backup for backup in scheduled if backup.name not in spared)


def _utc(moment: datetime | None) -> datetime | None:
    return None if moment is None else moment.astimezone(UTC)
