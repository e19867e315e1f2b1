"""The users in whose name the leader acts."""

from __future__ import annotations

from dataclasses import replace

from oned.model.access.callers import Caller
from oned.model.accounts import denials
from oned.model.accounts.groups import Group
from oned.model.accounts.users import NO_EGID
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import unauthorized
from oned.model.common.ownership import CHOWNED
from oned.model.tables.levels import Level
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms.model import Vm


def caller(call: Call, uid: int, egid: int = NO_EGID) -> Caller:
    """Return a user with its present groups, or only with ``egid``; raise ``Failure`` if gone."""
    user = denials.load(call.reader, uid)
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


def limited(user: Caller, egid: int) -> Caller:
    """Leave a user only the group ``egid``, or none if the user has left it."""
    if egid == NO_EGID:
        return user
    return replace(user, gid=egid, groups=user.groups & {egid}, restricted=True)


def keep_group(call: Call, found: Vm | BackupJob) -> None:
    """Give the leader's later work on an object the groups of its owner's present session."""
    if call.caller.uid == found.uid and call.has(Level.SAFEGUARDS):
        found.egid = call.caller.egid if _is_limited(call, found) else NO_EGID


def group_for(call: Call, found: Vm | BackupJob) -> int:
    """Return the one group with which this call may act as an object's owner, or ``NO_EGID``."""
    return call.caller.egid if _is_limited(call, found) else found.egid


def _is_limited(call: Call, found: Vm | BackupJob) -> bool:
    """Whether the owner calls, with a token for one group."""
    return call.caller.restricted and call.caller.uid == found.uid and not call.author.is_admin


def _forget_group(draft: Draft, found: Vm | BackupJob) -> None:
    """A session cannot lift its own limit by changing the object's group."""
    if not _is_limited(draft.call, found):
        found.egid = NO_EGID


CHOWNED.of(Vm)(_forget_group)
CHOWNED.of(BackupJob)(_forget_group)
