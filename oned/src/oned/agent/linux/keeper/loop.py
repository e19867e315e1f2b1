"""The keeper's loop: follows the wanted gateways, asks their guards, and publishes their state.

The loop itself never waits for a program. A few threads do that, one *job* for a gateway at a time.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial

from oned.agent.errors import AgentError, Failed
from oned.agent.formats import gateway_layout as layout
from oned.agent.gateways.guard import Guard, Surroundings
from oned.agent.linux.keeper import mailbox
from oned.agent.linux.keeper.instance import Instance
from oned.agent.protocol.gateways import Gateway, Status

_TICK_SECONDS = 0.25
_BUSY_TICK_SECONDS = 0.05
_RETRY_SECONDS = 10
_IDLE_SECONDS = 60
"""The keeper ends after this long without gateways."""
_THREADS = 4

_log = logging.getLogger(__name__)


class _Kept:
    """A gateway, with its guard and its job."""

    def __init__(self, key: str, host: Surroundings, pool: ThreadPoolExecutor) -> None:
        self.wanted = mailbox.Watched(mailbox.WANTED / key)
        self.gateway: Gateway | None = None
        self.guard = Guard(host)
        self.status = Status(generation="", role="starting", reason="")
        self._key = key
        self._pool = pool
        self._instance = Instance(int(key))
        self._job: Future[None] | None = None
        self._tried: tuple[Gateway | None, list[str] | None] | None = None
        self._error = ""
        self._retry_at = 0.0
        self._verdict = ""

    @property
    def is_gone(self) -> bool:
        """Whether it is destroyed, and has not been wanted again since."""
        is_destroyed = self._tried is not None and self._tried[0] is None and not self._error
        return is_destroyed and self._job is None

    def step(self, protected: list[str] | None, now: float) -> bool:
        """Start the job that is due, or watch the gateway. Return True while a change is open."""
        if self._job and not self._job.done():
            return True
        is_fresh, self._job = self._job is not None, None
        goal = self.gateway, protected
        if goal != self._tried or (self._error and now >= self._retry_at):
            if self.gateway is None:
                self._instance.withhold()  # at once, however many wait for a thread
            self._tried = goal
            self._start(partial(self._change, *goal))
            return True
        if self._watch(now) or is_fresh:
            self._examine()
        return False

    def _change(self, gateway: Gateway | None, protected: list[str] | None) -> None:
        """Build, update or destroy the gateway. This is a job."""
        if gateway is None:
            self._instance.destroy()
        elif protected is None:
            raise Failed(f"{mailbox.PROTECTED} is missing or damaged")
        else:
            self._instance.apply(gateway, protected)
            self._instance.supervise(is_withheld=bool(self._verdict))
        self._error = ""

    def _watch(self, now: float) -> bool:
        """Feed the guard and follow its verdict. Return True after a round of questions."""
        probers = self._instance.probers
        for prober in probers:
            for answer in prober.answers():
                self.guard.hear(answer, prober.side, now)
        questions = self.guard.questions(now)
        verdict = self.guard.verdict(now, is_active=self.status["role"] == "active")
        if verdict != self._verdict:
            _log.warning("gateway %s: %s", self._key, verdict or "It may run again")
            self._verdict = verdict
        if verdict:
            self._instance.withhold()
        if questions:
            for prober in probers:
                prober.ask(questions)
        return bool(questions)

    def _examine(self) -> None:
        """Refresh the status, and start a job if a program has to be started."""
        status = self._instance.status()
        if self._verdict or (self._error and not status["generation"]):
            status["role"] = "failed"
        status["reason"] = self._verdict or self._error or status["reason"]
        self.status = status
        is_withheld = bool(self._verdict)
        if self._instance.needs_care(is_withheld=is_withheld):
            self._start(partial(self._instance.supervise, is_withheld=is_withheld))

    def _start(self, work: Callable[[], None]) -> None:
        """Run ``work`` in a thread. Its error becomes the gateway's, and is retried later."""

        def job() -> None:
            try:
                work()
            except Exception as error:  # noqa: BLE001 (one gateway must not stop the others)
                if str(error) != self._error:
                    is_bug = not isinstance(error, (AgentError, OSError))
                    _log.warning("gateway %s: %s", self._key, error, exc_info=is_bug)
                self._error = str(error) or type(error).__name__
                self._retry_at = time.monotonic() + _RETRY_SECONDS

        self._job = self._pool.submit(job)


class Keeper:
    def __init__(self) -> None:
        """Adopt the gateways that an earlier keeper has left."""
        self._host = Surroundings(leader_at=time.monotonic())  # An agent has just started it.
        self._pool = ThreadPoolExecutor(_THREADS)
        self._kept: dict[str, _Kept] = {}
        self._protected: list[str] | None = None
        self._heard = mailbox.stamp(mailbox.HEARD)
        self._mark = mailbox.Watched(mailbox.MARK)
        self._inbox: object = None
        self._state: mailbox.State | None = None
        former: mailbox.State | None = mailbox.read(mailbox.STATE)
        for key in mailbox.keys(mailbox.ROOT):
            kept = self._kept[key] = _Kept(key, self._host, self._pool)
            kept.status = (former["gateways"] if former else {}).get(key, kept.status)

    def run(self) -> None:
        """Keep the gateways, until there have been none for a while."""
        needed_at = time.monotonic()
        while (now := time.monotonic()) - needed_at < _IDLE_SECONDS:
            is_busy = self._tick(now)
            if self._kept:
                needed_at = now
            time.sleep(_BUSY_TICK_SECONDS if is_busy else _TICK_SECONDS)

    def _tick(self, now: float) -> bool:
        """Take one step for each gateway, and publish the state. Return True while jobs run."""
        if (heard := mailbox.stamp(mailbox.HEARD)) != self._heard:
            self._heard, self._host.leader_at = heard, now
        mark = self._mark.read() or ""  # first, so that all that came before it is seen
        if (inbox := (mark, *map(mailbox.stamp, (mailbox.WANTED, mailbox.INBOX)))) != self._inbox:
            self._inbox = inbox
            self._read_inbox()
        steps = [kept.step(self._protected, now) for kept in self._kept.values()]
        self._kept = {key: kept for key, kept in self._kept.items() if not kept.is_gone}
        if any(steps):
            mark = self._state["mark"] if self._state else ""
        state = mailbox.State(gateways={k: it.status for k, it in self._kept.items()}, mark=mark)
        if state != self._state:
            mailbox.write(mailbox.STATE, state)
            self._state = state
        if any(kept.guard.is_peer_missing for kept in self._kept.values()):
            mailbox.WANTS_LEADER.touch()
        else:
            mailbox.WANTS_LEADER.unlink(missing_ok=True)
        return any(steps)

    def _read_inbox(self) -> None:
        """Read the protected networks and the wanted gateways. Damage lifts no protection."""
        for key in mailbox.keys(mailbox.WANTED):
            if key not in self._kept:
                self._kept[key] = _Kept(key, self._host, self._pool)
        for kept in self._kept.values():
            kept.gateway = kept.wanted.read()
        # Last, since an agent writes them before the gateways that must obey them.
        if (protected := mailbox.read(mailbox.PROTECTED)) not in (None, self._protected):
            try:
                self._protected = layout.networks(protected)
            except Failed as error:
                _log.warning("%s", error)
