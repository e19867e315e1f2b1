"""The leader's own changes to the ledgers. Each can be repeated safely."""

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.resources.notifications import incidents, ledgers, receivers
from oned.resources.notifications.ledgers import Delivery, Ledger

INCIDENTS_AT_ONCE = 500


def record_failover(call: Call, term: int, text: str) -> None:
    """Store the incident of the election that began ``term``."""
    with Draft(call) as draft:
        incidents.record(draft, incidents.FAILOVER, term, text)


def update_ledgers(call: Call, deliveries: Sequence[Delivery], errors: Mapping[str, str]) -> None:
    """Move stored incidents into the ledgers, and add deliveries and errors, by receivers' IDs."""
    with Draft(call) as draft:
        keys = incidents.ROWS.keys(call.reader)[:INCIDENTS_AT_ONCE]
        stored = filter(None, (incidents.ROWS.get(call.reader, key) for key in keys))
        new = sorted(stored, key=lambda incident: incident.time)
        for key in keys:
            incidents.ROWS.put(draft, key, None)
        for name in receivers.ROWS.keys(call.reader):
            if (receiver := receivers.ROWS.get(call.reader, name)) is None:
                continue
            ledger = ledgers.ROWS.get(call.reader, name) or Ledger()
            ledger = ledger.after(each for each in deliveries if each.receiver == receiver.id)
            if not receiver.is_heartbeat:
                ledger = ledger.with_incidents(new)
            ledger = replace(ledger, error=errors.get(receiver.id, ledger.error))
            ledgers.ROWS.put(draft, name, ledger)
