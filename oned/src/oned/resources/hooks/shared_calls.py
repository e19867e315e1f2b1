"""Hooks on the calls that a federation's master runs. Which zone is the master must not matter.

A successful call runs the hooks of every zone: its record in the federation's log carries the
event, and a slave queues its jobs in the entry that copies the record. A failed call has no record,
and runs the hooks of the zone that the client has called.
"""

from collections.abc import Iterator, Sequence

import msgspec

from oned.model.calls.call import Call
from oned.model.calls.registry import Method
from oned.model.federation.log import LOG, Record
from oned.model.tables.entry import Statement
from oned.resources.hooks import bodies
from oned.resources.hooks.call_events import CallEvent, has_event


def is_shared(method: Method) -> bool:
    """Return True if the method runs in the master zone, and its calls produce events."""
    return method.at_master and has_event(method.name)


def copied(entry: Sequence[Statement]) -> Iterator[CallEvent]:
    """Yield the API call event of each federation log record that the Raft ``entry`` stores.

    Records without an event are skipped.
    """
    for _, body in bodies.written(LOG, entry):
        if body and (record := msgspec.json.decode(body, type=Record)).event:
            yield CallEvent(record.method, succeeded=True, info=record.event)


def warn(call: Call, method: Method) -> None:
    """Add a warning to ``call`` that says for which zones' calls a hook on ``method`` will run.

    This applies only in a federation, and to a method that the master runs.
    """
    if call.membership.epoch and is_shared(method):
        call.warn(
            f"This hook runs here for successful calls of {method.name} in every zone of the"
            " federation, except those that this zone gets only through a snapshot."
        )
