"""Reports the problems of hosts, datastores, networks, VMs and their backups."""

import asyncio
from collections.abc import Callable, Mapping

from oned.fitness.impairments import Finding
from oned.fitness.probe import Probe
from oned.fitness.reports import INTERVAL_SECONDS
from oned.resources.problems.affected import summarize
from oned.transactions.problem_index import ProblemIndex


class Objects(Probe[None]):
    """Refreshes the index, and reports one finding for each kind of problem in it."""

    name = "objects"

    def __init__(self, index: ProblemIndex, is_readable: Callable[[], bool]) -> None:
        self._index = index
        self._is_readable = is_readable
        self._version = 0
        self._findings: list[Finding] = []

    async def run(self) -> None:
        """Refresh the index of objects with problems each second, while the database is
        readable.
        """
        while True:
            if self._is_readable():
                await self._index.refresh()
            await asyncio.sleep(INTERVAL_SECONDS)

    def judge(self, _peers: Mapping[str, None]) -> list[Finding]:
        """Return one finding for each kind of problem; none while the database is unreadable."""
        if self._version != self._index.version:
            self._version = self._index.version
            self._findings = [summarize(objects) for objects in self._index.affected.values()]
        return self._findings if self._is_readable() else []
