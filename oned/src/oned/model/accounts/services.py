"""The password of OpenNebula's own services (FireEdge, OneFlow …), which log in as ``serveradmin``.

They read it from a file on their own machine, so every server of a zone needs it. The user's
PASSWORD is its SHA-256, and that is the key of the services' tokens: a copy of the tables is
enough to log in as ``serveradmin``. So storing the password there too reveals nothing more.
"""

import hashlib
import hmac

from oned.model.accounts import users
from oned.model.tables import attributes
from oned.model.tables.entry import Reader, Statement

NAME = "serveradmin"

ATTRIBUTE = "ONED_SERVICE_PASSWORD"
"""Row of ``system_attributes``."""

FIREEDGE_KEY_LENGTH = 32
"""Characters; with any other number FireEdge opens no console."""


def kept(password: str) -> Statement:
    """Return the INSERT that stores the services' password in a new zone."""
    return attributes.write(ATTRIBUTE, password, exists=False)


def password(reader: Reader) -> str:
    """Return the stored password of serveradmin; "" if there is none, or it is no longer valid."""
    known = attributes.read(reader, ATTRIBUTE) or ""
    return known if known and is_right(reader, known) else ""


def is_right(reader: Reader, given: str) -> bool:
    """Whether ``given`` is the password of the services' user."""
    user = users.by_name(reader, NAME)
    stored = users.stored_password(users.CORE_DRIVER, given)
    return user is not None and hmac.compare_digest(user.password.encode(), stored.encode())


def fireedge_key(known: str) -> str:
    """Derive the key that all FireEdges of a zone share from the services' password ``known``."""
    return hashlib.sha256(f"fireedge_key:{known}".encode()).hexdigest()[:FIREEDGE_KEY_LENGTH]
