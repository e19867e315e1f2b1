"""``onedb fsck``: checks a database for inconsistencies, and repairs them through the leader."""

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import batched
from pathlib import Path
from typing import NamedTuple

import click
import msgspec

from oned import fsck
from oned.base.errors import StorageError
from oned.base.printable import one_line
from oned.cli.client import ApiError, Client, ClientError, UnreachableError
from oned.cli.server.backup_check import ends_in_order
from oned.cli.server.mysql import mysql_options
from oned.cli.server.onedb import live
from oned.cli.server.onedb.group import (
    database_option,
    database_path,
    force_option,
    onedb,
    scratch_option,
)
from oned.cli.server.options import config_option
from oned.cli.terminal import echo
from oned.cli.toolkit import outages
from oned.cli.toolkit.session import Session
from oned.fsck import Content, Finding
from oned.manual import cite
from oned.model.calls.failures import Code
from oned.model.federation import membership
from oned.model.tables import levels, repairs
from oned.model.tables.repairs import Outcome, Repair
from oned.raft.types import Role
from oned.resources.federation import shared
from oned.storage import backup, locations
from oned.storage.inspection import frozen
from oned.storage.scratch import scratch_directory

ERRORS_FOUND = 1
"""The exit code, as in OpenNebula; also if they were repaired."""

ROUNDS_MAX = 8
"""The most rounds of repairs.

A repair can reveal the next error, or come too late for a row that has changed.
"""

_REPAIRS_PER_CALL = 32
_STATUS_SECONDS = 3.0


class _Result(NamedTuple):
    """One check's findings, the repairs for them, and the token to send with the first batch."""

    findings: list[Finding]
    repairs: list[tuple[Finding, Repair]]
    token: str


@onedb.command("fsck")
@database_option
@config_option
@click.option(
    "--repair", is_flag=True, help="Check the leader's data, and repair it through the log"
)
@click.option("--dry", is_flag=True, help="Change nothing; the default")
@click.option(
    "--endpoint",
    "--server",
    metavar="URL",
    help="Check a copy from the running server at this endpoint, with the credentials of ONE_AUTH",
)
@click.option("-b", "--backup", "location", metavar="FILE", help="Store a backup before repairing")
@force_option("Replace that backup if it exists")
@mysql_options
@scratch_option
def check(
    database: Path | None,
    config_path: Path,
    endpoint: str | None,
    location: str | None,
    scratch: Path,
    *,
    repair: bool,
    dry: bool,
    force: bool,
) -> int:
    """Check the consistency of the database. The zone may be running.

    Checks references, quotas, leases, host capacity, VLAN IDs, VNC ports and counters. The exit
    code is 0 without errors, 1 if errors were found, and 255 if no check was possible.

    --repair needs a running zone, and the credentials of oneadmin in ONE_AUTH.
    """
    if repair and dry:
        raise click.UsageError("Give --repair or --dry, not both")
    if database and (repair or endpoint):
        raise click.UsageError(
            "--sqlite checks a file. Leave it out to check or repair a running zone"
        )
    if repair:
        return _repair(live.connect(endpoint, config_path), scratch, location, force=force)
    if location:
        raise click.UsageError("--backup is for --repair. Otherwise nothing is changed")
    if endpoint:
        with _copy(live.connect(endpoint), scratch) as copy:
            findings = _check(copy).findings
    else:
        findings = _check(database_path(database, config_path)).findings
    for finding in findings:
        _show(finding, "" if finding.fixes else "[UNREPAIRABLE] ")
    errors = [finding for finding in findings if not finding.is_warning]
    echo(f"Total errors found: {len(errors)}")
    if repairable := sum(bool(finding.fixes) for finding in errors):
        echo(f"Total repairable errors: {repairable}")
        echo("Nothing was changed. To repair them: onedb fsck --repair")
    return ERRORS_FOUND if errors else 0


def _show(finding: Finding, mark: str = "") -> None:
    """Print a finding on one line, prefixed with ``mark``, or with [WARNING] if it is a warning."""
    text = one_line(finding.text[:1].upper() + finding.text[1:])
    echo(f"{'[WARNING] ' if finding.is_warning else mark}{text}")


def _check(path: Path) -> _Result:
    """Check the database file at ``path`` read-only, and return the findings and their repairs.

    Raises:
        StorageError: the file is missing, damaged, OpenNebula's, too new, or holds no zone.
    """
    if not path.exists():
        raise StorageError(f"there is no database {path}. To check a running zone: --endpoint URL")
    with frozen(path) as reader:
        content = Content(reader)
        if content.select("local_db_versioning"):
            raise StorageError(f"{path} is OpenNebula's. Check it with 'onedb import --dry-run'")
        if not content.select("db_versioning"):
            raise StorageError(f"{path} holds no zone")
        if content.level > levels.LATEST:
            raise StorageError(f"{path} has level {content.level}, which a newer release wrote")
        if (damage := reader.rows("PRAGMA integrity_check(1)")[0][0]) != "ok":
            raise StorageError(
                f"the file {path} is damaged ({damage}): replace this server, as in"
                f" {cite('replace-a-server')}"
            )
        findings = list(fsck.findings(content, live.Progress()))
        if not content.is_complete:
            echo("The check is incomplete. Correct these with 'onedb update-body':", err=True)
            findings = [finding._replace(fixes=()) for finding in findings]
        if not membership.read(reader).writes_shared:
            findings = list(map(_on_a_slave, findings))
        wanted = [(finding, content.repair(finding)) for finding in findings if finding.fixes]
        return _Result(findings, wanted, content.attribute(repairs.TOKEN))


def _on_a_slave(finding: Finding) -> Finding:
    """Turn a finding whose repair changes a federation's shared rows into a mere warning.

    Only the master zone can judge and repair those rows. Other findings are returned unchanged.
    """
    if not any(map(shared.is_repaired_by, finding.fixes)):
        return finding
    return Finding(f"{finding.text}. This is shared: check the master zone", is_warning=True)


@contextmanager
def _copy(client: Client, scratch: Path) -> Iterator[Path]:
    """Download a server's backup and restore it. Yield the temporary database's path."""
    with ends_in_order(), scratch_directory(scratch) as directory:
        fetched = Path(directory) / f"zone{locations.SUFFIX}"
        database = Path(directory) / "one.db"
        client.fetch_backup(fetched)
        backup.restore(fetched, database)
        yield database


def _leader(client: Client) -> Client:
    """Find the zone's leader and return a client for it, or raise ``UnreachableError``.

    Repairs must not be computed from a follower's tables, which may be damaged.
    """

    def leads(server: Client) -> bool:
        """Ask a server whether it is the leader, or runs solo."""
        state = Session(lambda: server).document("one.zone.raftstatus").findtext("STATE")
        return int(state or -1) in (Role.LEADER, Role.SOLO)

    pinned = client.at(client.endpoint, timeout_seconds=client.timeout_seconds)
    if leads(pinned):
        return pinned
    session = Session(lambda: client)
    zone = session.document("one.zone.info", session.zone_id())
    for url in (endpoint.text or "" for endpoint in zone.iterfind("SERVER_POOL/SERVER/ENDPOINT")):
        with suppress(ClientError):
            if leads(client.at(url, timeout_seconds=_STATUS_SECONDS)):
                return client.at(url, timeout_seconds=client.timeout_seconds)
    raise UnreachableError("The leader cannot be reached at the ENDPOINT that 'onezone show' lists")


def _repair(client: Client, scratch: Path, location: str | None, *, force: bool) -> int:
    """Check and repair the leader's data in rounds, print the totals, and return the exit code.

    The code is ``ERRORS_FOUND`` even if all errors were repaired. With a ``location``, a backup is
    stored there first. ``force`` replaces an existing one.
    """
    client.call("one.zone.repair", "", "[]")  # Fail early if the caller may not repair.

    def check_leader() -> _Result:
        """Download a fresh copy of the leader's data, check it, and return the result.

        With ``--backup``, a sealed backup is stored there first, once.
        """
        nonlocal location
        leader = _leader(client)
        if location:
            with ends_in_order(), scratch_directory(scratch) as directory:
                sealed = Path(directory) / f"zone{locations.SUFFIX}"
                leader.fetch_backup(sealed, "")
                locations.place(location).put(sealed, replace=force)
            echo(f"Backup stored in {location}")
            location = None
        with _copy(leader, scratch) as copy:
            return _check(copy)

    repaired = 0
    for rounds_left in reversed(range(ROUNDS_MAX + 1)):
        result = outages.through_outages(check_leader)
        if not (result.repairs and rounds_left):
            break
        sender = _Sender(client, result.token)
        sender.send_all(result.repairs)
        repaired += sender.applied
        if sender.refused == len(result.repairs):
            break
    for finding in result.findings:
        _show(finding, "[UNREPAIRED] ")
    left = sum(not finding.is_warning for finding in result.findings)
    echo(f"Total errors found: {repaired + left}")
    echo(f"Total errors repaired: {repaired}\nTotal errors unrepaired: {left}")
    return ERRORS_FOUND if repaired or left else 0


class _Sender:
    """Sends the repairs from one check. The next check finds any that were not sent."""

    def __init__(self, client: Client, token: str) -> None:
        """Prepare to send the repairs from one check of the database.

        ``token`` is the repair token that the check read. Each ``one.zone.repair`` call passes it,
        and returns the one for the next call.
        """
        self._client = client
        self._token = token
        self.applied = self.refused = 0

    def send_all(self, wanted: Sequence[tuple[Finding, Repair]]) -> None:
        """Send the repairs in batches, skipping those that the zone refuses.

        If a call fails for another reason, such as an outage, print the error, pause, and stop.
        """
        try:
            for batch in batched(wanted, _REPAIRS_PER_CALL):
                self._send(batch)
        except ClientError as error:
            echo(f"Checking again: {error}", err=True)
            time.sleep(outages.POLL_SECONDS)

    def _send(self, batch: Sequence[tuple[Finding, Repair]]) -> None:
        """Send a batch of repairs to the leader, and print and count the applied and refused ones.

        If the zone refuses the batch, its repairs are sent again one by one. The token in the
        answer is saved for the next call.
        """
        text = msgspec.json.encode([repair for _, repair in batch]).decode()
        try:
            answer = self._client.call("one.zone.repair", self._token, text)
        except ApiError as error:
            if outages.is_outage(error) or error.code not in (Code.ACTION, Code.INTERNAL):
                raise
            if len(batch) == 1:
                self.refused += 1
                echo(f"Cannot repair that {one_line(batch[0][0].text)}: {error}", err=True)
            for item in batch if len(batch) > 1 else ():
                self._send([item])
            return
        outcome = msgspec.json.decode(answer, type=Outcome)
        self._token = outcome.token
        for (finding, _), is_applied in zip(batch, outcome.applied, strict=True):
            if is_applied:
                self.applied += 1
                _show(finding)
