"""The monitoring samples of a VM or a host, as series for graphs.

A *point* is a pair of time and value.
"""

from collections.abc import Hashable, Sequence
from itertools import batched, pairwise
from statistics import fmean
from typing import NamedTuple

from oned.console.views.base import Json, View, number, numbers
from oned.model import samples
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm

POINTS_MAX = 180

Point = tuple[float, float]


class _Series(NamedTuple):
    """A value in a sample. For a counter, the graph shows its change per second."""

    path: str
    is_counter: bool = False


_GRAPHS = {
    "vm-graphs": (
        samples.VM,
        "one.vm.monitoring",
        {
            "cpu": _Series("CPU"),
            "memory_kb": _Series("MEMORY"),
            "received": _Series("NETRX", is_counter=True),
            "sent": _Series("NETTX", is_counter=True),
            "read": _Series("DISKRDBYTES", is_counter=True),
            "written": _Series("DISKWRBYTES", is_counter=True),
        },
    ),
    "host-graphs": (
        samples.HOST,
        "one.host.monitoring",
        {
            "cpu": _Series("CAPACITY/USED_CPU"),
            "memory_kb": _Series("CAPACITY/USED_MEMORY"),
            "received": _Series("SYSTEM/NETRX", is_counter=True),
            "sent": _Series("SYSTEM/NETTX", is_counter=True),
        },
    ),
}
NAMES = tuple(_GRAPHS)


def rates(points: Sequence[Point]) -> list[Point]:
    """Turn a counter into its change per second. A decrease means a reset, and is skipped."""
    return [
        (time, (value - before) / (time - then))
        for (then, before), (time, value) in pairwise(points)
        if time > then and value >= before
    ]


def thinned(points: Sequence[Point]) -> list[Point]:
    """Average neighbouring points, so that at most ``POINTS_MAX`` remain."""
    width = max(-(-len(points) // POINTS_MAX), 1)
    runs = batched(points, width)
    return [(run[-1][0], round(fmean(value for _, value in run), 2)) for run in runs]


class GraphsView(View):
    def stamp(self) -> Hashable:
        """Return a value that changes with each new monitoring sample of the VM or host."""
        return self.viewer.services.observed.samples.current(
            _GRAPHS[self.query.view][0], self.query.id
        )

    async def read(self) -> Json:
        """Return the capacity, and each series' points from the last ``query.seconds``."""
        _, method, wanted = _GRAPHS[self.query.view]
        start = self.viewer.services.now() - self.query.seconds
        recent = [
            (time, sample)
            for sample in await self.viewer.streamed(method, self.query.id)
            if (time := int(sample.findtext("TIMESTAMP", "0"))) >= start
        ]
        shown: Json = {"capacity": self._capacity()}
        for name, series in wanted.items():
            points = [
                (float(time), value)
                for time, element in recent
                if (value := number(element.findtext(series.path))) is not None
            ]
            shown[name] = thinned(rates(points) if series.is_counter else points)
        return shown

    def _capacity(self) -> Json:
        """Return the VM's or host's total CPU, in percent of a core, and its memory in KB."""
        call = self.viewer.call()
        oid = self.query.id
        if self.query.view == "host-graphs":
            host = self.viewer.document("one.host.info", oid)
            return numbers(host, cpu="HOST_SHARE/TOTAL_CPU", memory_kb="HOST_SHARE/TOTAL_MEM")
        vm = call.load(Vm, oid)
        memory_mb = number(vm.spec.get("MEMORY")) or 0
        return {"cpu": 100 * hardware.vcpus(vm), "memory_kb": 1024 * memory_mb}
