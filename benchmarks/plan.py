"""The sizes and durations of the workloads, and the type of their results."""

from collections.abc import Container, Mapping
from dataclasses import dataclass, field
from typing import Any, Self

from benchmarks.tables import Table

Values = Mapping[str, float]


@dataclass(frozen=True, slots=True)
class Plan:
    """Sizes and durations. A published table needs ``FULL``.

    Attributes:
        clients: numbers of concurrent writers, one row each.
        seconds: duration of one row's measurement.
        warm_up: seconds before that.
        kills: leaders that are killed with SIGKILL, for oned on SQLite and for each other system.
        stops: leaders that are stopped with SIGTERM, likewise.
        lags: entries by which a follower is behind.
        state_bytes: size of the state in a snapshot.
        idle: seconds for which an idle zone is measured.
        applied: entries proposed in one process.
    """

    clients: tuple[int, ...] = (1, 16, 64, 256)
    seconds: float = 5.0
    warm_up: float = 1.5
    kills: tuple[int, int] = (100, 10)
    stops: tuple[int, int] = (20, 5)
    lags: tuple[int, ...] = (10_000, 100_000)
    state_bytes: int = 1 << 30
    idle: float = 20.0
    applied: int = 100_000


FULL = Plan()
QUICK = Plan(
    clients=(1, 64),
    seconds=2.0,
    warm_up=0.5,
    kills=(5, 2),
    stops=(3, 2),
    lags=(10_000,),
    state_bytes=64 << 20,
    idle=5.0,
    applied=20_000,
)


@dataclass(slots=True)
class Results:
    """Tables to print, and their figures by name, for ratios, the chart and comparisons."""

    tables: list[Table] = field(default_factory=list)
    values: dict[str, float] = field(default_factory=dict)

    def __iadd__(self, other: Results) -> Self:
        self.tables += other.tables
        self.values |= other.values
        return self


def lacking(absent: Mapping[Any, str], measured: Container[Any]) -> list[tuple[Any, str]]:
    """The systems that a table has no numbers of, with the reason."""
    return [(system, reason) for system, reason in absent.items() if system not in measured]
