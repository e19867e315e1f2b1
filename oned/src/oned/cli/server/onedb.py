"""``onedb``: backups of the database, and databases made from them."""

from __future__ import annotations

import copy
import json
import os
import tempfile
import time
from collections.abc import Callable, Mapping
from dataclasses import asdict
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, TypeVar

import click

from oned import private
from oned.cli.client import client_from_environment
from oned.cli.command import ResourceGroup, argument, run
from oned.cli.credentials import find_session
from oned.cli.server.main import config_option
from oned.cli.server.mysql import mysql_options, refuse_dump
from oned.cli.server.scratch import ends_in_order, examine
from oned.cli.settings import settings
from oned.cli.terminal import echo
from oned.errors import ConfigError, OnedError, StorageError
from oned.model.tables.entry import Value, decode
from oned.server import forced_bootstrap
from oned.server.forced_bootstrap import Task
from oned.storage import backup, locations
from oned.storage.inspection import read_only
from oned.storage.literals import literal, written_out
from oned.storage.reading import logged
from oned.storage.snapshot import Header, read_header
from oned.storage.store import Store

F = TypeVar("F", bound=Callable[..., Any])

FAILED = 1
"""Exit code of ``onedb backup`` with a report that tells why."""

REACH_SECONDS_MAX = 600.0

NOT_BOOTSTRAPPED = 1
"""Exit code of ``onedb version``, as OpenNebula has it."""


@click.group(cls=ResourceGroup, name="onedb")
def onedb() -> None:
    """Manage the OpenNebula database."""
    private.begin()


_database_option = click.option(
    "-s",
    "--sqlite",
    "database",
    type=click.Path(path_type=Path, dir_okay=False),
    metavar="FILE",
    help="The database; that of the server that oned.conf describes unless given",
)


def _force_option(what: str) -> Callable[[F], F]:
    return click.option("-f", "--force", is_flag=True, help=what)


def _database(given: Path | None, config_path: Path) -> Path:
    return given or settings(config_path)[1].var / "one.db"


_scratch_option = click.option(
    "--scratch",
    type=click.Path(path_type=Path, file_okay=False, exists=True),
    default=lambda: Path(tempfile.gettempdir()),
    show_default="TMPDIR",
    metavar="DIR",
    help="Directory for temporary copies",
)


@onedb.command("backup")
@argument("location", required=False)
@_database_option
@config_option
@_force_option("Replace the backup if it exists")
@mysql_options
@click.option(
    "--server",
    metavar="URL",
    help="Back up the running server at this XML-RPC endpoint, with the credentials of ONE_AUTH",
)
@click.option(
    "--to",
    "destination",
    metavar="LOCATION",
    help="Where the backup is stored, instead of the argument",
)
@click.option(
    "--verify",
    "--start",
    "verify",
    is_flag=True,
    help="Verify the backup before storing it: start a temporary server on it",
)
@click.option(
    "--report",
    type=click.Path(path_type=Path, dir_okay=False),
    metavar="FILE",
    help="Write the result to a file, as JSON",
)
@_scratch_option
def write_backup(  # noqa: PLR0917 - an option each
    location: str | None,
    database: Path | None,
    config_path: Path,
    server: str | None,
    destination: str | None,
    report: Path | None,
    scratch: Path,
    *,
    force: bool,
    verify: bool,
) -> int:
    """Write the content of the zone to a file.

    LOCATION is a path, file:///folder/name.bck or s3://bucket/folder/name.bck. S3 takes
    AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION, AWS_ENDPOINT_URL and AWS_CA_BUNDLE
    from the environment. With --report the exit code is 1 when the backup failed. A --server that
    refuses connections is retried for ONE_REACH_SECONDS (default 0).

    The server may be running, and any server of the zone will do: a follower's backup contains what
    the follower has applied. The file contains password hashes; only its owner can read it.
    """
    started = time.monotonic()
    try:
        location = _once(location, destination)
        with ends_in_order(), tempfile.TemporaryDirectory(prefix="backup-", dir=scratch) as made:
            path = Path(made) / f"zone{locations.SUFFIX}"
            if server is None:
                source = str(_database(database, config_path))
                if location is None:
                    stamp = f"{datetime.now(UTC).astimezone():%Y-%m-%d_%H:%M:%S}"
                    location = f"{source}_{stamp}{locations.SUFFIX}"
                place = locations.place(location)
                written = backup.write(Path(source), path)
                checksum, size = written.checksum, written.size
            else:
                source, location = server, location or _asked_for_a_location()
                place = locations.place(location)
                client = client_from_environment(os.environ, server, find_session(os.environ))
                client.wait_until_reachable(_reach_seconds(os.environ))
                fetched = client.fetch_backup(path)
                checksum, size = fetched.checksum, fetched.size
            header = examine(path, Path(made)).header if verify else read_header(path)
            place.put(path, replace=force)
    except (OnedError, OSError, click.ClickException) as error:
        if report is None:
            raise
        said = error.format_message() if isinstance(error, click.ClickException) else str(error)
        _report(
            report, {"error": said.encode(errors="replace")[:_ERROR_BYTES].decode(errors="ignore")}
        )
        echo(said, err=True)
        return FAILED
    _report(
        report,
        {
            "location": location,
            "zone_uuid": header.zone_uuid,
            "index": header.index,
            "size": size,
            "sha256": checksum,
            "server": source,
            "seconds": round(time.monotonic() - started, 3),
            "verified": verify,
            "completed": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}",
        },
    )
    echo(
        f"Backup of {source} up to entry {header.index} stored in {location} ({size} bytes)\n"
        f"Use 'onedb restore {location}' to make a database of it."
    )
    return 0


def _reach_seconds(environ: Mapping[str, str]) -> float:
    """ONE_REACH_SECONDS: how long a server that takes no connection is tried; 0 by default."""
    text = environ.get("ONE_REACH_SECONDS", "0")
    try:
        seconds = float(text)
    except ValueError:
        seconds = -1.0
    if not 0 <= seconds <= REACH_SECONDS_MAX:
        raise click.ClickException(
            f"ONE_REACH_SECONDS is {text!r}, not a number from 0 to {REACH_SECONDS_MAX:g}"
        )
    return seconds


def _once(location: str | None, destination: str | None) -> str | None:
    if destination is not None and location is not None:
        raise click.UsageError("Give the location once: as the argument, or with --to")
    return destination or location


def _asked_for_a_location() -> str:
    raise click.UsageError("With --server, say where the backup is to be stored")


_INDEX_MAX = 2**62
_ERROR_BYTES = 2000
_SHOWN = 200
"""Characters of a value in the log, unless all are asked for."""


def _report(path: Path | None, content: dict[str, Any]) -> None:
    if path is not None:
        # Not by renaming: Kubernetes gives one file to write into.
        path.write_text(f"{json.dumps(content, ensure_ascii=False)}\n", encoding="utf-8")


@onedb.command("verify")
@argument("location")
@click.option("--start", is_flag=True, help="Start a temporary server on it, too")
@_scratch_option
def verify_backup(location: str, scratch: Path, *, start: bool) -> None:
    """Verify a backup by restoring it into a temporary database."""
    with ends_in_order(), tempfile.TemporaryDirectory(prefix="verify-", dir=scratch) as made:
        path = _fetch(location, made)
        header = examine(path, Path(made)).header if start else backup.verify(path)
    echo(
        f"{location} is whole{', and a server works with it' if start else ''}:"
        f" zone {header.zone_uuid or 'solo'}, entry {header.index}"
    )


@onedb.command("backup-list")
@argument("folder")
@click.option("-j", "--json", "as_json", is_flag=True, help="Print JSON")
def list_backups(folder: str, *, as_json: bool) -> None:
    """List the backups in a folder, the oldest first."""
    found = locations.place(folder).listed()
    if as_json:
        rows = [asdict(each) | {"modified": each.modified.isoformat()} for each in found]
        echo(json.dumps(rows, indent=2))
        return
    echo(f"{'SIZE':>14}  {'STORED':<20}  LOCATION")
    for each in found:
        echo(f"{each.size:>14}  {each.modified:%Y-%m-%d %H:%M:%SZ}  {each.location}")


@onedb.command("backup-delete")
@argument("location")
def delete_backup(location: str) -> None:
    """Delete a backup. It is no error if it does not exist."""
    if not location.endswith(locations.SUFFIX):
        raise StorageError(f"{location} is no backup: its name does not end in {locations.SUFFIX}")
    locations.place(location).delete()
    echo(f"{location} deleted.")


for _name, _command in (("list", list_backups), ("delete", delete_backup)):
    # What a client wrote for one release is understood by the next.
    _second = copy.copy(_command)
    _second.hidden = True
    onedb.add_command(_second, _name)


@onedb.command("prepare")
@config_option
@click.option(
    "--preview", is_flag=True, help="Change nothing; print what the database holds, as JSON"
)
def prepare(config_path: Path, *, preview: bool) -> None:
    """Rebuild this server's database as ONED_REBUILD describes, before the server starts.

    ONED_REBUILD is JSON: {"id": "…", "server": "<name>", "source": "<location>"}. The zone is
    rebuilt on the server of that name, from the backup at the location, or without one from
    the server's own database with its whole log. On any other server the database is renamed
    to one.db.replaced-<id>. Each id is carried out once, and again if it was interrupted.
    """
    config, environment = settings(config_path)
    asked = forced_bootstrap.parse(forced_bootstrap.requested(os.environ))
    if preview:
        found = forced_bootstrap.held(environment.var / "one.db")
        echo(json.dumps(asdict(found) if found else None))
        return
    try:
        done = forced_bootstrap.prepare(asked, config, environment)
    finally:
        for name in ("one.db", forced_bootstrap.NOTE):
            private.give_back(environment.var / name)
    said = {
        Task.NOTHING: "Nothing to prepare.",
        Task.BEGIN_WITH_OWN: "The zone was rebuilt from the database of this server.",
        Task.BEGIN_WITH_BACKUP: "The zone was rebuilt from the backup.",
        Task.MAKE_WAY: "This server starts with an empty database.",
    }
    echo(said[done])


@onedb.command("restore")
@argument("location")
@_database_option
@config_option
@_force_option("Rename an existing database to one.db.replaced-…, and continue")
@mysql_options
@click.option(
    "--first-server",
    is_flag=True,
    help="Rebuild the zone from the backup, with this server as its only member",
)
def restore_backup(
    location: str, database: Path | None, config_path: Path, *, force: bool, first_server: bool
) -> None:
    """Create a database from a backup; the server must be stopped.

    Without --first-server it is a copy for a server that is to join the zone which the backup is
    of: start it, and add it on the leader with "onezone server-add". A member of a zone needs no
    backup, since the leader sends it what it lacks.

    With --first-server all other servers of the zone must be stopped first, and start with empty
    databases when they are added again. Users and passwords are those of the backup; only oneadmin
    has the password of one_auth, if that file is there.
    """
    place = _database(database, config_path)

    def finish(store: Store) -> None:
        if first_server:
            config, environment = settings(config_path)
            known = environment.auth_file.exists()
            oneadmin = forced_bootstrap.read_credentials(environment.auth_file) if known else None
            forced_bootstrap.rebuild(store, config, environment, oneadmin=oneadmin)

    with tempfile.TemporaryDirectory(prefix=".restore-", dir=_parent(place)) as made:
        path = _fetch(location, made)
        try:
            header = backup.restore(path, place, finish=finish, replace=force)
        finally:
            private.give_back(place)
    echo(f"{place} restored up to entry {header.index}.")
    if first_server:
        echo("Start oned; add the other servers with 'onezone server-add'.")
    else:
        echo(_what_next(header, config_path))


def _fetch(location: str, directory: str) -> Path:
    """Bring a backup here, under its own name: errors tell it."""
    path = Path(directory) / (Path(location).name or f"zone{locations.SUFFIX}")
    locations.place(location).fetch(path)
    refuse_dump(location, path)
    return path


def _what_next(header: Header, config_path: Path) -> str:
    """What is left to do on the machine of a restored database."""
    members = header.configuration.members
    try:
        config, environment = settings(config_path)
    except ConfigError:
        config = None
    if config is not None and not config.federation.solo:
        for member in members:
            if member.name == environment.server_name:
                return (
                    f"Start oned: the zone knows this server as {member.name} (id"
                    f" {member.server_id}), and its leader sends what is newer than the backup."
                )
    if not members:
        return "Start oned."
    return (
        "If 'onezone show 0' on the leader does not list this server, add it there:\n"
        "  onezone server-add 0 --name NAME --rpc http://ADDRESS:2633/RPC2\n"
        "Then type here what that prints: it brings the certificate and the settings."
    )


@onedb.command("version")
@_database_option
@config_option
@mysql_options
def show_version(database: Path | None, config_path: Path) -> int:
    """Show the version of the database; exit code 1 when it holds no zone."""
    place = _database(database, config_path)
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
@_database_option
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
    place = _database(database, config_path)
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


def _parent(database: Path) -> Path:
    """The directory of a database, which has the space for a backup of it."""
    try:
        database.parent.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise StorageError(f"{database.parent} cannot be made: {error.strerror}") from None
    return database.parent


def main() -> None:
    """Run ``onedb``."""
    run(onedb, "onedb")
