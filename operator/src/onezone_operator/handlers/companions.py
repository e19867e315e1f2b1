"""Observes a zone's companions, FireEdge and OneFlow: their credentials and their pods."""

from dataclasses import replace
from datetime import datetime

from onezone_operator.errors import ZoneError, ZoneFailure
from onezone_operator.handlers.active_leader import find_active_leader
from onezone_operator.kube.companions import list_companion_pods, observe_access
from onezone_operator.kube.interface import KubeApi
from onezone_operator.kube.observe import Credentials, parse_pod
from onezone_operator.models.companions import ObservedAccess, ObservedCompanions, UnreadyPod
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.objects.companions import is_ready
from onezone_operator.resources.companions import COMPANIONS
from onezone_operator.zone.interface import ZoneApi

_TERMINATING = "terminating. If its node is lost, delete the Node or mark it out of service"


async def observe_companions(
    kube: KubeApi,
    zone_api: ZoneApi,
    zone: OneZone,
    observed: ObservedZone,
    credentials: Credentials | None,
) -> ObservedZone:
    """Return a copy of ``observed`` with the companions' credentials and unready pods added.

    The credentials are read from the leader, and a failure of that call is added as a problem.
    ``observed`` is returned unchanged if the zone has no companions or active leader, or the
    operator's ``credentials`` are None.
    """
    if not zone.spec.has_companions or credentials is None:
        return observed
    if (leader := find_active_leader(zone, observed, credentials)) is None:
        return observed
    name, address = leader
    try:
        answer = await zone_api.read_companion_access(address, credentials.session)
    except ZoneError as error:
        cause = str(error) if isinstance(error, ZoneFailure) else "it does not answer"
        message = f"Waiting for serveradmin's credentials from {name}: {cause}"
        access = ObservedAccess(problem=("CompanionNotReady", message))
    else:
        access = await observe_access(kube, zone, answer)
    unready = await _unready_pods(kube, zone, observed)
    return replace(observed, companions=ObservedCompanions(access, unready))


async def _unready_pods(
    kube: KubeApi, zone: OneZone, observed: ObservedZone
) -> dict[str, UnreadyPod]:
    """Return one unready or terminating pod, with the cause, for each unready companion."""
    unready: dict[str, UnreadyPod] = {}
    for companion in COMPANIONS:
        workload = observed.objects.get((companion.kind, companion.object_name(zone)))
        if workload is None or is_ready(workload):
            continue
        for live in await list_companion_pods(kube, zone, companion.name):
            pod = parse_pod(live)
            if pod.is_terminating:
                since = datetime.fromisoformat(live["metadata"]["deletionTimestamp"])
                unready.setdefault(companion.name, UnreadyPod(pod.name, since, _TERMINATING))
            elif not pod.ready:
                trouble = pod.trouble or f"it does not listen on port {companion.port} yet"
                unready[companion.name] = UnreadyPod(pod.name, pod.created, trouble)
    return unready
