"""Stores one host's report that another zone has taken over, until it is confirmed or cleared.

The host may be wrong, so the zone stays active. It may be right, so the zone neither fences a host
nor restarts a VM: its successor may be running them.
"""

import msgspec

from oned.model.federation import membership
from oned.model.tables import attributes
from oned.model.tables.entry import Reader

NAME = "ONED_TAKEOVER"


class Word(msgspec.Struct, frozen=True):
    """A host's report of a takeover. ``text`` names the host, and describes the successor."""

    host: str
    text: str
    history: str = ""
    endpoint: str = ""

    def row(self) -> attributes.Attribute:
        """Encode the report as its row in ``system_attributes``."""
        return attributes.Attribute(NAME, msgspec.json.encode(self).decode())


def read(reader: Reader) -> Word | None:
    """Return the stored report of a takeover, or None."""
    body = attributes.read(reader, NAME)
    return None if body is None else msgspec.json.decode(body, type=Word)


def is_reported(reader: Reader) -> bool:
    return attributes.read(reader, NAME) is not None


def advice(reader: Reader) -> str:
    """Return a message with the host's report and how to resolve it, or "" without a report."""
    if (word := read(reader)) is None:
        return ""
    return (
        f"This zone fences no host and restarts no VM: {word.text}. If that is true, stop this"
        " zone. If not, remove ~oneadmin/journal/token.json on that host, or set it offline and"
        f" run 'onezone activate {membership.zone_id(reader)}'"
    )
