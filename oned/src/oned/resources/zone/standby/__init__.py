"""Implements a standby zone. ``oned.model.standby`` has its rows.

A standby is a read-only zone that replays the archive (backups and later Raft entries) of another
zone, its primary. A promotion makes the standby take the primary's place, and a drill is a dry run
of that. Begin with ``following``, then read ``methods``.

- ``following`` turns the primary's entries into changes of the standby
- ``methods`` has ``one.zone.handover`` for the primary, and ``one.zone.promote`` for the standby
- ``queries`` asks the server for the state of the archive
- ``staleness`` measures the standby's lag, for a drill
- ``succession`` handles a promotion in a federation
"""

from oned.resources.zone.standby.methods import register

__all__ = ["register"]
