"""Records this server's test logins to hosts over SSH, and schedules the next attempts.

A ``Trail`` is the history of attempts at one host. Urgent attempts, and those at hosts that a
server has *asked* about, come first. A slow background *login sweep* tries all other hosts. Times
are monotonic, and ``NEVER`` lies in the past, so an attempt due then is due immediately.
"""

import math
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from enum import IntEnum

from oned.agent.backoff import Backoff

SESSIONS_MAX = 8
"""Logins that stay open. They show a lost route within seconds, and add nothing to auth logs."""

SWEEP_SECONDS = 600.0
"""The interval between logins to a reachable host that no server asks about."""
BACKGROUND_SECONDS = 1.0
"""The shortest interval between any two logins of the background sweep."""

FIRST_PAUSE_SECONDS = 0.5
PENALTY_SECONDS = 11.0
"""The pause after a refused key, since OpenSSH's PerSourcePenalties add 5 seconds for each."""

FALSE_ALARMS_MAX = 3
FALSE_ALARM_SECONDS = 30.0
"""A host that keeps looking lost although it is not gets one login in this time."""

HANGING_SECONDS = 1.5
HANGING_FACTOR = 3
"""A login hangs after so many seconds, and so many times as long as the last one took."""

NEVER = -math.inf


class Outcome(IntEnum):
    """How an attempt ended. Peers exchange these values."""

    REACHED = 0
    DENIED = 1
    """The host rejects this server's key."""
    BROKEN_OFF = 2
    """Something accepts the connection, but its host key or the handshake is wrong."""
    SILENT = 3
    UNTRIED = 4
    """This server could not even try, for lack of a key, a usable config or the host's address."""

    @property
    def is_sign_of_life(self) -> bool:
        """Whether the host accepted the connection, even if the login then failed."""
        return self < Outcome.SILENT


_LONGEST_PAUSE_SECONDS = 60.0
_UNLOGGED_PAUSE_SECONDS = 5.0
"""The longest pause after an attempt that the host has not seen."""


@dataclass(slots=True)
class Trail:
    """The attempts at one host.

    Attributes:
        began: the time of the last one that has ended; likewise ``ended`` and ``outcome``.
        same_since: when the first one with this outcome began.
        failing_since: since when they fail or hang; None after a success.
        failed_at: when the last one began that has failed, or hangs.
        took: the seconds of the last success.
        repeats: the attempts since the pauses between them started to grow.
        running: those that have not ended.
        has_session: a login is still open.
    """

    outcome: Outcome | None = None
    began: float = NEVER
    ended: float = NEVER
    same_since: float = NEVER
    failing_since: float | None = None
    failed_at: float = NEVER
    took: float = math.inf
    repeats: int = 0
    running: int = 0
    has_session: bool = False
    is_outdated: bool = False
    alarms: int = 0
    alarmed_at: float = NEVER

    @property
    def again_at(self) -> float:
        """The time of the next attempt at a host that fails or is asked about, with backoff."""
        if self.outcome is None:
            return NEVER
        if self.outcome is Outcome.DENIED:
            return self.ended + _LONGEST_PAUSE_SECONDS
        most = _LONGEST_PAUSE_SECONDS if self.outcome.is_sign_of_life else _UNLOGGED_PAUSE_SECONDS
        return self.ended + Backoff(FIRST_PAUSE_SECONDS, most).nth(self.repeats - 1)

    @property
    def hangs_after(self) -> float:
        """The seconds after which an attempt counts as hanging; infinite before any success."""
        return max(HANGING_SECONDS, HANGING_FACTOR * self.took)

    @property
    def swept_at(self) -> float:
        """The time at which the background sweep should try the host again."""
        if self.is_outdated:
            return NEVER
        return self.ended + SWEEP_SECONDS if self.outcome is Outcome.REACHED else self.again_at


class Logins:
    """The history and schedule of this server's login attempts at all hosts.

    Attributes:
        failing: the hosts whose last attempt has failed, or hangs.
        reached_at: when the last successful attempt began.
    """

    def __init__(self) -> None:
        self.trails: dict[str, Trail] = {}
        self.failing: dict[str, Trail] = {}
        self.sessions = 0
        self.reached_at = NEVER
        self._urgent: dict[str, float] = {}
        self._background_at = NEVER

    def follow(self, hosts: Iterable[str]) -> None:
        """Set the hosts to track: add trails for new ones, and forget hosts that are not listed."""
        self.trails = {host: self.trails.get(host) or Trail() for host in hosts}
        self.failing = {host: trail for host, trail in self.failing.items() if host in self.trails}
        self._urgent = {host: at for host, at in self._urgent.items() if host in self.trails}
        self.sessions = sum(trail.has_session for trail in self.trails.values())

    def hurry(self, host: str, now: float, *, despite_penalty: bool = False) -> None:
        """Schedule an urgent attempt at a tracked host for now, and reset its backoff.

        After a refused key the attempt waits for ``PENALTY_SECONDS``, unless ``despite_penalty`` is
        set.
        """
        if trail := self.trails.get(host):
            trail.repeats = 0
            is_penalised = trail.outcome is Outcome.DENIED and not despite_penalty
            self._plan(host, max(now, trail.ended + PENALTY_SECONDS) if is_penalised else now)

    def suspect(self, host: str, now: float) -> None:
        """Schedule an urgent attempt at a host that may just have become unreachable.

        Do nothing if the host is already failing, being tried or scheduled. After repeated false
        alarms, the attempt is delayed.
        """
        trail = self.trails.get(host)
        if trail is None or host in self.failing or trail.running or host in self._urgent:
            return
        is_recent = now - trail.alarmed_at < 2 * FALSE_ALARM_SECONDS
        trail.alarms = trail.alarms + 1 if is_recent else 1
        trail.alarmed_at = now
        is_trusted = trail.alarms <= FALSE_ALARMS_MAX
        self._plan(host, now if is_trusted else max(now, trail.ended + FALSE_ALARM_SECONDS))

    def outdate(self, now: float, asked: Collection[str]) -> None:
        """Make all hosts due for another attempt, because this server's SSH files have changed.

        Hosts with a session, and those in ``asked``, become urgent.
        """
        for host, trail in self.trails.items():
            trail.is_outdated = True
            if trail.has_session or host in asked:
                self.hurry(host, now, despite_penalty=True)

    def take(self, now: float, asked: Collection[str]) -> str | None:
        """Mark the most pressing due attempt as running, and return its host; None if none is due.

        The caller logs in, and calls ``release`` afterwards.
        """
        due = [(host not in asked, at, host) for at, host in self._planned(asked) if at <= now]
        if not due and now >= self._background_at:
            self._background_at = now + BACKGROUND_SECONDS
            due = [
                (True, at, host)
                for host, trail in self.trails.items()
                if (at := trail.swept_at) <= now and not trail.running and host not in asked
            ]
        if not due:
            return None
        *_, host = min(due)
        self._urgent.pop(host, None)
        self.trails[host].running += 1
        self.trails[host].is_outdated = False
        return host

    def next_at(self, asked: Collection[str]) -> float:
        """Return the earliest time at which ``take`` may return a host, as scheduled now."""
        return min([self._background_at, *(at for at, _ in self._planned(asked))])

    def release(self, host: str) -> None:
        """Mark an attempt that ``take`` returned as no longer running."""
        if (trail := self.trails.get(host)) and trail.running:
            trail.running -= 1

    def record(self, host: str, outcome: Outcome, began: float, now: float) -> bool:
        """Store an attempt's outcome in the host's trail, update ``failing``, and return True.

        Return False, and store nothing, for an unknown host, or for a failure that began before the
        last recorded attempt.
        """
        trail = self.trails.get(host)
        if trail is None or (began < trail.began and outcome is not Outcome.REACHED):
            return False
        if outcome is Outcome.REACHED:
            trail.failing_since = None
            self.reached_at = max(self.reached_at, began)
            trail.took = now - began
            self.failing.pop(host, None)
        else:
            trail.alarms = 0
            self._note_failure(host, began, now)
        if outcome is not trail.outcome:
            trail.outcome = outcome
            trail.same_since = began
            trail.repeats = 0
        trail.began = max(began, trail.began)
        trail.ended = now
        trail.repeats += 1
        return True

    def note_hanging(self, host: str, began: float, now: float) -> None:
        """Mark a host as failing while its attempt still hangs, unless a later one has ended.

        Behind a jump host, an attempt may take long to fail.
        """
        if (trail := self.trails.get(host)) and began >= trail.began:
            self._note_failure(host, began, now)

    def wants_session(self, host: str) -> bool:
        """Return True if a tracked host has no session, and fewer than ``SESSIONS_MAX`` are
        open.
        """
        trail = self.trails.get(host)
        return trail is not None and not trail.has_session and self.sessions < SESSIONS_MAX

    def note_session(self, host: str, *, is_open: bool) -> None:
        """Record that a host's session was opened or closed, and update the count of sessions."""
        if trail := self.trails.get(host):
            self.sessions += is_open - trail.has_session
            trail.has_session = is_open

    def _note_failure(self, host: str, began: float, now: float) -> None:
        """Record when a failed attempt began, and add the host to ``failing``.

        If the host was not failing before, count its session as closed, and schedule an urgent
        login to another host to replace that session.
        """
        trail = self.trails[host]
        trail.failed_at = max(trail.failed_at, began)
        if trail.failing_since is None:
            trail.failing_since = now
            self.failing[host] = trail
            self.note_session(host, is_open=False)
            self._try_another(now)

    def _try_another(self, now: float) -> None:
        """Schedule an urgent login to one idle, reachable host, if another session is allowed.

        This replaces a lost session, and also shows whether more than one host is lost.
        """
        for host, trail in self.trails.items() if self.sessions < SESSIONS_MAX else ():
            is_idle = not (trail.has_session or trail.running or host in self._urgent)
            if is_idle and trail.outcome is Outcome.REACHED:
                self._plan(host, now)
                return

    def _plan(self, host: str, at: float) -> None:
        """Schedule an urgent attempt at ``host`` for the time ``at``, unless one is due earlier."""
        self._urgent[host] = min(at, self._urgent.get(host, at))

    def _planned(self, asked: Collection[str]) -> Iterable[tuple[float, str]]:
        """Yield (due time, host) for the urgent attempts, and for the idle hosts in ``asked``.

        An urgent attempt is left out while two others at its host are running.
        """
        # An urgent attempt does not wait for an older one. Two are far below sshd's MaxStartups.
        yield from (
            (at, host) for host, at in self._urgent.items() if self.trails[host].running <= 1
        )
        for host in asked:
            if (trail := self.trails.get(host)) and not trail.running:
                yield trail.again_at, host
