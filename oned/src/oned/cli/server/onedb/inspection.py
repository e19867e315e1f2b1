"""Commands that show a database file: ``version`` and ``log``."""

from __future__ import annotations

from pathlib import Path

import click

from oned.cli.server.main import config_option
from oned.cli.server.mysql import mysql_options
from oned.cli.server.onedb.group import (
    database_option,
    database_path,
    onedb,
)
from oned.cli.terminal import echo
from oned.errors import StorageError
from oned.model.tables.entry import Value, decode
from oned.storage.inspection import read_only
from oned.storage.literals import literal, written_out
from oned.storage.reading import logged

NOT_BOOTSTRAPPED = 1
"""Exit code of ``onedb version``, as OpenNebula has it."""


_INDEX_MAX = 2**62
_SHOWN = 200
"""Characters of a value in the log, unless all are asked for."""


@onedb.command("version")
@database_option
@config_option
@mysql_options
def show_version(database: Path | None, config_path: Path) -> int:
    """Show the version of the database; exit code 1 when it holds no zone."""
    place = database_path(database, config_path)
    if not place.exists():
        raise StorageError(f"there is no database {place}")
    with read_only(place) as connection:
        found = connection.execute("SELECT version, comment FROM db_versioning").fetchone()
    if found is None:
        echo(f"{place} holds no zone yet.", err=True)
        return NOT_BOOTSTRAPPED
    echo(f"Version: {found[0]}\nComment: {found[1]}")
    return 0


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

    Each entry begins with its index, its term and whether this server has applied it.
    """
    place = database_path(database, config_path)
    for entry, is_applied in logged(place, first, last):
        said = "applied" if is_applied else "not applied"
        echo(f"-- {entry.index}, term {entry.term}, {said}")
        if entry.configuration is not None:
            members = ", ".join(member.name for member in entry.configuration.members)
            echo(f"-- servers: {members}")
        for statement in decode(entry.data).statements if entry.data else ():
            shown = literal if full else _shortened
            echo(f"{written_out(statement.sql, statement.parameters, shown)};")


def _shortened(value: Value) -> str:
    text = literal(value)
    return text if len(text) <= _SHOWN else f"{text[:_SHOWN]}…'"
