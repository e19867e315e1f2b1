"""Prevents copied users and groups from taking over local objects through a reused ID.

An ID may mean one account in this zone, and another in the master.
"""

from collections.abc import Iterator, Mapping
from itertools import islice

from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.failures import action_error
from oned.model.federation.scopes import SHARED
from oned.model.pools.objects import MODELS, PoolObject
from oned.model.tables import counters, rows
from oned.model.tables.entry import Reader, Row
from oned.resources.federation.shared import Part

_OWNERS = ((User, "uid", "uname"), (Group, "gid", "gname"))
FIRST = (0, 1)
"""The accounts of a new zone, which mean the same in every zone."""

_NAMED_MAX = 10

type _Wanted = Mapping[tuple[Part, Row], Row | None]


def _local_models() -> list[type[PoolObject]]:
    return [MODELS[each] for each in sorted(MODELS) if each not in SHARED]


def highest(reader: Reader) -> tuple[int, int]:
    """Return the highest user ID and group ID among all accounts and the owners of local
    objects.
    """
    highest_ids = []
    for owner, column, _ in _OWNERS:
        places = [
            (owner.KIND.table, "oid"),
            *((model.KIND.table, column) for model in _local_models()),
        ]
        queries = (rows.loose(table, f"SELECT max({name}) FROM {table}") for table, name in places)  # noqa: S608
        highest_ids.append(max(int(reader.rows(*query())[0][0] or 0) for query in queries))
    return highest_ids[0], highest_ids[1]


def check(reader: Reader, wanted: _Wanted) -> None:
    """Raise ``Failure`` if copying the rows ``wanted`` would give a local object another owner.

    That happens if the ID of its user or group belongs to another account in ``wanted``, or is one
    that the master has yet to assign.
    """
    if misowned := list(islice(_misowned(reader, wanted), _NAMED_MAX + 1)):
        more = " and more" if len(misowned) > _NAMED_MAX else ""
        raise action_error(
            "The copy waits, because the master has other users or groups for these IDs, or will"
            f" have: {', '.join(misowned[:_NAMED_MAX])}{more}."
            " Give these objects to oneadmin with chown, or remove VMs that are DONE with"
            " 'onedb purge-done'"
        )


def _misowned(reader: Reader, wanted: _Wanted) -> Iterator[str]:
    """Yield a description of each local object that the copied rows would give another owner.

    The ID of such an object's user or group either has another name in ``wanted``, or lies above
    the ID counter in ``wanted``, so that a future account would get it.
    """
    for owner, column, name_in in _OWNERS:
        arriving: dict[int, str] = {}
        unused = range(0)
        for (part, key), row in wanted.items():
            if row and part.model is owner and key[0] not in FIRST:
                before = part.table.read(reader, key)
                if before is None or before[1] != row[1]:
                    arriving[int(row[0] or 0)] = str(row[1])
            elif row and part.table is counters.ROWS and part.only == owner.KIND.table:
                unused = range(int(row[1] or 0) + 1, counters.OID_MAX + 1)
        if not (ids := [*arriving, *unused[:1], *unused[-1:]]):
            continue
        for model in _local_models():
            table = model.KIND.table
            sql = f"SELECT oid, {column} FROM {table} WHERE {column} BETWEEN ? AND ? ORDER BY oid"  # noqa: S608
            for oid, held_by in reader.rows(*rows.search(table, sql)(min(ids), max(ids))):
                if held_by in unused or held_by in arriving:
                    name = getattr(model.load(reader, int(oid or 0)), name_in)
                    if name != arriving.get(int(held_by or 0)):
                        yield f"{model.KIND.word} {oid} of {owner.KIND.word} {held_by} ({name})"
