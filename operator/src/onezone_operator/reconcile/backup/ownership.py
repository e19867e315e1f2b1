"""Tells a zone's own backups from those of earlier zones and histories with its name.

A new zone, also a restored one, has a new UUID. A restore in place, a rebuild or a revert of the
volumes keeps the UUID, and begins a new history.
"""

from onezone_operator import naming
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.onezonebackup import OneZoneBackup
from onezone_operator.reconcile.identity import zone_uuid
from onezone_operator.reconcile.quorum import diagnose


def zone_backups(zone: OneZone, observed: ObservedZone) -> tuple[OneZoneBackup, ...]:
    """Return the backups whose zoneRef has this zone's name, oldest first."""
    return tuple(backup for backup in observed.backups if backup.zone == zone.name)


def own_backups(zone: OneZone, observed: ObservedZone) -> tuple[OneZoneBackup, ...]:
    """Return the zone's backups without those of an earlier zone of its name, oldest first."""
    uuids = {None, zone_uuid(zone, observed)}
    return tuple(it for it in zone_backups(zone, observed) if it.status.zone_uuid in uuids)


def former_backups(zone: OneZone, observed: ObservedZone) -> tuple[OneZoneBackup, ...]:
    """Return the backups of earlier zones and histories, which the retention leaves, oldest first.

    Histories are told apart only while a leader reports the current one.
    """
    uuid = zone_uuid(zone, observed)
    leader = diagnose(observed, zone_uuid=uuid).leader
    history = leader.history if leader else ""
    return tuple(
        backup
        for backup in zone_backups(zone, observed)
        if backup.status.zone_uuid not in {None, uuid}
        or (history and backup.status.history not in {None, history})
    )


def is_in_own_volume(zone: OneZone, backup: OneZoneBackup) -> bool:
    """Return True if the backup is stored in the PVC that the operator creates for backups."""
    volume = backup.status.storage.volume if backup.status.storage else None
    return volume is not None and volume.claim_name == naming.backup_claim_name(zone.name)


def find_awaited_backup(zone: OneZone, observed: ObservedZone) -> OneZoneBackup | None:
    """Return the newest successful backup under this zone's name, unless it is given up.

    Backups whose PVC is gone do not count.
    """
    usable = [
        backup
        for backup in zone_backups(zone, observed)
        if backup.has_succeeded
        and not (observed.lacks_backup_volume and is_in_own_volume(zone, backup))
    ]
    if not usable or naming.GIVEN_UP_ANNOTATION in usable[-1].metadata.annotations:
        return None
    return usable[-1]
