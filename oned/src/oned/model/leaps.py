"""Records leaps: periods in which the zone's clocks were slow, until they were set forward.

A leap is *undone* if the clocks were later set back again. Timestamps from a leap are not
rewritten. Billing and retention convert them on reading.
"""

import json

from oned.base.clock_offsets import Leap
from oned.fitness.clocks import is_future
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.tables import attributes

NAME = "ONED_CLOCK_LEAPS"
KEPT = 256


class Leaps:
    """The stored leaps and the latest one, without those that the clocks have taken back."""

    def __init__(self, call: Call) -> None:
        """Load the stored leaps into ``self.stored``, and those not undone into ``self.valid``.

        ``self.valid`` also gets the latest leap that this server has observed, if it began after
        all the others.
        """
        text = attributes.read(call.reader, NAME) or "[]"
        self.stored = [Leap(*fields) for fields in json.loads(text)]
        self.valid = [
            leap for leap in self.stored if not is_future(leap.since + leap.seconds, call.now)
        ]
        latest = call.clock_offsets().leap
        if latest and all(leap.until < latest.since for leap in self.valid):
            self.valid.append(latest)

    def actual(self, recorded: int) -> int:
        """Return the time at which something happened, given the time recorded for it."""
        for leap in self.valid:
            if leap.since < recorded <= leap.until:
                return recorded + leap.seconds
        return recorded

    def recorded(self, actual: int) -> int:
        """Convert a true time to the time that the zone's clock showed at that moment."""
        for leap in self.valid:
            if leap.since < actual <= leap.until + leap.seconds:
                return max(actual - leap.seconds, leap.since)
        return actual


def record_leaps(call: Call) -> None:
    """Make ``call`` store the latest leap and delete undone ones, if that changes anything.

    Only the last ``KEPT`` leaps are kept. An undone leap must be deleted before its date comes, or
    it would count again.
    """
    leaps = Leaps(call)
    if leaps.valid != leaps.stored:
        with Draft(call) as draft:
            draft.put(attributes.ROWS, attributes.Attribute(NAME, json.dumps(leaps.valid[-KEPT:])))
