"""Metrics that every call updates. Only the event loop may update them.

Those of ``prometheus_client`` take a lock and check their arguments for each update, which costs
a call twenty function calls. These only add, and build the same samples when they are scraped.
"""

import time
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from itertools import accumulate
from math import inf

from prometheus_client import CollectorRegistry
from prometheus_client.core import CounterMetricFamily, HistogramMetricFamily, Metric
from prometheus_client.registry import Collector
from prometheus_client.utils import floatToGoString


class Series:
    """The observations with one set of labels."""

    def __init__(self, bounds: Sequence[float]) -> None:
        self.created = time.time()
        self.counts = [0] * len(bounds)
        self.sum = 0.0
        self._bounds = bounds

    def observe(self, value: float) -> None:
        """Count ``value`` in its bucket, and add it to the sum."""
        self.counts[bisect_left(self._bounds, value)] += 1
        self.sum += value


class _Tally(Collector):
    """The base of a metric that keeps one ``Series`` for each combination of label values."""

    def __init__(
        self,
        name: str,
        documentation: str,
        labels: Sequence[str] = (),
        *,
        buckets: Sequence[float] = (),
        registry: CollectorRegistry | None,
    ) -> None:
        self._name = name
        self._documentation = documentation
        self._labelnames = labels
        self._bounds = (*buckets, inf)
        self._series: dict[tuple[str, ...], Series] = {}
        if registry is not None:
            registry.register(self)

    def labels(self, *values: str) -> Series:
        """Return the series with these label values, creating it on first use."""
        if values not in self._series:
            self._series[values] = Series(self._bounds)
        return self._series[values]


class Counter(_Tally):
    """Counts the observations of each series."""

    def collect(self) -> Iterator[Metric]:
        """Yield one metric family for a scrape, with the number of observations of each series."""
        family = CounterMetricFamily(self._name, self._documentation, labels=self._labelnames)
        for values, series in list(self._series.items()):
            family.add_metric(values, sum(series.counts), created=series.created)
        yield family


class Histogram(_Tally):
    """Counts the observations of each series in buckets."""

    def collect(self) -> Iterator[Metric]:
        """Yield one metric family for a scrape, with each series' cumulative buckets and sum."""
        family = HistogramMetricFamily(self._name, self._documentation, labels=self._labelnames)
        for values, series in list(self._series.items()):
            counts = zip(map(floatToGoString, self._bounds), accumulate(series.counts), strict=True)
            family.add_metric(values, list(counts), series.sum)
            labels = dict(zip(self._labelnames, values, strict=True))
            family.add_sample(f"{self._name}_created", labels, series.created)
        yield family
