"""Compares a server with the production profile, and finds what is left for a person to do.

The probes ``credentials`` and ``sealing`` cover two protections, and this one the others.
"""

import asyncio
import os
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from oned.base.advice import LOCAL
from oned.base.background import until_tick
from oned.config import Config, Environment, profile
from oned.config.installation import installation_of
from oned.fitness import problems, remedies
from oned.fitness.impairments import Finding
from oned.fitness.probe import Probe
from oned.model import standby
from oned.model.tables import backup_report
from oned.model.tables.backup_report import BackupReport
from oned.model.tables.entry import Reader
from oned.server.probes.backups import NIGHTLY_FILE
from oned.server.probes.files import Background

COPIED_FILE = "nightly-backup.copied"
"""In the state directory. Whatever brings the nightly backups to another machine touches it."""

COPY_LAG_SECONDS = 8 * 86400
"""How much older than the last backup its last copy may be. A weekly copy is enough."""

PAUSE_SECONDS = 2.0


def step(config: Config, environment: Environment) -> str:
    """Return the remedy that gives this server's zone the production profile."""
    advice = remedies.ALL[problems.NOT_PRODUCTION.name]
    if config.federation.solo:
        advice = replace(advice, general="Run 'oned harden' as root.")
    return advice.fit(installation_of(config, environment))


@dataclass(frozen=True, slots=True)
class Nightly:
    """What a server shares about its nightly backups. One server's are enough for the zone."""

    has_run: bool = False
    is_copied: bool = False


class Production(Probe[Nightly]):
    """Checks HTTPS, the schedule and place of backups, the settings, and the recovery key.

    ``reader`` returns None while there is no usable data.
    """

    name = "production"
    shares = Nightly

    def __init__(
        self, config: Config, environment: Environment, reader: Callable[[], Reader | None]
    ) -> None:
        self._config = config
        self._environment = environment
        self._reader = reader
        self._step = step(config, environment)
        self._is_local = installation_of(config, environment).platform == LOCAL
        self._is_exposed = not profile.is_on_loopback(config)
        self._of_settings = tuple(self._judge_settings())
        self._key_file = config.path.absolute().with_name(profile.RECOVERY_KEY)
        self._background: Background[tuple[Nightly, bool]] = Background()
        self._nightly: Nightly | None = None
        self._has_key = False
        self._needs_nightly = False

    async def run(self) -> None:
        """Call ``step`` every ``PAUSE_SECONDS``, until cancelled."""
        while True:
            await self.step()
            await asyncio.sleep(until_tick(PAUSE_SECONDS))

    async def step(self) -> None:
        """Reread the files and the database. What hangs or is unreadable keeps its last value."""
        if (files := await self._background.result(self._read_files)) is not None:
            self._nightly, self._has_key = files
        if self._is_exposed and not self._is_local and (reader := self._reader()) is not None:
            is_reported = backup_report.read(reader) != BackupReport()
            self._needs_nightly = not (is_reported or standby.is_read_only(reader))

    def facts(self) -> Nightly | None:
        """Return the state of this server's nightly backups, once it is known."""
        return self._nightly

    def judge(self, peers: Mapping[str, Nightly]) -> Iterator[Finding]:
        """Yield a finding for each missing protection, and for each task that is left."""
        yield from self._of_settings
        if self._nightly is not None:
            yield from self._judge_backups([self._nightly, *peers.values()])
        if self._has_key:
            yield problems.RECOVERY_KEY.found(
                f"The recovery key is still on {self._environment.server_name}",
                remedy=f"Store a copy of {self._key_file} away from the servers and their backups,"
                " then delete the file. Without that key, no backup can be opened.",
            )

    def _judge_settings(self) -> Iterator[Finding]:
        """Yield a finding each if oned.conf allows plain HTTP, or lacks a setting."""
        config = self._config
        if self._is_exposed and config.api_scheme != "https":
            # "oned zone harden" is for zones on loopback, and leaves the protocol alone.
            remedy = "" if self._is_local else self._step
            if remedy and config.api_tls and not self._environment.pod_name:
                remedy = (
                    "Once all clients use HTTPS, run 'oned harden --https-only' on each server."
                )
            yield problems.PLAIN_HTTP.found("The API accepts plain HTTP", remedy=remedy)
        # The operator writes RETENTION only if it is asked to, so there even zeros are a choice.
        is_in_spec = self._environment.pod_name and config.attributes.vector("RETENTION")
        if not (is_in_spec or profile.has_retention(config)):
            text = "Old records have no retention, so they are kept forever"
            yield problems.NO_RETENTION.found(text, remedy=self._step)

    def _judge_backups(self, servers: list[Nightly]) -> Iterator[Finding]:
        """Yield a finding if the zone has no scheduled backups, or only on its servers."""
        if not any(server.has_run for server in servers):
            if self._needs_nightly:
                text = "No scheduled backup has run yet"
                yield problems.NO_BACKUPS.found(text, remedy=self._step)
        elif not (self._environment.pod_name or any(server.is_copied for server in servers)):
            yield problems.BACKUPS_LOCAL.found(
                "The nightly backups are only on the servers' own disks",
                remedy="On one server, set ONE_BACKUPS in oned.env to a directory on a network file"
                " system. Or copy its backups to another machine with a daily job that ends with"
                f" 'touch {self._environment.var / COPIED_FILE}'.",
            )

    def _read_files(self) -> tuple[Nightly, bool]:
        """Return the state of the nightly backups, and whether the key is here. This blocks."""
        taken = _modified(self._environment.var / NIGHTLY_FILE)
        copied = _modified(self._environment.var / COPIED_FILE)
        is_copied = taken is not None and copied is not None and taken - copied < COPY_LAG_SECONDS
        return Nightly(taken is not None, is_copied), os.path.exists(self._key_file)  # noqa: PTH110


def _modified(path: Path) -> float | None:
    """Return the time of a file's last change, or None if it is missing or out of reach."""
    try:
        return path.stat().st_mtime
    except OSError:
        return None
