"""What is measured of orders. The names are an interface: see ``docs/reference/metrics.md``."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from prometheus_client import CollectorRegistry, Gauge


class Metrics:
    """The open orders of a leader; ``ages`` says for how many seconds each has been open."""

    def __init__(
        self, registry: CollectorRegistry, ages: Callable[[], Sequence[int]] = tuple
    ) -> None:
        Gauge(
            "oned_orders_open",
            "Orders that wait for the result from their host; 0 on a follower.",
            registry=registry,
        ).set_function(lambda: len(ages()))
        Gauge(
            "oned_order_oldest_seconds",
            "Age of the oldest open order; 0 without one, and on a follower.",
            registry=registry,
        ).set_function(lambda: max(ages(), default=0))
