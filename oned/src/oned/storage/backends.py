"""Opens a server's database with the backend that oned.conf names."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from oned.config.settings import DatabaseSettings
from oned.storage.mirror import Mirror
from oned.storage.mirror_schema import Schema
from oned.storage.store import Store


def open_store(
    path: Path,
    settings: DatabaseSettings,
    server: str,
    *,
    solo: bool,
    kind: Callable[[Path, Mirror | None], Store] = Store,
) -> Store:
    """Open the database at ``path`` for the server named ``server``.

    Raises:
        StorageError: see ``Store``.
    """
    return kind(path, build_mirror(settings, server, solo=solo))


def build_mirror(
    settings: DatabaseSettings, server: str, *, solo: bool, creates_zone: bool = False
) -> Mirror | None:
    """Return a server's mirror, not yet connected; None if it uses only SQLite."""
    schema = _schema(settings)
    return None if schema is None else Mirror(schema, server, solo=solo, creates_zone=creates_zone)


def check(settings: DatabaseSettings) -> None:
    """Check that the backend is usable, for any server. Safe while one uses the database.

    Raises:
        DatabaseFailed: it is unreachable, which may be temporary.
        StorageError: a permanent problem.
    """
    if (schema := _schema(settings)) is not None:
        schema.inspect()


def _schema(settings: DatabaseSettings) -> Schema | None:
    if settings.backend == "sqlite":
        return None
    # Import on demand, to save memory on servers that use only SQLite.
    from oned.storage.mysql import MySQL  # noqa: PLC0415

    return MySQL(settings)
