"""Streams answers that are too long to build in memory.

They are generated as fast as the client reads them, within a memory budget that is divided among
users and groups.
"""

from collections.abc import Awaitable, Callable, Generator, Iterable
from functools import partial
from typing import Any, Protocol

from oned.api.listings import LongList, LongStream
from oned.api.xmlrpc import PIECE, write_success_in_pieces
from oned.transactions.budget import Budget
from oned.transactions.shares import Payer

TOTAL = 64 * 2**20
"""Memory budget of all answers being streamed, in characters."""

EACH = 16 * 2**20
"""One user's share of ``TOTAL``."""

LISTING = 5 * 2**20
"""Memory charged for a streamed list: the maximum size of one object."""

type Send = Callable[[Iterable[bytes]], Awaitable[None]]
"""Writes pieces of a response, as fast as the client reads them."""


class Streamed(Protocol):
    """A response that is generated while it is sent. Close it, even if it was never sent."""

    async def write(self, send: Send) -> None:
        """Generate the response, and pass its pieces to ``send``."""

    def close(self) -> None:
        """Release the response's resources, whether or not it was sent."""


class LongAnswer:
    """The ``Streamed`` response to a read of a long string or list."""

    def __init__(self, text: Iterable[str], done: Callable[[], None]) -> None:
        """Prepare to stream the parts of ``text``. ``close`` calls ``done``."""
        self.pieces: Generator[bytes] = write_success_in_pieces(text)
        self._done = done

    async def write(self, send: Send) -> None:
        """Call ``send`` once, with a generator of the encoded response's pieces."""
        await send(self.pieces)

    def close(self) -> None:
        """Release the database cursor and the memory budget."""
        self.pieces.close()
        self._done()


def is_short(answer: Any) -> bool:
    """Whether the answer is small enough to send without streaming."""
    return not isinstance(answer, (LongList, LongStream)) and not (
        isinstance(answer, str) and len(answer) > PIECE
    )


class LongAnswers:
    """Admits long answers within the memory budget."""

    def __init__(self) -> None:
        self._budget = Budget(TOTAL, EACH)

    async def take(self, payer: Payer, answer: Any, again: Callable[[], Any]) -> LongAnswer:
        """Reserve memory for an answer, waiting if necessary, and return the answer as a stream.

        Closing the stream releases the memory.

        Args:
            payer: the user whose share of the budget is used.
            answer: a long string, or an iterable of a list's XML parts.
            again: reads the answer again. If the call has to wait, ``answer`` is dropped to free
                its memory, and the result of ``again`` is streamed instead.
        """
        size = len(answer) if isinstance(answer, str) else LISTING
        if not self._budget.try_take(payer, size):
            del answer
            await self._budget.take(payer, size)
            try:
                answer = again()
            except BaseException:
                self._budget.give(payer, size)
                raise
        text = [answer] if isinstance(answer, str) else answer
        return LongAnswer(text, partial(self._budget.give, payer, size))
