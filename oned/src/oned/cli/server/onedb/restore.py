"""Commands that create a database from a backup: ``restore`` and ``prepare``."""

from __future__ import annotations

import json
import os
import tempfile
from dataclasses import asdict
from pathlib import Path

import click

from oned import private
from oned.cli.command import argument
from oned.cli.server.main import config_option
from oned.cli.server.mysql import mysql_options
from oned.cli.server.onedb.group import (
    database_option,
    database_path,
    fetch_backup,
    force_option,
    onedb,
)
from oned.cli.settings import settings
from oned.cli.terminal import echo
from oned.errors import ConfigError, StorageError
from oned.server import forced_bootstrap
from oned.server.forced_bootstrap import Task
from oned.storage import backup
from oned.storage.snapshot import Header
from oned.storage.store import Store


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
@database_option
@config_option
@force_option("Rename an existing database to one.db.replaced-…, and continue")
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
    place = database_path(database, config_path)

    def finish(store: Store) -> None:
        if first_server:
            config, environment = settings(config_path)
            known = environment.auth_file.exists()
            oneadmin = forced_bootstrap.read_credentials(environment.auth_file) if known else None
            forced_bootstrap.rebuild(store, config, environment, oneadmin=oneadmin)

    with tempfile.TemporaryDirectory(prefix=".restore-", dir=_parent(place)) as made:
        path = fetch_backup(location, made)
        try:
            header = backup.restore(path, place, finish=finish, replace=force)
        finally:
            private.give_back(place)
    echo(f"{place} restored up to entry {header.index}.")
    if first_server:
        echo("Start oned; add the other servers with 'onezone server-add'.")
    else:
        echo(_what_next(header, config_path))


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


def _parent(database: Path) -> Path:
    """The directory of a database, which has the space for a backup of it."""
    try:
        database.parent.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise StorageError(f"{database.parent} cannot be made: {error.strerror}") from None
    return database.parent
