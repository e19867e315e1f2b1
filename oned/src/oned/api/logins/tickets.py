"""Tickets: the sessions of the web console, which every server can issue and check by itself.

A ticket is signed with the zone's ``one_key``, so a login needs neither a leader nor a log entry.
The signature covers the user's stored password and driver, and the login token if one was used:
changing any of them invalidates the ticket. It also covers the user's stamp and the token's serial,
so changing them back does not revive it. Unlike ``user:secret``, a ticket has no colon.

Converting a password's digest to a slow hash must not end logins. So a ticket over a digest has a
second signature, without the password, which counts only once the user has a slow hash.

The signature also says whether a one-time code was given as a second factor. Without one, a ticket
is valid only while its user neither has nor needs a second factor.

A ticket's holder is its user, with the login token used and the *proof*: which factors the login
has passed.
"""

import hmac
import json
import re
from enum import StrEnum
from typing import NamedTuple

from cachetools import FIFOCache

from oned.base.clock_and_rng import Sources
from oned.fitness.clocks import is_future
from oned.model.accounts import denials, passwords, second_factors, users
from oned.model.accounts.users import LoginToken, User
from oned.model.calls.failures import internal_error
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables.entry import Reader
from oned.resources.accounts import logouts, password_hashes
from oned.transactions.vault import Vault

PREFIX = "ticket."
NO_KEY = (
    "This server cannot sign or check logins, since it has no one_key. Copy that file from another"
    " server of the zone, into the directory of one_auth"
)
ENDED_MAX = 4096
"""Logouts that a server keeps in memory, in case the zone cannot record them."""

_SIGNATURE_LENGTH = 64
_TICKET = re.compile(
    rf"ticket\.([0-9]{{1,10}})\.({logouts.LOGIN_ID})\.([0-9]{{1,11}})\.([0-9a-f]+)"
)


class Ticket(NamedTuple):
    """A parsed ticket, not yet checked. ``expires`` is in seconds since the epoch."""

    uid: int
    login_id: str
    expires: int
    signature: str = ""

    @classmethod
    def parse(cls, text: str) -> Ticket | None:
        """Parse a ticket without checking its signature. Return None if it is malformed."""
        match = _TICKET.fullmatch(text)
        return cls(int(match[1]), match[2], int(match[3]), match[4]) if match else None

    @property
    def began(self) -> int:
        """The time of the login, in seconds since the epoch."""
        return int(self.login_id[:10])

    def __str__(self) -> str:
        return PREFIX + ".".join(map(str, self))


class Proof(StrEnum):
    """The factors that a login has proven.

    A ``PENDING`` ticket awaits a code, and is no session.
    """

    FIRST_FACTOR = "console ticket"
    PENDING = "console challenge"
    CODE = "console ticket with a code"


class Holder(NamedTuple):
    """The user of a valid ticket, and the login token that they logged in with."""

    user: User
    token: LoginToken | None
    proof: Proof = Proof.FIRST_FACTOR


class Tickets:
    """Issues and checks tickets. One for each server."""

    def __init__(self, vault: Vault, sources: Sources) -> None:
        self._vault = vault
        self._sources = sources
        self._ended: FIFOCache[str, None] = FIFOCache(ENDED_MAX)

    def issue(self, holder: Holder, seconds: int, *, began: int = 0) -> Ticket:
        """Return a new signed ticket for a user who has just been authenticated.

        It expires after ``seconds``, or with the holder's login token if that is earlier.
        ``began`` is the time of the login that the ticket continues, or 0 for a new login.

        Raises:
            Failure: this server has no key.
        """
        if (cipher := self._vault.cipher()) is None:
            raise internal_error(NO_KEY)
        now = int(self._sources.expiry_time())
        expires = now + seconds
        token = holder.token
        if token and token.expires != users.NEVER:
            expires = min(expires, token.expires)
        ticket = Ticket(holder.user.oid, f"{began or now:010}-{self._sources.token(8)}", expires)
        signature = _sign(cipher, ticket, holder, holder.user.password)
        if password_hashes.has_digest(holder.user):
            signature += _sign(cipher, ticket, holder, None)
        return ticket._replace(signature=signature)

    def check(self, text: str, reader: Reader, *, is_pending: bool = False) -> Holder | None:
        """Return the holder of a ticket, or None if it is forged, expired or logged out.

        The result is also None if the user is disabled, or the ticket lacks a required second
        factor. With ``is_pending``, only a ticket that still awaits its one-time code is accepted.
        """
        ticket = Ticket.parse(text)
        cipher = self._vault.cipher()
        now = self._sources.expiry_time()
        if ticket is None or cipher is None or not self.is_current(ticket):
            return None
        user = denials.load(reader, ticket.uid)
        if user is None or not user.enabled or logouts.has_ended(reader, user.oid, ticket.login_id):
            return None
        tokens = [token for token in user.tokens if token.is_valid(now) and user.admits(token)]
        proofs = (Proof.PENDING,) if is_pending else (Proof.FIRST_FACTOR, Proof.CODE)
        for holder in (Holder(user, token, proof) for token in (None, *tokens) for proof in proofs):
            if _is_signed(cipher, ticket, holder):
                lacks_code = holder.proof is Proof.FIRST_FACTOR
                return None if lacks_code and second_factors.is_asked(reader, user) else holder
        return None

    def is_current(self, ticket: Ticket) -> bool:
        """Return True unless a ticket is expired, dated in the future, or ended on this server."""
        now = self._sources.expiry_time()
        if is_future(ticket.began, now):  # it would outlast its lifetime
            return False
        return now < ticket.expires and ticket.login_id not in self._ended

    def end(self, ticket: Ticket) -> None:
        """Revoke a ticket in this server's memory. ``one.user.logout`` does so for the others."""
        self._ended[ticket.login_id] = None


def _is_signed(cipher: AttributeCipher, ticket: Ticket, holder: Holder) -> bool:
    """Return True if the ticket was signed for this holder's current credentials."""
    stored = holder.user.password
    first = ticket.signature[:_SIGNATURE_LENGTH]
    if second := ticket.signature[_SIGNATURE_LENGTH:]:
        if not hmac.compare_digest(_sign(cipher, ticket, holder, None), second):
            return False
        if passwords.is_slow_hash(stored):
            return True
    return hmac.compare_digest(_sign(cipher, ticket, holder, stored), first)


def _sign(cipher: AttributeCipher, ticket: Ticket, holder: Holder, password: str | None) -> str:
    """Return the signature over a ticket's fields, its holder and a stored ``password``."""
    user, token, proof = holder
    facts = (proof.value, *ticket[:3], user.name, user.driver, password)
    records = (user.stamp, token.serial if token else "")
    # Every server of a zone must compute the same text, so empty records stay left out.
    signed_records = records if any(records) else ()
    return cipher.sign(json.dumps([*facts, token and token.token, *signed_records]))
