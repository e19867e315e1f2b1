"""Finds scheduled backups of the zone that have failed or are overdue.

The operator reports its schedule through the API. The package's nightly job has no login, and must
work without a leader, so it leaves a file on its server.
"""

import asyncio
import re
import time
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from pathlib import Path

from oned.base.background import until_tick
from oned.fitness.impairments import Finding
from oned.fitness.probe import Probe
from oned.fitness.problems import BACKUP
from oned.model.tables import backup_report
from oned.model.tables.backup_report import BackupReport
from oned.model.tables.entry import Reader
from oned.server.probes.files import Background

NIGHTLY_FILE = "nightly-backup.deadline"
"""In the state directory: the next deadline in seconds since 1970, or empty after a failure."""

PAUSE_SECONDS = 2.0


class Backups(Probe[None]):
    """Judges both schedules. ``reader`` returns None while the database cannot be read."""

    name = "backups"

    def __init__(
        self,
        server: str,
        var: Path,
        reader: Callable[[], Reader | None],
        now: Callable[[], float] = time.time,
    ) -> None:
        self._server = server
        self._path = var / NIGHTLY_FILE
        self._reader = reader
        self._now = now
        self._background: Background[BackupReport] = Background()
        self._reported = self._nightly = BackupReport()

    async def run(self) -> None:
        """Call ``step`` every ``PAUSE_SECONDS``, until cancelled."""
        while True:
            await self.step()
            await asyncio.sleep(until_tick(PAUSE_SECONDS))

    async def step(self) -> None:
        """Reload the nightly job's file, and the operator's report in the database.

        If the file hangs or the database is unreadable, that report keeps its last value.
        """
        nightly = await self._background.result(partial(_read_nightly, self._path))
        if nightly is not None:
            self._nightly = nightly
        if (reader := self._reader()) is not None:
            self._reported = backup_report.read(reader)

    def judge(self, peers: Mapping[str, None]) -> Iterator[Finding]:  # noqa: ARG002
        """Yield one finding if the operator's or the nightly backup has failed or is overdue."""
        if fault := self._describe_fault(self._reported):
            yield BACKUP.found(f"The scheduled backup of the zone {fault}")
        elif fault := self._describe_fault(self._nightly):
            yield BACKUP.found(
                f"The nightly backup on {self._server} {fault}",
                remedy="Read 'journalctl -u opennebula-backup' there, then run 'systemctl start"
                " opennebula-backup'. If you have changed its timer, set ONE_BACKUPS_DAYS."
                f" If you have turned it off, delete {self._path}.",
            )

    def _describe_fault(self, report: BackupReport) -> str:
        """Return "has failed" or "is overdue" for a report, or "" if all is well."""
        if report.failed:
            return "has failed"
        return "is overdue" if 0 < report.deadline < self._now() else ""


def _read_nightly(path: Path) -> BackupReport:
    """Return the report in the nightly job's file, or an empty report if the file is missing.

    A file that is unreadable, or has no deadline, means that the backup has failed.
    """
    try:
        with path.open("rb") as file:
            content = file.read(32)
    except FileNotFoundError:
        return BackupReport()
    except OSError:
        return BackupReport(failed=True)
    is_deadline = re.fullmatch(rb"\d+\n", content)
    return BackupReport(int(content)) if is_deadline else BackupReport(failed=True)
