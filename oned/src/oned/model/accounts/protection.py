"""Says whether the zone protects its credentials at rest.

In a protected zone, passwords have a slow, salted hash, and other credentials are encrypted with
``one_key``. ``onezone protect-credentials`` turns this on, and nothing turns it off.
"""

from __future__ import annotations

from oned.model.tables import attributes
from oned.model.tables.entry import Reader

ON = attributes.Attribute("ONED_CREDENTIALS_PROTECTED", "yes")
"""The row that turns protection on. Each zone of a federation has its own."""


def is_on(reader: Reader) -> bool:
    """Return True if credentials must be written in their protected form.

    Older rows may still await conversion.
    """
    return attributes.read(reader, ON.name) is not None
