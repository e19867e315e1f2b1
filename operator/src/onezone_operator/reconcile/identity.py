"""Reads a zone's UUID, and whether its database exists, from the CA's Secret and the status."""

from __future__ import annotations

from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone


def zone_uuid(zone: OneZone, observed: ObservedZone) -> str | None:
    """Return the zone's UUID from the CA's Secret, or else from the status."""
    if observed.authority is not None and observed.authority.zone_uuid:
        return observed.authority.zone_uuid
    return zone.status.zone_uuid


def is_bootstrapped(zone: OneZone, observed: ObservedZone) -> bool:
    """Whether the zone's database was ever created. Either record is enough."""
    return zone.status.bootstrapped or (
        observed.authority is not None and observed.authority.bootstrapped
    )
