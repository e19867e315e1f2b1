"""Maps a function over batches in forked processes, which inherit all that it refers to."""

import multiprocessing
import os
import signal
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import BrokenExecutor, Future, ProcessPoolExecutor
from typing import Any

from oned.base.errors import OnedError

PROCESSES_MAX = 3
"""More would wait for the parent, which alone writes the database."""

_inherited: list[Callable[[Any], Any]] = []


def mapped[B, R](
    function: Callable[[B], R], batches: Iterable[B], *, is_large: bool
) -> Iterator[R]:
    """Yield ``function(batch)`` for each batch, in order.

    Workers are forked only if ``is_large`` and there are several CPUs. Only a few batches are in
    memory at a time. Raise ``OnedError`` if a worker is killed.
    """
    count = min(len(os.sched_getaffinity(0)), PROCESSES_MAX)
    if not is_large or count == 1:
        yield from map(function, batches)
        return
    pending: deque[Future[R]] = deque()
    pool = ProcessPoolExecutor(
        count, multiprocessing.get_context("fork"), _initialize_worker, (function,)
    )
    try:
        for batch in batches:
            pending.append(pool.submit(_call, batch))
            if len(pending) > 2 * count:
                yield pending.popleft().result()
        while pending:
            yield pending.popleft().result()
    except BrokenExecutor:
        raise OnedError("a process of the import was killed, perhaps for lack of memory") from None
    finally:
        pool.shutdown(cancel_futures=True)


def _initialize_worker(function: Callable[[Any], Any]) -> None:
    """Set up a worker process: store ``function``, ignore SIGINT, and exit with the parent."""
    _inherited.append(function)
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    threading.Thread(target=_exit_with_parent, daemon=True).start()


def _exit_with_parent() -> None:
    """Block until the parent process ends, and then terminate this process."""
    parent = multiprocessing.parent_process()
    assert parent is not None
    parent.join()
    os._exit(1)


def _call(batch: Any) -> Any:
    """Apply the worker's stored function to a batch, and return the result."""
    return _inherited[0](batch)
