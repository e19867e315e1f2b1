"""DOCUMENT_QUOTA: how much of the database one user's documents, or VM templates, may fill."""

from __future__ import annotations

from collections.abc import Callable

from oned.model.access.callers import ONEADMIN
from oned.model.calls.call import Call
from oned.model.calls.failures import Code, Failure
from oned.model.pools.objects import Kind, PoolObject
from oned.model.tables import rows
from oned.model.tables.entry import Reader

_USAGE = (
    "SELECT count(*), coalesce(sum(length(CAST(body AS BLOB))), 0),"
    " sum(CASE WHEN oid = ? THEN length(CAST(body AS BLOB)) END)"
    " FROM {table} WHERE uid = ?"
)


def _usage(reader: Reader, table: str, uid: int, but: int) -> tuple[int, int, int | None]:
    """Number and bytes of a user's objects without ``but``; and of ``but``, if it is one."""
    ((count, size, own),) = reader.rows(*rows.loose(table, _USAGE.format(table=table))(but, uid))
    if own is None:
        return int(count or 0), int(size or 0), None
    return int(count or 0) - 1, int(size or 0) - int(own), int(own)


def limit(kind: Kind, call: Call, uid: int, oid: int) -> Callable[[PoolObject], None]:
    """Refuses what exceeds DOCUMENT_QUOTA of an object's owner, by number or by size.

    Calls in flight do not see each other, so that as many as are answered at a time may exceed it.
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
