"""Judges how each feature's cost grows with the cloud, and makes the tables."""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from benchmarks.tables import Table

GROWTH_MAX = 2
NOISE_MS = 1.0
"""Added to both costs, because a server's own work can add that much to a short call."""
SHOWN = 10


class Cost(NamedTuple):
    """CPU milliseconds of the first try and of later ones, and the bytes of the answer."""

    first_ms: float
    ms: float
    size: int


class Row(NamedTuple):
    """A feature's cost in the small cloud, and in the large one."""

    name: str
    small: Cost
    large: Cost

    @property
    def answer_growth(self) -> float:
        return max(self.large.size / max(self.small.size, 1), 1)

    @property
    def growth(self) -> float:
        """The factor by which the cost grows faster than the answer."""
        return (self.large.ms + NOISE_MS) / (self.small.ms + NOISE_MS) / self.answer_growth

    @property
    def passes(self) -> bool:
        return self.growth <= GROWTH_MAX


type Rows = Mapping[str, Row]


def by_growth(rows: Rows) -> list[str]:
    """Return the features' names, the worst first."""
    return sorted(rows, key=lambda name: -rows[name].growth)


def by_cost(rows: Rows) -> list[str]:
    """Return the features' names, the costliest in the large cloud first."""
    return sorted(rows, key=lambda name: -rows[name].large.ms)


def table(title: str, names: Iterable[str], sides: Mapping[str, Rows]) -> Table:
    """Return a table of the named features, with the columns of each source tree in ``sides``."""
    headings = [it for side in sides for it in (f"{side}, ms", "first try", "growth")]
    made = Table(title, ("feature", *headings))
    for name in names:
        made.add(f"`{name}`", *(it for rows in sides.values() for it in _cells(rows.get(name))))
    return made


def _cells(row: Row | None) -> tuple[str, str, str]:
    if row is None:
        return "-", "-", "-"
    costs = f"{row.small.ms:,.1f} → {row.large.ms:,.1f}"
    return costs, f"{row.large.first_ms:,.0f}", f"{row.growth:.1f}"
