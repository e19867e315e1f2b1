"""Metrics of a standby. Their names are a public interface: see ``docs/reference/metrics.md``."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from prometheus_client import CollectorRegistry, Gauge


class Metrics:
    """The view of a standby's leader. ``report`` returns the standby's section of ``/status``."""

    def __init__(
        self,
        registry: CollectorRegistry,
        report: Callable[[], Mapping[str, Any] | None] = lambda: None,
    ) -> None:
        Gauge(
            "oned_standby_lag_seconds",
            "Age of the primary's state that a standby has; 0 except on a standby's leader.",
            registry=registry,
        ).set_function(lambda: (report() or {}).get("lag_seconds", 0))
        Gauge(
            "oned_standby_failing",
            "1 if a standby's leader cannot read or apply its primary's archive.",
            registry=registry,
        ).set_function(lambda: bool((report() or {}).get("error")))
