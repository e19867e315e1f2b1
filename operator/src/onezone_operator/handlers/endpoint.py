"""Reads the zone's ENDPOINT attribute while it may still be a URL of plain HTTP."""

from dataclasses import replace

from onezone_operator.errors import ZoneError
from onezone_operator.handlers.active_leader import find_active_leader
from onezone_operator.kube.observe import Credentials
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.zone.interface import ZoneApi


async def observe_endpoint(
    zone_api: ZoneApi, zone: OneZone, observed: ObservedZone, credentials: Credentials | None
) -> ObservedZone:
    """Return ``observed`` with the ENDPOINT that the leader reports, or with the call's error.

    It is read while both protocols are served, and after a restore, which may bring an old one.
    An answer also proves that the current scheme works.
    """
    is_restored = zone.restore or any(task.spec.type == "Restore" for task in observed.tasks)
    is_settled = zone.status.holds("Reconciled") and zone.status.holds("Activated")
    if not (zone.api.protocols == "Both" or (is_restored and not is_settled)) or not credentials:
        return observed
    if (leader := find_active_leader(zone, observed, credentials)) is None:
        return observed
    _, address = leader
    try:
        endpoint = await zone_api.read_endpoint(address, credentials.session)
    except ZoneError as error:
        return replace(observed, zone_endpoint_problem=str(error))
    return replace(observed, zone_endpoint=endpoint)
