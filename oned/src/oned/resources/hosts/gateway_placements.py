"""Stores which hosts have each gateway, and the role that each host last reported for it.

Roles are written only when they change, so an idle gateway adds nothing to the log.
"""

from collections.abc import Iterable
from enum import StrEnum
from typing import NamedTuple

from oned.model.tables.levels import Level
from oned.model.tables.table import Table


class Role(StrEnum):
    """What a gateway does on one host."""

    STARTING = "STARTING"
    ACTIVE = "ACTIVE"
    STANDBY = "STANDBY"
    FAILED = "FAILED"
    UNKNOWN = "UNKNOWN"
    """The host does not answer. It may still run the gateway."""
    LEAVING = "LEAVING"
    """The host has yet to confirm that it has removed the gateway."""


class State(StrEnum):
    """What a gateway does on all its hosts together."""

    STARTING = "STARTING"
    RUNNING = "RUNNING"
    NO_STANDBY = "NO_STANDBY"
    DOWN = "DOWN"


class Placement(NamedTuple):
    """A gateway on a host.

    Attributes:
        slot: its rank there, 0 or 1.
        reason: why it has failed, or lacks its latest settings.
        is_stuck: it should leave the host, but no other can take over.
    """

    router_id: int
    host_id: int
    slot: int
    duty: str = Role.STARTING.value
    reason: str = ""
    is_stuck: int = 0

    @property
    def is_ready(self) -> bool:
        """Whether the gateway runs on the host, or could take over there at once."""
        return self.duty in (Role.ACTIVE, Role.STANDBY)

    @property
    def is_leaving(self) -> bool:
        """Whether the host is to remove the gateway."""
        return self.duty == Role.LEAVING

    def leaving(self) -> Placement:
        """Return the row that makes the host remove the gateway."""
        return Placement(self.router_id, self.host_id, self.slot, Role.LEAVING.value)


PLACEMENTS = Table(
    "gateway_placements",
    Placement,
    key=2,
    indexes=(("host_id",),),
    level=Level.SAFE_DEFAULTS,
    shared=False,
)


def state(placements: Iterable[Placement]) -> State:
    """Return the state of the gateway with these placements."""
    roles = {it.duty for it in placements}
    if Role.ACTIVE in roles:
        return State.RUNNING if roles & {Role.STANDBY, Role.STARTING} else State.NO_STANDBY
    if {Role.STANDBY, Role.UNKNOWN} <= roles:  # The standby still hears a host that is lost.
        return State.NO_STANDBY
    return State.STARTING if roles & {Role.STANDBY, Role.STARTING} else State.DOWN
