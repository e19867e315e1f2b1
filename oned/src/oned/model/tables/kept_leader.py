"""Stores the leader that an administrator has chosen despite its impairments.

These are the health problems that would otherwise move leadership to another server.
"""

from collections.abc import Iterable

from oned.model.tables import attributes, zone_history
from oned.model.tables.entry import Reader
from oned.raft.types import ServerId

NAME = "ONED_KEPT_LEADER"


def attribute(reader: Reader, server: ServerId, despite: Iterable[str]) -> attributes.Attribute:
    """Build the row that keeps ``server`` as the leader despite the named impairments."""
    return attributes.Attribute(NAME, f"{','.join(despite)} {_identity(reader, server)}")


def despite(reader: Reader, server: ServerId) -> tuple[str, ...]:
    """Return the names of the impairments accepted for ``server``; none unless it was chosen."""
    names, _, kept = (attributes.read(reader, NAME) or "").partition(" ")
    return tuple(names.split(",")) if kept and kept == _identity(reader, server) else ()


def _identity(reader: Reader, server: ServerId) -> str:
    """Return the server's ID, joined with a text that changes whenever the zone is restored.

    The choice of a leader is stored with this identity, so it applies neither to a replacement
    server nor in a restored zone.
    """
    return f"{server} {zone_history.read(reader)}"
