"""Runs a standby's replay of its primary's archive: see ``oned.resources.zone.standby``."""

from oned.server.standby.follower import Follower
from oned.server.standby.metrics import Metrics

__all__ = ["Follower", "Metrics"]
