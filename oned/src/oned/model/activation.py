"""Whether a zone that was imported from OpenNebula may act on its hosts yet.

Until an administrator activates it, the hosts belong to the old daemon. The leader then runs none
of its loops, no hook is triggered, and calls that need a host are refused.
"""

from __future__ import annotations

from enum import StrEnum

import msgspec

from oned.model.calls.failures import Failure, action_error
from oned.model.tables import attributes
from oned.model.tables.entry import Reader

NAME = "ONED_IMPORT"
"""Its row in ``system_attributes``. A zone that was not imported has none."""

SURVEY = "survey"
"""The one query that an inactive zone sends. It only reads, and needs no agent on the host."""


class Phase(StrEnum):
    INACTIVE = "inactive"
    """Nothing outside the zone's database has been changed."""
    ACTIVATING = "activating"
    """The leader is writing the orders that adopt VMs and images. None has been sent."""
    ACTIVE = "active"


class Import(msgspec.Struct, frozen=True, kw_only=True):
    """Where an imported zone comes from, and how far it is.

    Attributes:
        version: of the OpenNebula that wrote the database.
        front_ends: the host names of its servers. Activation may name others.
        last_vm: while the zone is activating, the last VM that has its order; likewise the image.
    """

    phase: Phase = Phase.INACTIVE
    version: str = ""
    front_ends: tuple[str, ...] = ()
    last_vm: int = -1
    last_image: int = -1

    def row(self) -> attributes.Attribute:
        return attributes.Attribute(NAME, msgspec.json.encode(self).decode())


def read(reader: Reader) -> Import | None:
    """Return None for a zone that was not imported."""
    body = attributes.read(reader, NAME)
    return None if body is None else msgspec.json.decode(body, type=Import)


def phase(reader: Reader) -> Phase:
    found = read(reader)
    return found.phase if found else Phase.ACTIVE


def refusal(current: Phase) -> Failure:
    """Build the failure of a call that needs a host or another site too early."""
    if current is Phase.ACTIVATING:
        return action_error("Nothing was changed: the zone is being activated, try again")
    return action_error(
        "Nothing was changed: this zone was imported and is not activated, so it contacts no host"
        " or marketplace. See 'onezone activate --help'"
    )


def require_active(reader: Reader) -> None:
    """Raise ``Failure`` unless the zone may contact hosts and other sites."""
    if (current := phase(reader)) is not Phase.ACTIVE:
        raise refusal(current)
