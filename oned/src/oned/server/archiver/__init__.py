"""Keeps a running server's archive up to date: see ``oned.storage.archive``."""

from oned.server.archiver.archiver import Archiver
from oned.server.archiver.metrics import Metrics

__all__ = ["Archiver", "Metrics"]
