"""Reports what a restored zone waits for, and the VMs that differ from its database.

After a restore, the zone *compares* its database with what is really on its hosts and datastores.
"""

import asyncio
from collections.abc import Callable, Iterator, Mapping

from oned.base.background import until_tick
from oned.fitness import problems
from oned.fitness.impairments import NAMES_SHOWN, Finding
from oned.fitness.probe import Probe
from oned.model import activation, comparison
from oned.model.tables.entry import Reader
from oned.resources.backups import chains
from oned.resources.zone.restores import differences, gateways

PAUSE_SECONDS = 2.0

_GLANCES = 20
"""How often in each pause the probe looks for a change, while it has findings."""


class Restore(Probe[None]):
    """Reports a restore's problems.

    Args:
        reader: returns None while the database is unreadable.
        version: returns a number that changes with the rows of the comparison.
        on_end: called when a problem has ended, so that it is not listed after a reclaim.
    """

    name = "restore"

    def __init__(
        self,
        reader: Callable[[], Reader | None],
        version: Callable[[], int] = lambda: 0,
        on_end: Callable[[], None] = lambda: None,
    ) -> None:
        self._reader = reader
        self._version = version
        self._on_end = on_end
        self._findings: list[Finding] = []

    async def run(self) -> None:
        """Recompute the findings from the database after each pause, until cancelled."""
        while True:
            if (reader := self._reader()) is not None:
                before = {finding.name for finding in self._findings}
                self._findings = list(find(reader))
                if before - {finding.name for finding in self._findings}:
                    self._on_end()
            await self._pause()

    async def _pause(self) -> None:
        """Wait for ``PAUSE_SECONDS``. While there are findings, a change ends the wait."""
        if not self._findings:
            await asyncio.sleep(until_tick(PAUSE_SECONDS))
            return
        version = self._version()
        for _ in range(_GLANCES):
            await asyncio.sleep(PAUSE_SECONDS / _GLANCES)
            if self._version() != version:
                return

    def judge(self, peers: Mapping[str, None]) -> Iterator[Finding]:  # noqa: ARG002
        """Yield the findings that ``run`` last computed."""
        yield from self._findings


def find(reader: Reader) -> Iterator[Finding]:
    """Yield findings for hosts and datastores that cannot be compared, and for differing VMs.

    Yield nothing unless the zone is active. Findings are public, so they name objects only by ID.
    """
    if activation.phase(reader) is not activation.Phase.ACTIVE:
        return
    names = [_describe(source) for source in comparison.awaited(reader) if source.error]
    surveys = [survey for survey in chains.awaited(reader) if not survey.is_given_up]
    names += [f"backup datastore {survey.datastore}" for survey in surveys if survey.error]
    if names:
        yield problems.RESTORE_WAITS.found(f"The restored zone waits for {_listed(names)}")
    vms = sorted({*differences.ids(reader), *chains.differing_vms(reader)})
    texts = [
        f"These {noun} differ from the restored zone: {_listed([*map(str, oids)])}"
        for noun, oids in (("VMs or their backups", vms), ("gateways", gateways.ids(reader)))
        if oids
    ]
    if texts:
        yield problems.RESTORE_DIFFERS.found(". ".join(texts))


def _describe(source: comparison.Source) -> str:
    """Return a public description of a host or datastore, such as "host 3", without its name."""
    if source.is_shared:
        return "a shared datastore"
    if source.host_id >= 0:
        return f"host {source.host_id}"
    return "a host that was added later" if source.hypervisor else "a storage host"


def _listed(names: list[str]) -> str:
    """Join names with commas, in their order. A long list ends in "and N more"."""
    more = len(names) - NAMES_SHOWN
    return ", ".join(names[:NAMES_SHOWN]) + (f" and {more:,} more" if more > 0 else "")
