"""The query that lets a host delete the journals of VMs and images that have ended."""

from __future__ import annotations

from typing import Literal, TypedDict


class Closed(TypedDict):
    """No order up to the sequence number ``through`` is sent again, except those ``still_open``."""

    through: int
    still_open: list[int]


class ForgetJournals(TypedDict):
    """Delete the journals in ``ended``. The details list the next ``names`` from ``after``."""

    query: Literal["forget-journals"]
    closed: Closed
    ended: list[str]
    after: str
