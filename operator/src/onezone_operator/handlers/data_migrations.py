"""Asks a zone's leader for its data migrations, which a rolling upgrade waits for."""

import contextlib
from dataclasses import replace

from onezone_operator.errors import ZoneError
from onezone_operator.handlers.active_leader import find_leader
from onezone_operator.kube.observe import Credentials
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.servers.upgrade import plan_held_image
from onezone_operator.zone.interface import ZoneApi


async def observe_data_migrations(
    zone_api: ZoneApi, zone: OneZone, observed: ObservedZone, credentials: Credentials | None
) -> ObservedZone:
    """Return ``observed`` with the unfinished data migrations, or None there if no leader answers.

    The leader is called only if nothing else holds back a new image, and the answer could.
    """
    unknown = replace(observed, data_migrations=None)
    if plan_held_image(zone, observed) == plan_held_image(zone, unknown):
        return observed
    if credentials is not None and (leader := find_leader(zone, observed, credentials)):
        with contextlib.suppress(ZoneError):
            names = await zone_api.read_data_migrations(leader[1], credentials.session)
            return replace(observed, data_migrations=names)
    return unknown
