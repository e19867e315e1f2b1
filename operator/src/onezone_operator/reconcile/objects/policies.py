"""Finds the backup storages that NetworkPolicies must allow, and the policies to delete."""

from onezone_operator.models.backups import BackupStorage
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.steps import DeleteObject, Step
from onezone_operator.resources.policies import POLICY, policy_names


def backup_storages(zone: OneZone, observed: ObservedZone) -> tuple[BackupStorage, ...]:
    """Return the storages in spec.backup and in all the zone's OneZoneBackups, with duplicates.

    Jobs must reach them to take backups, and to delete old ones.
    """
    schedule = zone.spec.backup
    storages = [schedule.storage if schedule is not None else None]
    for backup in observed.backups:
        if backup.zone == zone.name:
            storages += [backup.spec.storage, backup.status.storage]
    return tuple(storage for storage in storages if storage is not None)


def plan_spare_policy(zone: OneZone, observed: ObservedZone) -> Step | None:
    """Return the step that deletes a leftover NetworkPolicy if the spec disables them, or None."""
    if zone.spec.network_policy.enabled:
        return None
    for name in policy_names(zone.name):
        live = observed.objects.get((POLICY, name))
        if live is not None and not live["metadata"].get("deletionTimestamp"):
            uid = live["metadata"]["uid"]
            return DeleteObject(POLICY, name, uid, "which is disabled")
    return None
