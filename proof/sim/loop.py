"""Event loops on simulated time, one for each process.

``Agenda`` is the world's single event queue. All loops schedule their callbacks on it, so a run
depends only on its seed. A paused process holds its due callbacks until it resumes; a dead one
never runs again.
"""

import asyncio
import contextlib
import contextvars
import heapq
import inspect
from asyncio import events
from collections import deque
from collections.abc import Callable, Coroutine
from concurrent.futures import Executor
from typing import Any, override

from proof.sim.clock import Clock

_CLOSED = inspect.CORO_CLOSED

STUCK_POLL_SECONDS = 0.05


class Callback(asyncio.Handle):
    """A handle without asyncio's debugging aids, since a million are created each minute."""

    __slots__ = ()

    def __init__(
        self,
        function: Callable[..., object],
        args: tuple[Any, ...] = (),
        context: contextvars.Context | None = None,
    ) -> None:
        self._callback = function
        self._args = args
        self._cancelled = False
        self._context = contextvars.copy_context() if context is None else context

    @override
    def cancel(self) -> None:
        self._cancelled = True
        self._callback = self._args = None  # type: ignore[assignment]


class Agenda:
    """The event queue: ready callbacks in order, then timers, with ties in scheduling order."""

    def __init__(self) -> None:
        self.now = 0.0
        self.running: Loop | None = None
        self.steps = 0
        self.steps_at_once = 0
        self._ready: deque[tuple[Loop, Callback]] = deque()
        self._timed: list[tuple[float, int, Loop, Callback]] = []
        self._count = 0

    def soon(self, loop: Loop, handle: Callback) -> None:
        self._ready.append((loop, handle))

    def at(self, true: float, loop: Loop, handle: Callback) -> None:
        self._count += 1
        heapq.heappush(self._timed, (max(true, self.now), self._count, loop, handle))

    def run_one(self, until: float) -> Loop | None:
        """Run what is next; the loop that ran, or None when nothing is left before ``until``."""
        if self._ready:
            loop, handle = self._ready.popleft()
            self.steps_at_once += 1
        else:
            self.steps_at_once = 0
            if not self._timed or self._timed[0][0] > until:
                self.now = until
                return None
            self.now, _, loop, handle = heapq.heappop(self._timed)
        loop.run(handle)
        return loop


class Loop(asyncio.AbstractEventLoop):
    """What asyncio needs of a loop, for one process.

    Args:
        agenda: of the world.
        clock: of the machine.
        work_seconds: how long a piece of work in another thread takes, asked for each.
        is_stuck: whether such work cannot end now.
        failed: told of exceptions that nobody caught.

    Attributes:
        works_until: when the work that other threads have begun ends.
    """

    def __init__(
        self,
        agenda: Agenda,
        clock: Clock,
        *,
        work_seconds: Callable[[], float] = lambda: 0.0,
        is_stuck: Callable[[], bool] = lambda: False,
        failed: Callable[[BaseException], None] = lambda _error: None,
    ) -> None:
        self.agenda = agenda
        self.clock = clock
        self.dead = False
        self.owner: Any = None
        self.works_until = 0.0
        self._paused: list[Callback] | None = None
        self._work_seconds = work_seconds
        self._is_stuck = is_stuck
        self._failed = failed
        self._queues: dict[Executor, deque[Callable[[], None]]] = {}
        self._tasks: set[asyncio.Task[Any]] = set()
        self._forget = self._tasks.discard

    # --- the world's side ----------------------------------------------------------

    def run(self, handle: Callback) -> None:
        """Run one callback as this process, unless it is dead or paused."""
        if self.dead or handle._cancelled:
            return
        if self._paused is not None:
            self._paused.append(handle)
            return
        agenda = self.agenda
        outer = agenda.running
        agenda.running = self
        agenda.steps += 1
        events._set_running_loop(self)
        try:
            handle._context.run(handle._callback, *handle._args)
        except SystemExit, KeyboardInterrupt:
            raise
        except BaseException as error:  # noqa: BLE001 (as asyncio does)
            self.call_exception_handler({"exception": error})
        finally:
            agenda.running = outer
            events._set_running_loop(outer)

    def pause(self) -> None:
        if self._paused is None:
            self._paused = []

    def resume(self) -> None:
        """Resume, and run the callbacks that became due meanwhile, in order."""
        held, self._paused = self._paused or [], None
        for handle in held:
            self.agenda.soon(self, handle)

    @property
    def paused(self) -> bool:
        return self._paused is not None

    def kill(self) -> None:
        """Nothing of this process runs any more, no ``finally`` either."""
        self.dead = True

    def bury(self) -> None:
        """Close the unfinished coroutines of a world that has ended.

        Left to the garbage collector, their ``finally`` blocks would run during the next world.
        """
        self.dead = True
        for task in list(self._tasks):
            task._log_destroy_pending = False  # type: ignore[attr-defined]
            coroutine: Any = task.get_coro()
            # Unlike ``close``, this also reaches an asynchronous generator that is being awaited.
            with contextlib.suppress(Exception, asyncio.CancelledError):
                coroutine.throw(asyncio.CancelledError())
            with contextlib.suppress(Exception):
                while inspect.getcoroutinestate(coroutine) != _CLOSED:
                    coroutine.close()
        self._tasks.clear()

    # --- what asyncio and the shipped source call ------------------------------------

    def time(self) -> float:
        return self.clock.monotonic(self.agenda.now)

    def call_soon(  # type: ignore[override]
        self, callback: Callable[..., object], *args: Any, context: Any = None
    ) -> Callback:
        handle = Callback(callback, args, context)
        if callback is self._forget:
            callback(*args)  # of each task that is done: no event of its own
        else:
            self.agenda.soon(self, handle)
        return handle

    call_soon_threadsafe = call_soon  # type: ignore[assignment]

    def call_later(  # type: ignore[override]
        self, delay: float, callback: Callable[..., object], *args: Any, context: Any = None
    ) -> Callback:
        return self.call_at(self.time() + delay, callback, *args, context=context)

    def call_at(  # type: ignore[override]
        self, when: float, callback: Callable[..., object], *args: Any, context: Any = None
    ) -> Callback:
        handle = Callback(callback, args, context)
        self.agenda.at(self.clock.true_time_of(when), self, handle)
        return handle

    def create_future(self) -> asyncio.Future[Any]:
        return asyncio.Future(loop=self)

    def create_task(  # type: ignore[override]
        self, coro: Coroutine[Any, Any, Any], *, name: str | None = None, context: Any = None
    ) -> asyncio.Task[Any]:
        task: asyncio.Task[Any] = asyncio.Task(coro, loop=self, name=name, context=context)
        self._tasks.add(task)
        task.add_done_callback(self._forget)
        return task

    def run_in_executor(  # type: ignore[override]
        self, executor: Executor | None, func: Callable[..., Any], *args: Any
    ) -> asyncio.Future[Any]:
        """Work of other threads: in an executor one after another, in the default one at once."""
        done = self.create_future()

        def work() -> None:
            if self._is_stuck():
                self.call_later(STUCK_POLL_SECONDS, work)
                return
            if executor is not None:
                self._queues[executor].popleft()
                self._next_work(executor)
            if done.cancelled():
                return
            try:
                result = func(*args)
            except BaseException as error:  # noqa: BLE001 (a thread's work: its caller gets it)
                done.set_exception(error)
            else:
                done.set_result(result)

        if executor is None:
            self._begin_work(work)
        else:
            queue = self._queues.setdefault(executor, deque())
            queue.append(work)
            if len(queue) == 1:
                self._begin_work(work)
        return done

    @property
    def is_working(self) -> bool:
        """Whether the database's thread is busy; ``works_until`` counts the readers', too."""
        return any(self._queues.values())

    def _next_work(self, executor: Executor) -> None:
        if self._queues[executor]:
            self._begin_work(self._queues[executor][0])

    def _begin_work(self, work: Callable[[], None]) -> None:
        ends = self.agenda.now + self._work_seconds()
        self.works_until = max(self.works_until, ends)
        self.agenda.at(ends, self, Callback(work))

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        error = context.get("exception")
        if not self.dead and error is not None:
            self._failed(error)

    def get_debug(self) -> bool:
        return False

    def is_running(self) -> bool:
        return not self.dead

    def is_closed(self) -> bool:
        return False
