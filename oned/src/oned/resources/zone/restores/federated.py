"""Builds the messages that tell an administrator what a restore or rebuild does in a federation.

``own`` is the restored zone's membership, and ``later`` that of the newer database which it
replaces.
"""

from oned.model.federation.membership import Membership, Role

_ONE_AUTH = (
    "oneadmin has the password of one_auth only until then, and afterwards the federation's. If"
    " these differ, correct one_auth."
)
_QUOTAS = (
    "Other zones do not have this zone's quotas. Users and groups that were created after the"
    " backup return with the default quotas: set theirs again."
)


def _is_deposed(own: Membership, later: Membership) -> bool:
    """Return True if ``later`` shows the zone as a slave of a newer master than ``own`` knows."""
    if not (own.epoch and later.epoch and later.is_slave):
        return False
    return later.epoch.federation == own.epoch.federation and later.epoch.rank > own.epoch.rank


def why_no_rollback(own: Membership, later: Membership) -> str:
    """Return why the federation's accounts cannot be rolled back to this backup, or "" if they can.

    Only a zone that was the master at the backup, and has not been replaced as such, can roll them
    back.
    """
    if own.epoch is None:
        return "the restored zone is in no federation, so it has the backup's accounts anyway"
    if own.is_slave:
        return f"the restored zone is a slave. Restore its master, zone {own.epoch.master.zone_id}"
    if later.epoch and _is_deposed(own, later):
        return f"zone {later.epoch.master.zone_id} has become the master since the backup"
    return ""


def notes(own: Membership, later: Membership, *, is_held: bool = False) -> list[str]:
    """Return notes on a restore's effects in the federation; none if neither membership has one.

    Args:
        own: of the restored zone.
        later: of the database that it replaces, or of the end of its archive.
        is_held: the accounts are to be rolled back.
    """
    warnings = []
    if later.epoch and (own.epoch is None or own.epoch.federation != later.epoch.federation):
        warnings += _dropped_out(own, later)
    if own.epoch is None:
        return warnings
    if is_held:
        return [
            *warnings,
            (
                "The zone is the master of a federation, in which no zone can change shared objects"
                " until you run 'onezone federation resume --roll-back' here. That shows what all"
                " zones will lose, and asks. oneadmin then has the password of one_auth in all."
            ),
        ]
    if own.is_slave or _is_deposed(own, later):
        role_note = (
            "The zone is a slave in a federation. Once it is active, it copies users and other"
            " shared objects from its master again, and rewinds no other zone."
        )
        if later.role is Role.MASTER and later.zone_id == own.zone_id:
            role_note = (
                "The zone has become the master of its federation since the backup. Once it is"
                " active, its slaves tell it so, and it takes their newer users and other shared"
                " objects. See 'onezone federation status'."
            )
    else:
        role_note = (
            "The zone is the master of a federation, and rewinds no other zone. Once it is active,"
            " it takes newer users and other shared objects from its slaves; no zone can change"
            " them meanwhile. 'onezone federation status' says if it waits for you."
        )
    return [*warnings, role_note, _ONE_AUTH, _QUOTAS]


def _dropped_out(own: Membership, later: Membership) -> list[str]:
    """Return the warning and the advice for a backup from outside the zone's present federation."""
    assert later.epoch is not None
    first = "" if later.is_slave else "run 'onezone federation promote --force' in a slave, then "
    return [
        (
            f"Warning: this zone was the {later.role} {later.zone_id} of federation"
            f" {later.epoch.federation}, but the backup is from outside it. The restored zone has"
            f" the ID {own.zone_id} and the backup's accounts. The other zones keep theirs."
        ),
        (
            f"To stay in the federation, restore a later backup. Otherwise {first}expel zone"
            f" {later.zone_id} in the master, and invite it again."
        ),
    ]
