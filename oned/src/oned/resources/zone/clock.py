"""Implements ``one.zone.acceptclock``, which confirms the time after the clocks have jumped."""

from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.effects import AcceptClock
from oned.model.calls.failures import action_error
from oned.model.calls.registry import Registry, integer
from oned.model.zones import Zone


def register(registry: Registry) -> None:
    registry.write(
        "one.zone.acceptclock",
        _accept,
        integer("id"),
        when_disabled=True,
        rights=("ADMIN ZONE",),
        summary="Make the leader's clock the zone's time, after it has jumped (not in OpenNebula)",
    )


def _accept(call: Call, oid: int) -> int:
    """Set ``call.effect`` so that the leader's clock becomes the zone's time.

    Return the zone's ID.
    """
    if oid != call.zone_id:
        raise action_error("A clock has to be accepted through the target zone endpoints")
    call.load_authorized(Zone, oid, Right.ADMIN)
    call.effect = AcceptClock()
    return oid
