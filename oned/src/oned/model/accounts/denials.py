"""Stores denials: local revocations of a user's account or login tokens in a federation.

Only the master zone can change a user's row. A zone that cannot have it changed stores a denial
instead, and applies it whenever it checks or shows the user. Later the master stores the denial's
effect in the user's row, together with its ID. So a denial counts once, however often it arrives,
and every copy of the row tells whether it already has the effect.
"""

import hashlib
from typing import NamedTuple

from oned.model.accounts import groups, users
from oned.model.accounts.users import User
from oned.model.tables.entry import Reader
from oned.model.tables.table import Table

ACCOUNT = "account"
ALL_TOKENS = "tokens"
"""The subjects of a denial, apart from one token."""

PROVIDER = -1
"""The author of a suspension, which lasts until the user's identity provider admits them again."""

ID = r"[at][0-9a-f]{16}"
"""A letter for the account or for tokens, and random digits."""

NOTED_MAX = 32
"""The IDs of each letter that a user's row keeps. Revoking tokens displaces no lockout's ID."""


class Denial(NamedTuple):
    """Disables a user, or deletes login tokens.

    Attributes:
        subject: ``ACCOUNT``, ``ALL_TOKENS``, or the result of ``of_token``.
        name: the user's, since a restored master may have given its ID to another account.
        author: the user who asked for it, or ``PROVIDER``.
    """

    uid: int
    subject: str
    name: str
    id: str
    author: int

    def is_due(self, user: User) -> bool:
        """Return True if the denial concerns ``user``, and is not yet listed there as applied."""
        return (user.oid, user.name) == (self.uid, self.name) and self.id not in user.denied

    def revoke(self, user: User) -> None:
        """Remove the denied tokens from ``user``, and disable it if the account is denied.

        A suspension then becomes a lockout. Unlike ``apply``, this does not record the denial's ID.
        """
        for token in [it.token for it in user.tokens]:
            if self.subject in (ACCOUNT, ALL_TOKENS, of_token(token)):
                user.remove_token(token)
        if self.subject == ACCOUNT:
            user.enabled = False
            user.stamp = user.stamp.removeprefix(users.SUSPENDED)

    def apply(self, user: User) -> None:
        """Remove the denied tokens from ``user``, and add the denial's ID to ``user.denied``.

        If the account is denied, also disable the user and replace ``user.stamp``, which
        invalidates its logins. The oldest IDs in ``user.denied`` may be dropped. Nothing happens if
        the denial concerns another user, or was already applied. A suspension never replaces an
        administrator's lockout.
        """
        if not self.is_due(user):
            return
        suspends = self.author == PROVIDER and not user.is_locked_out
        self.revoke(user)
        if self.subject == ACCOUNT:
            user.stamp = users.SUSPENDED + self.id if suspends else self.id
        alike = [denial_id for denial_id in user.denied if denial_id[0] == self.id[0]]
        user.denied = (
            *(denial_id for denial_id in user.denied if denial_id not in alike[: 1 - NOTED_MAX]),
            self.id,
        )


DENIALS = Table(
    "federation_denials",
    Denial,
    key=2,
    indexes=(("author",), ("subject",)),
    shared=False,
)

LOGIN_TABLES = (users.KIND.table, groups.KIND.table, DENIALS.name)
"""The tables that decide whether a session is valid."""


def of_token(token: str) -> str:
    """Return the SHA-256 hash by which a denial names a token without revealing it."""
    return hashlib.sha256(token.encode()).hexdigest()


def add_to(reader: Reader, user: User) -> User:
    """Apply this zone's denials to ``user`` in place, and return the user. Nothing is stored."""
    for denial in DENIALS.find(reader, uid=user.oid):
        denial.apply(user)
    return user


def load(reader: Reader, uid: int) -> User | None:
    """Load a user with this zone's denials applied; None if there is no such user."""
    user = User.load(reader, uid)
    return user and add_to(reader, user)


def body_with(reader: Reader, uid: int, body: str) -> str:
    """Return a user's XML with this zone's denials applied."""
    return add_to(reader, User.parse(body)).body() if DENIALS.count(reader, uid) else body
