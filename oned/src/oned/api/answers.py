"""Answers that are too long to be made and sent at once.

They are made while they are sent, as fast as the client takes them, and what is held meanwhile is
bounded for all clients together and for each user.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable
from functools import partial
from typing import Any

from oned.api.listings import LongList
from oned.api.xmlrpc import PIECE, write_success_in_pieces
from oned.transactions.budget import Budget

TOTAL = 64 * 2**20
"""Characters of long answers that are on their way to clients at a time."""

EACH = 16 * 2**20
"""The same for one user."""

LISTING = 5 * 2**20
"""What a list counts for, however long it is: the longest object that it holds at a time."""


class LongAnswer:
    """An answer in pieces. Close it at its end."""

    def __init__(self, text: Iterable[str], done: Callable[[], None]) -> None:
        self.pieces: Generator[bytes, None, None] = write_success_in_pieces(text)
        self._done = done

    def close(self) -> None:
        """Let go of what it reads, and of its memory."""
        self.pieces.close()
        self._done()


def is_short(answer: Any) -> bool:
    """Whether it can be written at once."""
    return not isinstance(answer, LongList) and not (
        isinstance(answer, str) and len(answer) > PIECE
    )


class LongAnswers:
    """Gives long answers their turn."""

    def __init__(self) -> None:
        self._budget = Budget(TOTAL, EACH)

    async def take(self, uid: int, answer: Any, again: Callable[[], Any]) -> LongAnswer:
        """The answer of a read, once there is memory for it until its client has taken it.

        Args:
            uid: whose call it is.
            answer: a long string, or a list.
            again: reads it again; whoever waits holds nothing.
        """
        size = len(answer) if isinstance(answer, str) else LISTING
        if not self._budget.try_take(uid, size):
            del answer
            await self._budget.take(uid, size)
            try:
                answer = again()
            except BaseException:
                self._budget.give(uid, size)
                raise
        text = [answer] if isinstance(answer, str) else answer
        return LongAnswer(text, partial(self._budget.give, uid, size))
