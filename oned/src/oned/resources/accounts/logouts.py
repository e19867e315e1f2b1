"""Logins of the web console that were ended before they expired.

A login is a signed ticket (``oned.api.logins.tickets``): only its end is stored.
"""

import re
from typing import NamedTuple

from oned.model.accounts import delegation
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.draft import DELETED, Draft
from oned.model.calls.failures import unauthorized, wrong_parameter
from oned.model.calls.registry import Registry, string
from oned.model.tables.entry import Reader
from oned.model.tables.table import Table

LOGIN_ID = r"[0-9]{10}-[0-9a-f]{16}"
"""The time of the login and a random part, so that IDs sort by age."""

KEPT = 64
"""Logouts that are stored for a user. Dropping the oldest ends all logins that are older still."""


class Logouts(NamedTuple):
    """The ended logins of a user: all IDs up to ``horizon``, and those listed in ``body``."""

    uid: int
    horizon: str = ""
    body: str = ""


LOGOUTS = Table("user_logouts", Logouts, shared=False)


def register(registry: Registry) -> None:
    """Register the API method ``one.user.logout``."""
    registry.write(
        "one.user.logout",
        _logout,
        string("login_id"),
        when_disabled=True,
        summary="End one of the caller's logins to the web console (not in OpenNebula)",
    )


def has_ended(reader: Reader, uid: int, login_id: str) -> bool:
    """Return True if the user's console login ``login_id`` has been logged out."""
    row = LOGOUTS.get(reader, uid)
    return row is not None and (login_id <= row.horizon or login_id in row.body)


def end_all(draft: Draft, uid: int) -> None:
    """End a user's console logins to this zone, except those of the current second.

    Does nothing if no trusted time is available.
    """
    call = draft.call
    offsets = call.clock_offsets()
    if offsets.is_held or call.is_time_sure():
        now = call.now + round(offsets.expiry)
        row = draft.get(LOGOUTS, uid) or Logouts(uid)
        draft.put(LOGOUTS, row._replace(horizon=max(row.horizon, f"{now:010}")))


def _logout(call: Call, login_id: str) -> int:
    """Record that one of the caller's console logins has ended, and return the caller's ID.

    If the user then has more than ``KEPT`` stored logouts, the oldest is dropped, and all logins
    older than that one end too.
    """
    if call.caller.restricted and not call.caller.is_admin:
        raise unauthorized(call.caller.uid, f"Cannot end a login: {delegation.RESTRICTED}")
    if not re.fullmatch(LOGIN_ID, login_id):
        raise wrong_parameter("This is not the ID of a console login")
    uid = call.load(User, call.caller.uid).oid
    with Draft(call) as draft:
        row = draft.get(LOGOUTS, uid) or Logouts(uid)
        ended = sorted({*row.body.split(), login_id})
        horizon = row.horizon
        if len(ended) > KEPT:
            # An ID from the future must not end logins that have yet to be made.
            horizon = max(horizon, min(ended.pop(0), f"{call.now:010}"))
        draft.put(LOGOUTS, Logouts(uid, horizon, " ".join(ended)))
    return uid


@DELETED.of(User)
def _forget(draft: Draft, user: User) -> None:
    """Delete the stored logouts of a deleted user."""
    if draft.get(LOGOUTS, user.oid):
        draft.delete(LOGOUTS, user.oid)
