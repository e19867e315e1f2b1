"""The types of parameters and answers, and the fault for a malformed call."""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import IntEnum


class FaultCode(IntEnum):
    """Fault codes of xmlrpc-c, the library that OpenNebula uses."""

    INTERNAL = -500
    TYPE = -501
    INDEX = -502
    PARSE = -503
    NETWORK = -504
    TIMEOUT = -505
    NO_SUCH_METHOD = -506
    REFUSED = -507
    INTROSPECTION = -508
    LIMIT = -509


class Fault(Exception):
    """The call as a whole cannot be answered; ``code`` is one of ``FaultCode``."""

    def __init__(self, code: FaultCode, text: str) -> None:
        super().__init__(text)
        self.code = code
        self.text = text


class Int64(int):
    """An ``i8``; an ``i4`` or ``int`` is a plain ``int``."""

    __slots__ = ()


@dataclass(frozen=True, slots=True)
class Unsupported:
    """A value of a type that no method accepts. It is ignored as an extra parameter."""

    type: str


type Value = "str | int | bool | tuple[Value, ...] | Unsupported"
"""What a parameter can be; ``Int64`` is among ``int``."""

type Answer = "str | int | bool | Sequence[Answer]"


class Warned(bytes):
    """The response to a call that succeeded with warnings."""

    warnings: Sequence[str]


def with_warnings(response: bytes, warnings: Sequence[str]) -> bytes:
    """Return the response as ``Warned`` bytes that carry the warnings; unchanged without any."""
    if not warnings:
        return response
    warned = Warned(response)
    warned.warnings = warnings
    return warned
