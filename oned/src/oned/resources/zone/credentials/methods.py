"""Implements ``one.zone.protectcredentials``, which turns on the protection of credentials."""

from oned.model.accounts import protection
from oned.model.calls.call import Call
from oned.model.calls.failures import Code, action_error, transient, unauthorized
from oned.model.calls.registry import Registry, integer
from oned.model.common import sealing
from oned.model.tables import levels
from oned.resources.zone.credentials import conversion


def register(registry: Registry) -> None:
    registry.write(
        "one.zone.protectcredentials",
        _protect,
        integer("id"),
        when_disabled=True,
        rights=("group oneadmin",),
        summary="Hash passwords slowly and encrypt other credentials (not in OpenNebula)",
    )


def _protect(call: Call, oid: int) -> int:
    """Turn protection on unless it is on, and return the zone's ID. Conversion follows later.

    Raises:
        Failure: the caller is no administrator, ``oid`` is another zone, or a server lacks the
            zone's key.
    """
    if not call.caller.is_admin:
        raise unauthorized(call.caller.uid, "Only the group oneadmin may protect credentials")
    if oid != call.zone_id:
        raise action_error(
            "A zone's credentials have to be protected through its own endpoints."
            f" This is zone {call.zone_id}"
        )
    if not protection.is_on(call.reader):
        _require_key_on_peers(call)
        conversion.begin(call)
    return oid


def _require_key_on_peers(call: Call) -> None:
    """Raise ``Failure`` unless this server and each connected member has the zone's ``one_key``.

    A member that is down only causes a warning, because it reports a missing key on its return.
    """
    own = sealing.fingerprint(sealing.zones_key(call))
    if (reported := call.reader.observed.peer_keys) is None:
        return
    own_id = call.servers.status().server_id
    peers = {peer.name for peer in call.servers.configuration().members if peer.server_id != own_id}
    if lacking := sorted(name for name in peers if reported.get(name, own) != own):
        raise action_error(
            f"Nothing was changed: the leader's one_key is not on {', '.join(lacking)}. Every"
            " server needs it to verify tokens: see 'onezone check'"
        )
    silent = peers - reported.keys()
    absent = call.servers.lagging(levels.FLOOR)  # Every connected server supports that level.
    if starting := sorted(silent.difference(absent)):
        raise transient(
            f"Nothing was changed: the one_key of {', '.join(starting)} is not checked yet",
            Code.ACTION,
        )
    if silent:
        call.warn(f"Not connected, so not checked for one_key: {', '.join(sorted(silent))}.")
