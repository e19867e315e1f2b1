"""The leader that an administrator has chosen despite its impairments."""

from __future__ import annotations

from collections.abc import Iterable

from oned.model.tables import attributes
from oned.model.tables.entry import Reader

NAME = "ONED_KEPT_LEADER"


def attribute(server: str, despite: Iterable[str]) -> attributes.Attribute:
    return attributes.Attribute(NAME, f"{','.join(despite)} {server}")


def read(reader: Reader) -> tuple[str, tuple[str, ...]]:
    """Return the server's name and the accepted impairments; both are empty if there is none."""
    despite, _, server = (attributes.read(reader, NAME) or "").partition(" ")
    return server, tuple(despite.split(",")) if despite else ()
