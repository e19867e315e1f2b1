"""Whether a zone that was imported, restored or copied may act on its hosts yet.

Until it is active, the hosts belong to the old daemon or to the original zone. The leader then runs
none of its loops, no hook is triggered, and calls that need a host are refused.
"""

from enum import StrEnum

import msgspec

from oned.agent.protocol.records import Stamp
from oned.model import standby
from oned.model.calls.failures import Code, Failure, action_error, transient
from oned.model.calls.reason_codes import ReasonCode
from oned.model.federation import membership
from oned.model.tables import attributes
from oned.model.tables.entry import Reader

NAME = "ONED_IMPORT"
"""Its row in ``system_attributes``. A zone that was not imported has none."""

COPY = "ONED_COPY"
"""The row in ``system_attributes`` of a zone that was restored or copied."""

SUCCESSOR = "obeys the zone that has taken over"
"""Occurs in ``Copy.reason`` if a host has permanently refused this zone for another."""

SURVEY = "survey"
"""The one query that an inactive zone sends. It only reads, and needs no agent on the host."""


class Phase(StrEnum):
    ASKING = "asking"
    """A copy is finding out whether its original is alive."""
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
        """Encode the import's state as its row in ``system_attributes``."""
        return attributes.Attribute(NAME, msgspec.json.encode(self).decode())


class Copy(msgspec.Struct, frozen=True, kw_only=True):
    """How far a copy of a zone is: see ``oned.resources.zone.restores.copies``.

    Attributes:
        endpoints: the XML-RPC URLs of the original.
        reason: why it is inactive.
        reason_code: the ``ReasonCode`` of that, or "". An old row has none.
        moved_from: where the database stood when its directory was found in another place. It is
            set while the zone counts as only moved, and so has taken no precautions of a restore.
    """

    phase: Phase = Phase.ASKING
    endpoints: tuple[str, ...] = ()
    reason: str = ""
    reason_code: str | msgspec.UnsetType = msgspec.UNSET
    moved_from: Stamp | msgspec.UnsetType = msgspec.UNSET

    def row(self) -> attributes.Attribute:
        """Encode the copy's state as its row in ``system_attributes``."""
        return attributes.Attribute(COPY, msgspec.json.encode(self).decode())


def read(reader: Reader) -> Import | None:
    """Return the state of the zone's import from OpenNebula, or None if it was not imported."""
    body = attributes.read(reader, NAME)
    return None if body is None else msgspec.json.decode(body, type=Import)


def is_inactive_import(reader: Reader) -> bool:
    """Return True if the zone was imported, and its activation has not begun."""
    imported = read(reader)
    return imported is not None and imported.phase is Phase.INACTIVE


def read_copy(reader: Reader) -> Copy | None:
    """Return the activation state of a restored or copied zone, or None for any other zone."""
    body = attributes.read(reader, COPY)
    return None if body is None else msgspec.json.decode(body, type=Copy)


def moved_from(reader: Reader) -> Stamp | None:
    """Return where the database stood when it was moved; None unless it counts as only moved."""
    copy = read_copy(reader)
    return None if copy is None or copy.moved_from is msgspec.UNSET else copy.moved_from


def inactive_copy(reader: Reader) -> Copy | None:
    """Return the state of a restored or copied zone that is not active yet, or else None."""
    copy = read_copy(reader)
    return copy if copy and copy.phase is not Phase.ACTIVE else None


def may_archive(reader: Reader) -> bool:
    """Return True if the zone may write to the configured archive of its changes.

    An inactive copy may not, because it has its original's settings. A zone that has handed over to
    its standby still may.
    """
    return inactive_copy(reader) is None or standby.has_handed_over(reader)


def phase(reader: Reader) -> Phase:
    """Return the zone's activation phase: ACTIVE if it was never imported, restored or copied."""
    state = inactive_copy(reader) or read(reader)
    return state.phase if state else Phase.ACTIVE


def advice(reader: Reader) -> str:
    """Return a message that says why a restored or copied zone is inactive, and what to do.

    Return "" if the zone is not an inactive copy.
    """
    if (copy := inactive_copy(reader)) is None:
        return ""
    if text := standby.advice(reader):
        return text
    code = copy.reason_code
    if code is msgspec.UNSET:
        code = ReasonCode.TAKEN_OVER if SUCCESSOR in copy.reason else ""
    if code == ReasonCode.TAKEN_OVER:
        return f"This zone is inactive: {copy.reason}. Stop it, or make it a standby of that zone"
    if copy.phase is Phase.ASKING:
        return "This copy of a zone is asking whether its original is alive"
    return (
        f"This copy of a zone is inactive, and changes no host: {copy.reason}. Once the original"
        f" is stopped, run 'onezone activate {membership.zone_id(reader)}'"
    )


def refusal(reader: Reader) -> Failure:
    """Build the failure for a call that the zone refuses because it is not active."""
    if text := advice(reader):
        return action_error(f"Nothing was changed. {text}")
    if phase(reader) is Phase.ACTIVATING:
        return transient("Nothing was changed: the zone is being activated, try again", Code.ACTION)
    return action_error(
        "Nothing was changed: this zone was imported and is not activated, so it contacts no host"
        " or marketplace. See 'onezone activate --help'"
    )


def require_active(reader: Reader) -> None:
    """Raise ``Failure`` unless the zone may contact hosts and other sites."""
    if phase(reader) is not Phase.ACTIVE:
        raise refusal(reader)
