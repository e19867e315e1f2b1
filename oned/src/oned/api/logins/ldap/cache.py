"""Remembers the sessions that an LDAP directory has accepted, by their keyed hash."""

from __future__ import annotations

from collections import OrderedDict
from typing import NamedTuple
from urllib.parse import quote, unquote

from oned.model.accounts.users import User
from oned.model.pools import names

VERDICTS_MAX = 4096

GRACE_SECONDS = 120.0
"""How long an expired entry still serves calls in progress, which recheck after each wait."""


class Verdict(NamedTuple):
    name: str
    uid: int
    expires: float
    stamp: str = ""

    def is_for(self, user: User) -> bool:
        """Whether it is about this account, whose logins have not been ended since."""
        return (self.uid, self.stamp) == (user.oid, user.stamp)


class Verdicts(OrderedDict[bytes, Verdict]):
    def add(self, key: bytes, verdict: Verdict) -> None:
        self[key] = verdict
        if len(self) > VERDICTS_MAX:
            self.popitem(last=False)


def account_name(given: str) -> str:
    """Return the one name for all spellings of a login; empty if no user can have it."""
    name = quote(unquote(given).lower(), safe="@=,+").lower()
    return "" if names.check_name(name) else name
