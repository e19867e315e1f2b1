"""The users in whose name the leader acts."""

from __future__ import annotations

from dataclasses import replace

from oned.model.access.callers import Caller
from oned.model.accounts.groups import Group
from oned.model.accounts.users import NO_EGID, User
from oned.model.calls.call import Call
from oned.model.calls.failures import unauthorized


def caller(call: Call, uid: int, egid: int = NO_EGID) -> Caller:
    """Return a user with its present groups, or only with ``egid``; raise ``Failure`` if gone."""
    user = User.load(call.reader, uid)
    if user is None or not user.enabled:
        raise unauthorized(uid, "The user is deleted or disabled")
    found = Caller(uid, user.gid, user.name, user.gname, frozenset(user.groups), call.caller.umask)
    if egid == NO_EGID:
        return found
    if egid not in user.groups:
        raise unauthorized(uid, f"The user has left group {egid}")
    group = call.view(Group, egid)
    return replace(
        found, gid=group.oid, gname=group.name, groups=frozenset([group.oid]), restricted=True
    )
