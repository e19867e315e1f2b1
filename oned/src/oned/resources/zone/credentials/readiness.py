"""Decides whether a zone that an earlier release or an import has made may be protected now.

Protection cannot be undone, and makes ``one_key`` indispensable. So it waits until no zone of the
federation can return to release 0.7, and every server can seal backups that hold that key.
"""

from oned.model import activation, standby
from oned.model.accounts import protection
from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.common import sealing
from oned.model.federation import membership
from oned.model.tables import levels
from oned.model.tables.entry import Reader
from oned.resources.zone.credentials import conversion


def is_due(reader: Reader) -> bool:
    """Return True for an unprotected zone that is active, at level 9 or above.

    A standby follows its primary, and an inactive import may yet return to OpenNebula.
    """
    return (
        not protection.is_on(reader)
        and levels.of(reader) >= levels.Level.SAFE_DEFAULTS
        and activation.phase(reader) is activation.Phase.ACTIVE
        and not standby.is_read_only(reader)
    )


def obstacle(call: Call) -> str:
    """Return a clause that says what protection has to wait for, or "" if there is nothing."""
    own = call.membership
    others = [it for it in membership.members(call.reader) if it.zone_id != own.zone_id]
    if own.epoch and (below := membership.describe_below(others, membership.SAFE_DEFAULTS)):
        return f"it would spread to {below}, whose level is below {levels.Level.SAFE_DEFAULTS}"
    if (key := sealing.find_key(call)) is None:
        return "the leader lacks the zone's one_key"
    if lacking := sealing.peers_without(call, key):
        return f"the leader's one_key is not on {', '.join(lacking)}"
    own_id = call.servers.status().server_id
    peers = {peer.name for peer in call.servers.configuration().members if peer.server_id != own_id}
    if silent := peers - set(call.reader.observed.peer_keys or ()):
        return f"the one_key of {', '.join(sorted(silent))} cannot be checked"
    return ""


def protect(call: Call) -> None:
    """Turn protection on if it is due. Raises ``Failure`` if there is an ``obstacle``."""
    if is_due(call.reader):
        if reason := obstacle(call):
            raise action_error(reason)
        conversion.begin(call)
