"""Opens a server's database with the backend that oned.conf names."""

import hashlib
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from oned.config.settings import DatabaseSettings
from oned.storage.mirror import Mirror
from oned.storage.mirror_schema import Schema
from oned.storage.store import Store
lazy from oned.storage.mysql import MySQL

SCHEMA_NAME_MAX = 64
"""MySQL's limit."""


def open_store(
    path: Path,
    settings: DatabaseSettings,
    server: str,
    *,
    solo: bool,
    kind: Callable[[Path, Mirror | None], Store] = Store,
) -> Store:
    """Open the SQLite database at ``path``, with the MySQL copy of ``server`` if ``settings`` ask
    for one.

    ``solo`` means that the server runs without Raft peers. ``kind`` constructs the store.

    Raises:
        StorageError: the database is in use or cannot be opened: see ``Store``.
    """
    return kind(path, build_mirror(settings, server, solo=solo))


def build_mirror(
    settings: DatabaseSettings,
    server: str,
    *,
    solo: bool,
    creates_zone: bool = False,
    namespace: str = "",
) -> Mirror | None:
    """Return the writer of a server's copy in MySQL, not yet connected; None with only SQLite."""
    if settings.is_shared:
        settings = replace(settings, schema=shared_schema_name(settings.schema, namespace, server))
    if (schema := _schema(settings)) is None:
        return None
    return Mirror(
        schema, server, solo=solo, creates_zone=creates_zone, only_writes=settings.is_shared
    )


def shared_schema_name(prefix: str, namespace: str, server: str) -> str:
    """Return ``prefix_namespace_server``, the name of a server's schema in a shared MySQL.

    Empty parts are omitted. A name that is too long is cut, and ends in a hash.
    """
    name = "_".join(filter(None, (prefix, namespace, server)))
    if len(name) <= SCHEMA_NAME_MAX:
        return name
    ending = f"_{hashlib.sha256(name.encode()).hexdigest()[:12]}"
    return name[: SCHEMA_NAME_MAX - len(ending)] + ending


def check(settings: DatabaseSettings) -> None:
    """Check that the configured MySQL database is usable. With SQLite, do nothing.

    The check is not specific to one server, and is safe while a server uses the database.

    Raises:
        DatabaseFailed: MySQL is unreachable, which may be temporary.
        StorageError: a permanent problem.
    """
    if (schema := _schema(settings)) is not None:
        schema.inspect()


def _schema(settings: DatabaseSettings) -> Schema | None:
    """Return an unconnected client for the MySQL schema, or None if the backend is SQLite."""
    if settings.backend == "sqlite":
        return None
    return MySQL(settings)
