"""Applies ``spec.storage.persistentVolumeClaimRetentionPolicy``.

Nothing owns the servers' PVCs or the Secrets that identify the zone, so no garbage collector can
delete them, however and whenever the OneZone goes. With ``whenDeleted: Delete``, a finalizer holds
the OneZone while the operator deletes them, if the spec still says so at that moment.
"""

from dataclasses import dataclass
from itertools import chain
from typing import override

from onezone_operator import naming
from onezone_operator.models.inventory import LOGIN, VOLUME
from onezone_operator.models.observed import Manifest, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.backup.ownership import find_awaited_backup
from onezone_operator.reconcile.effects import State
from onezone_operator.reconcile.objects.patches import PatchObject, build_owner_patch
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.refusals import find_refusal, unless_refused
from onezone_operator.reconcile.servers.lost_volumes import volume_of
from onezone_operator.reconcile.steps import (
    DeleteObject,
    DeleteVolume,
    Nothing,
    Step,
    Wait,
)
from onezone_operator.resources.metadata import is_foreign, is_owned

_WHY = "as whenDeleted says"


@dataclass(frozen=True, slots=True)
class SetFinalizer(Step):
    """Add or remove the finalizer that holds a OneZone until its data is deleted."""

    is_wanted: bool

    @property
    def sentence(self) -> str:
        if self.is_wanted:
            return f"Adding the finalizer {naming.ZONE_FINALIZER}"
        return f"Removing the finalizer {naming.ZONE_FINALIZER}"

    def finalizers(self, zone: OneZone) -> list[str]:
        """Return all of the OneZone's finalizers after this step."""
        others = [name for name in zone.metadata.finalizers if name != naming.ZONE_FINALIZER]
        return [*others, naming.ZONE_FINALIZER] if self.is_wanted else others

    @override
    def effect(self, state: State) -> State:
        return state.with_metadata(finalizers=self.finalizers(state.zone))


def plan_release(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Plan to take a PVC or key away from the OneZone that owns it, as in 0.7; or return None."""
    secrets = (
        ("Secret", name, live["metadata"]["resourceVersion"], live["metadata"]["ownerReferences"])
        for name, live in _identity_secrets(zone, observed).items()
        if is_owned(zone, live)
    )
    volumes = (
        (VOLUME, it.name, it.version, it.owners) for it in observed.volumes if not it.is_terminating
    )
    for kind, name, version, owners in chain(secrets, volumes):
        others = [owner for owner in owners if owner.get("uid") != zone.metadata.uid]
        if len(others) < len(owners):
            return build_owner_patch(kind, name, version, others)
    return None


def plan_finalizer(zone: OneZone) -> Step | None:
    """Plan to add or remove the finalizer, as whenDeleted says; or return None."""
    is_wanted = _deletes_data(zone)
    is_there = naming.ZONE_FINALIZER in zone.metadata.finalizers
    return None if is_there == is_wanted else SetFinalizer(is_wanted)


def plan_deletion(zone: OneZone, observed: ObservedZone) -> Step:
    """Return the next step for a OneZone that is being deleted. The last removes the finalizer.

    The data stays if the spec now says Retain, if the deletion orphans the OneZone's objects, or if
    this OneZone never took the data over.
    """
    if naming.ZONE_FINALIZER not in zone.metadata.finalizers:
        return Nothing("Deleted", "The OneZone is being deleted")
    servers = observed.objects.get(("StatefulSet", zone.name))
    orphans = "orphan" in zone.metadata.finalizers or (servers and not is_owned(zone, servers))
    erases = _deletes_data(zone) and zone.status.zone_uuid is not None and not orphans
    step = _plan_erasure(zone, observed, servers) if erases else plan_release(zone, observed)
    step = step or SetFinalizer(is_wanted=False)
    return find_refusal(zone, observed, step) or step


def _plan_erasure(zone: OneZone, observed: ObservedZone, servers: Manifest | None) -> Step | None:
    """Plan to delete the servers, then their volumes, then the keys. Return None once all are gone.

    The backups stay, but are given up: the next zone of this name starts empty.
    """
    if backup := find_awaited_backup(zone, observed):
        change = {"uid": backup.uid, "annotations": {naming.GIVEN_UP_ANNOTATION: "keep"}}
        step = PatchObject(naming.BACKUP_KIND, backup.name, "annotations", {"metadata": change})
        if unless_refused(zone, observed, step):
            return step
    if servers and not (metadata := servers["metadata"]).get("deletionTimestamp"):
        # The version guards against a cache that has yet to see the StatefulSet orphaned.
        version = metadata["resourceVersion"]
        return DeleteObject("StatefulSet", zone.name, metadata["uid"], _WHY, version)
    for volume in observed.volumes:
        if not volume.is_terminating:
            return DeleteObject(VOLUME, volume.name, volume.uid, _WHY)
    if observed.volumes:
        return Wait("OldObjectTerminating", "Waiting until the servers' PVCs are gone")
    for name, live in _identity_secrets(zone, observed).items():
        if not live["metadata"].get("deletionTimestamp"):
            return DeleteObject("Secret", name, live["metadata"]["uid"], _WHY)
    return None


def _identity_secrets(zone: OneZone, observed: ObservedZone) -> dict[str, Manifest]:
    """Return the existing Secrets that identify the zone, by name, except for the user's own."""
    users = None if LOGIN.is_used(zone) else zone.auth_secret_name
    return {
        name: live
        for name in naming.identity_secret_names(zone.name)
        if name != users
        and (live := observed.objects.get(("Secret", name))) is not None
        and not is_foreign(zone, live)
    }


def _deletes_data(zone: OneZone) -> bool:
    return zone.spec.storage.persistent_volume_claim_retention_policy.when_deleted == "Delete"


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
