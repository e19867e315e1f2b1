"""Reports a database that was damaged and replaced, because its disk is suspect."""

import asyncio
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path

from oned.fitness.impairments import Finding
from oned.fitness.probe import Probe
from oned.fitness.problems import DATABASE_REPLACED

INTERVAL_SECONDS = 10.0
LISTED_SECONDS = 7 * 86400


def newest_damaged(database: Path, now: float) -> Path | None:
    """Return the file of the last damaged database, if it was renamed in the last seven days."""
    prefix = f"{database.name}.damaged-"
    copies = {
        int(second): copy
        for copy in database.parent.glob(f"{prefix}*")
        if (second := copy.name.removeprefix(prefix)).isdecimal()
    }
    recent = [second for second in copies if abs(now - second) < LISTED_SECONDS]
    return copies[max(recent)] if recent else None


class Damage(Probe[None]):
    """Looks for the files that a recovery has renamed, so the problem outlasts a restart."""

    name = "damage"

    def __init__(self, database: Path) -> None:
        self._database = database
        self._damaged: Path | None = None

    async def run(self) -> None:
        """List the database's directory every ``INTERVAL_SECONDS``, until cancelled."""
        while True:
            with suppress(OSError):
                self._damaged = await asyncio.to_thread(newest_damaged, self._database, time.time())
            await asyncio.sleep(INTERVAL_SECONDS)

    def judge(self, _peers: Mapping[str, None]) -> Iterator[Finding]:
        """Yield a finding that names the damaged file, if there is one."""
        if self._damaged is not None:
            yield DATABASE_REPLACED.found(f"has replaced a damaged database, now {self._damaged}")
