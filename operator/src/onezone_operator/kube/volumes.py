"""Writes for a storage change: expand a PVC, and delete a StatefulSet without its pods.

Both require the observed version, because a request of a killed operator may arrive after its
successor has moved on.
"""

from onezone_operator import naming
from onezone_operator.errors import (
    Conflict,
    FactsChanged,
    Forbidden,
    Invalid,
    NotFound,
    VolumeRefused,
)
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.onezone import OneZone


async def expand_volume(
    kube: KubeApi, zone: OneZone, name: str, *, uid: str, version: str, size: str
) -> None:
    """Set the requested size of the PVC with this uid and version.

    Raises:
        FactsChanged: it is gone, or changed meanwhile.
        VolumeRefused: its storage class, a quota or an admission rule does not allow it.
    """
    change = {
        "metadata": {"uid": uid, "resourceVersion": version},
        "spec": {"resources": {"requests": {"storage": size}}},
    }
    try:
        await kube.patch(
            "PersistentVolumeClaim", zone.namespace, name, change, manager=naming.FIELD_MANAGER
        )
    except (Conflict, NotFound) as error:
        raise FactsChanged(f"the claim {name} changed meanwhile") from error
    except (Forbidden, Invalid) as error:
        raise VolumeRefused(error.said) from error


async def delete_stateful_set(kube: KubeApi, zone: OneZone, *, uid: str, version: str) -> None:
    """Delete the StatefulSet with this uid and version, and leave its pods running.

    Raises:
        FactsChanged: it changed meanwhile.
    """
    try:
        await kube.delete(
            "StatefulSet", zone.namespace, zone.name, uid=uid, version=version, orphans=True
        )
    except NotFound:
        return
    except Conflict as error:
        raise FactsChanged("the StatefulSet changed meanwhile") from error
