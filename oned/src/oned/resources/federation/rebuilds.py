"""The two shared values that a rebuild sets outside the federation's log.

oneadmin gets the password of ``one_auth``, so that somebody can add the servers and decide for a
master that waits. The federation's password then replaces it, unless no slave is left or the
accounts are rolled back. A new ENDPOINT is meant to stay: the zone makes it a shared write later.
"""

from __future__ import annotations

from oned.model import standby
from oned.model.access.callers import ONEADMIN
from oned.model.accounts.users import User
from oned.model.federation import log, membership
from oned.model.tables import attributes
from oned.model.tables.entry import Reader, Row, Statement
from oned.resources.federation import shared
from oned.resources.federation.copying import Place

ADMIN = "ONED_FEDERATION_ADMIN"
"""The row with a hash in the federation's log, and the body that oneadmin has at that record."""

_USERS = shared.part_of(User.KIND.table, ONEADMIN)
assert _USERS is not None
ADMIN_PLACE: Place = _USERS, (ONEADMIN,)


def noted(reader: Reader, endpoint: str | None) -> list[Statement]:
    """Return what a federated zone stores beside a rebuild that has yet to change ``reader``."""
    own = membership.read(reader)
    found = list[Statement]()
    if own.epoch is None or standby.read(reader):  # whose promotion has the shared values
        return found
    if endpoint is not None:
        found += attributes.put(*attributes.Attribute(standby.ENDPOINT, endpoint))
    head = log.head(reader)
    admin = User.load(reader, ONEADMIN)
    if head and admin and not own.is_slave and shared_admin(reader) is None:
        found += attributes.put(*attributes.Attribute(ADMIN, f"{head.hash} {admin.row()[2]}"))
    return found


def shared_admin(reader: Reader) -> Row | None:
    """Return oneadmin's row from before a rebuild; None once the zone has other records."""
    at, _, body = (attributes.read(reader, ADMIN) or "").partition(" ")
    head = log.head(reader) if body else None
    return User.parse(body).row() if head and head.hash == at else None
