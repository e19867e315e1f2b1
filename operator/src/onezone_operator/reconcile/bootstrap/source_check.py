"""Plans the Job that verifies a restore's source, before a zone is stopped or created.

This check is for backups and archives that may be sealed: encrypted, and readable only with a
recovery key.
"""

from dataclasses import replace

from onezone_operator import naming
from onezone_operator.models.backups import BackupStorage
from onezone_operator.models.observed import ObservedZone, ServerReport
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.onezonetask import OneZoneTask
from onezone_operator.models.sealing import RECOVERY_KEY
from onezone_operator.reconcile.allowlist import Use, find_refused
from onezone_operator.reconcile.bootstrap.point_in_time import pinned_history
from onezone_operator.reconcile.bootstrap.restore_sources import (
    Source,
    source_of_task,
    source_of_zone,
)
from onezone_operator.reconcile.steps import CreateObject, Wait
from onezone_operator.reconcile.verdict import TEXT_MAX
from onezone_operator.resources.metadata import digest
from onezone_operator.resources.restore_check import build_check_job

REFUSED = "SourceRefused"
"""The reason of the wait after a failed check."""


def find_key_problem(source: Source, observed: ObservedZone) -> str | None:
    """Return a message if the source's recovery key is not named, not allowed or missing.

    Return None if the key is available, or if the source needs none.
    """
    if source.is_key_found:
        return None
    if source.key is None:
        if not source.needs_key:
            return None
        return (
            f"{source.location} needs its recovery key: name its Secret in recoveryKeySecretRef, or"
            " with the plugin's --recovery-key-secret"
        )
    name = source.key.name
    use = Use("recoveryKeySecretRef", name, "secrets")
    if refused := find_refused(iter([use]), observed.allowed):
        return refused
    if name not in observed.sealing.recovery_keys:
        return f"Waiting for Secret {name} with key {RECOVERY_KEY}"
    return None


def checked_source(zone: OneZone, observed: ObservedZone, task: OneZoneTask) -> Source | None:
    """Return the source of a Restore task if it may be sealed, and so needs a check; else None."""
    source = source_of_task(zone, observed, task)
    if source is None or not (source.key or (zone.spec.sealing and source.storage)):
        return None
    return source


def checked_storages(zone: OneZone, observed: ObservedZone) -> tuple[BackupStorage, ...]:
    """Return the storages that the Jobs of pending checks must reach."""
    tasks = (task for task in observed.tasks if not task.is_finished)
    sources = [checked_source(zone, observed, task) for task in tasks]
    if not zone.status.bootstrapped and (first := source_of_zone(zone, observed)) and first.key:
        sources.append(first)
    return tuple(source.storage for source in sources if source and source.storage)


def plan_task_check(
    zone: OneZone, observed: ObservedZone, task: OneZoneTask, leader: ServerReport | None
) -> CreateObject | Wait | None:
    """Return the step that creates the Job which checks the task's source, or a ``Wait``.

    The wait is for a running Job, or has the reason ``REFUSED`` after a failure. Return None if the
    check has passed, or is not needed.
    """
    if (source := checked_source(zone, observed, task)) is None:
        return None
    if source.target is not None:
        target = source.target.model_copy(update={"history": pinned_history(task, leader)})
        source = replace(source, target=target)
    return plan_check(zone, observed, source, task.uid)


def check_job_name(zone: OneZone, observed: ObservedZone, source: Source, request: str) -> str:
    """Return the name of the Job that checks ``source``.

    It contains a hash of ``request`` (which identifies the restore, such as a task's UID), the
    recovery key's version and the pod template. So a user's correction, such as a new key, starts a
    new Job.
    """
    version = observed.sealing.recovery_keys.get(source.key.name) if source.key else None
    pod = _build_job(zone, "", source).manifest["spec"]["template"]
    return naming.check_job_name(zone.name, digest([request, version, pod])[:8])


def plan_check(
    zone: OneZone, observed: ObservedZone, source: Source, request: str
) -> CreateObject | Wait | None:
    """Return the step that creates the Job which checks ``source``, or None once it has succeeded.

    Return a ``Wait`` while the Job runs, and one with the reason ``REFUSED`` if it has failed.
    ``request`` identifies the restore, for example by a task's UID.
    """
    name = check_job_name(zone, observed, source, request)
    job = observed.job(name, backup="")
    if job is None:
        return _build_job(zone, name, source)
    if job.state == "Running":
        trouble = f": {job.trouble}" if job.trouble else ""
        text = f"Waiting for Job {name} to verify {source.location}{trouble}"
        return Wait("SourceChecking", text, is_trouble=bool(trouble))
    if job.state == "Failed":
        cause = (job.outcome.strip() or job.reason)[-TEXT_MAX // 2 :]
        text = f"Nothing was changed, because the source cannot be restored: {cause}"
        if source.key is None:
            text += ". If it is sealed, name the Secret with its key in recoveryKeySecretRef"
        return Wait(REFUSED, text, is_trouble=True)
    return None


def _build_job(zone: OneZone, name: str, source: Source) -> CreateObject:
    """Return the step that creates the Job ``name``, which verifies ``source``."""
    manifest = build_check_job(
        zone,
        name,
        location=source.location,
        storage=source.storage,
        target=source.target,
        key=source.key,
    )
    return CreateObject(manifest, f"which verifies {source.location}")
