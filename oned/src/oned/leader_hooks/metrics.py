"""Metrics of leader hooks.

Their names are a public interface: see ``docs/reference/metrics.md``.
"""

from prometheus_client import CollectorRegistry, Counter


class Metrics:
    def __init__(self, registry: CollectorRegistry) -> None:
        self._runs = Counter(
            "oned_hook_runs",
            "Runs of hooks by role and outcome.",
            ("role", "outcome"),
            registry=registry,
        )

    def run(self, role: str, outcome: str) -> None:
        """Count a finished run. This is ``HookRunner``'s ``report`` callback."""
        self._runs.labels(role, outcome).inc()
