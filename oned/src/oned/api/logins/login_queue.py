"""The queue in which a server's login attempts wait until their secret may be checked.

An attempt needs the turn of its name at its address, which ``guesses`` delays after wrong secrets.
If many names have failed from the address, it needs the address's turn too. Right secrets wait like
wrong ones, or a quick answer would give them away.

An attempt counts as wrong from the start of its check, so concurrent guesses gain nothing. If it is
right, the next one follows at once.

Turns go to the secret that was first sent earliest. A guesser sends ever new secrets, and an honest
client repeats one. So a client that was sent away is next when it tries again, although the server
cannot tell it from the guesser.

Only a new secret is a guess. One that has worked from the address needs no turn, and one that has
failed from there is paused on its own, so a forgotten job delays nobody.
"""

import asyncio
import math
from bisect import insort
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from operator import attrgetter

import structlog
from cachetools import FIFOCache

from oned.api.logins.guesses import (
    FREE,
    MEMORY_SECONDS,
    PAUSE_MAX_SECONDS,
    REMEMBERED_MAX,
    Guesses,
    network_of,
)

NAMES_FREE = 20
"""Different names that may fail from an address before its attempts take turns."""

WAIT_SECONDS = 1.0
"""The pause after each wrong password from such an address."""

WAIT_MAX_SECONDS = 5.0
"""The longest wait for an address's turn. It refuses nobody, since many people may share it."""

MAX_WAIT_SECONDS = 2 * PAUSE_MAX_SECONDS + 2
"""The longest wait in the queue: two turns, and less than the console's and commands' timeouts."""

PLACE_SECONDS = 120.0
"""How long a secret keeps its place after it was last sent."""

PLACES_MAX = 16384
"""Secrets whose place is kept. The least recently sent is evicted."""

ADDRESSES_MAX = 2048
"""Addresses whose failures are counted. The one whose last failure is oldest is evicted."""

_TIMER_MARGIN_SECONDS = 0.001
"""Keeps a timer that fires slightly early from spinning."""

_SLOWED = "wrong passwords are slowed down"

_log = structlog.get_logger()


class TooManyGuesses(Exception):
    """The password was not checked, because too many wrong ones came from the same address."""

    def __init__(self, seconds: float) -> None:
        self.seconds = max(math.ceil(seconds), 1)
        super().__init__(
            "Too many wrong passwords for this user came from your address, try again in"
            f" {self.seconds} s"
        )


@dataclass(slots=True, eq=False)
class Attempt:
    """A login with a secret that could be guessed. It holds neither the secret nor an unknown name.

    Attributes:
        session: a keyed hash of the session and the client's network.
        who: the same of the name. Secrets that look like generated tokens have their own.
        user: the name if a user has it, for the log; otherwise "".
        is_like_token: the secret looks like a generated token, so it is probably a dead one.
        is_repeat: the session has recently failed.
        counted_at: when it got its turn, and was counted as wrong. None if it needed no turn.
        number: the failures of ``who`` at that time, including this attempt.
    """

    session: bytes
    who: bytes
    address: str
    user: str = ""
    is_like_token: bool = False
    is_repeat: bool = False
    counted_at: float | None = None
    number: int = 0

    @property
    def network(self) -> str:
        return network_of(self.address)


@dataclass(slots=True, eq=False)
class _Waiter:
    """A waiting attempt. ``turn`` gets True if it may be checked, and False if it is sent away."""

    attempt: Attempt
    first_sent: float
    arrived: float
    deadline: float
    turn: asyncio.Future[bool] = field(default_factory=asyncio.Future)


@dataclass(slots=True)
class _Address:
    """The recent failures from one network.

    Attributes:
        names: the time of the last failure of each recent name.
        count: the failures since ``NAMES_FREE`` names have failed.
        paused_at: the start of the latest pause.
    """

    names: FIFOCache[bytes, float] = field(default_factory=lambda: FIFOCache(NAMES_FREE))
    count: int = 0
    paused_at: float = -math.inf

    def takes_turns(self, now: float) -> bool:
        """Return True if ``NAMES_FREE`` names have failed within ``MEMORY_SECONDS``."""
        is_full = len(self.names) >= NAMES_FREE
        return is_full and now - min(self.names.values()) < MEMORY_SECONDS


def _now() -> float:
    return asyncio.get_running_loop().time()


class LoginQueue:
    """One server's queue of logins.

    After ``enter``, check the secret and report the result with ``accept``, ``reject``, ``refund``
    or ``exempt``. Then call ``leave``, whatever has happened.

    Args:
        seats: how many attempts may wait. One address gets half of them.
        refused: called with a reason for each attempt that is sent away, or fails while slowed.
    """

    def __init__(self, seats: int, refused: Callable[[str], object]) -> None:
        self._seats = max(seats, 2)
        self._refused = refused
        self._waiters: list[_Waiter] = []
        self._timer: asyncio.TimerHandle | None = None
        self._checking: Counter[bytes] = Counter()
        self._users = Guesses()
        self._unknown = Guesses()  # apart, so that invented names do not evict real ones
        self._repeats = Guesses()
        self._addresses: FIFOCache[str, _Address] = FIFOCache(ADDRESSES_MAX)
        self._exempt: FIFOCache[bytes, None] = FIFOCache(REMEMBERED_MAX)
        self._places: FIFOCache[bytes, tuple[float, float]] = FIFOCache(PLACES_MAX)

    async def enter(self, attempt: Attempt, max_wait: float = MAX_WAIT_SECONDS) -> None:
        """Wait until the attempt's secret may be checked.

        Raises:
            TooManyGuesses: its turn has not come within ``max_wait`` seconds, the queue is full, or
                this very secret has failed too often.
        """
        now = _now()
        session = attempt.session
        attempt.is_repeat = self._repeats.count(session, now) > 0
        if pause := self._repeats.pause(session, now):
            raise self._refusal(pause)
        if not (attempt.is_repeat or session in self._exempt or session in self._checking):
            first_sent, last_sent = self._places.get(session, (now, now))
            first_sent = first_sent if now - last_sent < PLACE_SECONDS else now
            await self._wait(_Waiter(attempt, first_sent, now, now + max_wait))
        self._checking[session] += 1

    def is_doubtful(self, attempt: Attempt) -> bool:
        """Return True if the secret is probably wrong, because its name or address has failed."""
        if attempt.is_like_token or attempt.is_repeat or attempt.number > 1:
            return True
        address = self._addresses.get(attempt.network)
        return address is not None and address.takes_turns(_now())

    def leave(self, attempt: Attempt) -> None:
        """End the check of an attempt that has entered."""
        self._checking[attempt.session] -= 1
        if not self._checking[attempt.session]:
            del self._checking[attempt.session]

    def accept(self, attempt: Attempt) -> None:
        """Record that the secret is right."""
        self.exempt(attempt)
        self.refund(attempt)

    def exempt(self, attempt: Attempt) -> None:
        """Let the session in without a turn from now on, until it is rejected."""
        self._repeats.forget(attempt.session)
        self._exempt[attempt.session] = None

    def refund(self, attempt: Attempt) -> None:
        """Give the attempt's turn to the next one, because it was no wrong guess."""
        if attempt.counted_at is None:
            return
        self._names(attempt).retract(attempt.who, attempt.counted_at)
        address = self._addresses.get(attempt.network)
        if address and address.paused_at == attempt.counted_at:
            address.paused_at = -math.inf
        self._advance()

    def reject(self, attempt: Attempt) -> None:
        """Record that the secret is wrong. Report a name or an address that keeps failing."""
        now = _now()
        self._exempt.pop(attempt.session, None)
        count = max(self._repeats.wrong(attempt.session, now), attempt.number)
        if count == FREE or (count > FREE and count.bit_count() == 1):
            # An unknown name may be a password that was typed into the wrong field.
            user = attempt.user or "(unknown)"
            _log.warning(_SLOWED, user=user, address=attempt.address, count=count)
        is_guess = attempt.counted_at is not None and not attempt.is_like_token
        if (is_guess and self._count_for_address(attempt, now)) or count > FREE:
            self._refused("wrong_passwords")

    def _count_for_address(self, attempt: Attempt, now: float) -> bool:
        """Record a name's failure from an address. Return True if the address is paused now."""
        address = self._addresses.get(attempt.network) or _Address()
        self._addresses[attempt.network] = address
        address.names[attempt.who] = now
        if not address.takes_turns(now):
            address.count = 0
            return False
        address.count += 1
        address.paused_at = now
        if address.count.bit_count() == 1:
            count = address.count + NAMES_FREE - 1
            _log.warning(_SLOWED, user="(many)", address=attempt.address, count=count)
        return True

    async def _wait(self, waiter: _Waiter) -> None:
        """Queue an attempt, and wait for its turn. Raise ``TooManyGuesses`` if it is sent away."""
        attempt = waiter.attempt
        insort(self._waiters, waiter, key=attrgetter("first_sent"))
        self._advance()
        if not waiter.turn.done():
            self._places[attempt.session] = waiter.first_sent, waiter.arrived
            self._make_room()
        if not await waiter.turn:
            raise self._refusal(self._names(attempt).pause(attempt.who, _now()))

    def _advance(self) -> None:
        """Start the attempts whose turn has come, send the overdue away, and set the timer."""
        now = _now()
        started: set[bytes] = set()
        wake_in = math.inf
        for waiter in self._waiters:
            if waiter.turn.done():  # Its call was cancelled.
                continue
            session = waiter.attempt.session
            if session in started or session in self._exempt:  # Calls with one secret share a turn.
                waiter.turn.set_result(True)
            elif (delay := self._delay(waiter, now)) <= 0:
                started.add(session)
                self._start(waiter, now)
            elif now >= waiter.deadline:
                waiter.turn.set_result(False)
            else:
                wake_in = min(wake_in, delay, waiter.deadline - now)
        self._waiters = [waiter for waiter in self._waiters if not waiter.turn.done()]
        if self._timer:
            self._timer.cancel()
        if self._waiters:
            loop = asyncio.get_running_loop()
            self._timer = loop.call_later(wake_in + _TIMER_MARGIN_SECONDS, self._advance)

    def _delay(self, waiter: _Waiter, now: float) -> float:
        """Return the seconds until the pauses of an attempt's name and address are over."""
        attempt = waiter.attempt
        delay = self._names(attempt).pause(attempt.who, now)
        if address := self._addresses.get(attempt.network):
            until = min(address.paused_at + WAIT_SECONDS, waiter.arrived + WAIT_MAX_SECONDS)
            delay = max(delay, until - now)
        return delay

    def _start(self, waiter: _Waiter, now: float) -> None:
        """Give an attempt its turn, and count it as wrong."""
        attempt = waiter.attempt
        attempt.counted_at = now
        attempt.number = self._names(attempt).wrong(attempt.who, now)
        address = self._addresses.get(attempt.network)
        if address and address.takes_turns(now) and now >= address.paused_at + WAIT_SECONDS:
            address.paused_at = now
        self._places.pop(attempt.session, None)
        waiter.turn.set_result(True)

    def _make_room(self) -> None:
        """If the queue is too long, remove the last attempt of the busiest address and name.

        It is sent away only if its name has failed, so that filling the queue locks nobody out.
        """
        networks = Counter(waiter.attempt.network for waiter in self._waiters)
        if networks.total() <= self._seats and max(networks.values()) <= self._seats // 2:
            return
        names = Counter(waiter.attempt.who for waiter in self._waiters)
        last = max(
            reversed(self._waiters),
            key=lambda waiter: (networks[waiter.attempt.network], names[waiter.attempt.who]),
        )
        self._waiters.remove(last)
        now = _now()
        if self._names(last.attempt).count(last.attempt.who, now):
            last.turn.set_result(False)
        else:
            self._start(last, now)

    def _names(self, attempt: Attempt) -> Guesses:
        """Return the table that counts the failures of the attempt's name."""
        return self._users if attempt.user else self._unknown

    def _refusal(self, seconds: float) -> TooManyGuesses:
        """Report that an attempt is sent away, and return the exception for it."""
        self._refused("wrong_passwords")
        return TooManyGuesses(seconds)
