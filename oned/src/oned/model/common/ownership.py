"""The methods of resources that have an owner: chmod, chown, lock and unlock."""

from collections.abc import Sequence

from oned.model.access.permissions import KEEP, LOCK_LEVELS, Lock, Right
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls import wording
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

CHOWNED = Reactions()
"""An object got another user or group. The table still has the former ones."""

CHMODDED = Reactions()
"""``register_chmod``'s method set an object's permissions. The table has the former ones."""

BITS = tuple(
    integer(f"{who}_{right}") for who in ("owner", "group", "other") for right in ("u", "m", "a")
)
_OTHER_BITS = slice(6, 9)
_ADMIN_BITS = (2, 5, 8)


def _manage[T: PoolObject](resource: Resource[T]) -> tuple[str]:
    """Return the ``rights`` argument for registering a method, such as ``("MANAGE IMAGE",)``."""
    return (f"MANAGE {resource.kind.type.name}",)


def set_permissions(call: Call, found: PoolObject, given: Sequence[int]) -> None:
    """Change the permissions of the object ``found`` in memory, or raise ``Failure``.

    ``given`` has chmod's nine numbers: 1 sets a bit, 0 clears it, and -1 keeps it. The caller needs
    the ADMIN right to change an admin bit, and otherwise MANAGE. Without ENABLE_OTHER_PERMISSIONS,
    only administrators may change the bits for others.
    """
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


def register_chmod[T: PoolObject](registry: Registry, resource: Resource[T]) -> None:
    """Register the method ``one.<noun>.chmod(id, nine bits)``."""

    def chmod(call: Call, oid: int, *bits: int) -> int:
        """Change and store an object's permissions, if the caller may. Return its ID."""
        target = call.load(resource.model, oid)
        set_permissions(call, target, bits)
        with Draft(call) as draft:
            CHMODDED.run(draft, draft.update(target))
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


def set_owner[T: PoolObject](
    draft: Draft, resource: Resource[T], oid: int, uid: int, gid: int
) -> T:
    """Give the object ``oid`` to the user ``uid`` and the group ``gid`` in the draft, and return
    it.

    An ID of -1 keeps the current user or group. The quota usage moves along, and the record of who
    wrote privileged values is kept. If the user changes, ``resource.handed_over`` removes the
    former owner's secrets. The ``CHOWNED`` callbacks run if the user or group changed.

    Raises:
        Failure: an object or a right is missing, the user has an object of this name, or a quota
            would be exceeded.
    """
    call = draft.call
    user = call.load(User, uid) if uid >= 0 else None
    group = call.load(Group, gid) if gid >= 0 else None
    target = draft.edit(resource.model, oid)
    wanted = [needs(Right.MANAGE, target, resource.kind)]
    if user and uid != target.uid:
        wanted.append(needs(Right.MANAGE, user, User.KIND))
    if group and gid != target.gid:
        wanted.append(needs(Right.USE, group, Group.KIND))
    call.authorize(*wanted)
    kind = resource.kind
    old = (target.uid, target.gid)
    is_trusted = bool(resource.authorship and resource.authorship.is_trusted(call, target))
    if user:
        taken = objects.named(call.reader, kind, target.name, uid) if kind.per_owner else None
        if taken not in (None, oid):
            raise internal_error(
                f"USER [{uid}] already owns {kind.type.name} [{taken}] with NAME {target.name}",
                attribute="USER_ID",
                reason=f"The new owner has another {wording.noun(kind.word)} of this name."
                " Rename one of them first",
            )
        if uid != target.uid:
            resource.handed_over(target)
        target.uid = uid
        target.uname = user.name
    if group:
        target.gid = gid
        target.gname = group.name
    if user or group:
        resource.quota(call, target.uid, oid)(target)
    used = {**resource.usage(call, target)}
    for metric, amount in resource.usage_in_rows(draft, target).items():
        used[metric] = used.get(metric, 0) + amount
    usage.move(draft, used, old=old, new=(target.uid, target.gid))
    if resource.authorship:
        resource.authorship.record(draft, target, is_trusted=is_trusted)
    if old != (target.uid, target.gid):
        CHOWNED.run(draft, target)
    return target


def register_chown[T: PoolObject](registry: Registry, resource: Resource[T]) -> None:
    """Register the method ``one.<noun>.chown(id, uid, gid)``."""

    def chown(call: Call, oid: int, uid: int, gid: int) -> int:
        """Give an object to the user ``uid`` and the group ``gid``, and return its ID.

        An ID of -1 keeps the current one. The quota usage moves along, and a former owner's secrets
        may be removed. Raise ``Failure`` if a right is missing, the name is taken or a quota is
        exceeded.
        """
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


def register_lock[T: PoolObject](registry: Registry, resource: Resource[T]) -> None:
    """Register the methods ``one.<noun>.lock(id, level, test=false)`` and ``unlock(id)``."""

    def lock(call: Call, oid: int, level: int, test: bool) -> int:
        """Lock an object at ``level``, and return its ID. With ``test``, fail if it is locked.

        Only an administrator may replace another user's lock.
        """
        target = call.load_authorized(resource.model, oid, Right.MANAGE, lock=False)
        stored = LOCK_LEVELS.get(level)
        if stored is None:
            raise action_error("Wrong lock level specified", attribute="LEVEL")
        if target.lock and test:
            raise action_error("The resource is already locked")
        if target.lock and target.lock.owner != call.caller.uid and not call.caller.is_admin:
            raise action_error("Error trying to lock the resource.")
        target.lock = Lock(stored, call.caller.uid, call.now)
        save(call, target)
        return oid

    def unlock(call: Call, oid: int) -> int:
        """Remove an object's lock, run the ``UNLOCKED`` callbacks, and return the object's ID.

        Nothing changes if it is not locked. Only an administrator may remove another user's lock.
        """
        target = call.load_authorized(resource.model, oid, Right.MANAGE, lock=False)
        if target.lock is None:
            return oid
        if target.lock.owner != call.caller.uid and not call.caller.is_admin:
            raise action_error("Cannot unlock: Lock is owned by another user")
        target.lock = None
        with Draft(call) as draft:
            UNLOCKED.run(draft, draft.update(target))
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
