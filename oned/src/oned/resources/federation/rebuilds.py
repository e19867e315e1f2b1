"""Tracks the two shared values that a rebuild sets outside the federation's log.

A rebuild starts a zone again from a backup or one server's data. oneadmin gets the password in
``one_auth``, so that an administrator can add the servers and resume a waiting master. The
federation's password then replaces it, unless no slave is left or the accounts are rolled back. A
new ENDPOINT is meant to stay: the zone makes it a shared write later.
"""

from oned.model import standby
from oned.model.access.callers import ONEADMIN
from oned.model.accounts.users import User
from oned.model.federation import log, membership
from oned.model.tables import attributes
from oned.model.tables.entry import Reader, Row, Statement
from oned.resources.federation import shared
from oned.resources.federation.copying import Place

ADMIN = "ONED_FEDERATION_ADMIN"
"""The name of the row that holds a log record's hash, and oneadmin's body as of that record."""

_USERS = shared.part_of(User.KIND.table, ONEADMIN)
assert _USERS is not None
ADMIN_PLACE: Place = _USERS, (ONEADMIN,)


def noted(reader: Reader, endpoint: str | None) -> list[Statement]:
    """Return the statements that save the new ``endpoint`` and, in a master, oneadmin's old row.

    ``reader`` must have the tables from before the rebuild. A standalone or standby zone saves
    nothing.
    """
    own = membership.read(reader)
    statements = list[Statement]()
    if own.epoch is None or standby.read(reader):  # A standby's promotion handles these values.
        return statements
    if endpoint is not None:
        statements += attributes.put(*attributes.Attribute(standby.ENDPOINT, endpoint))
    head = log.head(reader)
    admin = User.load(reader, ONEADMIN)
    if head and admin and not own.is_slave and shared_admin(reader) is None:
        statements += attributes.put(*attributes.Attribute(ADMIN, f"{head.hash} {admin.row()[2]}"))
    return statements


def shared_admin(reader: Reader) -> Row | None:
    """Return oneadmin's row as it was before a rebuild changed the password.

    Returns None if no row was saved, or the federation's log has changed since then.
    """
    saved_hash, _, body = (attributes.read(reader, ADMIN) or "").partition(" ")
    head = log.head(reader) if body else None
    return User.parse(body).row() if head and head.hash == saved_hash else None
