"""Asks Kubernetes for a right that an installation may lack, before it is needed."""

from dataclasses import replace

from onezone_operator.errors import KubeError
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone


async def observe_volume_right(
    kube: KubeApi, zone: OneZone, observed: ObservedZone
) -> ObservedZone:
    """Return ``observed`` with ``lacks_volume_right`` filled in.

    Kubernetes is asked only if the zone replaces lost servers by itself, or a server is silent.
    Without an answer, the right is assumed, so that a failed question holds back no replacement.
    """
    is_silent = any(pod.name not in observed.reports for pod in observed.pods)
    if zone.spec.replace_unreachable_after_seconds is None and not is_silent:
        return observed
    try:
        rights = [await kube.is_allowed(verb, "PersistentVolume") for verb in ("list", "patch")]
    except KubeError:
        return observed
    return replace(observed, lacks_volume_right=not all(rights))
