"""Splits work that is too long for one turn of the event loop, in a handler that cannot await.

The work is a generator of type ``Steps``, which yields the cost of each step: see ``Call.sliced``.
If the work does not end within one slice, the handler is aborted with ``Unfinished``. The server
runs the rest with pauses, and runs the handler again, which now finds the result.
"""

from collections.abc import Generator, Iterator

type Steps[T] = Generator[int | None, None, T]
"""Work that yields the cost of each step, in characters of XML. None stands for a whole slice."""

SLICE = 32 * 1024
"""The cost of the steps between two pauses. Parsing so much dense XML takes about 5 ms."""

QUERY = 256
"""The cost of one lookup, or of rendering one record."""

OBJECT = 4 * QUERY
"""The cost of loading or storing an object, besides its text."""

UNPARSED = 16
"""So many characters that are only read or searched cost as much as one that is parsed."""


class Paced[T]:
    """Does the work while it is iterated, and yields whenever a slice is used up.

    Attributes:
        result: of the work, once the iteration has ended.
    """

    result: T

    def __init__(self, steps: Steps[T]) -> None:
        self._steps = steps

    def __iter__(self) -> Iterator[None]:
        """Run the steps, yield whenever their costs add up to ``SLICE``, and set ``result``."""
        spent = 0
        while True:
            try:
                cost = next(self._steps)
            except StopIteration as end:
                self.result = end.value
                return
            if (spent := spent + (SLICE if cost is None else cost)) >= SLICE:
                spent = 0
                yield


class Unfinished(Exception):
    """A decision needs more time: pause at each item of ``rest``, then decide again."""

    def __init__(self, rest: Iterator[None]) -> None:
        """Keep ``rest``, an iterator that does the remaining work and yields at each pause."""
        super().__init__()
        self.rest = rest


def at_once[T](steps: Steps[T]) -> T:
    """Run ``steps`` without pauses, which blocks any event loop, and return their result."""
    for _ in (paced := Paced(steps)):
        pass
    return paced.result
