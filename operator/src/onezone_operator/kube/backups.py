"""Reads and writes OneZoneBackups and their Jobs."""

import contextlib
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from pydantic import ValidationError

from onezone_operator import naming
from onezone_operator.errors import Conflict, FactsChanged, NotFound
from onezone_operator.kube.interface import KubeApi
from onezone_operator.kube.refusals import read_job_refusal
from onezone_operator.models.observed import Manifest, ObservedJob
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.onezonebackup import OneZoneBackup, OneZoneBackupStatus
from onezone_operator.models.onezonetask import OneZoneTask

_WAITING_IS_NORMAL = frozenset({"ContainerCreating", "PodInitializing"})


async def _backups(kube: KubeApi, zone: OneZone) -> tuple[OneZoneBackup, ...]:
    """Return the OneZoneBackups of all zones in this zone's namespace, oldest first.

    Users create them, so they have no label to select by. Those that cannot be parsed are skipped,
    and without the CRD there are none.
    """
    try:
        manifests = await kube.list_objects(naming.BACKUP_KIND, zone.namespace, selector="")
    except NotFound:
        return ()  # The CRD is not installed.
    backups = []
    for manifest in manifests:
        with contextlib.suppress(ValidationError):  # from another version of the CRD
            backups.append(OneZoneBackup.model_validate(manifest))
    return tuple(sorted(backups, key=lambda backup: backup.order))


async def read_backup_facts(
    kube: KubeApi, zone: OneZone
) -> tuple[tuple[OneZoneBackup, ...], tuple[ObservedJob, ...]]:
    """Return the namespace's backups and the zone's Jobs."""
    backups = await _backups(kube, zone)
    return backups, await _jobs(kube, zone, backups)


async def lacks_backup_volume(
    kube: KubeApi, zone: OneZone, backups: Sequence[OneZoneBackup]
) -> bool:
    """Return True if the zone has backups, and the default PVC is wanted but does not exist."""
    if not (zone.has_default_volume and any(backup.zone == zone.name for backup in backups)):
        return False
    try:
        await kube.get("PersistentVolumeClaim", zone.namespace, naming.backup_claim_name(zone.name))
    except NotFound:
        return True
    return False


async def is_backup_volume_deleted(
    kube: KubeApi, zone: OneZone, backups: Sequence[OneZoneBackup]
) -> bool:
    """Return True if the default PVC is deleted, and only the pods of finished Jobs keep it."""
    if not (zone.has_default_volume and backups):
        return False
    name = naming.backup_claim_name(zone.name)
    try:
        claim = await kube.get("PersistentVolumeClaim", zone.namespace, name)
    except NotFound:
        return False
    return bool(claim["metadata"].get("deletionTimestamp"))


async def read_source_claims(
    kube: KubeApi, zone: OneZone, tasks: Sequence[OneZoneTask], backups: Sequence[OneZoneBackup]
) -> list[Manifest]:
    """Return the existing PVCs that a Restore task which has not started may restore from."""
    pending = [
        task
        for task in tasks
        if task.spec.type == "Restore" and not (task.is_started or task.is_finished)
    ]
    if not pending:
        return []
    named = {task.spec.backup_ref.name for task in pending if task.spec.backup_ref}
    storages = [backup.status.storage for backup in backups if backup.name in named]
    storages += [part.storage for part in (zone.spec.backup, zone.spec.archive) if part]
    claims = []
    for name in sorted({each.volume.claim_name for each in storages if each and each.volume}):
        with contextlib.suppress(NotFound):
            claims.append(await kube.get("PersistentVolumeClaim", zone.namespace, name))
    return claims


async def _jobs(
    kube: KubeApi, zone: OneZone, backups: Sequence[OneZoneBackup]
) -> tuple[ObservedJob, ...]:
    """Read the zone's Jobs in name order, with any reason why Kubernetes refuses their pods.

    Termination messages are read only during a backup, an import or the check of a restore, because
    finished Jobs stay for a day or more.
    """
    selector = naming.zone_selector(zone.name)
    jobs = await kube.list_objects("Job", zone.namespace, selector=selector)
    pods: list[Manifest] = []
    is_backing_up = any(
        backup.is_started and not backup.is_finished
        for backup in backups
        if backup.zone == zone.name
    )
    prefix = naming.check_job_name(zone.name, "")
    is_checking = any(
        _name(job).startswith(prefix) and _job(job, []).state != "Succeeded" for job in jobs
    )
    if jobs and (is_backing_up or is_checking or zone.pending_import):
        selector = f"{naming.BACKUP_ZONE_LABEL}={zone.name}"
        pods = await kube.list_objects("Pod", zone.namespace, selector=selector)
    unfinished = {backup.uid for backup in backups if not backup.is_finished}
    observed = []
    for live in sorted(jobs, key=_name):
        job = _job(live, pods)
        is_open = job.state == "Running" or (job.state == "Failed" and job.backup in unfinished)
        if is_open and (refusal := await read_job_refusal(kube, live)):
            reason = job.reason and f"{job.reason}: {refusal.said}"
            job = replace(job, refusal=refusal, trouble=refusal.said, reason=reason)
        observed.append(job)
    return tuple(observed)


async def create_object(kube: KubeApi, manifest: Manifest) -> None:
    """Create an object that is never updated.

    Raises:
        FactsChanged: it already exists.
    """
    try:
        await kube.create(manifest, manager=naming.FIELD_MANAGER)
    except Conflict as error:
        name = manifest["metadata"]["name"]
        raise FactsChanged(f"{manifest['kind']} {name} was made meanwhile") from error


async def write_backup_status(
    kube: KubeApi, backup: OneZoneBackup, status: OneZoneBackupStatus
) -> None:
    """Write a backup's status.

    Raises:
        FactsChanged: the backup changed since it was read, or is gone.
    """
    content = status.model_dump(by_alias=True)
    if status.storage is not None:
        # The API server would refuse nulls in this object, and they add nothing to the patch.
        content["storage"] = status.storage.model_dump(by_alias=True, exclude_none=True)
    try:
        await kube.patch(
            naming.BACKUP_KIND,
            backup.metadata.namespace,
            backup.name,
            {
                "metadata": {"resourceVersion": backup.metadata.resource_version},
                "status": content,
            },
            manager=naming.STATUS_FIELD_MANAGER,
            subresource="status",
        )
    except (Conflict, NotFound) as error:
        raise FactsChanged(f"backup {backup.name} changed meanwhile") from error


def _job(live: Manifest, pods: list[Manifest]) -> ObservedJob:
    """Parse a Job's manifest, with the result or problem of its newest pod among ``pods``."""
    metadata = live["metadata"]
    conditions = {
        condition["type"]: condition
        for condition in (live.get("status") or {}).get("conditions") or []
        if condition.get("status") == "True"
    }
    own = [pod for pod in pods if _is_owned_by(pod, metadata.get("uid"))]
    newest = max(own, key=_created, default=None)
    failed = conditions.get("Failed")
    if "Complete" in conditions:
        state: Any = "Succeeded"
    else:
        state = "Running" if failed is None else "Failed"
    reason = f"{failed.get('reason', '')}: {failed.get('message', '')}" if failed else ""
    return ObservedJob(
        name=metadata["name"],
        backup=(metadata.get("labels") or {}).get(naming.BACKUP_LABEL, ""),
        state=state,
        outcome=_termination_message(newest),
        reason=reason.strip(": "),
        trouble=_trouble(newest),
        uid=metadata.get("uid", ""),
        generation=(metadata.get("annotations") or {}).get(naming.GENERATION_ANNOTATION, ""),
        uses_http=any(
            word.startswith("http://")
            for container in live["spec"]["template"]["spec"]["containers"]
            for word in container.get("command", ())
        ),
    )


def _is_owned_by(pod: Manifest, uid: str | None) -> bool:
    owners = pod["metadata"].get("ownerReferences") or []
    return any(each.get("uid") == uid for each in owners)


def _containers(pod: Manifest | None) -> list[dict[str, Any]]:
    """Return a pod's ``containerStatuses``, or [] if there are none."""
    return ((pod or {}).get("status") or {}).get("containerStatuses") or []


def _termination_message(pod: Manifest | None) -> str:
    """Return the termination message of the pod's backup or import container, or "".

    Injected sidecars are ignored.
    """
    for container in _containers(pod):
        ended = (container.get("state") or {}).get("terminated")
        if ended and container["name"] in {naming.BACKUP_CONTAINER, naming.IMPORT_CONTAINER}:
            return str(ended.get("message") or "")
    return ""


def _trouble(pod: Manifest | None) -> str | None:
    """Return why a pod cannot be scheduled or a container cannot start, or None."""
    for condition in ((pod or {}).get("status") or {}).get("conditions") or []:
        if condition.get("type") == "PodScheduled" and condition.get("status") == "False":
            return f"{condition.get('reason')}: {condition.get('message', '')}".rstrip(": ")
    for container in _containers(pod):
        waiting = (container.get("state") or {}).get("waiting")
        if waiting and waiting.get("reason") not in _WAITING_IS_NORMAL:
            return f"{waiting.get('reason')}: {waiting.get('message', '')}".rstrip(": ")
    return None


def _created(pod: Manifest) -> tuple[str, str]:
    """Return a pod's creation time and name, as a sort key."""
    return str(pod["metadata"].get("creationTimestamp") or ""), _name(pod)


def _name(live: Manifest) -> str:
    return str(live["metadata"]["name"])
