"""Keeps the PersistentVolume of a replaced server when its PVC is deleted."""

from typing import Any

from onezone_operator import naming
from onezone_operator.errors import Conflict, FactsChanged, NotFound
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone

KEPT_MAX = 3
"""Volumes that are kept for each server. Older ones get their reclaim policy back."""

_KIND = "PersistentVolume"
_POLICY = "persistentVolumeReclaimPolicy"


async def keep_volume(kube: KubeApi, zone: OneZone, claim: str, *, moment: str) -> str | None:
    """Set the reclaim policy of a PVC's volume to Retain, and mark it as kept at ``moment``.

    Returns the volume's name, or None if the PVC has none. The server's kept volumes beyond
    ``KEPT_MAX`` get their former policy back, so Kubernetes may delete them.

    Raises:
        FactsChanged: a volume changed meanwhile.
        Forbidden: the operator may not change PersistentVolumes.
    """
    try:
        live = await kube.get("PersistentVolumeClaim", zone.namespace, claim)
        if not (name := live["spec"].get("volumeName")):
            return None
        # An empty patch returns the current object, whereas a read may come from the cache.
        volume = await kube.patch(_KIND, zone.namespace, name, {}, manager=naming.FIELD_MANAGER)
    except NotFound:
        return None
    if not _is_of_claim(volume, zone, claim):
        return None
    await _release_oldest(kube, zone, claim)
    former = _annotation(volume, naming.RECLAIM_POLICY_ANNOTATION) or volume["spec"][_POLICY]
    await _set_policy(
        kube,
        zone,
        volume,
        "Retain",
        labels={naming.KEPT_FROM_LABEL: zone.name},
        annotations={naming.RECLAIM_POLICY_ANNOTATION: former, naming.KEPT_AT_ANNOTATION: moment},
    )
    return str(name)


async def _release_oldest(kube: KubeApi, zone: OneZone, claim: str) -> None:
    """Restore the reclaim policy of a PVC's oldest kept volumes, to make room for one more.

    Kubernetes may then delete them. A volume that has been bound again is left alone.
    """
    selector = f"{naming.KEPT_FROM_LABEL}={zone.name}"
    kept = [
        volume
        for volume in await kube.list_objects(_KIND, zone.namespace, selector=selector)
        if _is_of_claim(volume, zone, claim) and volume.get("status", {}).get("phase") == "Released"
    ]
    kept.sort(key=lambda volume: _annotation(volume, naming.KEPT_AT_ANNOTATION), reverse=True)
    for volume in kept[KEPT_MAX - 1 :]:
        former = _annotation(volume, naming.RECLAIM_POLICY_ANNOTATION)
        if former not in {"", volume["spec"][_POLICY]}:
            await _set_policy(kube, zone, volume, former)


async def _set_policy(
    kube: KubeApi, zone: OneZone, volume: Manifest, policy: str, **metadata: Any
) -> None:
    """Patch a volume's reclaim policy and metadata. Raise ``FactsChanged`` if it has changed."""
    name = volume["metadata"]["name"]
    metadata["resourceVersion"] = volume["metadata"]["resourceVersion"]
    change = {"metadata": metadata, "spec": {_POLICY: policy}}
    try:
        await kube.patch(_KIND, zone.namespace, name, change, manager=naming.FIELD_MANAGER)
    except (Conflict, NotFound) as error:
        raise FactsChanged(f"{_KIND} {name} changed meanwhile") from error


def _is_of_claim(volume: Manifest, zone: OneZone, claim: str) -> bool:
    """Return True if the volume's ``claimRef`` names this PVC in the zone's namespace."""
    reference = volume["spec"].get("claimRef") or {}
    return (reference.get("namespace"), reference.get("name")) == (zone.namespace, claim)


def _annotation(volume: Manifest, key: str) -> str:
    """Return an annotation of the volume, or ""."""
    return str((volume["metadata"].get("annotations") or {}).get(key, ""))
