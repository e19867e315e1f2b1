"""Commands that create a database from a backup or an archive: ``restore`` and ``prepare``."""

import asyncio
import json
import os
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Any

import click
import msgspec

from oned.base import private
from oned.base.errors import StorageError
from oned.cli.command import argument
from oned.cli.server.backup_check import ends_in_order
from oned.cli.server.mysql import mysql_options
from oned.cli.server.onedb import recover, sources
from oned.cli.server.onedb.archive import describe, target_options
from oned.cli.server.onedb.first_server import next_step
from oned.cli.server.onedb.group import (
    confirm_option,
    database_option,
    force_option,
    onedb,
    recovery_key_option,
    scratch_beside,
    settings_if_any,
)
from oned.cli.server.onedb.recover import Options, bring_back
from oned.cli.server.options import config_option
from oned.cli.settings import settings
from oned.cli.terminal import echo
from oned.config import Config, Environment
from oned.server import (
    copy_detection,
    forced_bootstrap,
    identity,
    restoring,
    service_files,
    survivors,
)
from oned.server.enrolment import joining
from oned.server.forced_bootstrap import Task
from oned.server.restoring import Rollback
from oned.storage import backup
from oned.storage.archive import targets
from oned.storage.sealed import envelope
from oned.storage.sealed.keys import KeyMissing, Keyring
from oned.storage.snapshot import Header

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
    perhaps "history". The options of the same names replace them. The report of a restore is also
    kept in restore-report.txt, beside the database.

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
    is_survivor = asked and asked.source is None and asked.server == environment.server_name
    warnings = list(_newer_archive(config, environment)) if is_survivor else []
    try:
        task = forced_bootstrap.prepare(
            asked, config, environment, partial(_report, environment.var / REPORT, warnings)
        )
        is_rebuilt = task in (Task.BEGIN_WITH_OWN, Task.BEGIN_WITH_BACKUP)
        advice = next_step(environment.var / "one.db") if is_rebuilt else ""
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
    if advice:
        echo(advice)


def _newer_archive(config: Config, environment: Environment) -> Iterator[str]:
    """Yield a warning if the archive is newer than the database. Nobody is there to choose."""
    if archived := sources.of_archive(config):
        ranked = sources.newest_first([*sources.of_database(environment.var / "one.db"), *archived])
        if ranked and ranked[0] in archived:
            yield (
                f"{ranked[0]} is newer than this database. To get its changes, restore the latest"
                f" point of its history {ranked[0].history}"
            )


def _report(path: Path, warnings: list[str], outcome: restoring.Outcome) -> None:
    """Print the restore's report and write it to ``path``. If it is empty, delete ``path``."""
    outcome.warnings += warnings
    lines = list(describe(outcome))
    for line in lines:
        echo(line)
    if lines:
        backup.write_whole(path, "".join(f"{line}\n" for line in lines).encode())
    else:
        path.unlink(missing_ok=True)


@onedb.command("restore")
@argument("location", required=False)
@database_option
@config_option
@force_option("Take LOCATION although a source is newer, or the zone works; rename the database")
@confirm_option
@mysql_options
@click.option(
    "--first-server",
    is_flag=True,
    help="Rebuild the zone on this server, which you stop and start yourself",
)
@click.option(
    "--keep-servers",
    is_flag=True,
    help="Rebuild the zone on this server. The other members follow, and give their data up",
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
@recover.without_archive_option
@target_options
@click.option(
    "--dry-run", is_flag=True, help="Choose the source, and restore it into a temporary file"
)
@recovery_key_option
@click.option(
    "--replace-files",
    is_flag=True,
    help="Take a sealed backup's keys and settings even on a server of its zone",
)
def restore_backup(
    location: str | None,
    database: Path | None,
    config_path: Path,
    *,
    dry_run: bool,
    roll_back_accounts: bool,
    recovery_key: Path | None,
    time: str | None,
    index: int | None,
    latest: bool,
    history: str | None,
    **flags: bool,
) -> None:
    """Restore a zone on this server from a backup, or from the newest data that is left.

    It lists the sources that this machine knows, and LOCATION: a backup or, with --time, --index or
    --latest, an archive. Without LOCATION, it asks first. To go back in time, name the source, and
    add --force. A replaced database is kept as one.db.replaced-…. Run as root, it stops and starts
    the packaged service, and waits until the zone accepts writes.

    With --recovery-key, it also restores the zone's CA. A sealed backup gives an empty machine the
    zone's keys, certificates, settings and hook scripts.

    This server becomes the only member, unless --keep-servers is given. oneadmin gets the password
    of one_auth. The zone takes its hosts unless a server of the original answers, or a host is
    still connected to a leader. Then, or with --inactive, it waits for "onezone activate".

    A plain backup or an archive needs --first-server or --keep-servers. Otherwise the result is a
    copy, for a stopped server that is to join the zone, or with --sqlite to look at. While the
    zone has a leader, such a server needs no recovery key: it gets its data from there.

    A zone of a federation rewinds no other: it takes users and other shared objects from them
    again, including oneadmin's password. To give all zones those of the backup, restore the master
    with --roll-back-accounts.
    """
    options = Options(
        config_path,
        Keyring.of(config_path, recovery_key),
        location,
        targets.parse(time=time, index=index, latest=latest, history=history),
        database,
        Rollback.REQUIRED if roll_back_accounts else Rollback.NO,
        dry_run=dry_run,
        **flags,
    )
    is_sealed = bool(options.keyring.given) and not (database or options.target)
    rebuilds = options.first_server or options.keep_servers or location is None or is_sealed
    _check_usage(options, rebuilds=rebuilds, dry_run=dry_run)
    if location and (rebuilds or not config_path.exists()):
        _require_key(location, options.keyring)
    if location is None or (rebuilds and not dry_run):
        bring_back(options)
        return
    if rebuilds or (dry_run and options.target and not database):
        recover.preview(options)
        return
    place = options.place()
    with ends_in_order(), scratch_beside(place) as directory:
        try:
            source, manifest = sources.fetch(
                location, options.target, Path(directory), options.keyring
            )
        except KeyMissing:
            if dry_run or database or not _await_leader(place, force=options.force):
                raise
            return
        config, environment = settings_if_any(config_path)
        if dry_run:
            named = sources.of_fetched(location, source)
            found = sources.survey(named, place, config, Path(directory), options.keyring)
            if (newest := sources.newest_first(found)[0]) != named and not options.is_exact:
                echo(
                    f"Warning: {newest} is the newest source, so --first-server and --keep-servers"
                    f" take {location} only with --force.",
                    err=True,
                )
            outcome = restoring.rehearse(
                source,
                config=config,
                former=place,
                environment=None if manifest else environment,
                rollback=options.rollback,
            )
            recover.report_preview(outcome, place, needs_force=place.exists() and not options.force)
            return
        outcome = _copy(source, place, config, environment, force=options.force)
    for line in describe(outcome):
        echo(line)
    echo(f"{place} restored up to entry {outcome.index}.")
    if options.target is None:
        assert outcome.header is not None
        # Read again, because the restored database may know this server's name.
        echo(_what_next(outcome.header, outcome.zone_id, *settings_if_any(config_path)))


def _check_usage(options: Options, *, rebuilds: bool, dry_run: bool) -> None:
    """Raise a usage error if options contradict each other. ``rebuilds`` means no plain copy."""
    rolls_back = options.rollback is not Rollback.NO
    for is_wrong, message in (
        (
            options.location is None
            and (options.target or options.database or options.standby or rolls_back or dry_run),
            "Give a backup or an archive. Without one, leave --confirm out for a preview",
        ),
        (
            options.target and not (rebuilds or dry_run or options.database),
            "An archive needs --keep-servers or --first-server, or --sqlite FILE for a copy",
        ),
        (options.inactive and not rebuilds, "--inactive needs --first-server"),
        (
            options.standby and (dry_run or not (rebuilds and options.target)),
            "--standby needs --first-server and --latest, and has no dry run",
        ),
        (
            rolls_back and (options.standby or not (rebuilds or dry_run)),
            "--roll-back-accounts needs --first-server, and no --standby",
        ),
        (
            options.keep_servers and (options.inactive or options.standby or options.database),
            "--keep-servers excludes --inactive, --standby and --sqlite",
        ),
        (
            options.replace_files and not (rebuilds and options.location),
            "--replace-files needs a sealed backup and --first-server",
        ),
    ):
        if is_wrong:
            raise click.UsageError(message)


def _copy(
    source: restoring.Source,
    place: Path,
    config: Config,
    environment: Environment | None,
    *,
    force: bool,
) -> restoring.Outcome:
    """Restore ``source`` to ``place`` as it is, for a server that is to join its zone."""
    try:
        outcome = restoring.restore(
            source,
            place,
            rebuild=None,
            config=config,
            former=place,
            replace=force,
            environment=environment,
        )
        if place.name == "one.db":
            copy_detection.note_restored(place)
    finally:
        with suppress(OSError):  # Its directory could not be created.
            private.give_back(place)
    return outcome


def _await_leader(place: Path, *, force: bool) -> bool:
    """Make room for the leader's data, in place of a backup that cannot be opened here.

    A follower needs no backup. But in a disaster the key is needed, so this changes nothing and
    returns False unless a server of this machine's zone has a leader.
    """
    endpoints = service_files.read_endpoints(place.parent)
    with suppress(StorageError):
        owner = identity.read(place)
        members = owner.configuration.members if owner else ()
        endpoints += [member.endpoint for member in members]
    if not (led := asyncio.run(survivors.with_leader(endpoints))):
        return False
    if place.exists() and not force:
        raise StorageError(f"the database {place} exists: -f puts it aside")
    try:
        if (kept := joining.retire_database(place)).exists():
            echo(f"Kept: {kept}")
    finally:
        private.give_back(place)
    echo(
        f"The backup is sealed, and was not opened: the zone at {led} has a leader, which will send"
        " this server its data.\nIf 'onezone show' there lists this server, start oned. Otherwise"
        " add it with 'onezone server-add', and type here what that prints."
    )
    return True


def _require_key(location: str, keyring: Keyring) -> None:
    """Raise an error if ``location`` is a local sealed file and there is no recovery key.

    This is checked first, so that an empty machine does not report its missing oned.conf instead.
    """
    with suppress(OSError):
        if Path(location).is_file() and envelope.is_sealed(Path(location)):
            keyring.opening_key(location)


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
