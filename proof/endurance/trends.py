"""Decides whether memory, descriptors and costs are flat. Pure: no I/O, clock or randomness.

Each series is judged by the medians of its first and last third, which ignore brief peaks.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from statistics import median

SAMPLES_MIN = 9
MEMORY_GROWTH_MIB = 8.0
DESCRIPTOR_GROWTH = 4
COST_FACTOR = 1.25


@dataclass(frozen=True, slots=True)
class Process:
    """One server at one time. ``log_base`` is the index up to which its log is compacted."""

    pid: int
    memory_mib: float
    descriptors: int
    log_base: int


@dataclass(frozen=True, slots=True)
class Cost:
    """The CPU time of all servers for a call, and as a reference that of its client.

    A busy or throttled machine slows both, so only their ratio is judged. A computation would be
    a worse reference: it does not sleep, and so suffers less from cold caches.
    """

    call_seconds: float
    reference_seconds: float

    @property
    def ratio(self) -> float:
        return self.call_seconds / self.reference_seconds


@dataclass(frozen=True, slots=True)
class Sample:
    """The servers by name, and the costs by kind of call."""

    servers: dict[str, Process]
    costs: dict[str, Cost]


@dataclass(frozen=True, slots=True)
class Trend:
    """The early and late median of one series, and the limit of the late one."""

    subject: str
    early: float
    late: float
    limit: float


def summarize(samples: Sequence[Sample]) -> list[Trend]:
    """Return the trend of each series, or none if there are too few samples."""
    if len(samples) < SAMPLES_MIN:
        return []
    trends = []
    for name in samples[0].servers:
        early, late = _medians([sample.servers[name].memory_mib for sample in samples])
        trends.append(Trend(f"memory of {name} in MiB", early, late, early + MEMORY_GROWTH_MIB))
        early, late = _medians([sample.servers[name].descriptors for sample in samples])
        trends.append(Trend(f"descriptors of {name}", early, late, early + DESCRIPTOR_GROWTH))
    for call in samples[0].costs:
        early, late = _medians([sample.costs[call].ratio for sample in samples])
        trends.append(Trend(f"relative cost of {call}", early, late, early * COST_FACTOR))
    return trends


def _medians(series: Sequence[float]) -> tuple[float, float]:
    """Return the medians of the first and the last third."""
    third = len(series) // 3
    return median(series[:third]), median(series[-third:])


def judge(samples: Sequence[Sample]) -> list[str]:
    """Describe each series that has grown, and each reason why the samples could hide growth."""
    if len(samples) < SAMPLES_MIN:
        return [f"only {len(samples)} samples were taken, and {SAMPLES_MIN} are needed"]
    wrong = [
        f"{trend.subject} grew from {trend.early:.1f} to {trend.late:.1f}, beyond {trend.limit:.1f}"
        for trend in summarize(samples)
        if trend.late > trend.limit
    ]
    for name, first in samples[0].servers.items():
        last = samples[-1].servers[name]
        if last.pid != first.pid:
            wrong.append(f"{name} was restarted, which would hide a leak")
        if last.log_base <= first.log_base:
            wrong.append(f"{name} never compacted its log")
    return wrong
