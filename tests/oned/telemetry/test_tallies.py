"""A scrape cannot tell the cheap metrics from those of prometheus_client."""

import time

import prometheus_client
import pytest
from prometheus_client import CollectorRegistry
from prometheus_client.openmetrics import exposition

from oned.telemetry import tallies

VALUES = (0, 0.001, 0.0011, 1, 2.5, 99)


@pytest.mark.parametrize("render", [prometheus_client.generate_latest, exposition.generate_latest])
def test_they_are_exported_like_those_of_the_library(render, monkeypatch):
    monkeypatch.setattr(time, "time", lambda: 1_700_000_000.5)
    texts = []
    for module in (prometheus_client, tallies):
        registry = CollectorRegistry(auto_describe=True)
        counter = module.Counter("calls", "Calls.", ("method",), registry=registry)
        histogram = module.Histogram(
            "seconds", "Seconds.", ("method",), buckets=(0.001, 1, 2.5), registry=registry
        )
        module.Histogram("unused", "Unused.", ("method",), buckets=(1,), registry=registry)
        for method in ("a", 'b"'):
            for value in VALUES:
                histogram.labels(method).observe(value)
                series = counter.labels(method)
                series.observe(value) if module is tallies else series.inc()
        texts.append(render(registry))
    assert texts[0] == texts[1]
    assert b'seconds_bucket{le="0.001",method="a"} 2' in texts[1]
