"""Provides the metrics of hosts, datastores and VMs, under the names of OpenNebula's exporters.

Begin with ``gauges``, which declares the metrics and converts an object to *metric rows*: labels
with their values. ``collector`` reads the objects for each scrape of ``/metrics/cloud``.
"""

from oned.server.exporter.collector import Collector

__all__ = ["Collector"]
