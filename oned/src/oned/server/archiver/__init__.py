"""Keeps a running server's archive up to date.

The archive holds base snapshots of the database and the log entries after them, so that a zone can
be restored to a point in time: see ``oned.storage.archive``. Begin with ``archiver``.

- ``archiver`` decides when to write
- ``process`` runs the writes in a worker process
- ``metrics`` exports the archive's state
"""

from oned.server.archiver.archiver import Archiver
from oned.server.archiver.metrics import Metrics

__all__ = ["Archiver", "Metrics"]
