"""Commands that show a database file: ``version``, ``history`` and ``log``."""

from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

import click

from oned.base.constants import OPENNEBULA_VERSION
from oned.base.errors import StorageError
from oned.cli.server.mysql import mysql_options
from oned.cli.server.onedb.group import (
    database_option,
    database_path,
    onedb,
)
from oned.cli.server.options import config_option
from oned.cli.terminal import echo
from oned.model.tables.entry import Value, decode, stamp_of
from oned.storage import levels
from oned.storage.archive import timestamps
from oned.storage.inspection import read_only
from oned.storage.literals import literal, written_out
from oned.storage.reading import logged

NOT_BOOTSTRAPPED, TOO_NEW = 1, 3
"""Exit codes of ``onedb version``, as OpenNebula has them."""

_INDEX_MAX = 2**62
_SHOWN = 200
"""The most characters of a value that the log shows without ``--full``."""


class _Version(NamedTuple):
    """One row of the table ``db_versioning``."""

    version: str
    timestamp: int
    comment: str

    @property
    def time(self) -> str:
        """The timestamp in local time, as ``MM/DD hh:mm:ss``."""
        return f"{datetime.fromtimestamp(self.timestamp, UTC).astimezone():%m/%d %H:%M:%S}"


def _versions(place: Path) -> tuple[list[_Version], int]:
    """Read the rows of ``db_versioning`` and the zone's level (its format version) from a file.

    A notice is printed if there are no rows. A missing file raises ``StorageError``.
    """
    if not place.exists():
        raise StorageError(f"there is no database {place}")
    with read_only(place) as connection:
        sql = "SELECT version, timestamp, comment FROM db_versioning ORDER BY oid"
        has_table = connection.execute("PRAGMA table_info(db_versioning)").fetchall()
        versions = [_Version(*row) for row in connection.execute(sql)] if has_table else []
        level = levels.level(connection) if has_table else 0
    if not versions:
        echo(f"{place} holds no zone yet.", err=True)
    return versions, level


@onedb.command("version")
@database_option
@config_option
@mysql_options
def show_version(database: Path | None, config_path: Path) -> int:
    """Show the version of the database.

    The exit code is 1 if it holds no zone, and 3 if a newer release wrote it. An older database
    needs no command: its zone upgrades it.
    """
    versions, level = _versions(database_path(database, config_path))
    if not versions:
        return NOT_BOOTSTRAPPED
    echo(f"Version: {versions[0].version}\nComment: {versions[0].comment}")
    echo(f"Shared: {versions[-1].version}\nLocal:  {versions[-1].version}")
    echo(f"Required shared version: {OPENNEBULA_VERSION}")
    echo(f"Required local version:  {OPENNEBULA_VERSION}")
    if click.get_current_context().params["verbose"]:
        echo(f"Timestamp: {versions[-1].time}\nLevel: {level} of {levels.LATEST}")
    if level > levels.LATEST:
        echo(f"A newer release wrote this database: it has level {level}.", err=True)
        return TOO_NEW
    return 0


@onedb.command("history")
@database_option
@config_option
@mysql_options
def show_history(database: Path | None, config_path: Path) -> int:
    """Show when the zone was created, and each time that it was rebuilt."""
    versions, _ = _versions(database_path(database, config_path))
    for row in versions:
        echo(f"Version:   {row.version}\nTimestamp: {row.time}\nComment:   {row.comment}\n")
    return 0 if versions else NOT_BOOTSTRAPPED


@onedb.command("log")
@database_option
@config_option
@click.option(
    "--first",
    type=click.IntRange(1, _INDEX_MAX),
    metavar="INDEX",
    help="First entry; default: the last 20",
)
@click.option("--last", type=click.IntRange(1, _INDEX_MAX), metavar="INDEX", help="Last entry")
@click.option("--full", is_flag=True, help="Print long values to their end")
def show_log(
    database: Path | None, config_path: Path, first: int | None, last: int | None, *, full: bool
) -> None:
    """Print the replicated log as SQL. The server may be running.

    Each entry begins with its index, its term and whether this server has applied it. In a zone
    that archives its log, the time of the change follows.
    """
    place = database_path(database, config_path)
    for entry, is_applied in logged(place, first, last):
        status = "applied" if is_applied else "not applied"
        if stamp := stamp_of(entry.data):
            status += f", {timestamps.show(stamp.time_us)}"
        echo(f"-- {entry.index}, term {entry.term}, {status}")
        if entry.configuration is not None:
            members = ", ".join(member.name for member in entry.configuration.members)
            echo(f"-- servers: {members}")
        for statement in decode(entry.data).statements if entry.data else ():
            shown = literal if full else _shortened
            echo(f"{written_out(statement.sql, statement.parameters, shown)};")


def _shortened(value: Value) -> str:
    """Return a value as an SQL literal, truncated after ``_SHOWN`` characters."""
    text = literal(value)
    return text if len(text) <= _SHOWN else f"{text[:_SHOWN]}…'"
