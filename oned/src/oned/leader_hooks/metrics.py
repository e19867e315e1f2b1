"""What is measured of hooks. The names are an interface: see ``docs/reference/metrics.md``."""

from __future__ import annotations

from prometheus_client import CollectorRegistry, Counter


class Metrics:
    """The hooks of one server."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self._runs = Counter(
            "oned_hook_runs",
            "Runs of hooks by role and outcome.",
            ("role", "outcome"),
            registry=registry,
        )

    def run(self, role: str, outcome: str) -> None:
        """A hook ended; fits ``HookRunner``'s ``report``."""
        self._runs.labels(role, outcome).inc()
