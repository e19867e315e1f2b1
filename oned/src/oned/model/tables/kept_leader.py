"""The leader that an administrator has chosen despite its impairments."""

from __future__ import annotations

from collections.abc import Iterable

from oned.model.tables import attributes, zone_history
from oned.model.tables.entry import Reader
from oned.raft.types import ServerId

NAME = "ONED_KEPT_LEADER"


def attribute(reader: Reader, server: ServerId, despite: Iterable[str]) -> attributes.Attribute:
    return attributes.Attribute(NAME, f"{','.join(despite)} {_identity(reader, server)}")


def despite(reader: Reader, server: ServerId) -> tuple[str, ...]:
    """Return the impairments that are accepted in this server."""
    names, _, kept = (attributes.read(reader, NAME) or "").partition(" ")
    return tuple(names.split(",")) if kept and kept == _identity(reader, server) else ()


def _identity(reader: Reader, server: ServerId) -> str:
    """A replacement of the server has another ID, and a restored zone another history."""
    return f"{server} {zone_history.read(reader)}"
