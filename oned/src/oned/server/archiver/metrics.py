"""Metrics of the archive. Their names are a public interface: see ``docs/reference/metrics.md``."""

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from prometheus_client import CollectorRegistry, Gauge

from oned.storage.archive import timestamps

_GAUGES = {
    "lag_seconds": (
        "oned_archive_lag_seconds",
        "Age of the latest point that the archive can restore; 0 on a follower, or without one.",
    ),
    "backlog": ("oned_archive_backlog_entries", "Entries of the log that are not archived yet."),
    "since": (
        "oned_archive_earliest_timestamp_seconds",
        "The earliest point that the archive can restore in this history, as a Unix time.",
    ),
    "base": (
        "oned_archive_base_timestamp_seconds",
        "When the newest base snapshot was taken, as a Unix time.",
    ),
    "gaps": ("oned_archive_gaps", "Periods within the retention that cannot be restored."),
    "last_gap": (
        "oned_archive_last_gap_timestamp_seconds",
        "When the last gap in the archive ended, as a Unix time; 0 without one.",
    ),
}


class Metrics:
    """The leader's view of the archive. ``report`` returns the archive's section of ``/status``."""

    def __init__(
        self,
        registry: CollectorRegistry,
        report: Callable[[], Mapping[str, Any] | None] = lambda: None,
    ) -> None:
        def number(key: str) -> float:
            """Return a field of the archive's report: a date as a Unix time, and 0 if absent."""
            value = (report() or {}).get(key) or 0
            return timestamps.parse(value) / timestamps.SECOND if isinstance(value, str) else value

        def fails(job: str) -> float:
            """Return 1 if the archive's report has an error for ``job``, and otherwise 0."""
            return job in (report() or {}).get("errors", ())

        for key, (name, text) in _GAUGES.items():
            Gauge(name, text, registry=registry).set_function(partial(number, key))
        failing = Gauge(
            "oned_archive_failing",
            "1 if the leader's last attempt failed, by part: to add the log (log), or to take a"
            " base snapshot and delete expired files (base).",
            ["part"],
            registry=registry,
        )
        for job in ("log", "base"):
            failing.labels(job).set_function(partial(fails, job))
