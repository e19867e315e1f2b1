"""Applies ``spec.storage.persistentVolumeClaimRetentionPolicy``.

The StatefulSet always retains its PVCs. It is a derived object, and deleting or scaling it must
not destroy data.
"""

from onezone_operator import naming
from onezone_operator.models.inventory import VOLUME
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.objects.patches import PatchObject
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.servers.lost_volumes import volume_of
from onezone_operator.reconcile.steps import DeleteVolume, Step
from onezone_operator.resources.metadata import build_owner


def plan_volume_owner(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Plan to make the OneZone own a PVC, or no longer, as whenDeleted says; or return None.

    A PVC that is being deleted with an earlier OneZone is left alone.
    """
    is_wanted = zone.spec.storage.persistent_volume_claim_retention_policy.when_deleted == "Delete"
    for volume in observed.volumes:
        others = [owner for owner in volume.owners if owner.get("uid") != zone.metadata.uid]
        is_owned = len(others) < len(volume.owners)
        is_going = volume.is_terminating or any(owner["kind"] == naming.KIND for owner in others)
        if is_owned != is_wanted and not is_going:
            # The StatefulSet's controller warns of a PVC that has another controller.
            owners = [*others, build_owner(zone) | {"controller": False}] if is_wanted else others
            metadata = {"resourceVersion": volume.version, "ownerReferences": owners}
            return PatchObject(VOLUME, volume.name, "owner", {"metadata": metadata})
    return None


def plan_spare_volume(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> Step | None:
    """Plan to delete the PVC of a server that scaling has just removed, if whenScaled says so.

    Return None if there is none. The PVC stays until the next step has removed its pod.
    """
    assert diagnosis.leader is not None
    policy = zone.spec.storage.persistent_volume_claim_retention_policy
    if policy.when_scaled != "Delete" or not diagnosis.is_settled:
        return None
    members = {member.name for member in diagnosis.members}
    for pod in observed.pods:
        is_spare = (naming.server_ordinal(zone.name, pod.name) or 0) >= zone.spec.replicas
        volume = volume_of(observed, pod.name)
        if is_spare and pod.name not in members and volume and not volume.is_terminating:
            return DeleteVolume(pod.name, volume.name, volume.uid, None, diagnosis.leader.name)
    return None
