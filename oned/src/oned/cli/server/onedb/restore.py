"""Commands that create a database from a backup or an archive: ``restore`` and ``prepare``.

An *archive* holds backups and the log entries after them, for a restore to a point in time. A
*sealed* backup is encrypted, and includes the zone's keys and settings. To *rebuild* a zone is to
start it again with one server, the *first server*, as its only member.
"""

from __future__ import annotations

import json
import os
from contextlib import suppress
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Any

import click
import msgspec

from oned import private
from oned.cli.command import argument
from oned.cli.server.backup_check import ends_in_order
from oned.cli.server.main import config_option
from oned.cli.server.mysql import mysql_options
from oned.cli.server.onedb.archive import describe, target_options
from oned.cli.server.onedb.first_server import FirstServer, has_peers
from oned.cli.server.onedb.group import (
    database_option,
    database_path,
    force_option,
    onedb,
    open_backup,
    recovery_key_option,
)
from oned.cli.settings import settings
from oned.cli.terminal import echo
from oned.config import Config, Environment, load_environment
from oned.errors import ConfigError, StorageError
from oned.model.tables.entry import Change
from oned.server import copy_detection, forced_bootstrap, identity, restoring
from oned.server.forced_bootstrap import Task
from oned.server.restoring import Rollback
from oned.server.sealing.replacements import Replacements
from oned.storage import backup
from oned.storage.archive import targets
from oned.storage.scratch import scratch_directory
from oned.storage.sealed import envelope
from oned.storage.sealed.backups import Manifest
from oned.storage.sealed.keys import Keyring
from oned.storage.snapshot import Header
from oned.storage.store import Store

REPORT = "restore-report.txt"
"""The file beside the database that keeps the report of ``prepare``.

On Kubernetes, the printed report is lost with its pod.
"""


@onedb.command("prepare")
@config_option
@click.option(
    "--preview", is_flag=True, help="Change nothing; print what the database holds, as JSON"
)
@target_options
def prepare(config_path: Path, *, preview: bool, **target: Any) -> None:
    """Rebuild this server's database as ONED_REBUILD describes, before the server starts.

    ONED_REBUILD is JSON: {"id": "…", "server": "<name>", "source": "<location>"}. The zone is
    rebuilt on the server of that name, from the backup at the location, or without one from
    the server's own database with its whole log. On any other server the database is renamed
    to one.db.replaced-<id>. Each id is carried out once, and again if it was interrupted.

    The source is an archive of the log if the JSON has "time", "index" or "latest": true, and
    perhaps "history". The options of the same names replace them. What a restore prints about VMs
    and one_key is also kept in restore-report.txt, beside the database.

    With "inactive": true, the zone stays inactive as with "onedb restore --inactive". With
    "standby": true, it becomes a standby as with "onedb restore --standby". With
    "roll_back_accounts": true, a federation's master waits as with "onedb restore
    --roll-back-accounts"; any other zone is restored with a warning.
    """
    config, environment = settings(config_path)
    request = forced_bootstrap.parse(forced_bootstrap.requested(os.environ))
    if targets.parse(**target) is not None:
        if request is None:
            raise click.UsageError("ONED_REBUILD is not set: use 'onedb restore' instead")
        request = msgspec.structs.replace(request, **target)
        request.target()
    if preview:
        contents = forced_bootstrap.held(environment.var / "one.db")
        echo(json.dumps(asdict(contents) if contents else None))
        return
    carry_out(request, config, environment)


def carry_out(
    asked: forced_bootstrap.Request | None, config: Config, environment: Environment
) -> None:
    """Prepare this stopped server's database for the rebuild ``asked``, and print what was done.

    The first server rebuilds the zone from its own database or a backup. Any other server's
    database is renamed, so that the server starts empty. Nothing is done if ``asked`` is None, or
    was carried out before.
    """
    try:
        task = forced_bootstrap.prepare(
            asked, config, environment, partial(_report, environment.var / REPORT)
        )
        is_rebuilt = task in (Task.BEGIN_WITH_OWN, Task.BEGIN_WITH_BACKUP)
        zone_id = identity.zone_id(environment.var / "one.db") if is_rebuilt else None
    finally:
        for name in ("one.db", forced_bootstrap.NOTE, REPORT):
            private.give_back(environment.var / name)
    messages = {
        Task.NOTHING: "Nothing to prepare.",
        Task.BEGIN_WITH_OWN: "The zone was rebuilt from the database of this server.",
        Task.BEGIN_WITH_BACKUP: "The zone was rebuilt from the backup.",
        Task.MAKE_WAY: "This server starts with an empty database.",
    }
    echo(messages[task])
    if asked and zone_id is not None:
        echo(_how_it_starts(zone_id, standby=asked.standby, inactive=asked.inactive))


def _how_it_starts(zone_id: int, *, standby: bool, inactive: bool) -> str:
    """Return a message on whether the restored zone will start as a standby or inactive."""
    if standby:
        return f"The zone is a read-only standby until you run 'onezone promote {zone_id}'."
    if inactive:
        return f"The zone stays inactive until you run 'onezone activate {zone_id}'."
    return (
        "The zone first looks for its original. If that is alive, it stays inactive: see"
        f" 'onezone show {zone_id}'."
    )


def _report(path: Path, outcome: restoring.Outcome) -> None:
    """Print the restore's report and write it to ``path``. If it is empty, delete ``path``."""
    lines = list(describe(outcome))
    for line in lines:
        echo(line)
    if lines:
        backup.write_whole(path, "".join(f"{line}\n" for line in lines).encode())
    else:
        path.unlink(missing_ok=True)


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
@click.option(
    "--inactive",
    is_flag=True,
    help="With --first-server: leave the hosts alone, even if the original zone is gone",
)
@click.option(
    "--standby",
    is_flag=True,
    help="With --first-server and --latest: follow the archive of STANDBY in oned.conf",
)
@click.option(
    "--roll-back-accounts",
    is_flag=True,
    help="For a federation's master: wait for 'onezone federation resume --roll-back'",
)
@target_options
@click.option(
    "--dry-run", is_flag=True, help="Restore into a temporary database, and say what it would lack"
)
@recovery_key_option
@click.option(
    "--replace-files",
    is_flag=True,
    help="Take a sealed backup's keys and settings even on a server of its zone",
)
def restore_backup(
    location: str,
    database: Path | None,
    config_path: Path,
    *,
    force: bool,
    first_server: bool,
    inactive: bool,
    standby: bool,
    dry_run: bool,
    roll_back_accounts: bool,
    recovery_key: Path | None,
    replace_files: bool,
    **point: Any,
) -> None:
    """Create a database from a backup or an archive; the server must be stopped.

    Without --first-server it is a copy for a server that is to join the zone which the backup is
    of: start it, and add it on the leader with "onezone server-add". A member of a zone needs no
    backup, since the leader sends it what it lacks.

    With --first-server all other servers of the zone must be stopped first, and start with empty
    databases when they are added again. Users and passwords are those of the backup; only oneadmin
    has the password of one_auth, if that file is there. The zone takes its hosts unless a server
    of the original answers, or a host is still connected to a leader. Then, or with --inactive, it
    waits for "onezone activate".

    With --recovery-key, a sealed backup turns an empty machine into the zone's first server, with
    its keys, certificates, settings and hook scripts. That implies --first-server, unless the
    database here lists other servers. A server of that zone keeps the files that it has.

    With --time, --index or --latest, LOCATION is an archive of the log: see "onedb archive-list".
    That needs --first-server, or --sqlite for a copy to look at. The restore lists the VMs on the
    hosts that the zone will not know. --dry-run does only that, and the server may be running.

    A zone of a federation rewinds no other: it takes users and other shared objects from them
    again, including oneadmin's password. To give all zones those of the backup, restore the master
    with --first-server and --roll-back-accounts.
    """
    keyring = Keyring.of(config_path, recovery_key)
    target = targets.parse(**point)
    _require_key(location, keyring)
    if keyring.given and not (database or target):  # The backup will bring oned.conf.
        place = load_environment(Config()).var / "one.db"
        first_server = first_server or not has_peers(place)
        scratch = next(filter(os.path.isdir, place.parents))
    else:
        place = database_path(database, config_path)
        scratch = None
    if target and not (first_server or dry_run or database):
        raise click.UsageError(
            "A restore from an archive rebuilds the zone: stop all servers and give --first-server,"
            " or give --sqlite FILE for a copy to look at"
        )
    _check_role(first_server=first_server, inactive=inactive)
    if standby and (dry_run or not (first_server and target)):
        raise click.UsageError("--standby needs --first-server and --latest, and has no dry run")
    rollback = _rollback(
        is_asked=roll_back_accounts, leads=(first_server or dry_run) and not standby
    )
    rebuilds = first_server and not dry_run
    with (
        ends_in_order(),
        scratch_directory(scratch or _parent(place)) as directory,
        Replacements() as changes,
    ):
        source, manifest = _fetch(location, target, directory, keyring)
        if replace_files and not (manifest and first_server and database is None):
            raise click.UsageError("--replace-files needs a sealed backup and --first-server")
        server = FirstServer(config_path, changes, inactive=inactive or standby)
        if rebuilds and manifest and database is None:
            server.install(manifest, force=force, replace_files=replace_files)
            place = database_path(None, config_path)
        if standby and keyring.given:
            server.keep_recovery_key(keyring)
        rebuild = server.rebuild if rebuilds else _nothing if dry_run else None
        config, environment = settings(config_path) if rebuilds else _settings_if_any(config_path)
        new = Path(directory) / "dry-run" / place.name if dry_run else place
        try:
            outcome = restoring.restore(
                source,
                new,
                rebuild=rebuild,
                config=config,
                former=place,
                replace=force,
                environment=None if dry_run and manifest else environment,
                as_standby=standby,
                rollback=rollback,
            )
            if rebuild is None and place.name == "one.db":
                copy_detection.note_restored(place)
        finally:
            private.give_back(new)
    notes = server.finish(place, outcome.zone_id) if rebuilds else []
    for line in (*notes, *describe(outcome)):
        echo(line)
    echo(f"{place} {'would be ' if dry_run else ''}restored up to entry {outcome.index}.")
    if rebuilds:
        echo("Start oned; 'oned invite' then prints the command for the other servers.")
        echo(_how_it_starts(outcome.zone_id, standby=standby, inactive=inactive))
    elif target is None and not dry_run:
        assert outcome.header is not None
        # Read again, because the restored database may know this server's name.
        echo(_what_next(outcome.header, outcome.zone_id, *_settings_if_any(config_path)))


def _require_key(location: str, keyring: Keyring) -> None:
    """Raise an error if ``location`` is a local sealed file and there is no recovery key.

    This is checked first, so that an empty machine does not report its missing oned.conf instead.
    """
    with suppress(OSError):
        if Path(location).is_file() and envelope.is_sealed(Path(location)):
            keyring.recovery_key(location)


def _check_role(*, first_server: bool, inactive: bool) -> None:
    """Raise a usage error if ``--inactive`` is given without ``--first-server``."""
    if inactive and not first_server:
        raise click.UsageError("--inactive needs --first-server")


def _rollback(*, is_asked: bool, leads: bool) -> Rollback:
    """Return ``Rollback.REQUIRED`` if ``--roll-back-accounts`` was given, else ``Rollback.NO``.

    Args:
        is_asked: the option was given. It resets a federation's accounts to those of the backup.
        leads: the restore creates a first server or is a dry run, and is not for a standby.
            Otherwise the option raises a usage error.
    """
    if is_asked and not leads:
        raise click.UsageError("--roll-back-accounts needs --first-server, and no --standby")
    return Rollback.REQUIRED if is_asked else Rollback.NO


def _fetch(
    location: str, target: targets.Target | None, directory: str, keyring: Keyring
) -> tuple[restoring.Source, Manifest | None]:
    """Open the backup at ``location``, or with a ``target`` the archive there.

    Returns the source to restore from, and the manifest of a sealed backup or None. Temporary files
    go into ``directory``.
    """
    if target is not None:
        return restoring.from_archive(location, target, Path(directory), keyring), None
    if Path(location).is_dir():
        raise StorageError(
            f"{location} is a directory: for an archive, give --time, --index or --latest"
        )
    path, manifest = open_backup(location, directory, keyring)
    return restoring.Source(path, keyring=keyring), manifest


def _settings_if_any(config_path: Path) -> tuple[Config, Environment | None]:
    """Load the server's settings, or return defaults and None if they are missing or invalid."""
    try:
        return settings(config_path)
    except ConfigError:
        return Config(), None


def _nothing(_store: Store, _also: Change) -> None:
    """Do nothing. A dry run passes this in place of the function that rebuilds the zone."""


def _what_next(
    header: Header, zone_id: int, config: Config, environment: Environment | None
) -> str:
    """Return the next steps for the machine with the restored database."""
    members = header.configuration.members
    if environment is not None and not config.federation.solo:
        if [member.name for member in members] == [environment.server_name]:
            return (
                "This copy waits for a leader, but the backup's zone has no other server. Unless"
                " one was added since, repeat the command with --force --first-server."
            )
        for member in members:
            if member.name == environment.server_name:
                return (
                    f"Start oned: the zone knows this server as {member.name} (id"
                    f" {member.server_id}), and its leader sends what is newer than the backup."
                )
    if not members:
        return "Start oned."
    return (
        f"If 'onezone show {zone_id}' on the leader does not list this server, add it there:\n"
        f"  onezone server-add {zone_id} --name NAME --rpc http://ADDRESS:2633/RPC2\n"
        "Then type here what that prints: it brings the certificate and the settings."
    )


def _parent(database: Path) -> Path:
    """Create the database's directory if needed, and return it.

    Temporary files go there, since it has the space for a backup.
    """
    try:
        database.parent.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise StorageError(f"{database.parent} cannot be made: {error.strerror}") from None
    return database.parent
