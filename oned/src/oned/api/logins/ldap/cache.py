"""Remembers the sessions that an LDAP directory has accepted, by their keyed hash."""

from typing import NamedTuple
from urllib.parse import quote, unquote

from oned.model.accounts.users import User
from oned.model.pools import names

VERDICTS_MAX = 4096

GRACE_SECONDS = 120.0
"""How long an expired entry still serves calls in progress, which recheck after each wait."""


class Verdict(NamedTuple):
    """A cached successful LDAP login: the account, the expiry, and the user's stamp at the time."""

    name: str
    uid: int
    expires: float
    stamp: str = ""

    def is_for(self, user: User) -> bool:
        """Return True if this cached login is the user's, and has not been revoked since."""
        return user.enabled and (self.uid, self.stamp) == (user.oid, user.stamp)


def account_name(given: str) -> str:
    """Return a login name in canonical form, lower-case and percent-encoded; "" if invalid."""
    name = quote(unquote(given).lower(), safe="@=,+").lower()
    return "" if names.check_name(name) else name
