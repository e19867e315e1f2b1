"""Repeats a command's step until a deadline."""

from collections.abc import Callable, Iterator

lazy import tenacity


def attempts(seconds: float, pause: float) -> Iterator[int]:
    """Yield 1 at once, and each further number after a pause, until ``seconds`` have passed.

    A loop over it runs at least once, and leaves by ``break`` or ``return`` once it has succeeded.
    """
    for attempt in tenacity.Retrying(
        retry=tenacity.retry_always,
        stop=tenacity.stop_after_delay(seconds),
        wait=tenacity.wait_fixed(pause),
        retry_error_callback=lambda _: None,
    ):
        yield attempt.retry_state.attempt_number
        attempt.retry_state.set_result(None)


def poll[T](
    read: Callable[[], T], seconds: float, pause: float, until: Callable[[T], object] = bool
) -> T:
    """Return the first result of ``read`` that meets ``until``, or the last after ``seconds``."""
    for _ in attempts(seconds, pause):
        if until(result := read()):
            break
    return result
