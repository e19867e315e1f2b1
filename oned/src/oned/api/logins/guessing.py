"""Decides which logins are guesses, and applies ``throttle`` and ``addresses`` to them.

A *session* is ``user:secret``. A forgotten job with a dead secret must lock nobody out, so:

- a wrong secret counts against its name and address only once; repeating it pauses only itself;
- secrets that look like generated tokens are counted apart from passwords;
- a user's generated tokens cannot be guessed, and are never paused. Tokens that a user has chosen
  are paused like passwords.
"""

from __future__ import annotations

import math
from collections.abc import Callable

import structlog

from oned.api.logins.addresses import NAMES_FREE, WAIT_MAX_SECONDS, Suspects, WaitingRoom
from oned.api.logins.credentials import SERVER_CIPHER, UserCache, find_token, looks_generated
from oned.api.logins.ldap.cache import account_name
from oned.api.logins.throttle import FREE, Guesses, network_of
from oned.api.logins.tickets import PREFIX
from oned.model.tables.entry import Reader

_log = structlog.get_logger()

_SLOWED = "wrong passwords are slowed down"


class TooManyGuesses(Exception):
    """The password was not checked, because too many wrong ones came from the same address."""

    def __init__(self, seconds: float) -> None:
        self.seconds = math.ceil(seconds)
        super().__init__(
            "Too many wrong passwords for this user came from your address, try again in"
            f" {self.seconds} s"
        )


class GuessLimiter:
    """Counts one server's failed logins, and pauses or delays further attempts.

    Args:
        users: finds the user whom a session names.
        keyed_hash: hashes names and sessions, so that neither is stored.
        refused: called with a reason when a login is rate-limited.
        seats: how many passwords may wait in ``slow_down``.
    """

    def __init__(
        self,
        users: UserCache,
        keyed_hash: Callable[[str], bytes],
        refused: Callable[[str], object] | None,
        seats: int,
    ) -> None:
        self._users = users
        self._hash = keyed_hash
        self._refused = refused
        self.guesses = Guesses()
        self._suspects = Suspects()
        self._room = WaitingRoom(seats)

    def keys(self, session: str, address: str) -> tuple[bytes, bytes]:
        """Return the hashes by which ``guesses`` knows a login: its ``who`` and its ``session``."""
        name, _, secret = session.partition(":")
        if name not in self._users:  # all spellings of an LDAP name share one count
            name = account_name(name) or name
        network = network_of(address)
        kind = "token" if looks_generated(secret) else "password"
        return self._hash(f"{kind}:{name}:{network}"), self._hash(f"{session}:{network}")

    def check(self, session: str, reader: Reader, address: str, now: float) -> None:
        """Count a refusal and raise ``TooManyGuesses`` if this login is currently paused."""
        pause = self.guesses.pause(*self.keys(session, address), now)
        if pause > 0 and self._is_guessable(session, reader):
            self._count_refusal()
            raise TooManyGuesses(pause)

    def prove(self, session: str, address: str) -> None:
        """Exempt a session that has worked from an address from later pauses there."""
        self.guesses.prove(self.keys(session, address)[1])

    async def slow_down(self, session: str, reader: Reader, address: str, now: float) -> None:
        """Delay a guess from an address from which many different names have failed.

        Raises:
            TooManyGuesses: too many logins are waiting, and the name has failed from this address.
        """
        network = network_of(address)
        if not self._suspects.is_suspect(network, now) or not self._is_guess(session, reader):
            return
        who, attempt = self.keys(session, address)
        if self.guesses.is_proven(attempt):
            return
        if self._room.has_seat(network):
            await self._room.wait(network, self._suspects.next_wait(network, now))
        elif self.guesses.has_failed(who, now):
            self._count_refusal()
            raise TooManyGuesses(WAIT_MAX_SECONDS)

    def count_failure(self, session: str, reader: Reader, address: str, now: float) -> None:
        """Count a wrong secret, and log repeated failures.

        Does nothing if the session is no guess, such as an expired token.
        """
        if not self._is_guess(session, reader):
            return
        name, _, secret = session.partition(":")
        who, attempt = self.keys(session, address)
        user = self._users.get(name, reader)
        count = self.guesses.count_session(attempt, now)
        if count == 1:
            if not looks_generated(secret):
                self._count_for_address(who, address, now)
            is_user = bool(user or self._users.get(account_name(name), reader))
            count = self.guesses.wrong(who, now, is_user=is_user)
        if count == FREE or (count > FREE and count.bit_count() == 1):
            # Do not log an unknown name: it may be a password typed into the wrong field.
            _log.warning(_SLOWED, user=name if user else "(unknown)", address=address, count=count)

    def _count_for_address(self, who: bytes, address: str, now: float) -> None:
        """Record a name's failure from an address, and report it if many names fail from there."""
        if count := self._suspects.wrong(network_of(address), who, now):
            self._count_refusal()
            if count.bit_count() == 1:
                _log.warning(_SLOWED, user="(many)", address=address, count=count + NAMES_FREE - 1)

    def _count_refusal(self) -> None:
        """Report a throttled login to the ``refused`` callback, which feeds the metrics."""
        if self._refused is not None:
            self._refused("wrong_passwords")

    def _is_guessable(self, session: str, reader: Reader) -> bool:
        """Return False if the session is empty, a ticket, or a service's or generated token."""
        name, separator, secret = session.partition(":")
        if not session or (not separator and session.startswith(PREFIX)):
            return False
        if (user := self._users.get(name, reader)) is None:
            return True
        if user.driver == SERVER_CIPHER and ":" in secret:
            return False
        return not (looks_generated(secret) and find_token(user, secret))

    def _is_guess(self, session: str, reader: Reader) -> bool:
        """Return True if the session is guessable and matches no valid or expired login token."""
        if not self._is_guessable(session, reader):
            return False
        name, _, secret = session.partition(":")
        user = self._users.get(name, reader)
        return user is None or find_token(user, secret) is None
