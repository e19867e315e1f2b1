"""Counts Python calls. As for a profiler, each resumption of a generator or coroutine is one."""

import sys
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import CodeType, FrameType


@contextmanager
def counted(is_wanted: Callable[[FrameType], bool]) -> Iterator[Counter[CodeType]]:
    """Yield a counter of this thread's calls by function, for the frames that are wanted."""
    calls = Counter[CodeType]()

    def note(frame: FrameType, _event: str, _argument: object) -> None:
        if is_wanted(frame):
            calls[frame.f_code] += 1

    former = sys.gettrace()
    sys.settrace(note)
    try:
        yield calls
    finally:
        sys.settrace(former)
