"""The periods in which the zone's time turned out to be behind, as before an accepted leap.

What the zone recorded then is not rewritten: bills and retention convert those times on reading.
"""

from __future__ import annotations

import json

from oned.clock_offsets import Leap
from oned.fitness.clocks import is_future
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.tables import attributes

NAME = "ONED_CLOCK_LEAPS"
KEPT = 256


class Leaps:
    """The stored leaps and the latest one, without those that the clocks have taken back."""

    def __init__(self, call: Call) -> None:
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
        """Return what the zone's time was at an actual time."""
        for leap in self.valid:
            if leap.since < actual <= leap.until + leap.seconds:
                return max(actual - leap.seconds, leap.since)
        return actual


def record_leaps(call: Call) -> None:
    """Store the latest leap, and delete those that were taken back before their date comes."""
    leaps = Leaps(call)
    if leaps.valid != leaps.stored:
        with Draft(call) as draft:
            draft.put(attributes.ROWS, attributes.Attribute(NAME, json.dumps(leaps.valid[-KEPT:])))
