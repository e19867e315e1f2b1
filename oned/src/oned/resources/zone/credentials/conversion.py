"""Turns protection on, and converts the stored credentials with data migrations."""

from __future__ import annotations

from oned.model.accounts import protection
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.common import sealing
from oned.model.tables import attributes


def begin(call: Call) -> None:
    """Turn protection on, store the mark of the zone's key, and start the data migrations.

    Nothing happens if protection is on already.

    Raises:
        Failure: this server lacks the zone's key.
    """
    if protection.is_on(call.reader):
        return
    with Draft(call) as draft:
        draft.put(attributes.ROWS, protection.ON)
        draft.put(attributes.ROWS, sealing.key_mark(sealing.zones_key(call)))
