"""The database schema, with OpenNebula's table names (``src/sql/OneDB.cc``).

``REPLICATED`` tables are in snapshots, and are equal on all servers at the same applied index. The
other tables are local to a server.
"""

from collections.abc import Iterator
from typing import Any, get_type_hints

from sqlalchemy import (
    BigInteger,
    Column,
    Index,
    Integer,
    MetaData,
    String,
    Table,
    Text,
    UniqueConstraint,
    text,
)

from oned.conversion.history import NARROW_TABLES, TABLE_LEVELS
from oned.model.pools import paths
from oned.model.pools.objects import Kind
from oned.model.tables import attributes
from oned.model.tables.table import Table as Declaration
from oned.resources.catalogue import MODELS, TABLES

metadata = MetaData()

SIZE = "length(CAST(body AS BLOB))"
"""An object's size in bytes, which is cheaper than counting characters.

Queries must use exactly this expression, or SQLite ignores the index.
"""


def _pool(kind: Kind) -> Table:
    """Build a pool's table: ID, name, XML body, and the columns that lists filter by."""
    name = kind.table
    extra = [Column(column, Integer, nullable=False) for column in kind.columns]
    unique = ("name", "uid") if kind.per_owner else ("name",)
    names = [UniqueConstraint(*unique, name=f"{kind.root.lower()}_name")] if kind.taken_by else []
    return Table(
        name,
        metadata,
        Column("oid", Integer, primary_key=True, autoincrement=False),
        Column("name", String(128), nullable=False),
        Column("body", Text, nullable=False),
        Column("uid", Integer, nullable=False),
        Column("gid", Integer, nullable=False),
        Column("owner_u", Integer, nullable=False),
        Column("group_u", Integer, nullable=False),
        Column("other_u", Integer, nullable=False),
        *extra,
        *names,
        # A covering index for filtering and sizing lists. Without it, SQLite has to read each body
        # to reach the columns after it.
        *(
            Index(
                f"{name}_{suffix}",
                *("oid", "uid", "gid", "group_u", "other_u"),
                *kind.columns,
                text(SIZE),
                sqlite_where=text(kind.live) if suffix == "live" else None,
            )
            for suffix in (("access", "live") if kind.live else ("access",))
        ),
        *([Index(f"{name}_size", "uid", text(SIZE))] if kind.has_sizes else ()),
        *([Index(f"{name}_found", text(kind.found_by))] if kind.found_by else ()),
        *_for_filters(kind),
    )


def _for_filters(kind: Kind) -> Iterator[Index]:
    """Yield the indexes that ``Kind.ids_where`` needs for list filters and for a user's objects."""
    name = kind.table
    live = [text(f"({kind.live})")] if kind.live else []
    if not kind.taken_by:
        yield Index(f"{name}_name", "name", *live)
    if kind.is_indexed_by_owner:
        if not kind.has_sizes:
            yield Index(f"{name}_owner", "uid", *live)
        yield Index(f"{name}_group", "gid", *live, "group_u")
        yield Index(f"{name}_public", "other_u", *live, sqlite_where=text("other_u = 1"))
    for tag in kind.filtered_by:
        yield Index(f"{name}_{tag.lower()}", text(paths.number_in_sql(kind, tag)))


def _declared(table: Declaration[Any]) -> Table:
    """Build the SQLAlchemy table for a table declaration, and register it in ``metadata``."""
    indexed = set(table.key).union(*table.indexes)
    types = get_type_hints(table.row)
    # MySQL's INTEGER holds no time after 2038. The oldest tables already exist with it.
    is_wide = table.name not in NARROW_TABLES
    number = BigInteger().with_variant(Integer, "sqlite") if is_wide else Integer()
    columns: list[Column[Any]] = [
        Column(
            name,
            number if issubclass(types[name], int) else String(128) if name in indexed else Text,
            primary_key=name in table.key,
            autoincrement=False,
            nullable=False,
        )
        for name in table.columns
    ]
    indexes = [Index("_".join((table.name, *names)), *names) for names in table.indexes]
    unique = [UniqueConstraint(*names, name=name) for name, names in table.unique.items()]
    # Without a rowid, the rows of one owner are adjacent and the key needs no second tree.
    return Table(
        table.name, metadata, *columns, *unique, *indexes, sqlite_with_rowid=len(table.key) == 1
    )


_LAYOUTS = (*(model.KIND.rows for model in MODELS), *TABLES)

LEVELS = {table.name: TABLE_LEVELS.get(table.name, int(table.level)) for table in _LAYOUTS}
"""The zone level that adds each table."""

_KINDS = sorted((model.KIND for model in MODELS), key=lambda kind: (LEVELS[kind.table], kind.type))
_TABLES = sorted(TABLES, key=lambda table: (LEVELS[table.name], table.name))

declared = {table.name: _declared(table) for table in _TABLES}

pools = tuple(map(_pool, _KINDS))

pool_control = Table(
    "pool_control",
    metadata,
    Column("tablename", String(32), primary_key=True),
    Column("last_oid", BigInteger, nullable=False),
)

db_versioning = Table(
    "db_versioning",
    metadata,
    Column("oid", Integer, primary_key=True, autoincrement=False),
    Column("version", String(256), nullable=False),
    Column("timestamp", Integer, nullable=False),
    Column("comment", String(256), nullable=False),
)

# The first and last tables delimit a pass of digests, so they are the same at every level.
system_attributes = declared.pop(attributes.TABLE)

REPLICATED = (
    *pools,
    *declared.values(),
    pool_control,
    db_versioning,
    system_attributes,
)

logdb = Table(
    "logdb",
    metadata,
    # In SQLite an INTEGER key is the rowid. Any other key needs a second B-tree.
    Column(
        "log_index",
        BigInteger().with_variant(Integer, "sqlite"),
        primary_key=True,
        autoincrement=False,
    ),
    Column("term", Integer, nullable=False),
    Column("sqlcmd", Text, nullable=False),
    Column("timestamp", Integer, nullable=False),
    Column("fed_index", BigInteger, nullable=False),
    Column("applied", Integer, nullable=False),
    Column("members", Text, nullable=False),
    Column("checksum", Integer, nullable=False),
)
"""The Raft log.

Two columns extend OpenNebula's: ``members`` has the configuration of an entry that changes it, and
``checksum`` is a CRC-32 (see ``oned.storage.records``).
"""

raft_state = Table(
    "raft_state",
    metadata,
    Column("name", String(32), primary_key=True),
    Column("value", Text, nullable=False),
)
"""This server's own Raft state, one row for each field: see ``oned.storage.server_state``."""
