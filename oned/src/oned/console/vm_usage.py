"""Provides the CPU and memory use of VMs to lists, from this server's monitoring samples.

All pages share one copy of the samples and one ranking, which are renewed periodically. So a sample
causes no work, and a list's figures agree with its order. No permissions are checked here.
"""

from collections.abc import Callable, Mapping

from oned.model.samples import VmSample

PERIOD_SECONDS = 15
FIGURES: dict[str, Callable[[VmSample], float]] = {
    "cpu_used": lambda sample: sample.load / 100,
    "memory_used_kb": lambda sample: sample.memory_kb,
}
"""The fields that a list's row gains, and can be sorted by. CPU is in percent of a core."""


class VmUsage:
    """A copy of the latest sample of each VM."""

    def __init__(self) -> None:
        self._period: int | None = None
        self._samples: dict[int, VmSample] = {}
        self._rankings: dict[str, list[int]] = {}

    def renew(self, period: int, samples: Mapping[int, VmSample]) -> None:
        """Copy ``samples``, unless a copy was already made in the period with this number."""
        if period != self._period:
            self._period = period
            self._samples = dict(samples)
            self._rankings = {}

    def figures(self, oid: int) -> dict[str, float]:
        """Return a VM's ``FIGURES`` by name, or {} if it has no sample."""
        sample = self._samples.get(oid)
        return {name: read(sample) for name, read in FIGURES.items()} if sample else {}

    def ranking(self, figure: str) -> list[int]:
        """Return the IDs of all VMs that have a sample, by ascending ``figure`` and then by ID."""
        if figure not in self._rankings:
            read = FIGURES[figure]
            samples = self._samples
            self._rankings[figure] = sorted(sorted(samples), key=lambda oid: read(samples[oid]))
        return self._rankings[figure]
