"""Metrics of a node. Their names are stable: see ``docs/reference/metrics.md``."""

from prometheus_client import CollectorRegistry, Counter, Histogram

from oned.telemetry import tallies

WRITE_SECONDS = (
    *(0.0005, 0.001, 0.002, 0.005, 0.01, 0.025, 0.05),
    *(0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 15.0),
)
ELECTION_SECONDS = (0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.0, 4.0, 8.0, 16.0, 32.0)
BATCH_ENTRIES = (1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024)


class Metrics:
    """Writes, elections and snapshots of one server.

    Args:
        registry: the server's registry; without one the metrics are not exported.
    """

    def __init__(self, registry: CollectorRegistry | None = None) -> None:
        self._commit_seconds = tallies.Histogram(
            "oned_commit_seconds",
            "Time from the proposal of a write until it is applied on this server.",
            buckets=WRITE_SECONDS,
            registry=registry,
        ).labels()
        self._write_seconds = tallies.Histogram(
            "oned_write_seconds",
            "Duration of one database write, including fsync.",
            buckets=WRITE_SECONDS,
            registry=registry,
        ).labels()
        self._fsync_seconds = Histogram(
            "oned_fsync_seconds",
            "Duration of one sync of the database to disk.",
            buckets=WRITE_SECONDS,
            registry=registry,
        )
        self._batch = tallies.Histogram(
            "oned_write_batch_entries",
            "Log entries in one database write.",
            buckets=BATCH_ENTRIES,
            registry=registry,
        ).labels()
        self._elections = Counter(
            "oned_elections",
            "Elections this server stood in, by outcome.",
            ("outcome",),
            registry=registry,
        )
        self._election_seconds = Histogram(
            "oned_election_seconds",
            "Time from the start of an election that this server won until it serves.",
            buckets=ELECTION_SECONDS,
            registry=registry,
        )
        self._snapshots = Counter(
            "oned_snapshots",
            "Snapshots sent or received, by outcome.",
            ("direction", "outcome"),
            registry=registry,
        )

    def batch(self, entries: int, seconds: float) -> None:
        """Record the size and duration of a database write."""
        self._batch.observe(entries)
        self._write_seconds.observe(seconds)

    def sync(self, seconds: float) -> None:
        """Record the duration of a sync. Thread-safe."""
        self._fsync_seconds.observe(seconds)

    def commit(self, seconds: float) -> None:
        """Record the time from proposing a change to applying it."""
        self._commit_seconds.observe(seconds)

    def election(self, outcome: str, seconds: float | None = None) -> None:
        """Count the end of this server's candidacy: ``won``, with its duration, or ``lost``."""
        self._elections.labels(outcome).inc()
        if seconds is not None:
            self._election_seconds.observe(seconds)

    def snapshot(self, direction: str, outcome: str) -> None:
        """Count a snapshot: ``sent`` or ``received``, and ``success`` or ``failed``."""
        self._snapshots.labels(direction, outcome).inc()
