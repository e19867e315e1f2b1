"""Metrics of the API. Their names are stable: see ``docs/reference/metrics.md``."""

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram

from oned.telemetry import tallies

CALL_SECONDS = (
    *(0.0005, 0.001, 0.002, 0.005, 0.01, 0.025, 0.05),
    *(0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 15.0),
)
"""Histogram buckets: a local read takes half a millisecond, and a client times out after 15 s."""

BACKUP_SECONDS = (0.1, 0.5, 1.0, 5.0, 15.0, 60.0, 300.0, 900.0, 3600.0)


class Metrics:
    """Calls, limits and backups of one server.

    Args:
        registry: the server's registry; without one the metrics are not exported.
    """

    def __init__(self, registry: CollectorRegistry | None = None) -> None:
        self._calls = tallies.Counter(
            "oned_calls",
            "XML-RPC calls by method and outcome.",
            ("method", "outcome"),
            registry=registry,
        )
        self._call_seconds = tallies.Histogram(
            "oned_call_seconds",
            "Duration of XML-RPC calls.",
            ("method",),
            buckets=CALL_SECONDS,
            registry=registry,
        )
        self._rejected = Counter(
            "oned_rejected",
            "Connections and requests rejected by a limit of the API port, by reason.",
            ("reason",),
            registry=registry,
        )
        self._backups = Counter(
            "oned_backups",
            "Backups requested from this server, by result.",
            ("result",),
            registry=registry,
        )
        self._backup_seconds = Histogram(
            "oned_backup_seconds",
            "Time from the request of a backup to its last byte.",
            buckets=BACKUP_SECONDS,
            registry=registry,
        )
        self._backup_bytes = Gauge(
            "oned_backup_last_size_bytes",
            "Size of the last backup that this server sent completely.",
            registry=registry,
        )
        self._series: dict[tuple[str, str], tuple[tallies.Series, tallies.Series]] = {}

    def call(self, method: str, outcome: str, seconds: float) -> None:
        """Record a call. ``method`` must be a registered name, to bound the number of series."""
        series = self._series.get((method, outcome))
        if series is None:
            series = self._calls.labels(method, outcome), self._call_seconds.labels(method)
            self._series[method, outcome] = series
        counter, histogram = series
        counter.observe(seconds)
        histogram.observe(seconds)

    def reject(self, reason: str) -> None:
        """Count a connection or request that a limit rejected."""
        self._rejected.labels(reason).inc()

    def backup(self, result: str, seconds: float, size: int) -> None:
        """Record a backup as ``success`` or ``failed``. Duration and size count only on success."""
        self._backups.labels(result).inc()
        if result == "success":
            self._backup_seconds.observe(seconds)
            self._backup_bytes.set(size)
