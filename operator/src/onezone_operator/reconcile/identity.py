"""Reads a zone's UUID, and whether its database exists, from the CA's Secret and the status."""

from onezone_operator.models.memo import Memo, first_uid, read_memo
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone


def zone_uuid(zone: OneZone, observed: ObservedZone) -> str | None:
    """Return the zone's UUID from the CA's Secret, or else from the status."""
    if observed.authority is not None and observed.authority.zone_uuid:
        return observed.authority.zone_uuid
    return zone.status.zone_uuid


def zone_memo(zone: OneZone, observed: ObservedZone) -> Memo | None:
    """Return the status saved in the OneZone's memo annotation, if it describes this zone.

    Return None if there is no memo, or its zone UUID differs from that in the CA's Secret or the
    status. If neither has a UUID, one of the volumes must have the memo's. So a saved manifest that
    is applied without its CA or volumes declares a new zone.
    """
    if (memo := read_memo(zone.metadata)) is None:
        return None
    known = zone_uuid(zone, observed)
    present = [known] if known else [volume.zone_uuid for volume in observed.volumes]
    return memo if (memo.status.get("zoneUUID") or "") in present else None


def zone_origin(zone: OneZone, observed: ObservedZone) -> str:
    """Return the UID of the OneZone that created the zone, which a restore does not change."""
    return first_uid(zone.metadata) if zone_memo(zone, observed) else zone.metadata.uid


def is_bootstrapped(zone: OneZone, observed: ObservedZone) -> bool:
    """Return True if the status or the CA's Secret records that the database was ever created."""
    return zone.status.bootstrapped or (
        observed.authority is not None and observed.authority.bootstrapped
    )
