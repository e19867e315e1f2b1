"""The metrics of hosts, datastores and VMs, under the names of OpenNebula's exporters."""

from oned.server.exporter.collector import Collector

__all__ = ["Collector"]
