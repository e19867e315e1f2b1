"""On the leader, protects the credentials of a zone that was made without that protection.

First every server must have the zone's key, then a sealed backup must open. Only the last step
stores anything, in one entry, so a new leader simply begins again.
"""

import asyncio
import signal
from collections.abc import Callable, Iterator, Mapping

import structlog

from oned.agent.backoff import Backoff
from oned.api.channels.backups import SEALER
from oned.base.background import until_tick
from oned.base.errors import ProposalError, StorageError
from oned.fitness.impairments import Finding
from oned.fitness.probe import Probe
from oned.fitness.problems import PROTECTION
from oned.model.calls.failures import Failure
from oned.model.tables.entry import Reader
from oned.resources.zone.credentials import readiness
from oned.storage import export
from oned.storage.scratch import scratch_directory
from oned.transactions.changes import Changes

PAUSE_SECONDS = 2.0
RETRY_SECONDS = (2.0, 600.0)
"""The first and the longest pause after a failed backup, which is costly."""

_log = structlog.get_logger()


class Protector(Probe[None]):
    """Protects the zone, or reports why it waits.

    ``reader`` returns None unless this server leads, and has usable data.
    """

    name = "credentials"

    def __init__(self, changes: Changes, reader: Callable[[], Reader | None]) -> None:
        self._changes = changes
        self._reader = reader
        self._obstacle = ""

    async def run(self) -> None:
        """Protect the zone whenever that is due, until cancelled. A restore can make it so."""
        retries = iter(Backoff(*RETRY_SECONDS))
        while True:
            await asyncio.sleep(until_tick(PAUSE_SECONDS))
            try:
                self._obstacle = await self._protect() if self._is_due() else ""
            except (StorageError, OSError) as error:
                _log.error("credentials stay unprotected: a backup failed", error=str(error))
                self._obstacle = "a sealed backup failed, as the leader's log says"
                await asyncio.sleep(next(retries))
            except Failure, ProposalError:
                continue  # The next round finds what has changed.

    def judge(self, _peers: Mapping[str, None]) -> Iterator[Finding]:
        """Yield a finding while protection is due, and has to wait."""
        if self._obstacle and self._is_due():
            yield PROTECTION.found(f"The stored credentials are not protected: {self._obstacle}")

    def _is_due(self) -> bool:
        reader = self._reader()
        is_open = reader and not (self._changes.is_held or self._changes.services.is_closed)
        return bool(reader and is_open and readiness.is_due(reader))

    async def _protect(self) -> str:
        """Take, seal and open a backup, then turn protection on. Return what prevents that, or "".

        Raises:
            StorageError, OSError: the backup failed.
            Failure, ProposalError: the zone or its leader has changed meanwhile.
        """
        if obstacle := self._changes.read(readiness.obstacle):
            return obstacle
        services = self._changes.services
        _log.info("trying a sealed backup before credentials are protected")
        async with services.database.backup() as (plain, _):
            # In the state directory, where a starting server removes abandoned ones.
            with scratch_directory(plain.parent.parent) as directory:
                paths = map(str, (services.config.path, plain, f"{directory}/zone.bck"))
                await export.run(SEALER, *paths, "trial", stop=signal.SIGTERM)
        _log.info("a sealed backup has opened")
        await self._changes.decide(readiness.protect)
        _log.warning("credentials are protected from now on: keep a copy of one_key")
        return ""
