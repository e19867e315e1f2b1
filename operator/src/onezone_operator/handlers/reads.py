"""Records what a reconciliation reads, so that a poll can tell whether any answer has changed.

This needs no list of the plan's inputs, and covers those that wake no zone: Nodes, users' Secrets,
cert-manager's Certificate, and the answers of the zone's leader.
"""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial
from typing import cast

from onezone_operator.errors import OperatorError

_Method = Callable[..., Awaitable[object]]


@dataclass(frozen=True, slots=True, repr=False)  # It may hold a password.
class _Read:
    method: _Method
    arguments: tuple[object, ...]
    options: dict[str, object]
    answer: object


class Reads:
    """The calls of one observation, with their answers. An ``OperatorError`` is an answer too."""

    def __init__(self) -> None:
        self._reads: list[_Read] = []

    def through[Api](self, api: Api) -> Api:
        """Return a stand-in for ``api`` that records each call. Use it only to read."""
        return cast("Api", _Recorder(api, self))

    async def record[Answer](
        self, method: Callable[..., Awaitable[Answer]], /, *arguments: object, **options: object
    ) -> Answer:
        """Call ``method``, and record its answer before returning or raising it."""
        try:
            answer = await method(*arguments, **options)
        except OperatorError as error:
            self._add(_Read(method, arguments, options, _describe(error)))
            raise
        self._add(_Read(method, arguments, options, answer))
        return answer

    async def are_unchanged(self) -> bool:
        """Repeat the calls until one gets another answer. Return True if none does."""
        for read in self._reads:
            try:
                answer = await read.method(*read.arguments, **read.options)
            except OperatorError as error:
                answer = _describe(error)
            if answer is not read.answer and answer != read.answer:
                return False
        return True

    def _add(self, read: _Read) -> None:
        if read not in self._reads:
            self._reads.append(read)


class _Recorder:
    """Passes calls on to an API whose methods are all coroutines, and records them."""

    def __init__(self, api: object, reads: Reads) -> None:
        self._api = api
        self._reads = reads

    def __getattr__(self, name: str) -> _Method:
        return partial(self._reads.record, getattr(self._api, name))


def _describe(error: OperatorError) -> tuple[type, str]:
    """Return what two errors have in common if they are the same answer."""
    return type(error), str(error)
