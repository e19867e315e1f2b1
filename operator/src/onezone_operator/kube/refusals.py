"""Reads why controllers cannot create a zone's pods and PVCs, or assign its addresses.

Most say so only in Events. Those are read only for an object that lacks something, so a healthy
zone costs no request, and an Event stops counting as soon as its cause is gone.
"""

from dataclasses import replace
from datetime import UTC, datetime

import structlog

from onezone_operator import naming
from onezone_operator.errors import KubeError
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.observed import Manifest, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.refusals import ControllerRefusal

_LONG_AGO = datetime.fromtimestamp(0, UTC)

log = structlog.get_logger()


async def observe_refusals(kube: KubeApi, zone: OneZone, observed: ObservedZone) -> ObservedZone:
    """Return a copy of ``observed`` with ``controller_refusals`` filled in.

    These say why the zone's workloads and running Jobs lack pods, or its Services an address.
    """
    refusals = [
        await _read_refusal(kube, zone, observed, kind, live)
        for (kind, _), live in observed.objects.items()
    ]
    refusals += [job.refusal for job in observed.jobs if job.state == "Running"]
    return replace(observed, controller_refusals=tuple(filter(None, refusals)))


async def read_job_refusal(kube: KubeApi, job: Manifest) -> ControllerRefusal | None:
    """Return why a Job has never had a pod, if its controller says so."""
    status = job.get("status") or {}
    if any(status.get(count) for count in ("active", "succeeded", "failed")):
        return None
    return await _read_warning(kube, "Job", job)


async def _read_refusal(
    kube: KubeApi, zone: OneZone, observed: ObservedZone, kind: str, live: Manifest
) -> ControllerRefusal | None:
    """Return why a workload lacks a pod, or a LoadBalancer Service an address, or None."""
    name = live["metadata"]["name"]
    status = live.get("status") or {}
    match kind:
        case "StatefulSet" if name == zone.name:
            if _lacks_server_pod(zone, observed):
                newest = max((pod.created for pod in observed.pods), default=_LONG_AGO)
                return await _read_warning(kube, kind, live, not_before=newest)
        case "StatefulSet" if status.get("replicas", 0) < live["spec"].get("replicas", 1):
            return await _read_warning(kube, kind, live)
        case "Service" if live.get("spec", {}).get("type") == "LoadBalancer":
            if not status.get("loadBalancer", {}).get("ingress"):
                return await _read_warning(kube, kind, live)
        case "Deployment":
            for condition in status.get("conditions") or ():
                if (condition["type"], condition["status"]) == ("ReplicaFailure", "True"):
                    since = _moment(condition.get("lastTransitionTime"))
                    return ControllerRefusal(kind, name, condition.get("message", ""), since)
        case _:
            pass
    return None


def _lacks_server_pod(zone: OneZone, observed: ObservedZone) -> bool:
    """Whether a pod is missing, other than one that waits for its old volume to go."""
    terminating = {volume.name for volume in observed.volumes if volume.is_terminating}
    return any(
        observed.pod(naming.server_name(zone.name, ordinal)) is None
        and naming.volume_name(zone.name, ordinal) not in terminating
        for ordinal in range(observed.statefulset.replicas if observed.statefulset else 0)
    )


async def _read_warning(
    kube: KubeApi, kind: str, live: Manifest, *, not_before: datetime = _LONG_AGO
) -> ControllerRefusal | None:
    """Return the newest failure among an object's Warning Events since ``not_before``.

    The Event's reason must contain "FailedCreate" or, for a Service, "Failed". Return None if there
    is none, or if the Events cannot be read, which is logged.
    """
    metadata = live["metadata"]
    try:
        events = await kube.list_warnings(metadata["namespace"], uid=metadata["uid"])
    except KubeError as error:
        log.warning("events were not read", kind=kind, name=metadata["name"], error=str(error))
        return None
    # Each load balancer has its own reasons, such as AllocationFailed or SyncLoadBalancerFailed.
    wanted = "Failed" if kind == "Service" else "FailedCreate"
    events = [
        event
        for event in events
        if wanted in event.get("reason", "") and (_last_seen(event) or not_before) >= not_before
    ]
    if not events:
        return None
    newest = max(events, key=lambda event: _last_seen(event) or _LONG_AGO)
    # Each attempt of a Job has an Event of its own, because its pods have random names.
    starts = (_moment(event.get("firstTimestamp") or event.get("eventTime")) for event in events)
    since = min(filter(None, starts), default=None)
    return ControllerRefusal(kind, metadata["name"], newest.get("message", ""), since)


def _last_seen(event: Manifest) -> datetime | None:
    """Return when an Event last occurred, or None if it has no time."""
    repeated = (event.get("series") or {}).get("lastObservedTime")
    return _moment(repeated or event.get("lastTimestamp") or event.get("eventTime"))


def _moment(text: str | None) -> datetime | None:
    """Parse an ISO 8601 time, or return None if it is missing."""
    return datetime.fromisoformat(text) if text else None
