"""Replays a primary zone's archived log on its standby, a read-only zone that can take over.

Begin with ``follower``, which polls the archive. ``metrics`` exports its lag and the zone's role.
``oned.resources.zone.standby`` decides how entries are applied.
"""

from oned.server.standby.follower import Follower
from oned.server.standby.metrics import Metrics

__all__ = ["Follower", "Metrics"]
