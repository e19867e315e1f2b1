"""Finds what a person has yet to do so that the zone can come back: backups, and their key."""

import asyncio
import os
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from oned.base.addresses import is_loopback
from oned.base.advice import LOCAL
from oned.base.background import until_tick
from oned.config import Config, Environment
from oned.config.installation import installation_of
from oned.fitness import problems
from oned.fitness.impairments import Finding
from oned.fitness.probe import Probe
from oned.model import standby
from oned.model.tables import backup_report
from oned.model.tables.backup_report import BackupReport
from oned.model.tables.entry import Reader
from oned.server.probes.backups import NIGHTLY_FILE
from oned.server.probes.files import Background
from oned.storage.sealed.keys import LOOSE_RECOVERY_KEY, RECOVERY_KEY, Keyring

COPIED_FILE = "nightly-backup.copied"
"""In the state directory. Whatever brings the nightly backups to another machine touches it."""

COPY_LAG_SECONDS = 8 * 86400
"""How much older than the last backup its last copy may be. A weekly copy is enough."""

PAUSE_SECONDS = 2.0


@dataclass(frozen=True, slots=True)
class Nightly:
    """What a server shares about its nightly backups. One server's are enough for the zone."""

    has_run: bool = False
    is_copied: bool = False


@dataclass(frozen=True, slots=True)
class _Keys:
    """``seals``: a sealing key is installed. ``left``: a recovery key's path on this server."""

    seals: bool = True
    left: str = ""


class Safekeeping(Probe[Nightly]):
    """Checks the schedule and place of backups, and the recovery key.

    ``reader`` returns None while there is no usable data.
    """

    name = "production"  # by which servers of release 0.7 know its facts
    shares = Nightly

    def __init__(
        self, config: Config, environment: Environment, reader: Callable[[], Reader | None]
    ) -> None:
        self._config = config
        self._environment = environment
        self._reader = reader
        self._is_local = installation_of(config, environment).platform == LOCAL
        self._is_exposed = not is_loopback(config.listen_address)  # else a trial, without backups
        self._keyring = Keyring.of(config.path)
        self._background: Background[tuple[Nightly, _Keys]] = Background()
        self._nightly: Nightly | None = None
        self._keys = _Keys()
        self._needs_nightly = False

    async def run(self) -> None:
        """Call ``step`` every ``PAUSE_SECONDS``, until cancelled."""
        while True:
            await self.step()
            await asyncio.sleep(until_tick(PAUSE_SECONDS))

    async def step(self) -> None:
        """Reread the files and the database. What hangs or is unreadable keeps its last value."""
        if (files := await self._background.result(self._read_files)) is not None:
            self._nightly, self._keys = files
        if self._is_exposed and not self._is_local and (reader := self._reader()) is not None:
            is_reported = backup_report.read(reader) != BackupReport()
            self._needs_nightly = not (is_reported or standby.is_read_only(reader))

    def facts(self) -> Nightly | None:
        """Return the state of this server's nightly backups, once it is known."""
        return self._nightly

    def judge(self, peers: Mapping[str, Nightly]) -> Iterator[Finding]:
        """Yield a finding for each task that is left."""
        if self._nightly is not None:
            yield from self._judge_backups([self._nightly, *peers.values()])
        if self._keys.left:
            yield problems.RECOVERY_KEY.found(
                f"The recovery key is still on {self._environment.server_name}",
                remedy=f"Store a copy of {self._keys.left} away from the servers and their backups,"
                " then delete the file. Without that key, no backup can be opened.",
            )
        elif not (self._keys.seals or self._is_local):
            text = "Backups are not sealed for a recovery key, so the zone's one_key must be kept"
            yield problems.RECOVERY_KEY.found(text)

    def _judge_backups(self, servers: list[Nightly]) -> Iterator[Finding]:
        """Yield a finding if the zone has no scheduled backups, or only on its servers."""
        if not any(server.has_run for server in servers):
            if self._needs_nightly:
                text = "No scheduled backup has run yet"
                yield problems.NO_BACKUPS.found(text)
        elif not (self._environment.pod_name or any(server.is_copied for server in servers)):
            yield problems.BACKUPS_LOCAL.found(
                "The nightly backups are only on the servers' own disks",
                remedy="On one server, set ONE_BACKUPS in oned.env to a directory on a network file"
                " system. Or copy its backups to another machine with a daily job that ends with"
                f" 'touch {self._environment.var / COPIED_FILE}'.",
            )

    def _read_files(self) -> tuple[Nightly, _Keys]:
        """Return the state of the nightly backups, and of the keys. This blocks."""
        taken = _modified(self._environment.var / NIGHTLY_FILE)
        copied = _modified(self._environment.var / COPIED_FILE)
        is_copied = taken is not None and copied is not None and taken - copied < COPY_LAG_SECONDS
        places = [self._config.path.absolute().with_name(LOOSE_RECOVERY_KEY)]
        # A standby may need it there, for a primary of 0.7.
        if not (self._config.standby or self._environment.pod_name):
            places.append(Path(self._keyring.folder, RECOVERY_KEY))
        left = next(filter(os.path.exists, map(str, places)), "")
        return Nightly(taken is not None, is_copied), _Keys(self._keyring.seals(), left)


def _modified(path: Path) -> float | None:
    """Return the time of a file's last change, or None if it is missing or out of reach."""
    try:
        return path.stat().st_mtime
    except OSError:
        return None
