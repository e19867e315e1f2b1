"""Authorization for single objects, whole types and lists.

Permissions and ACL rules grant rights; ``oned.model.accounts.delegation`` limits those on users and
groups. The oneadmin group has every right, and only locks restrict it.
"""

from collections.abc import Sequence
from typing import NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from oned.model.access.acl import IN_CLUSTERS, ObjectType
from oned.model.access.callers import Caller
from oned.model.access.permissions import BY_RESTORE, Permissions, Right
from oned.model.access.rules import Rules
from oned.model.accounts import delegation
from oned.model.calls import subjects, wording
from oned.model.calls.failures import Failure, unauthorized
from oned.model.pools.objects import MODELS, Header, Kind, PoolObject
from oned.model.tables.entry import Reader, Value

_IDS_IN_STATEMENT_MAX = 20_000
_HELD = "locked since a restore of the zone, until an administrator runs 'onezone reclaim'"
_NEEDED = {ObjectType[it] for it in ("NET", "SECGROUP", "IMAGE", "DATASTORE", "VMGROUP")}
"""The types that a template or VM refers to. The caller may never have seen such an ID."""
_VERBS = {
    Right.USE: "use",
    Right.MANAGE: "change",
    Right.ADMIN: "administer",
    Right.CREATE: "create",
}


class AccessCheck(Struct, frozen=True):
    """A right that a call needs, on an object or (``oid`` -1) on a type.

    Attributes:
        target: the object, or no more than its header where that is enough to decide.
        read_only: why an import has kept the object read-only, which only its deletion ignores.
    """

    right: Right
    type: ObjectType
    oid: int = -1
    uid: int = -1
    gid: int = -1
    permissions: Permissions = Permissions(0)
    blocked: bool = False
    target: PoolObject | Header | None = None
    read_only: str = ""

    def __str__(self) -> str:
        where = f" [{self.oid}]" if self.oid >= 0 else ""
        return f"{self.right.name} {self.type.name}{where}"


def needs(
    right: Right, target: PoolObject | Header, kind: Kind, *, lock: bool = True
) -> AccessCheck:
    """Build an ``AccessCheck`` for ``right`` on the object ``target``, without evaluating it.

    ``lock=False`` ignores the object's lock, and also a read-only mark left by an import.
    """
    return AccessCheck(
        right,
        kind.type,
        target.oid,
        target.uid,
        target.gid,
        target.permissions,
        blocked=lock and target.lock is not None and target.lock.blocks(right),
        target=target,
        read_only=target.read_only if lock else "",
    )


def create(kind: Kind) -> AccessCheck:
    """Build the check of the right to create objects of a kind.

    A new object belongs to the caller's primary group, so a rule for that group applies.
    """
    return AccessCheck(Right.CREATE, kind.type)


def refusal(caller: Caller, check: AccessCheck, rules: Rules, *, is_removal: bool = False) -> str:
    """Return the reason why ``caller`` fails the check, or "" if access is allowed.

    ``is_removal`` allows access to an object that was imported read-only.
    """
    if check.read_only and not is_removal:
        return refusal(caller, check, rules, is_removal=True) or (
            f"{check.type.name} [{check.oid}] was imported read-only: {check.read_only}"
        )
    if check.blocked:
        if caller.is_admin:
            return f"{check.type.name} is locked. [{check.oid}]"
        if _is_held(check) and _permitted(caller, check, rules):
            return f"Not authorized to perform {check}: it is {_HELD}"
    elif caller.is_admin:
        return ""
    elif _permitted(caller, check, rules):
        reason = delegation.refusal(caller, check.right, check.type, check.target, rules)
        return f"Not authorized to perform {check}: {reason}" if reason else ""
    return f"Not authorized to perform {check}"


def denied(
    caller: Caller, missing: Sequence[AccessCheck], rules: Rules, *, is_removal: bool
) -> Failure:
    """Build the AUTHORIZATION failure that lists the failed checks in ``missing``.

    Its ``attribute`` refers to the object of the first check.
    """
    texts = [refusal(caller, check, rules, is_removal=is_removal) for check in missing]
    reasons = [
        _reason(caller, check, rules) or text for check, text in zip(missing, texts, strict=True)
    ]
    attribute = subjects.id_of(_word(missing[0])) if missing[0].oid >= 0 else ""
    reason = ". ".join(dict.fromkeys(reasons))
    return unauthorized(caller.uid, "; ".join(texts), attribute=attribute, reason=reason)


def _reason(caller: Caller, check: AccessCheck, rules: Rules) -> str:
    """Return an everyday explanation of a failed check, or "" if its ``refusal`` text suffices."""
    noun = wording.noun(_word(check))
    what = f"{noun} {check.oid}" if check.oid >= 0 else f"{noun}s"
    # Without the right to use an object, the caller may not know its name.
    use = replace(check, right=Right.USE, blocked=False, read_only="")
    if isinstance(check.target, PoolObject) and not refusal(caller, use, rules):
        what = f"the {noun} “{check.target.name}”"
    elif check.right is Right.USE and check.oid >= 0 and check.type in _NEEDED:
        what = f"one of the {noun}s that this needs"
    forbidden = f"You may not {_VERBS[check.right]} {what}"
    if not (caller.is_admin or _permitted(caller, check, rules)):
        return forbidden
    if check.blocked:
        return f"It is {_HELD}" if _is_held(check) else "It is locked. Unlock it first"
    if check.read_only:
        return ""
    return (
        f"{forbidden}: {delegation.refusal(caller, check.right, check.type, check.target, rules)}"
    )


def _is_held(check: AccessCheck) -> bool:
    """Return True if a restore of the zone has locked the checked object."""
    lock = check.target.lock if check.target else None
    return lock is not None and lock.request == BY_RESTORE


def _word(check: AccessCheck) -> str:
    """Return the word that messages use for the type of the checked object."""
    return MODELS[check.type].KIND.word if check.type in MODELS else str(check.type.name)


def _permitted(caller: Caller, check: AccessCheck, rules: Rules) -> bool:
    """Return True if the permission bits or an ACL rule grant the right. Locks are ignored."""
    permissions = check.permissions
    if check.oid >= 0:
        # A session restricted to one group has no owner rights in other groups.
        is_user = check.type is ObjectType.USER
        is_open = not caller.restricted or check.gid in caller.groups or is_user
        if check.uid == caller.uid and is_open and permissions.owner(check.right):
            return True
        if check.gid in caller.groups and permissions.group(check.right):
            return True
        if permissions.other(check.right):
            return True
    target = check.target
    clusters = () if target is None else None if target.is_private else target.cluster_ids
    gid = caller.gid if check.right is Right.CREATE and check.oid < 0 else check.gid
    return rules.allow(caller, check.right, check.type, check.oid, gid, clusters=clusters)


class Condition(NamedTuple):
    """A condition on the rows of a table, without WHERE, and its parameters; empty for all rows."""

    sql: str = ""
    parameters: tuple[Value, ...] = ()


def any_of(conditions: Sequence[Condition]) -> Condition:
    """Join conditions with OR. Without any, the result selects all rows."""
    parameters = tuple(value for each in conditions for value in each.parameters)
    return Condition(" OR ".join(each.sql for each in conditions), parameters)


def visible(
    caller: Caller, kind: Kind, rules: Rules, reader: Reader, *, only_own: bool = False
) -> Condition:
    """Build the SQL condition that selects the objects of ``kind`` that the caller may list.

    An empty condition selects all rows. Administrators always get that one.
    """
    return any_of(grounds(caller, kind, rules, reader, only_own=only_own))


def grounds(
    caller: Caller, kind: Kind, rules: Rules, reader: Reader, *, only_own: bool = False
) -> list[Condition]:
    """Return a condition for each reason why the caller may list objects; none if they see all.

    These are the caller's own objects and, unless ``only_own``, those on which permissions or ACL
    rules grant USE.
    """
    if caller.is_admin:
        return []
    # A session restricted to one group has no owner rights in other groups.
    is_limited = caller.restricted and kind.type is not ObjectType.USER
    owned = f"uid = ? AND gid IN ({numbers(caller.groups)})" if is_limited else "uid = ?"
    if only_own:
        return [Condition(owned, (caller.uid,))]
    granted = rules.visible(caller, kind.type)
    if granted.everything and not kind.private_in:
        return []
    conditions = ["other_u = 1", f"group_u = 1 AND gid IN ({numbers(caller.groups)})"]
    public = (
        " AND ".join(f"oid NOT IN (SELECT oid FROM {table})" for table in kind.private_in) or "1"  # noqa: S608
    )
    if granted.everything:
        conditions.append(public)
    elif members := frozenset[int]().union(
        *(_members(reader, kind, cluster_id) for cluster_id in granted.clusters)
    ):
        conditions.append(f"oid IN ({numbers(members)}) AND {public}")
    if granted.oids:
        conditions.append(f"oid IN ({numbers(granted.oids)})")
    if granted.gids:
        conditions.append(f"gid IN ({numbers(granted.gids)})")
    return [Condition(owned, (caller.uid,)), *map(Condition, conditions)]


def _members(reader: Reader, kind: Kind, cluster_id: int) -> set[int]:
    """Return the IDs of the objects of ``kind`` in a cluster; none if the cluster is missing."""
    cluster = MODELS[ObjectType.CLUSTER].load(reader, cluster_id)
    return set(getattr(cluster, IN_CLUSTERS[kind.type])) if cluster else set()


def numbers(ids: frozenset[int]) -> str:
    """Join the lowest ``_IDS_IN_STATEMENT_MAX`` IDs with commas, for an SQL ``IN`` list.

    There may be too many to pass as parameters.
    """
    return ", ".join([str(int(number)) for number in sorted(ids)[:_IDS_IN_STATEMENT_MAX]])
