"""Sums up the results of many seeds."""

from collections import Counter
from dataclasses import dataclass, field

from proof.linearizability import Outcome
from proof.sim.run import Result

HOUR = 3600.0
COVERED_FROM = 400
"""With this many seeds, every fault and every scenario must have occurred."""


@dataclass(slots=True)
class Totals:
    """Sums over seeds."""

    seeds: int = 0
    violations: list[Result] = field(default_factory=list)
    simulated_seconds: float = 0.0
    events: int = 0
    entries: int = 0
    calls: Counter[Outcome] = field(default_factory=Counter)
    faults: Counter[str] = field(default_factory=Counter)
    scenarios: Counter[str] = field(default_factory=Counter)

    def add(self, result: Result) -> None:
        """Count one seed in."""
        self.seeds += 1
        self.simulated_seconds += result.simulated_seconds
        self.events += result.events
        self.entries += result.entries
        self.calls += result.calls
        self.faults += result.faults
        self.scenarios.update(result.scenarios)
        if result.violation is not None:
            self.violations.append(result)

    def lacking(self, expected: set[str]) -> list[str]:
        """Faults and scenarios that never came, where there were seeds enough for all."""
        if self.seeds < COVERED_FROM:
            return []
        came = set(self.faults) | set(self.scenarios)
        return [f"never came: {name}" for name in sorted(expected - came)]

    def reached(self) -> str:
        """How often each fault and scenario came."""
        came = sorted((self.faults + self.scenarios).items())
        return "sim: " + ", ".join(f"{count:,} {name}" for name, count in came)

    def progress(self, of: int, seconds: float) -> str:
        """A line while it runs."""
        return (
            f"sim: {self.seeds} of {of} seeds in {seconds:.0f} s,"
            f" {self.simulated_seconds / HOUR:.2f} simulated hours,"
            f" {len(self.violations)} violations"
        )

    def line(self, first_seed: int, seconds: float) -> str:
        """The summary."""
        return (
            f"sim: {self.seeds:,} seeds from {first_seed},"
            f" {self.simulated_seconds / HOUR:.2f} simulated hours in {seconds:.0f} s,"
            f" {self.events:,} events, {self.faults.total():,} faults of {len(self.faults)} kinds,"
            f" {self.calls.total():,} calls, {self.entries:,} entries,"
            f" {len(self.violations)} violations"
        )
