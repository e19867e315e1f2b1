"""DOCUMENT_QUOTA: how much of the database the objects of one user or group may fill."""

from collections.abc import Callable, Collection

from oned.model.access.callers import ONEADMIN
from oned.model.calls import long_changes, wording
from oned.model.calls.call import Call
from oned.model.calls.failures import Code, Failure, internal_error
from oned.model.calls.slices import Steps
from oned.model.common.resource import at_most
from oned.model.pools.objects import Kind, PoolObject
from oned.model.tables import rows
from oned.model.tables.entry import Reader, Statement

_OF_USER = (
    "SELECT count(*), coalesce(sum(length(CAST(body AS BLOB))), 0),"
    " sum(CASE WHEN oid = ? THEN length(CAST(body AS BLOB)) END)"
    " FROM {table} WHERE uid = ?"
)
_OF_GROUP = (
    "SELECT count(*), coalesce(sum(size), 0), sum(CASE WHEN oid = ? THEN size END) FROM"
    " (SELECT oid, length(CAST(body AS BLOB)) AS size FROM {table} INDEXED BY {table}_access"
    " WHERE oid IN (SELECT oid FROM {table} WHERE gid = ?) LIMIT -1)"
)
"""``LIMIT`` keeps the subquery apart, so that every SQLite takes the sizes from the index."""
_SIZE = (
    "SELECT coalesce(sum(length(CAST(body AS BLOB))), 0) FROM {table} INDEXED BY {table}_access"
    " WHERE oid IN (SELECT value FROM json_each(?))"
)

REWRITTEN_MAX = 4 << 20
"""Bytes of the objects that one call loads in order to change them all. No entry holds more."""


def change_all[T: PoolObject](
    call: Call, model: type[T], oids: Collection[int], change: Callable[[T], None]
) -> Steps[None]:
    """Return a generator that loads each existing object in ``oids`` and passes it to ``change``.

    The generator yields after each object, so that the server can pause.

    Raises:
        Failure: the objects together are too large for one log entry. This is checked before any is
            parsed.
    """
    kind = model.KIND
    wanted = sorted(oids)
    query = rows.loose(kind.table, _SIZE.format(table=kind.table))
    if int(call.reader.rows(*query(str(wanted)))[0][0] or 0) > REWRITTEN_MAX:
        raise internal_error(
            f"Nothing was changed: this call would change {len(wanted)} {kind.word}s with more"
            f" than {REWRITTEN_MAX >> 20} MiB in total. Remove some, or shorten their templates"
        )
    return long_changes.for_each(call, model, wanted, change)


def _usage(reader: Reader, query: Statement) -> tuple[int, int, int | None]:
    """Run ``query``, which measures an owner's objects and, separately, the one being checked.

    Returns:
        The number of the owner's other objects, their total bytes, and the stored bytes of the
        checked object. The last is None if the owner does not have that object yet.
    """
    ((count, size, own),) = reader.rows(*query)
    if own is None:
        return int(count or 0), int(size or 0), None
    return int(count or 0) - 1, int(size or 0) - int(own), int(own)


def limit(kind: Kind, call: Call, uid: int, oid: int) -> Callable[[PoolObject], None]:
    """Return a function that checks the new version of object ``oid`` against DOCUMENT_QUOTA.

    It raises ``Failure`` if the user ``uid`` or the object's group would exceed the quota. An
    object that the owner already has passes unless it grows. Groups get ``group_factor`` times the
    quota, or no limit if that is negative. User and group oneadmin, and administrators' calls, are
    exempt. Concurrent calls can together exceed the quota.
    """
    quota = call.config.document_quota
    is_limited = quota.documents >= 0 or quota.size_mb >= 0
    if not is_limited or call.caller.is_admin:
        return lambda _found: None

    def check(candidate: PoolObject) -> None:
        """Raise ``Failure`` if storing the object would exceed its user's or its group's quota."""
        new_size = len(candidate.body().encode())
        if uid != ONEADMIN:
            check_owner("user", uid, _OF_USER, 1, new_size)
        if quota.group_factor >= 0 and candidate.gid != ONEADMIN:
            check_owner("group", candidate.gid, _OF_GROUP, quota.group_factor, new_size)

    def check_owner(word: str, owner: int, sql: str, factor: int, new_size: int) -> None:
        """Raise ``Failure`` if an object of ``new_size`` bytes takes ``owner`` over its limits.

        These are ``factor`` times the quota. ``word`` is "user" or "group", and ``sql`` reads its
        usage. An object that the owner already has always passes, unless it grows.
        """
        query = rows.loose(kind.table, sql.format(table=kind.table))
        count, size, before = _usage(call.reader, query(oid, owner))
        if before is not None and new_size <= before:
            return
        for used, base_limit, name, unit in (
            (count + 1, quota.documents, f"{kind.type.name}S", ""),
            ((size + new_size) / 2**20, quota.size_mb, "SIZE", " MB"),
        ):
            if base_limit >= 0 and (most := base_limit * factor) < used:
                whose = "your" if word == "user" else "the group's"
                raise Failure(
                    Code.AUTHORIZATION,
                    f"{word} [{owner}] limit of {most} reached for {name} quota in"
                    f" {kind.type.name}",
                    reason=f"This would exceed {whose} quota for {wording.noun(kind.word)}s,"
                    f" which is {most}{unit}",
                )

    return check


def within(kind: Kind, most: int) -> Callable[[Call, int, int], Callable[[PoolObject], None]]:
    """Return a ``Resource.quota`` hook that enforces DOCUMENT_QUOTA and a size limit.

    The hook takes (call, user ID, object ID), and returns a function that checks an object.
    ``most`` is the limit on the characters of one object's XML.
    """

    def quota(call: Call, uid: int, oid: int) -> Callable[[PoolObject], None]:
        """Return a function that checks the object ``oid`` of the user ``uid``.

        It raises ``Failure`` if the object is too large, or exceeds DOCUMENT_QUOTA.
        """
        checks = at_most(most)(call, uid, oid), limit(kind, call, uid, oid)

        def check(candidate: PoolObject) -> None:
            """Raise ``Failure`` if the object is too large, or exceeds DOCUMENT_QUOTA."""
            for check_limit in checks:
                check_limit(candidate)

        return check

    return quota
