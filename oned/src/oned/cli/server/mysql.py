"""Compatibility with ``onedb`` of an OpenNebula on MySQL: its options and its dumps.

The options are accepted, so that existing scripts keep working.
"""

import functools
import gzip
import zlib
from collections.abc import Callable
from pathlib import Path
from typing import Any

import click

from oned.base.errors import StorageError
from oned.cli.terminal import echo

_OPTIONS = (
    (("-S",), "host", "MySQL server"),
    (("-P", "--port"), "port", "MySQL port"),
    (("-u", "--username"), "user", "MySQL user"),
    (("-p", "--password"), "password", "MySQL password"),
    (("-d", "--dbname"), "name", "MySQL database"),
    (("--encoding",), "charset", "MySQL encoding"),
)

_HEAD_BYTES = 4096

_DUMPS = (
    (b"MySQL dump", "a MySQL dump"),
    (b"MariaDB dump", "a MySQL dump (of MariaDB)"),
    (b"DROP TABLE IF EXISTS", "an SQL dump of OpenNebula's own onedb"),
    (b"CREATE TABLE", "an SQL dump"),
)
"""Text near the start of the files that are often mistaken for a backup."""


def mysql_options[F: Callable[..., Any]](function: F) -> F:
    """Add OpenNebula's MySQL options to a command. They are ignored, with a notice.

    This also adds ``--verbose``, which the command can read from click's context, and
    ``--federated``, which is refused.
    """

    @click.option("-v", "--verbose", is_flag=True, help="Verbose mode")
    @click.option("--federated", is_flag=True, help="Refused: a backup always holds all tables")
    @click.option(
        "-t",
        "--type",
        "kind",
        type=click.Choice(["sqlite", "mysql"]),
        help="Accepted, and not used",
    )
    @functools.wraps(function)
    def wrapper(*args: Any, verbose: bool, federated: bool, kind: str | None, **kwargs: Any) -> Any:
        """Drop the MySQL options with a notice, refuse ``--federated``, and call the command."""
        del verbose  # there is no further output
        if federated:
            raise click.UsageError("A backup always holds all tables: leave --federated out")
        unused = ["-t mysql"] if kind == "mysql" else []
        for names, *_ in _OPTIONS:
            if kwargs.pop(_parameter(names)) is not None:
                unused.append(names[0])
        if unused:
            echo(
                f"{', '.join(unused)} not used, and not needed: the server's own database has all.",
                err=True,
            )
        return function(*args, **kwargs)

    accepted: Any = wrapper
    for names, metavar, what in reversed(_OPTIONS):
        text = f"{what}; accepted, and not used"
        accepted = click.option(*names, _parameter(names), metavar=metavar, help=text)(accepted)
    return accepted  # type: ignore[no-any-return]


def _parameter(names: tuple[str, ...]) -> str:
    """Return the keyword under which click passes the option ``names``, such as ``mysql_port``."""
    return f"mysql_{names[-1].strip('-').lower()}"


def refuse_dump(location: str, path: Path) -> None:
    """Raise ``StorageError`` if the file at ``path`` is an SQL dump, a database or gzipped.

    Users mistake these for backups. Any other file passes. ``location`` names the file in the
    message.
    """
    with path.open("rb") as file:
        head = file.read(_HEAD_BYTES)
    if head.startswith(b"\x1f\x8b"):
        try:
            with gzip.open(path) as packed:
                head = packed.read(_HEAD_BYTES)
        except OSError, EOFError, zlib.error:
            return  # a truncated backup, which its reader will report
        if head.startswith((b"\x1f\x8b", b"age-encryption.org/")):  # a plain or sealed backup
            raise StorageError(
                f"{location} is a backup that was compressed: run gunzip on it first"
            )
    if head.startswith(b"SQLite format 3\0"):
        raise StorageError(
            f"{location} is a database, not a backup: make one with 'onedb backup -s {location}'"
        )
    for sign, what in _DUMPS:
        if sign in head:
            raise StorageError(
                f"{location} is {what}, and 'onedb restore' reads what 'onedb backup' wrote."
                " Restore a dump of a schema that oned wrote with 'mysql', into the schema of a"
                " server with no database yet. For the content of an OpenNebula, use 'onedb"
                " import'. A server that joins a zone needs neither: its leader sends it the"
                " content"
            )
