"""Builds the identities with which the leader does background work in a user's name.

A VM or backup job stores its login token's effective group (``egid``), so that later work on it has
no more rights than the owner's session had. ``NO_EGID`` means that there is no restriction.
"""

from dataclasses import replace

from oned.model.access.callers import Caller
from oned.model.accounts import denials
from oned.model.accounts.groups import Group
from oned.model.accounts.users import NO_EGID
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import unauthorized
from oned.model.common.ownership import CHOWNED
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms.model import Vm


def caller(call: Call, uid: int, egid: int = NO_EGID) -> Caller:
    """Return a ``Caller`` for a user, with all current groups or restricted to ``egid``.

    Raises:
        Failure: the user is deleted or disabled, or has left the group ``egid``.
    """
    user = denials.load(call.reader, uid)
    if user is None or not user.enabled:
        raise unauthorized(uid, "The user is deleted or disabled")
    unrestricted = Caller(
        uid, user.gid, user.name, user.gname, frozenset(user.groups), call.caller.umask
    )
    if egid == NO_EGID:
        return unrestricted
    if egid not in user.groups:
        raise unauthorized(uid, f"The user has left group {egid}")
    group = call.view(Group, egid)
    return replace(
        unrestricted,
        gid=group.oid,
        gname=group.name,
        groups=frozenset([group.oid]),
        restricted=True,
    )


def limited(user: Caller, egid: int) -> Caller:
    """Return ``user`` restricted to the group ``egid``, or unchanged for ``NO_EGID``.

    The result has no groups if the user has left that group.
    """
    if egid == NO_EGID:
        return user
    return replace(user, gid=egid, groups=user.groups & {egid}, restricted=True)


def keep_group(call: Call, found: Vm | BackupJob) -> None:
    """Set ``found.egid`` to the group restriction of the calling session.

    An unrestricted session or an administrator sets ``NO_EGID``. Does nothing unless the caller
    owns the object.
    """
    if call.caller.uid == found.uid:
        found.egid = call.caller.egid if _is_limited(call, found) else NO_EGID


def group_for(call: Call, found: Vm | BackupJob) -> int:
    """Return the group restriction for work in the name of the owner of ``found``.

    If the owner calls with a restricted token and is no administrator, that is the token's group.
    Otherwise it is the stored ``found.egid``, which may be ``NO_EGID``.
    """
    return call.caller.egid if _is_limited(call, found) else found.egid


def _is_limited(call: Call, owned: Vm | BackupJob) -> bool:
    """Return True if the object's owner calls with a token for one group, and is no
    administrator.
    """
    return call.caller.restricted and call.caller.uid == owned.uid and not call.author.is_admin


def _forget_group(draft: Draft, owned: Vm | BackupJob) -> None:
    """Clear ``owned.egid`` after the object's owner or group has changed.

    It is kept if the caller is the owner, uses a restricted token and is no administrator. Such a
    session must not lift its own restriction by changing the object's group.
    """
    if not _is_limited(draft.call, owned):
        owned.egid = NO_EGID


CHOWNED.of(Vm)(_forget_group)
CHOWNED.of(BackupJob)(_forget_group)
