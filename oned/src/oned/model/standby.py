"""Stores the state of a standby zone, and of a primary that has handed over to one.

A standby replays the changes that its primary zone writes to an archive, until it is *promoted* to
take over. In a handover, the primary stops accepting changes first, so that none is lost.

Both zones are inactive copies (``oned.model.activation``), and also read-only: a write would make
the standby differ from its primary, or be lost with the primary.
"""

import msgspec

from oned.model.federation import membership
from oned.model.tables import attributes, zone_history
from oned.model.tables.entry import Reader

NAME = "ONED_STANDBY"

HANDOVER = "ONED_HANDOVER"
"""The row with the history that has handed over. It reaches the standby like any other row."""

ENDPOINT = "ONED_STANDBY_ENDPOINT"
"""The row with the ENDPOINT that a promoted standby has yet to give its federation."""

PARTIAL = -1
"""The index of a standby that has only a part of the base from which it starts again."""

ARCHIVE_QUERY = "archive"
"""The query with which a decision has this server read or write the archive at once."""

ALLOWED = frozenset(
    {
        *("one.zone.addserver", "one.zone.delserver", "one.zone.resetserver"),
        *("one.zone.restartserver", "one.zone.transferleader", "one.zone.holdlevel"),
        *("one.zone.enable", "one.zone.activate", "one.zone.handover", "one.zone.promote"),
        *("one.zone.releaseleader", "one.zone.acceptclock", "one.zone.reportbackup"),
        *("apply_archived", "set_schemes", "user.resetadmin"),
    }
)
"""The decisions of a read-only zone: about its own servers, role and login, and the replay."""


class Standby(msgspec.Struct, frozen=True, kw_only=True):
    """The last entry of the primary that a standby has applied.

    Attributes:
        history: the name of the primary's folder in the archive.
        crc: of the entry's data; 0 if that is unknown.
        time_us: the standby has every change that the primary acknowledged until then.
        is_promoted: it no longer follows the primary.
        admin: the body of oneadmin in the primary, whose password the standby does not take.
        endpoint: likewise the primary's ENDPOINT. Earlier releases do not know these two, and
            drop them when they move on, so they are current or None.
    """

    history: str
    index: int
    term: int
    crc: int = 0
    time_us: int = 0
    is_promoted: bool = False
    admin: str | None = None
    endpoint: str | None = None

    @property
    def place(self) -> tuple[str, int, int, int]:
        """The position of the last applied entry in the archive: (history, index, term, CRC)."""
        return self.history, self.index, self.term, self.crc

    @property
    def is_partial(self) -> bool:
        """Whether the standby is reloading a full copy of the primary, and has only part of it."""
        return self.index == PARTIAL

    @property
    def knows_primary(self) -> bool:
        """Whether this state has copies of the primary zone's ENDPOINT and of its user oneadmin.

        They are kept here because the standby has its own endpoint and administrator's password.
        """
        return self.admin is not None and self.endpoint is not None

    def row(self) -> attributes.Attribute:
        """Encode this state as its row in ``system_attributes``."""
        return attributes.Attribute(NAME, msgspec.json.encode(self).decode())


def _stored(reader: Reader) -> Standby | None:
    """Return the stored standby state, even after a promotion; None if there is none."""
    body = attributes.read(reader, NAME)
    return None if body is None else msgspec.json.decode(body, type=Standby)


def read(reader: Reader) -> Standby | None:
    """Return the standby's replay state, or None if the zone is not, or no longer, a standby."""
    state = _stored(reader)
    return state if state and not state.is_promoted else None


def was_promoted(reader: Reader) -> bool:
    return (state := _stored(reader)) is not None and state.is_promoted


def has_handed_over(reader: Reader) -> bool:
    """Return True if this zone is a primary that has handed over to its standby.

    A standby or restored copy that merely has a copy of the handover's row gets False.
    """
    history = attributes.read(reader, HANDOVER)
    return history is not None and history == zone_history.read(reader)


def has_handover(reader: Reader) -> bool:
    """On a standby: whether it has applied the last change of a primary that has handed over."""
    return attributes.read(reader, HANDOVER) is not None


def is_read_only(reader: Reader) -> bool:
    """Return True if the zone is a standby, or has handed over to one."""
    return read(reader) is not None or has_handed_over(reader)


def advice(reader: Reader) -> str:
    """Return a message on why the zone is read-only, and how to end that.

    Return "" unless the zone is a standby, or has handed over to one.
    """
    zone = membership.zone_id(reader)
    if has_handed_over(reader):
        return (
            "This zone has handed over to its standby, and is read-only. Once the standby is"
            " promoted, stop this zone. Only until then may you cancel the handover with"
            f" 'onezone activate {zone}'"
        )
    if read(reader) is None:
        return ""
    if has_handover(reader):
        return f"This zone is a standby whose primary has handed over. Run 'onezone promote {zone}'"
    return (
        "This zone is a read-only standby, and changes no host. To let it take over, see"
        " 'onezone promote --help'"
    )
