"""Commands that write, verify, list and delete backups."""

import json
import os
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from urllib.parse import quote

import click
import msgspec

from oned.base.errors import ConfigError, OnedError, StorageError
from oned.cli.client import client_from_environment
from oned.cli.command import argument
from oned.cli.credentials import find_session
from oned.cli.server import sealer
from oned.cli.server.backup_check import ends_in_order, examine
from oned.cli.server.mysql import mysql_options
from oned.cli.server.onedb import freshness, sources
from oned.cli.server.onedb.group import (
    database_option,
    database_path,
    force_option,
    onedb,
    recovery_key_option,
    scratch_in,
    scratch_option,
)
from oned.cli.server.options import config_option
from oned.cli.settings import default_path
from oned.cli.terminal import echo
from oned.model.common import sealing
from oned.model.tables import attributes, levels
from oned.server import restoring
from oned.storage import backup, locations
from oned.storage.archive import local_log
from oned.storage.export import Export
from oned.storage.inspection import frozen_table
from oned.storage.sealed import envelope
from oned.storage.sealed.keys import KeyMissing, Keyring
from oned.storage.snapshot import Header, read_header

FAILED = 1
"""Exit code of ``onedb backup`` with a report that tells why."""

OUTDATED = 3
"""Exit code of ``onedb backup --require-current`` for a database that may be outdated."""

REACH_SECONDS_MAX = 600.0


@onedb.command("backup")
@argument("location", required=False)
@database_option
@config_option
@force_option("Replace the backup if it exists")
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
@click.option(
    "--require-current",
    is_flag=True,
    help="Store nothing, and exit with 3, unless the server runs and is in contact with a leader",
)
@click.option(
    "--require-deposit",
    metavar="NAME",
    help="With --server: wait until it can seal the backup with this file of its folder 'sealing'",
)
@click.option("--plain", is_flag=True, help="Do not seal it: only the database, unencrypted")
@scratch_option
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
    require_current: bool,
    plain: bool,
    require_deposit: str | None,
) -> int:
    """Back up the zone's database to a file or to S3.

    LOCATION is a path, file:///folder/name.bck or s3://bucket/folder/name.bck. S3 takes
    AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION, AWS_ENDPOINT_URL and AWS_CA_BUNDLE
    from the environment, or AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE instead of the keys.
    With --report the exit code is 1 when the backup failed. A --server that refuses connections
    is retried for ONE_REACH_SECONDS (default 0); --require-current waits as long for a local one.

    The server may be running, and any server of the zone will do: a follower's backup contains what
    the follower has applied. The server verifies it, adds the zone's keys and settings, and seals
    it: for the recovery key (see "onedb seal"), or if the zone has none, for its one_key.
    """
    started = time.monotonic()
    history = None
    try:
        location = _once(location, destination)
        if require_deposit and (plain or server is None):
            raise click.UsageError("--require-deposit needs --server, and excludes --plain")
        if require_current and database:
            raise click.UsageError("--require-current asks a server, so it excludes --sqlite")
        with ends_in_order(), scratch_in(scratch) as directory:
            path = Path(directory) / f"zone{locations.SUFFIX}"
            if server is None:
                source = str(database_path(database, config_path))
                if location is None:
                    stamp = f"{datetime.now(UTC).astimezone():%Y-%m-%d_%H:%M:%S}"
                    location = f"{source}_{stamp}{locations.SUFFIX}"
                place = locations.place(location)
                if database is None:
                    seconds = _reach_seconds(os.environ) if require_current else 0
                    reason = freshness.wait_until_current(config_path, seconds)
                    freshness.report(reason, is_fatal=require_current)
                written = backup.write(Path(source), path)
                history = _read_history(Path(source)) if report else None
                if not plain and _seals(path, database, config_path):
                    written = sealer.seal(config_path, path, path, start=verify)
                for warning in written.warnings:
                    echo(f"Warning: {warning}", err=True)
            else:
                source = server
                location = location or _asked_for_a_location()
                place = locations.place(location)
                form = "plain" if plain else "started" if verify else ""
                written = _download(
                    server, path, form, require_deposit or "", require_current=require_current
                )
            header = written.header
            is_sealed = envelope.is_sealed(path)
            if verify and not is_sealed:
                examine(path, Path(directory))
            place.put(path, replace=force)
    except (OnedError, OSError, click.ClickException) as error:
        is_outdated = isinstance(error, freshness.Outdated)
        if report is None and not is_outdated:
            raise
        message = error.format_message() if isinstance(error, click.ClickException) else str(error)
        _report(
            report,
            {"error": message.encode(errors="replace")[:_ERROR_BYTES].decode(errors="ignore")},
        )
        echo(message, err=True)
        return OUTDATED if is_outdated else FAILED
    _report(
        report,
        {
            "location": location,
            "zone_uuid": header.zone_uuid,
            **({"history": history} if history else {}),
            "index": header.index,
            "last_change": freshness.last_change(header),
            "size": written.size,
            "sha256": written.checksum,
            "server": source,
            "seconds": round(time.monotonic() - started, 3),
            "verified": verify,
            "sealed": is_sealed,
            "completed": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}",
        },
    )
    echo(
        f"Backup of {source} up to entry {header.index} stored in {location} ({written.size} bytes)"
    )
    echo(
        f"It is sealed. Use 'onedb restore {location} --recovery-key FILE' to bring the zone back."
        " FILE is the recovery key, or if the zone has none, a copy of its one_key."
        if is_sealed
        else f"Use 'onedb restore {location}' to make a database of it."
    )
    echo(freshness.describe_age(header))
    return 0


def _read_history(database: Path) -> str:
    """Return the name of the database's zone and history, as in an archive."""
    with local_log.opened(database) as log:
        return str(log.name)


def _seals(plain: Path, database: Path | None, config_path: Path) -> bool:
    """Return True if ``plain``, a backup of ``database`` (None: this server's), is to be sealed.

    That of a database whose keys are not on this machine is not, and a warning says so.
    """
    keyring = Keyring.of(config_path)
    with frozen_table(plain, attributes.TABLE) as zone:
        if not keyring.seals_at(levels.of(zone)):
            return False
        with suppress(ConfigError, KeyMissing):
            own = database_path(None, config_path)
            if not database or database.resolve() == own.resolve():
                return True
            if not sealing.is_zones_key(zone, None):
                keyring.derived_key(zone)  # It raises unless this is a copy of the zone's database.
                return True
    echo(f"Warning: {database} is not this server's, so its backup is not sealed", err=True)
    return False


def _download(server: str, path: Path, form: str, deposit: str, *, require_current: bool) -> Export:
    """Download a backup from ``server`` to ``path``, and return its header, checksum and size.

    ``form`` is "plain" for an unsealed backup, "" for a sealed one, or "started"
    to also test it with a temporary server before sealing. ``deposit``, if not empty, names an
    encrypted file that the sealed backup must include. A backup that may be outdated causes a
    warning, or with ``require_current`` raises ``Outdated``.
    """
    client = client_from_environment(os.environ, server, find_session(os.environ))
    client.wait_until_reachable(_reach_seconds(os.environ))
    fetched = client.fetch_backup(path, form, quote(deposit))
    if not fetched.is_current:
        freshness.report(freshness.CUT_OFF, is_fatal=require_current)
    if not envelope.is_sealed(path):
        if deposit:
            raise StorageError(f"{server} sent a plain backup instead of a sealed one")
        return Export(read_header(path), fetched.checksum, fetched.size)
    try:
        header = msgspec.json.decode(fetched.sealed, type=Header)
    except msgspec.MsgspecError:
        raise StorageError(f"{server} sent a sealed backup without a valid X-One-Sealed") from None
    return Export(header, fetched.checksum, fetched.size)


def _reach_seconds(environ: Mapping[str, str]) -> float:
    """Return ONE_REACH_SECONDS: how long to retry refused connections; 0 by default."""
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
    """Return the location from the argument or from ``--to``. Giving both is a usage error."""
    if destination is not None and location is not None:
        raise click.UsageError("Give the location once: as the argument, or with --to")
    return destination or location


def _asked_for_a_location() -> str:
    """Raise the usage error for ``--server`` without a location."""
    raise click.UsageError("With --server, say where the backup is to be stored")


_ERROR_BYTES = 2000


def _report(path: Path | None, content: dict[str, Any]) -> None:
    """Write ``content`` as JSON to the ``--report`` file ``path``, if there is one."""
    if path is not None:
        # Write in place, because Kubernetes mounts this single file.
        path.write_text(f"{json.dumps(content, ensure_ascii=False)}\n", encoding="utf-8")


@onedb.command("verify")
@argument("location")
@click.option("--start", is_flag=True, help="Start a temporary server on it, too")
@recovery_key_option
@scratch_option
def verify_backup(location: str, scratch: Path, *, start: bool, recovery_key: Path | None) -> None:
    """Verify a backup by restoring it into a temporary database."""
    with ends_in_order(), scratch_in(scratch) as directory:
        keyring = Keyring.of(default_path(), recovery_key)
        source, manifest = sources.fetch(location, None, Path(directory), keyring)
        result = examine(source.snapshot, Path(directory)) if start else restoring.rehearse(source)
    header = result.header
    assert header is not None
    echo(
        f"{location} is whole{', and a server works with it' if start else ''}:"
        f" zone {header.zone_uuid or 'solo'}, entry {header.index}"
    )
    echo(freshness.describe_age(header))
    if manifest:
        echo(f"It was sealed by {manifest.server}, with {len(manifest.files)} files of the zone.")


@onedb.command("backup-list")
@argument("folder")
@click.option("-j", "--json", "as_json", is_flag=True, help="Print JSON")
def list_backups(folder: str, *, as_json: bool) -> None:
    """List the backups in a folder, the oldest first."""
    place = locations.place(folder)
    if isinstance(place, locations.Directory) and not place.path.is_dir():
        echo(f"Warning: {place.path} is not a directory.", err=True)
    backups = place.listed()
    if as_json:
        rows = [asdict(entry) | {"modified": entry.modified.isoformat()} for entry in backups]
        echo(json.dumps(rows, indent=2))
        return
    echo(f"{'SIZE':>14}  {'STORED':<20}  LOCATION")
    for stored in backups:
        echo(f"{stored.size:>14}  {stored.modified:%Y-%m-%d %H:%M:%SZ}  {stored.location}")


@onedb.command("backup-delete")
@argument("location")
def delete_backup(location: str) -> None:
    """Delete a backup. It is no error if it does not exist."""
    if not location.endswith(locations.SUFFIX):
        raise StorageError(f"{location} is no backup: its name does not end in {locations.SUFFIX}")
    locations.place(location).delete()
    echo(f"{location} deleted.")
