"""Computes slow password hashes in threads, with limits on CPU, memory and the queue's length.

A job's *source* is the address of a login, or the user whose call stores a password. Sources take
turns. Each wrong password adds to a *debt*, which time pays off. While the debt is high, sources
that have recently sent a wrong password wait. Right passwords add nothing, so they are hashed at
full speed.
"""

from __future__ import annotations

import asyncio
import hmac
from collections import OrderedDict
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial

from oned.model.accounts.passwords import HashInput

THREADS = 2
"""Hashes that run concurrently. Each needs 19 MiB."""

QUEUED_MAX = 512
"""Jobs that may wait. Beyond that, the source with the most jobs loses one.

Each holds a connection, so this is half of the default MAX_CONN.
"""

WRONG_SHARE = 0.25
"""The part of one thread's time that sources of wrong passwords may waste together."""

BUSY = "Cannot process request, too many passwords are waiting to be hashed, try again"

_DEBT_FREE_SECONDS = 3.0
"""The debt up to which nobody waits: about ten wrong passwords."""

_DEBT_MAX_SECONDS = 6.0
"""The highest debt. Near it only one thread works, since ever new sources must be guessing."""

_FAILURE_MEMORY_SECONDS = 60.0
_FAILED_SOURCES_MAX = 4096


@dataclass(frozen=True, slots=True, eq=False)
class Job:
    """A request for one slow hash.

    Attributes:
        expected: the stored hash, if a login is checked. Any other result is a wrong password.
        is_doubtful: returns True if the source's other jobs should run first, and be dropped last.
        is_wanted: returns False if the job should be dropped when its turn comes.
        result: the hash, or None if the job was dropped.
    """

    source: str
    input: HashInput
    expected: str = field(default="", repr=False)
    is_doubtful: Callable[[], bool] = lambda: False
    is_wanted: Callable[[], bool] = lambda: True
    result: asyncio.Future[str | None] = field(default_factory=asyncio.Future, repr=False)


class Hasher:
    """A server's queue of slow hashes.

    Attributes:
        last_seconds: how long the latest hash took; an estimate before the first.
        computed: the number of finished hashes.
    """

    def __init__(self) -> None:
        self.last_seconds = 0.05
        self.computed = 0
        self._threads = ThreadPoolExecutor(THREADS, thread_name_prefix="passwords")
        self._queues: OrderedDict[str, list[Job]] = OrderedDict()
        self._running = 0
        self._failed_until: OrderedDict[str, float] = OrderedDict()
        self._debt_paid_at = 0.0
        self._timer: asyncio.TimerHandle | None = None

    def submit(self, job: Job) -> asyncio.Future[str | None]:
        """Queue a job, and return its ``result``. If the queue is full, one job is dropped."""
        self._queues.setdefault(job.source, []).append(job)
        if sum(map(len, self._queues.values())) > QUEUED_MAX:
            longest = max(reversed(self._queues.values()), key=len)
            doubtful = (queued for queued in reversed(longest) if queued.is_doubtful())
            dropped = next(doubtful, longest[-1])
            self._dequeue(dropped)
            _resolve(dropped, None)
        self._start_jobs()
        return job.result

    def _start_jobs(self) -> None:
        """Give jobs to the free threads, and set a timer if the debt holds any job back."""
        loop = asyncio.get_running_loop()
        now = loop.time()
        debt = self._debt_paid_at - now
        pause = debt - _DEBT_FREE_SECONDS
        threads = 1 if debt > _DEBT_MAX_SECONDS - 1 else THREADS
        while self._running < threads and (job := self._next_job(now, is_in_debt=pause > 0)):
            self._dequeue(job)
            if job.result.cancelled() or not job.is_wanted():
                _resolve(job, None)
                continue
            self._running += 1
            work = loop.run_in_executor(self._threads, job.input.compute)
            work.add_done_callback(partial(self._finish, job, now))
        if self._timer:
            self._timer.cancel()
        if self._queues and pause > 0:
            # The margin keeps a timer that fires slightly early from spinning.
            self._timer = loop.call_later(pause + 0.001, self._start_jobs)

    def _next_job(self, now: float, *, is_in_debt: bool) -> Job | None:
        """Return the job whose turn it is, and move its source to the back; None if all wait."""
        for source, jobs in self._queues.items():
            if not is_in_debt or self._failed_until.get(source, now) <= now:
                self._queues.move_to_end(source)
                return next((job for job in jobs if not job.is_doubtful()), jobs[0])
        return None

    def _dequeue(self, job: Job) -> None:
        jobs = self._queues[job.source]
        jobs.remove(job)
        if not jobs:
            del self._queues[job.source]

    def _finish(self, job: Job, started: float, work: asyncio.Future[str]) -> None:
        """Deliver a thread's result or error, charge a wrong password, and start the next jobs."""
        now = work.get_loop().time()
        self._running -= 1
        if work.cancelled():
            _resolve(job, None)
        elif (error := work.exception()) is None:
            self.computed += 1
            self.last_seconds = now - started
            if job.expected and not hmac.compare_digest(work.result(), job.expected):
                self._charge(job.source, now)
            _resolve(job, work.result())
        elif not job.result.cancelled():
            job.result.set_exception(error)
        self._start_jobs()

    def _charge(self, source: str, now: float) -> None:
        """Add the latest hash to the debt, and record that ``source`` sent a wrong password."""
        paid_at = max(self._debt_paid_at, now) + self.last_seconds / WRONG_SHARE
        self._debt_paid_at = min(paid_at, now + _DEBT_MAX_SECONDS)
        self._failed_until[source] = now + _FAILURE_MEMORY_SECONDS
        self._failed_until.move_to_end(source)
        if len(self._failed_until) > _FAILED_SOURCES_MAX:
            self._failed_until.popitem(last=False)


def _resolve(job: Job, slow_hash: str | None) -> None:
    """Set a job's result, unless its caller has cancelled it."""
    if not job.result.cancelled():
        job.result.set_result(slow_hash)
