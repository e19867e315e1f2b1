"""``onedb import``: creates a zone from a database of OpenNebula."""

import os
import time
from dataclasses import dataclass
from pathlib import Path
from secrets import token_hex
from typing import Any

import click

from oned.base import private
from oned.base.errors import OnedError, StorageError
from oned.base.printable import one_line
from oned.cli.command import argument
from oned.cli.server.backup_check import ends_in_order
from oned.cli.server.onedb.group import force_option, onedb, scratch_option
from oned.cli.server.options import config_option
from oned.cli.settings import default_path, settings
from oned.cli.terminal import echo
from oned.config import Config, load_config
from oned.importing.findings import Report, Severity, Status, failure_json
from oned.storage import locations
from oned.storage.scratch import scratch_directory
lazy from oned.importing import conversion, key_check
lazy from oned.importing.conversion import Result
lazy from oned.model.pools.encryption import AttributeCipher
lazy from oned.server import forced_bootstrap
lazy from oned.storage import backup
lazy from oned.storage.sealed import backups
lazy from oned.storage.sealed.keys import RecoveryKey

FAILED = 1
PROGRESS_SECONDS = 2.0

_FILE = click.Path(path_type=Path, dir_okay=False)


@dataclass(frozen=True, slots=True)
class _Options:
    source: str | None
    dry_run: bool
    one_key: Path | None
    old_config: Path | None
    keep_unsupported: bool
    approve: str | None
    destination: str | None
    plain: bool
    report: Path | None
    short_report: Path | None
    as_json: bool
    config_path: Path
    force: bool
    scratch: Path


@onedb.command("import")
@argument("source", required=False)
@click.option("--dry-run", is_flag=True, help="Only list what cannot be imported, and why")
@click.option("--one-key", type=_FILE, metavar="FILE", help="The old front-end's one_key")
@click.option("--old-config", type=_FILE, metavar="FILE", help="The old front-end's oned.conf")
@click.option(
    "--keep-unsupported",
    is_flag=True,
    help="Keep unsupported objects read-only, instead of refusing the import",
)
@click.option("--approve", metavar="DIGEST", help="Import only if the dry run's digest still holds")
@click.option(
    "--to",
    "destination",
    metavar="LOCATION",
    help="Write a backup that is sealed for --one-key, instead of this server's database",
)
@click.option("--plain", is_flag=True, help="With --to: do not seal the backup")
@click.option("--report", type=_FILE, metavar="FILE", help="Write the result to a file, as JSON")
@click.option("--short-report", type=_FILE, metavar="FILE", help="The same in less than 3 KiB")
@click.option("-j", "--json", "as_json", is_flag=True, help="Print the result as JSON")
@config_option
@force_option("Rename an existing database and one_key to ….replaced-…, or replace the backup")
@scratch_option
def import_database(**given: Any) -> int:
    """Create a zone from a database of OpenNebula 6.8, 6.10 or 7.x. Begin with --dry-run.

    SOURCE is an SQLite file or an SQL dump, as a path or s3://bucket/name, or a server as
    mysql://USER@HOST[:PORT]/DATABASE with the password in MYSQL_PWD. Without SOURCE, DB of
    --old-config is read. The source is never written to.

    The new zone contacts no host and runs no hook until 'onezone activate'. The exit code is 1 if
    the import is refused, also in a dry run.
    """
    options = _Options(**given)
    for output in (options.destination, options.report, options.short_report):
        if _is_same(options.source, output) or (output and str(output) == options.source):
            raise click.UsageError(f"{output} is the source, which is never written to")
    if options.plain and not options.destination:
        raise click.UsageError("--plain needs --to")
    if options.destination and not (options.one_key or options.plain):
        raise click.UsageError("--to needs --one-key, which seals the backup, or else --plain")
    try:
        with ends_in_order():
            report = _run(options)
    except (OnedError, OSError) as error:
        _write_reports(options, *[failure_json(str(error))] * 2)
        echo(one_line(f"{error}. Nothing was imported."), err=True)
        if options.as_json:
            echo(failure_json(str(error)))
        return FAILED
    _write_reports(options, report.to_json(), report.to_short_json())
    echo(report.to_json() if options.as_json else _described(report, options))
    return 0 if report.status in (Status.READY, Status.IMPORTED) else FAILED


def _run(options: _Options) -> Report:
    """Convert OpenNebula's database, write the new zone, and return the import's report.

    The zone becomes this server's database, or with ``--to`` a backup. Nothing is written in a dry
    run, if the import is refused, or if the report's digest differs from ``--approve``.
    """
    key = key_check.read_key(options.one_key) if options.one_key else ""
    request = conversion.Request(
        *(options.source or "", key, os.environ.get("MYSQL_PWD")),
        *(options.old_config, options.keep_unsupported, _config(options)),
    )
    if not (options.dry_run or options.destination):
        _check_place(options, key)
    with (
        scratch_directory(options.scratch) as directory,
        conversion.convert(request, Path(directory), _Progress()) as result,
    ):
        report = result.report
        if report.status is Status.READY and options.approve not in (None, report.digest):
            report.status = Status.CHANGED
        if report.status is Status.READY and not options.dry_run:
            _deliver(result, options, key, Path(directory) / f"import{locations.SUFFIX}")
            report.status = Status.IMPORTED
    return report


def _config(options: _Options) -> Config:
    """Load oned.conf. If the default one is missing, use defaults for a dry run or for ``--to``."""
    if options.config_path == default_path() and not options.config_path.exists():
        if options.dry_run or options.destination:
            return Config()
    return load_config(options.config_path.absolute(), os.environ)


def _check_place(options: _Options, key: str) -> None:
    """Raise ``StorageError`` if the import would replace a file that must stay.

    That is the source, or without ``--force`` an existing database or a one_key other than ``key``.
    """
    _, environment = settings(options.config_path)
    database = environment.var / "one.db"
    if _is_same(options.source, database):
        raise StorageError(f"{database} is where the new database belongs: import a copy of it")
    if database.exists() and not options.force:
        raise StorageError(f"the database {database} exists: -f puts it aside")
    if _has_other_key(environment.key_file, key) and not options.force:
        raise StorageError(f"{environment.key_file} is another key: -f puts it aside")


def _is_same(one: str | None, other: str | Path | None) -> bool:
    """Whether two paths or URLs name one file."""
    paths = [Path(str(location or "").removeprefix("file://")) for location in (one, other)]
    return all(path.is_file() for path in paths) and paths[0].samefile(paths[1])


def _has_other_key(path: Path, key: str) -> bool:
    """Return True if ``key`` is given, and the file at ``path`` exists but does not hold it."""
    return bool(key) and path.exists() and path.read_bytes().split()[:1] != [key.encode()]


def _deliver(result: Result, options: _Options, key: str, path: Path) -> None:
    """Write the converted zone as a backup to the temporary ``path``, and install it.

    With ``--to``, the backup is sealed for ``key`` and stored there. Otherwise it is restored as
    this server's database, and ``key`` is installed as one_key. With ``--force``, an existing
    database or a different one_key is renamed first. A random one_key is created if there is none.
    """
    echo("Writing the zone", err=True)
    result.database.write_backup(path)
    if options.destination:
        if not options.plain:
            plain = path.rename(path.with_suffix(".plain"))
            sealing_keys = RecoveryKey.derived(AttributeCipher(key)).sealing_keys()
            backups.seal(plain, path, backups.Manifest(), *sealing_keys)
        locations.place(options.destination).put(path, replace=options.force)
        return
    config, environment = settings(options.config_path)
    database = environment.var / "one.db"
    name = str(int(time.time()))

    def finish(store: Any) -> None:
        """Make this server the only member of the zone in ``store``, and install one_key.

        An existing one_key that differs from the imported key is renamed. If neither the import nor
        the machine has a key, a random one is created.
        """
        forced_bootstrap.rebuild(store, config, environment)
        if _has_other_key(environment.key_file, key):
            environment.key_file.rename(f"{environment.key_file}.replaced-{name}")
        is_provided = (config.peer.directory / environment.key_file.name).exists()
        if (key or not is_provided) and not environment.key_file.exists():
            # Without the old key nothing is encrypted yet, so the zone gets a new one.
            backup.write_whole(environment.key_file, f"{key or token_hex(32)}\n".encode())
            environment.key_file.chmod(0o600)
            echo(f"Installed the key as {environment.key_file}", err=True)

    try:
        backup.restore(path, database, finish=finish, replace=options.force, name=name)
    finally:
        for written in (database, environment.key_file.parent, environment.key_file):
            if written.exists():
                private.give_back(written)


class _Progress:
    """Prints a line to standard error every few seconds."""

    def __init__(self) -> None:
        self._last = time.monotonic()

    def __call__(self, what: str, done: int, total: int) -> None:
        """Print that ``done`` of ``total`` items of the kind ``what`` are processed.

        At most one line is printed every ``PROGRESS_SECONDS``. The special kind "source" always
        prints "Reading the source".
        """
        if what == "source":
            echo("Reading the source", err=True)
        elif time.monotonic() - self._last >= PROGRESS_SECONDS:
            self._last = time.monotonic()
            echo(
                f"Converted {what} {done} of {total}" if total else f"Read {done} {what}", err=True
            )


def _write_reports(options: _Options, whole: str, short: str) -> None:
    """Write the full and the short JSON report to the files that the options name, if any."""
    for path, text in ((options.report, whole), (options.short_report, short)):
        if path is not None:
            # Write in place, because Kubernetes mounts this single file.
            path.write_text(f"{text}\n")


def _described(report: Report, options: _Options) -> str:
    """Return the report as text: the objects, the findings, the outcome and the next step."""
    objects = ", ".join(f"{count} {kind}" for kind, count in report.objects.items())
    lines = [f"{report.source}: OpenNebula {report.version} with {objects}", ""]
    for finding in report.findings:
        lines += [
            f"{finding.severity}: {finding.subject}: {finding.problem}",
            f"    {finding.action}",
        ]
    counts = report.counts()
    lines += [
        "",
        f"{', '.join(f'{count} {name}' for name, count in counts.items())}; digest {report.digest}",
    ]
    if report.status is Status.REFUSED:
        lines.append("Refused: nothing was imported.")
        if not counts[Severity.ERROR]:
            lines.append(
                "Resolve the findings, or keep those objects read-only: --keep-unsupported"
            )
    elif report.status is Status.CHANGED:
        lines.append(f"The result is no longer that of {options.approve}: nothing was imported.")
    elif report.status is Status.READY:
        lines.append(f"Nothing was changed. To import exactly this, give --approve {report.digest}")
    elif options.destination:
        lines.append(
            "Imported. Give the first server the old one_key, and then run"
            f" 'onedb restore --first-server {options.destination}' there."
        )
    else:
        lines.append(
            f"Imported. Start oned, log in as before, and run 'onezone activate {report.zone_id}'."
            " Try it with --check first."
        )
    return "\n".join(map(one_line, lines))
