"""A plain zone as the operator of 0.7 has left it: HTTP, and no key."""

from typing import Any
from unittest import mock

from onezone_operator.models.onezone import OneZone
from onezone_operator.models.tls import TlsStatus
from onezone_operator.reconcile import protocols
from tests.operator.support.sealing import SealedWorld
from tests.operator.support.settling import settle

FORMER, PRESENT = "oned:0.7.0", "oned:0.8.0"


async def former_zone(**spec: Any) -> SealedWorld:
    """Return a zone at rest that runs ``FORMER``, with the defaults of that release's CRD."""
    world = SealedWorld(known_levels={PRESENT: 9, "oned:0.8.1": 9})
    switches = {"tls": {"enabled": False, "allowHttp": False}, "protectCredentials": False}
    world.put("OneZone", "zone", {"spec": {"replicas": 3, "image": FORMER, **switches, **spec}})
    plain = TlsStatus(protocols="HTTP", scheme="http")
    with (
        mock.patch.object(OneZone, "with_defaults", lambda zone: zone),
        mock.patch.object(protocols, "_confirm", return_value=plain),
        mock.patch.object(protocols, "is_left_behind", return_value=True),
    ):
        await settle(world)
    del world.objects["Secret", "zone-tls"]
    world.restart_operator()
    world.requests.clear()
    return world
