"""``AS_UID`` and ``AS_GID``: creates an object for another user or group."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

from oned.model.access.callers import Caller
from oned.model.access.permissions import Right
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.failures import unauthorized
from oned.model.common import checks
from oned.model.pools.objects import PoolObject
from oned.model.tables.counters import OID_MAX
from oned.template import Template
from oned.template.types import Integer

NAMES = ("AS_UID", "AS_GID")

_ID = Integer(0, OID_MAX)


def take_owner(call: Call, template: Template) -> Caller:
    """Remove AS_UID and AS_GID from ``template``, and return the identity that they ask for.

    As in OpenNebula, a missing value or 0 means the caller's own ID; a 0 may add a warning to the
    reply. Without AS_GID, the identity keeps the caller's groups.

    Raises:
        Failure: an ID is invalid or unknown, or the caller may not manage that user or group.
    """
    owner = call.caller
    uid, gid = (checks.optional(template, name, _ID, 0) for name in NAMES)
    for name, own in zip(NAMES, (owner.uid, owner.gid), strict=True):
        if own and _ID.read(template.get(name), None) == 0:
            call.warn(f"{name}=0 stands for your own ID, {own}.")
        template.remove(name)
    if uid in (0, owner.uid) and gid in (0, owner.gid):
        return owner
    if uid not in (0, owner.uid):
        owner = replace(owner, uid=uid, uname=call.load_authorized(User, uid, Right.MANAGE).name)
    if gid:
        group = call.load_authorized(Group, gid, Right.MANAGE)
        owner = replace(owner, gid=gid, gname=group.name, groups=frozenset({gid}))
    return owner


def check_stored(call: Call, source: PoolObject, extra: Template, *, is_trusted: bool) -> None:
    """Raise ``Failure`` if the stored template ``source`` has an AS_UID or AS_GID other than 0 or
    the caller's.

    Otherwise its author could get an object that was created with the rights of the caller's
    groups. The attribute is accepted if an administrator wrote it (``is_trusted``), if the caller's
    ``extra`` template also sets it, or if the caller is an ordinary user who owns ``source``.
    """
    if is_trusted or (source.uid == call.caller.uid and not call.caller.is_admin):
        return
    for name, own in zip(NAMES, (call.caller.uid, call.caller.gid), strict=True):
        if name not in extra and _ID.read(source.template.get(name), 0) not in (0, own):
            raise unauthorized(
                call.caller.uid,
                f"{name} is in a template that a user wrote. To confirm it, give it as an extra"
                f" attribute; {name}=0 overrides it",
                attribute=name,
            )


@contextmanager
def as_owner(call: Call, owner: Caller) -> Iterator[None]:
    """Set ``call.caller`` to ``owner`` inside the block, so that their rights and quotas apply.

    ``call.author`` remains the authenticated user.
    """
    caller = call.caller
    call.caller = owner
    try:
        yield
    finally:
        call.caller = caller
