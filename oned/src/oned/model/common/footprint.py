"""DOCUMENT_QUOTA: how much of the database one user's documents, or VM templates, may fill."""

from __future__ import annotations

from collections.abc import Callable

from oned.model.access.callers import ONEADMIN
from oned.model.calls.call import Call
from oned.model.calls.failures import Code, Failure
from oned.model.common.resource import at_most
from oned.model.pools.objects import Kind, PoolObject
from oned.model.tables import rows
from oned.model.tables.entry import Reader

_USAGE = (
    "SELECT count(*), coalesce(sum(length(CAST(body AS BLOB))), 0),"
    " sum(CASE WHEN oid = ? THEN length(CAST(body AS BLOB)) END)"
    " FROM {table} WHERE uid = ?"
)


def _usage(reader: Reader, table: str, uid: int, but: int) -> tuple[int, int, int | None]:
    """Return count and bytes of the user's other objects, and the bytes of ``but`` if owned."""
    ((count, size, own),) = reader.rows(*rows.loose(table, _USAGE.format(table=table))(but, uid))
    if own is None:
        return int(count or 0), int(size or 0), None
    return int(count or 0) - 1, int(size or 0) - int(own), int(own)


def limit(kind: Kind, call: Call, uid: int, oid: int) -> Callable[[PoolObject], None]:
    """Return a check of an object against its owner's DOCUMENT_QUOTA, by count and size.

    Concurrent calls are checked independently, so together they can exceed the quota.
    """
    quota = call.config.document_quota
    is_limited = quota.documents >= 0 or quota.size_mb >= 0
    if not is_limited or call.caller.is_admin or uid == ONEADMIN:
        return lambda _found: None
    count, size, before = _usage(call.reader, kind.table, uid, oid)

    def check(found: PoolObject) -> None:
        now = len(found.body().encode())
        if before is not None and now <= before:
            return
        for used, most, name in (
            (count + 1, quota.documents, f"{kind.type.name}S"),
            ((size + now) / 2**20, quota.size_mb, "SIZE"),
        ):
            if 0 <= most < used:
                raise Failure(
                    Code.AUTHORIZATION,
                    f"user [{uid}] limit of {most} reached for {name} quota in {kind.type.name}",
                )

    return check


def within(kind: Kind, most: int) -> Callable[[Call, int, int], Callable[[PoolObject], None]]:
    """The quota of objects that count in DOCUMENT_QUOTA, and have ``most`` characters at most."""

    def quota(call: Call, uid: int, oid: int) -> Callable[[PoolObject], None]:
        checks = at_most(most)(call, uid, oid), limit(kind, call, uid, oid)

        def check(found: PoolObject) -> None:
            for each in checks:
                each(found)

        return check

    return quota
