"""``onedb fsck``."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

import click
import msgspec

from oned import fsck
from oned.cli.client import ApiError, Client, ClientError, UnreachableError
from oned.cli.server.backup_check import ends_in_order
from oned.cli.server.main import config_option
from oned.cli.server.mysql import mysql_options
from oned.cli.server.onedb import live
from oned.cli.server.onedb.group import (
    database_option,
    database_path,
    force_option,
    onedb,
    scratch_option,
)
from oned.cli.terminal import echo
from oned.cli.toolkit import outages
from oned.cli.toolkit.session import Session
from oned.errors import StorageError
from oned.fsck import Content, Finding
from oned.model.calls.failures import Code
from oned.model.federation import membership
from oned.model.tables import levels, repairs
from oned.model.tables.repairs import Outcome, Repair
from oned.printable import one_line
from oned.raft.types import Role
from oned.resources.federation import shared
from oned.storage import backup, locations
from oned.storage.inspection import frozen
from oned.storage.scratch import scratch_directory

ERRORS_FOUND = 1
"""The exit code, as in OpenNebula; also if they were repaired."""

ROUNDS_MAX = 8
"""A repair can reveal the next error, or come too late for a row that has changed."""

_REPAIRS_PER_CALL = 32
_STATUS_SECONDS = 3.0


class _Result(NamedTuple):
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
        with _copy(live.connect(endpoint), scratch) as (_, copy):
            found = _check(copy).findings
    else:
        found = _check(database_path(database, config_path)).findings
    for each in found:
        _show(each, "" if each.fixes else "[UNREPAIRABLE] ")
    errors = [each for each in found if not each.is_warning]
    echo(f"Total errors found: {len(errors)}")
    if repairable := sum(bool(each.fixes) for each in errors):
        echo(f"Total repairable errors: {repairable}")
        echo("Nothing was changed. To repair them: onedb fsck --repair")
    return ERRORS_FOUND if errors else 0


def _show(finding: Finding, mark: str = "") -> None:
    text = one_line(finding.text[:1].upper() + finding.text[1:])
    echo(f"{'[WARNING] ' if finding.is_warning else mark}{text}")


def _check(path: Path) -> _Result:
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
            raise StorageError(f"the file {path} is damaged ({damage}): replace this server")
        found = list(fsck.findings(content, live.Progress()))
        if not content.is_complete:
            echo("The check is incomplete. Correct these with 'onedb update-body':", err=True)
            found = [each._replace(fixes=()) for each in found]
        if not membership.read(reader).writes_shared:
            found = list(map(_on_a_slave, found))
        wanted = [(each, content.repair(each)) for each in found if each.fixes]
        return _Result(found, wanted, content.attribute(repairs.TOKEN))


def _on_a_slave(finding: Finding) -> Finding:
    """Only the master can judge shared rows, and repair them."""
    if not any(map(shared.is_repaired_by, finding.fixes)):
        return finding
    return Finding(f"{finding.text}. This is shared: check the master zone", is_warning=True)


@contextmanager
def _copy(client: Client, scratch: Path) -> Iterator[tuple[Path, Path]]:
    """Provide a server's backup, and a database with its content."""
    with ends_in_order(), scratch_directory(scratch) as made:
        fetched = Path(made) / f"zone{locations.SUFFIX}"
        database = Path(made) / "one.db"
        client.fetch_backup(fetched)
        backup.restore(fetched, database)
        yield fetched, database


def _leader(client: Client) -> Client:
    """Return a client of the leader. A follower's damaged tables must not decide a repair."""

    def leads(server: Client) -> bool:
        state = Session(lambda: server).document("one.zone.raftstatus").findtext("STATE")
        return int(state or -1) in (Role.LEADER, Role.SOLO)

    if leads(client):
        return client
    session = Session(lambda: client)
    zone = session.document("one.zone.info", session.zone_id())
    for url in (each.text or "" for each in zone.iterfind("SERVER_POOL/SERVER/ENDPOINT")):
        with suppress(ClientError):
            if leads(client.at(url, timeout_seconds=_STATUS_SECONDS)):
                return client.at(url, timeout_seconds=client.timeout_seconds)
    raise UnreachableError("The leader cannot be reached at the ENDPOINT that 'onezone show' lists")


def _repair(client: Client, scratch: Path, location: str | None, *, force: bool) -> int:
    client.call("one.zone.repair", "", "[]")  # Fail early if the caller may not repair.

    def check_leader() -> _Result:
        nonlocal location
        with _copy(_leader(client), scratch) as (fetched, copy):
            if location:
                locations.place(location).put(fetched, replace=force)
                echo(f"Backup stored in {location}")
                location = None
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
    for each in result.findings:
        _show(each, "[UNREPAIRED] ")
    left = sum(not each.is_warning for each in result.findings)
    echo(f"Total errors found: {repaired + left}")
    echo(f"Total errors repaired: {repaired}\nTotal errors unrepaired: {left}")
    return ERRORS_FOUND if repaired or left else 0


class _Sender:
    """Sends the repairs from one check. The next check finds any that were not sent."""

    def __init__(self, client: Client, token: str) -> None:
        self._client = client
        self._token = token
        self.applied = self.refused = 0

    def send_all(self, wanted: Sequence[tuple[Finding, Repair]]) -> None:
        try:
            for start in range(0, len(wanted), _REPAIRS_PER_CALL):
                self._send(wanted[start : start + _REPAIRS_PER_CALL])
        except ClientError as error:
            echo(f"Checking again: {error}", err=True)
            time.sleep(outages.POLL_SECONDS)

    def _send(self, batch: Sequence[tuple[Finding, Repair]]) -> None:
        text = msgspec.json.encode([repair for _, repair in batch]).decode()
        try:
            answer = self._client.call("one.zone.repair", self._token, text)
        except ApiError as error:
            if outages.is_outage(error) or error.code not in (Code.ACTION, Code.INTERNAL):
                raise
            if len(batch) == 1:
                self.refused += 1
                echo(f"Cannot repair that {one_line(batch[0][0].text)}: {error}", err=True)
            for each in batch if len(batch) > 1 else ():
                self._send([each])
            return
        outcome = msgspec.json.decode(answer, type=Outcome)
        self._token = outcome.token
        for (finding, _), is_applied in zip(batch, outcome.applied, strict=True):
            if is_applied:
                self.applied += 1
                _show(finding)
