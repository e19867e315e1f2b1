"""The methods of resources that have an owner: chmod, chown, lock and unlock."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypeVar

from oned.model.access.permissions import KEEP, LOCK_LEVELS, Lock, Right
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.draft import UNLOCKED, Draft, Reactions, save
from oned.model.calls.failures import Code, Failure, action_error, internal_error
from oned.model.calls.registry import Parameter, Registry, Type, integer
from oned.model.common import usage
from oned.model.common.resource import Resource
from oned.model.pools import objects
from oned.model.pools.elements import LOCK
from oned.model.pools.objects import PoolObject

T = TypeVar("T", bound=PoolObject)

CHOWNED = Reactions()
"""An object got another user or group. The table still has the former ones."""

BITS = tuple(
    integer(f"{who}_{right}") for who in ("owner", "group", "other") for right in ("u", "m", "a")
)
_OTHER_BITS = slice(6, 9)
_ADMIN_BITS = (2, 5, 8)


def _manage(resource: Resource[T]) -> tuple[str]:
    return (f"MANAGE {resource.kind.type.name}",)


def set_permissions(call: Call, found: PoolObject, given: Sequence[int]) -> None:
    """Change the nine bits; it takes ADMIN for the admin bits, MANAGE for all others."""
    old = found.permissions
    bits = [
        KEEP if bit == (old.mode >> (8 - position) & 1) else bit
        for position, bit in enumerate(given)
    ]
    disabled = not (call.config.enable_other_permissions or call.caller.is_admin)
    if disabled and any(bit != KEEP for bit in bits[_OTHER_BITS]):
        raise Failure(
            Code.AUTHORIZATION,
            f"User [{call.caller.uid}] : 'other' permissions is disabled in oned.conf.",
        )
    needs_admin = any(bits[position] != KEEP for position in _ADMIN_BITS)
    right = Right.ADMIN if needs_admin else Right.MANAGE
    call.authorize(needs(right, found, found.KIND))
    try:
        found.permissions = old.changed(bits)
    except ValueError as error:
        raise internal_error(str(error)) from None


def register_chmod(registry: Registry, resource: Resource[T]) -> None:
    """``chmod(id, nine bits)``."""

    def chmod(call: Call, oid: int, *given: int) -> int:
        found = call.load(resource.model, oid)
        set_permissions(call, found, given)
        save(call, found)
        return oid

    registry.write(
        f"one.{resource.noun}.chmod",
        chmod,
        integer("id"),
        *BITS,
        at_master=resource.is_shared,
        rights=_manage(resource),
        summary=f"Change the permissions of a {resource.kind.word}",
    )


def set_owner(draft: Draft, resource: Resource[T], oid: int, uid: int, gid: int) -> T:
    """Give an object to another user or group, if the caller may."""
    call = draft.call
    user = call.load(User, uid) if uid >= 0 else None
    group = call.load(Group, gid) if gid >= 0 else None
    found = call.load(resource.model, oid)
    wanted = [needs(Right.MANAGE, found, resource.kind)]
    if user and uid != found.uid:
        wanted.append(needs(Right.MANAGE, user, User.KIND))
    if group and gid != found.gid:
        wanted.append(needs(Right.USE, group, Group.KIND))
    call.authorize(*wanted)
    kind = resource.kind
    old = (found.uid, found.gid)
    is_trusted = bool(resource.authorship and resource.authorship.is_trusted(call, found))
    if user:
        taken = objects.named(call.reader, kind, found.name, uid) if kind.per_owner else None
        if taken not in (None, oid):
            raise internal_error(
                f"USER [{uid}] already owns {kind.type.name} [{taken}] with NAME {found.name}",
                attribute="USER_ID",
            )
        if uid != found.uid:
            resource.handed_over(found)
        found.uid = uid
        found.uname = user.name
    if group:
        found.gid = gid
        found.gname = group.name
    if user or group:
        resource.quota(call, found.uid, oid)(found)
    usage.move(draft, resource.usage(found), old=old, new=(found.uid, found.gid))
    if resource.authorship:
        resource.authorship.record(draft, found, is_trusted=is_trusted)
    draft.update(found)
    if old != (found.uid, found.gid):
        CHOWNED.run(draft, found)
    return found


def register_chown(registry: Registry, resource: Resource[T]) -> None:
    """``chown(id, uid, gid)``, -1 keeps; quota usage moves with the object."""

    def chown(call: Call, oid: int, uid: int, gid: int) -> int:
        with Draft(call) as draft:
            set_owner(draft, resource, oid, uid, gid)
        return oid

    registry.write(
        f"one.{resource.noun}.chown",
        chown,
        integer("id"),
        integer("user_id"),
        integer("group_id"),
        at_master=resource.is_shared,
        rights=_manage(resource),
        summary=f"Give a {resource.kind.word} to another user or group",
    )


def register_lock(registry: Registry, resource: Resource[T]) -> None:
    """``lock(id, level, test=false)`` and ``unlock(id)``."""

    def lock(call: Call, oid: int, level: int, test: bool) -> int:
        found = call.load_authorized(resource.model, oid, Right.MANAGE, lock=False)
        stored = LOCK_LEVELS.get(level)
        if stored is None:
            raise action_error("Wrong lock level specified", attribute="LEVEL")
        if found.lock and test:
            raise action_error("The resource is already locked")
        if found.lock and found.lock.owner != call.caller.uid and not call.caller.is_admin:
            raise action_error("Error trying to lock the resource.")
        found.lock = Lock(stored, call.caller.uid, call.now)
        save(call, found)
        return oid

    def unlock(call: Call, oid: int) -> int:
        found = call.load_authorized(resource.model, oid, Right.MANAGE, lock=False)
        if found.lock is None:
            return oid
        if found.lock.owner != call.caller.uid and not call.caller.is_admin:
            raise action_error("Cannot unlock: Lock is owned by another user")
        found.lock = None
        with Draft(call) as draft:
            UNLOCKED.run(draft, draft.update(found))
        return oid

    assert LOCK in resource.kind.elements
    registry.write(
        f"one.{resource.noun}.lock",
        lock,
        integer("id"),
        integer("level"),
        Parameter("test", Type.BOOLEAN, default=False),
        at_master=resource.is_shared,
        rights=_manage(resource),
        summary=f"Lock a {resource.kind.word}: use (1), management (2) or administration (3)",
    )
    registry.write(
        f"one.{resource.noun}.unlock",
        unlock,
        integer("id"),
        at_master=resource.is_shared,
        rights=_manage(resource),
        summary=f"Unlock a {resource.kind.word}",
    )
