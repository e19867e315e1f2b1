"""A standby zone, which replays its primary's archive. ``oned.model.standby`` has its rows.

following   turns the primary's entries into changes of the standby
methods     ``one.zone.handover`` on the primary, and ``one.zone.promote`` on the standby
queries     what these ask their server about the archive
staleness   compares a standby with its primary, for a drill
succession  what a promotion does in a federation
"""

from oned.resources.zone.standby.methods import register

__all__ = ["register"]
