"""Starts a replacement that keeps the old volume, and deletes the pod of a lost node."""

import contextlib
from datetime import datetime

from onezone_operator.errors import Conflict, FactsChanged, Forbidden, Invalid, NotFound
from onezone_operator.kube.apply import write_task_status
from onezone_operator.kube.interface import KubeApi
from onezone_operator.kube.kept_volumes import keep_volume
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.tasks import KeepVolume, fail


async def start_with_kept_volume(kube: KubeApi, zone: OneZone, step: KeepVolume) -> None:
    """Make a server's volume outlive its PVC, and mark the ReplaceServer task as started.

    Raises:
        FactsChanged: the task could not be started. If Kubernetes refused to keep the volume, the
            task is first marked as failed, so that it blocks no other task.
    """
    moment = str(step.status.started_at)
    try:
        volume = await keep_volume(kube, zone, step.claim, moment=moment)
    except (Forbidden, Invalid) as error:
        message = (
            f"The volume cannot be kept: {error.said or error}. Set the chart's rbac.keepVolumes, "
            "or set the volume's reclaim policy to Retain and replace without --keep-volume"
        )
        failure = fail(step.task, message, datetime.fromisoformat(moment))
        await write_task_status(kube, step.task, failure.status)
        raise FactsChanged(message) from error
    await write_task_status(kube, step.task, step.status.model_copy(update={"kept_volume": volume}))


async def force_pod_deletion(kube: KubeApi, zone: OneZone, name: str, *, uid: str) -> None:
    """Delete the pod with this uid, if it still exists, without waiting for its kubelet."""
    with contextlib.suppress(NotFound, Conflict):
        await kube.delete("Pod", zone.namespace, name, uid=uid, force=True)
