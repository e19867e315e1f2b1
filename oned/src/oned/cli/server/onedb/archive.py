"""``onedb archive-list``, and the options and report of a restore to a point in time."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import click

from oned.base.errors import StorageError
from oned.cli.command import argument
from oned.cli.server.onedb import freshness
from oned.cli.server.onedb.group import onedb, recovery_key_option, scratch_option
from oned.cli.server.options import config_option
from oned.cli.settings import settings
from oned.cli.terminal import echo
from oned.resources.notifications.receivers import Receiver
from oned.server.restoring import Outcome
from oned.storage.archive import replay, timestamps
from oned.storage.archive.catalog import History, Run
from oned.storage.archive.files import Archive
from oned.storage.scratch import scratch_directory
from oned.storage.sealed.keys import Keyring
from oned.storage.snapshot import NUMBER_MAX

DAMAGED = 1
"""Exit code of ``--verify``."""

_TARGET_OPTIONS: tuple[Callable[[Any], Any], ...] = (
    click.option(
        "--time",
        metavar="TIME",
        help="Restore an archive up to this time, with its time zone: 2026-03-01T14:30:00Z",
    ),
    click.option(
        "--index",
        type=click.IntRange(1, NUMBER_MAX),
        metavar="INDEX",
        help="Restore an archive up to and including this log entry",
    ),
    click.option("--latest", is_flag=True, help="Restore an archive up to its end"),
    click.option(
        "--history", metavar="NAME", help="The history in the archive, if several have the target"
    ),
)


def target_options[F: Callable[..., Any]](command: F) -> F:
    """Add ``--time``, ``--index``, ``--latest`` and ``--history`` to a command."""
    for option in reversed(_TARGET_OPTIONS):
        command = option(command)
    return command


@onedb.command("archive-list")
@argument("location", required=False)
@config_option
@click.option("-j", "--json", "as_json", is_flag=True, help="Print JSON")
@click.option("--verify", is_flag=True, help="Read every file; exit code 1 if one is damaged")
@recovery_key_option
@scratch_option
def list_archive(
    location: str | None,
    config_path: Path,
    scratch: Path,
    *,
    as_json: bool,
    verify: bool,
    recovery_key: Path | None,
) -> int:
    """List the periods that an archive of the log can restore, the oldest first.

    LOCATION is that of ARCHIVE in oned.conf unless given. Each restore or rebuild of the zone
    begins a new history. Two lines of one history have a gap between them.
    """
    if location is None:
        if (configured := settings(config_path)[0].archive) is None:
            raise click.UsageError(f"{config_path} has no ARCHIVE: give the archive's location")
        location = configured.location
    archive = Archive(location, Keyring.of(config_path, recovery_key))
    histories = archive.histories()
    windows = [_window(history, run) for history in histories for run in history.windows]
    if as_json:
        echo(json.dumps(windows, indent=2))
    else:
        echo(f"{'HISTORY':<30} {'FROM':<27} {'UNTIL':<27} {'FIRST':>9} {'LAST':>9} BASES")
        for row in windows:
            gap = " after a gap" if row["after_gap"] else ""
            echo(
                f"{row['history']:<30} {row['from']} {row['until']} {row['first_index']:>9}"
                f" {row['last_index']:>9} {row['bases']:>5}{gap}"
            )
    if not verify:
        return 0
    with scratch_directory(scratch) as directory:
        faults = [
            fault
            for history in histories
            for fault in replay.faults(archive, history, Path(directory))
        ]
    if not windows:
        raise StorageError(f"{location} has nothing that could be restored")
    echo("\n".join(dict.fromkeys(faults)) or "All files are whole.", err=True)
    return DAMAGED if faults else 0


def _window(history: History, run: Run) -> dict[str, Any]:
    """Return one row of the listing: the times, log indexes and number of bases of a window."""
    return {
        "history": str(history.name),
        "from": timestamps.show(run.since_us),
        "until": timestamps.show(run.until_us),
        "first_index": run.bases[0].end.at,
        "last_index": run.end.at,
        "bases": len(run.bases),
        "after_gap": run is not history.windows[0],
    }


def _describe_receivers(receivers: list[Receiver]) -> str:
    """Return the line that says which receivers are in force, without their URLs."""
    if not receivers:
        return "No receiver of notifications is in force. Add one with 'onezone notify add'."
    names = sorted(
        f"{it.name} ({'heartbeat' if it.is_heartbeat else it.scheme})" for it in receivers
    )
    return (
        f"Receivers in force once the zone is active: {', '.join(names)}. They have the URLs of the"
        " restored data: repeat any later 'onezone notify add' or 'onezone notify remove'."
    )


def describe(outcome: Outcome) -> Iterator[str]:
    """Yield the lines of a restore's report: warnings, its end, what waits, and who is notified."""
    for warning in outcome.warnings:
        yield f"Warning: {warning}"
    if outcome.history:
        yield f"Replayed history {outcome.history} to entry {outcome.index}."
    if outcome.time_us:
        yield f"The last change that was restored is from {timestamps.show(outcome.time_us)}."
    elif outcome.header and outcome.header.changed_at:
        yield freshness.describe_age(outcome.header)
    for heading, ids in (
        (
            "The operations of these VMs were under way, and wait for 'onevm recover'",
            outcome.findings.held,
        ),
        ("Overdue scheduled actions of these VMs are skipped", outcome.findings.skipped),
    ):
        if ids:
            yield f"{heading}: {', '.join(map(str, ids))}"
    if outcome.receivers is not None:
        yield _describe_receivers(outcome.receivers)
    yield from outcome.federation
