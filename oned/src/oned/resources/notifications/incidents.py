"""Stores incidents in the log entries that cause them, until the leader adds them to the ledgers.

Each has a row of its own, so that the restarts of many VMs do not wait for each other.
"""

import msgspec

from oned.model.calls.draft import Draft
from oned.model.calls.json_rows import JsonRows
from oned.resources.notifications import receivers

FAILOVER = "failover"
FENCED = "fenced"
RESTARTED = "restarted"
TEST = "test"
"""Stands for the test message that a new receiver has yet to get."""

_TEXT_LENGTH = 300


class Incident(msgspec.Struct, frozen=True):
    """``text`` is a sentence without its full stop, and has no text of a tenant."""

    kind: str
    text: str
    time: int


ROWS = JsonRows("NOTIFY_INCIDENT_", Incident)


def record(draft: Draft, kind: str, oid: int, text: str) -> None:
    """Add an incident about the object or term ``oid`` to the draft, if the zone has a receiver."""
    if receivers.ROWS.keys(draft.call.reader):
        ROWS.put(draft, f"{kind}_{oid}", Incident(kind, text[:_TEXT_LENGTH], draft.call.now))
