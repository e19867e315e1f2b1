"""Decides what is saved in memos, and what status a restored resource gets back from its memo.

A finished request gets its result back. An unfinished one fails, because it may have finished after
it was saved. The exceptions are a task that still needs its confirmation, and a rebuild that the
servers have been told of: each volume records that, and carries it out only once.
"""

import re
from dataclasses import replace
from datetime import datetime
from typing import Any, cast

from onezone_operator.models.memo import Memo, build_memo, first_uid, has_returned, read_memo
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.onezonebackup import OneZoneBackup, OneZoneBackupStatus
from onezone_operator.models.onezonetask import OneZoneTask, OneZoneTaskStatus
from onezone_operator.models.request import Request, RequestStatus
from onezone_operator.models.sealing import SEALED_SUFFIX, Unsealed
from onezone_operator.models.status import OneZoneStatus
from onezone_operator.reconcile.allowlist import NOT_ALLOWED, find_refused_storage
from onezone_operator.reconcile.bootstrap.forced_bootstrap import live_request, request_of
from onezone_operator.reconcile.identity import zone_memo, zone_origin, zone_uuid
from onezone_operator.reconcile.quorum import diagnose
from onezone_operator.reconcile.servers.federation import used_token
from onezone_operator.reconcile.verdict import Verdict, progress
from onezone_operator.resources.storages import file_location

_ZONE_FIELDS: dict[str, Any] = {
    "zone_uuid": True,
    "bootstrapped": True,
    "used_token": True,
    "profile": True,
    "recovery_key": True,
    "backup": {"last_scheduled_time"},
}
"""What a OneZone's memo keeps. The rest of its status is observed again."""

_NOT_REPEATED = Verdict(
    "False",
    "NotRepeated",
    "Restored without a result. It may have finished after it was saved, so it is not repeated."
    " If it is still needed, create a new one",
)
_FILE_ENDING = rf"(-[\w-]{{1,8}})?(\.bck|{re.escape(SEALED_SUFFIX)})"


def recall(zone: OneZone, observed: ObservedZone, now: datetime) -> tuple[OneZone, ObservedZone]:
    """Return ``zone`` and ``observed`` with lost statuses filled in from their memos."""
    tasks = tuple(_recall_task(zone, observed, task, now) for task in observed.tasks)
    backups = tuple(_recall_backup(observed, backup, now) for backup in observed.backups)
    return _recall_zone(zone, observed), replace(observed, tasks=tasks, backups=backups)


def plan_zone_memo(zone: OneZone, observed: ObservedZone) -> dict[str, str]:
    """Return the annotations that update the OneZone's memo, or {} if it is current.

    The result is also {} while the status has no zone UUID. If the OneZone has the record of a
    restore from an encrypted backup, that annotation is included, with the current UID.
    """
    if zone.status.zone_uuid is None:
        return {}
    # A join is the last step of a plan, so its token is recorded ahead of the status.
    token = used_token(zone, observed, diagnose(observed, zone_uuid=zone_uuid(zone, observed)))
    status = zone.status.model_copy(update={"used_token": token})
    memo = build_memo(zone.metadata, _kept(status), origin=zone_origin(zone, observed))
    former = zone_memo(zone, observed)
    if memo == former:
        return {}
    unsealed = Unsealed.read(zone.metadata.annotations, former.uid) if former else None
    if unsealed is None:
        return memo.annotations()
    return memo.annotations() | unsealed.model_copy(update={"uid": memo.uid}).annotations()


def plan_request_memo(request: Request) -> dict[str, str]:
    """Return the annotations to write on a task or backup; none if its memo is up to date."""
    memo = _build_request_memo(request)
    return {} if memo == read_memo(request.metadata) else memo.annotations()


def _build_request_memo(request: Request) -> Memo:
    """Build a request's memo: its parameters once it has started, and its result once finished."""
    if not (request.is_started or request.is_finished):
        return build_memo(request.metadata, {}, origin=request.uid)
    transient = {"observed_generation", "message", "conditions", "preview"}
    status = request.status.model_dump(by_alias=True, exclude_none=True, exclude=transient)
    if request.is_finished and (outcome := request.status.outcome):
        status["conditions"] = [outcome.model_dump(by_alias=True, exclude={"observed_generation"})]
    return build_memo(request.metadata, status, origin=first_uid(request.metadata))


def _kept(status: OneZoneStatus) -> dict[str, Any]:
    """Return the fields of a OneZone's status that its memo saves, as JSON."""
    return status.model_dump(by_alias=True, include=_ZONE_FIELDS, exclude_none=True)


def _recall_zone(zone: OneZone, observed: ObservedZone) -> OneZone:
    """Return ``zone`` with its lost status fields filled in from its memo.

    Return it unchanged if its status still has the zone's UUID, or if it has no valid memo.
    """
    if zone.status.zone_uuid is not None or (memo := zone_memo(zone, observed)) is None:
        return zone
    try:
        saved = OneZoneStatus.model_validate(memo.status)
        _check_times(saved.backup.last_scheduled_time if saved.backup else None)
    except ValueError:
        return zone
    return _with_status(zone, {name: getattr(saved, name) for name in _ZONE_FIELDS})


def _recall_task(
    zone: OneZone, observed: ObservedZone, task: OneZoneTask, now: datetime
) -> OneZoneTask:
    """Return ``task`` with its lost status rebuilt from its memo, or unchanged if none was lost.

    A finished task gets its result back. An unfinished one is marked as failed, unless it still
    awaits confirmation, or is a rebuild that the servers' ConfigMap already requests.
    """
    if not _lacks_result(task):
        return task
    task = _as_saved(task, OneZoneTaskStatus)
    if task.shows_first and not task.is_finished:
        if not task.spec.confirm and not task.is_started:
            return task
        request = request_of(task)
        request_texts = {request.text(), replace(request, server="").text()}
        if task.spec.confirm and task.is_started and live_request(zone, observed) in request_texts:
            message = f"Rebuilding the zone from {task.status.server}"
            return _with_status(task, progress(task, Verdict("Unknown", "Running", message), now))
    return _finished(task, now)


def _recall_backup(observed: ObservedZone, backup: OneZoneBackup, now: datetime) -> OneZoneBackup:
    """Return ``backup`` with its lost status rebuilt from its memo, or unchanged if none was lost.

    It is marked as failed if the memo has no result, or names a file that is not allowed or not its
    own.
    """
    if not _lacks_result(backup):
        return backup
    saved = _as_saved(backup, OneZoneBackupStatus)
    if refusal := _find_refused_file(saved, observed):
        message = f"Restored without its file {saved.status.location}: {refusal}"
        return _with_status(backup, progress(backup, Verdict("False", NOT_ALLOWED, message), now))
    return _finished(saved, now)


def _find_refused_file(backup: OneZoneBackup, observed: ObservedZone) -> str | None:
    """Return why the file in a restored backup's status cannot be trusted as its own, or None.

    Users can edit a memo, and the retention policy would delete the file that it names.
    """
    storage = backup.status.storage
    location = backup.status.location
    if storage is None and location is None:
        return None
    if storage is None or (storage.volume is None) == (storage.s3 is None):
        return "its storage is unknown"
    stem = file_location(storage, backup.zone, backup.name)
    if not re.fullmatch(re.escape(stem) + _FILE_ENDING, location or ""):
        return "it belongs to another backup or zone"
    return find_refused_storage(storage, observed.allowed, namespace=backup.metadata.namespace)


def _lacks_result(request: Request) -> bool:
    """Return True if the request's status has to be rebuilt from its memo.

    That is so if it shows no result, and either a backup tool has restored it, or its memo records
    progress while its status says that it has not started.
    """
    if request.is_finished:
        return False
    memo = read_memo(request.metadata)
    return has_returned(request.metadata) or bool(memo and memo.status and not request.is_started)


def _as_saved[R: Request](request: R, model: type[RequestStatus]) -> R:
    """Return the request with the status in its memo, if there is a valid one."""
    if (memo := read_memo(request.metadata)) is None or not memo.status:
        return request
    try:
        saved = model.model_validate(memo.status)
        _check_times(saved.started_at, saved.completed_at)
    except ValueError:
        return request
    return _with_status(request, {name: getattr(saved, name) for name in saved.model_fields_set})


def _check_times(*times: str | None) -> None:
    """Raise ``ValueError`` for a time that the API server would refuse in a status."""
    for time in times:
        if time is not None and datetime.fromisoformat(time).tzinfo is None:
            raise ValueError(time)


def _finished[R: Request](request: R, now: datetime) -> R:
    """Return a copy of the request with the status conditions of a finished one.

    An existing result is kept. Without one, the request is marked as failed, with the reason
    NotRepeated.
    """
    verdict = _NOT_REPEATED
    if request.is_finished and (outcome := request.status.outcome):
        verdict = Verdict(outcome.status, outcome.reason, outcome.message)
    return _with_status(request, progress(request, verdict, now))


def _with_status[T: Request | OneZone](resource: T, fields: dict[str, Any]) -> T:
    """Return a copy of the resource with these fields of its status replaced."""
    status = resource.status.model_copy(update=fields)
    return cast("T", resource.model_copy(update={"status": status}))
