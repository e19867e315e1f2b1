"""Says whether the zone protects its credentials at rest.

In a protected zone, passwords have a slow, salted hash, and other credentials are encrypted with
``one_key``. A new zone is protected, the leader of any other turns it on, and it stays on.
"""

from enum import StrEnum

from oned.base.constants import CREDENTIAL_MIGRATIONS
from oned.model.tables import attributes, rows
from oned.model.tables.entry import Reader

ON = attributes.Attribute("ONED_CREDENTIALS_PROTECTED", "yes")
"""The row that turns protection on. Each zone of a federation has its own."""

_MIGRATIONS = rows.loose("data_migrations", "SELECT 1 FROM data_migrations WHERE name LIKE ?")


def is_on(reader: Reader) -> bool:
    """Return True if credentials must be written in their protected form.

    Older rows may still await conversion.
    """
    return attributes.read(reader, ON.name) is not None


class State(StrEnum):
    """How far a zone's credentials are protected."""

    PLAIN = "plain"
    CONVERTING = "converting"
    PROTECTED = "protected"


def state(reader: Reader) -> State:
    """Return whether protection is off, is still converting stored rows, or is complete."""
    if not is_on(reader):
        return State.PLAIN
    return State.CONVERTING if is_converting(reader) else State.PROTECTED


def is_converting(reader: Reader) -> bool:
    """Return True while stored secrets are being protected, or encrypted with a new key."""
    return bool(reader.rows(*_MIGRATIONS(f"{CREDENTIAL_MIGRATIONS}%")))
