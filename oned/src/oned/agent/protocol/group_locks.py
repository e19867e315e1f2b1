"""Defines how an order requests the lock of an LVM volume group, and how the leader grants it.

The request is the order's progress message, so it reaches every leader that sends the order.
"""

from __future__ import annotations

import re
from typing import Literal, NamedTuple, TypedDict

WAITING = "Waiting for the lock of volume group "

_LINE = re.compile(rf"{WAITING}([\w.+-]{{1,127}})(?: with ticket ([\w.-]{{1,127}}))?", re.ASCII)


class Request(NamedTuple):
    """A request for a lock. Without a ``ticket``, it still waits behind another on its own host."""

    group: str
    ticket: str = ""

    @classmethod
    def parse(cls, line: str) -> Request | None:
        """Return the request in an order's progress message, or None if it is another message."""
        match = _LINE.fullmatch(line)
        return cls(*match.groups("")) if match else None

    def __str__(self) -> str:
        """Return the progress message that carries this request."""
        return WAITING + self.group + (f" with ticket {self.ticket}" if self.ticket else "")


class Inquiry(TypedDict):
    """Ask whether a ticket is in use. Once ``is_in_use`` in the details is false, it stays so.

    Attributes:
        ticket: empty for all tickets from before the zone was restored.
        is_granted: the log has the ticket as the holder, so its order may change the group.
    """

    query: Literal["group-lock"]
    group: str
    ticket: str
    is_granted: bool
