"""Rank expressions, such as ``FREE_CPU - 50 * RUNNING_VMS``.

An expression is compiled to a ``Rank``: a function from an object's attributes to a number.
A missing attribute, one that is not a number, and a division by zero all count as 0.
"""

import operator
import re
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from math import isfinite

from oned.template.types import BadValue, Type

type Rank = Callable[[Mapping[str, Sequence[str]]], float]

LENGTH_MAX = 1024
TOKENS_MAX = 128

_TOKEN = re.compile(r'"[^"]*"|[\w.]+|\S')
_NAME = re.compile(r'"[^"]+"|[A-Za-z_]\w*')
_NUMBER = re.compile(r"-?([0-9]{1,20}(\.[0-9]{0,20})?|\.[0-9]{1,20})")
_BY_PRECEDENCE: tuple[dict[str, Callable[[float, float], float]], ...] = (
    {"+": operator.add, "-": operator.sub},
    {"*": operator.mul, "/": lambda left, right: left / right if right else 0},
)


class Expression(Type[str]):
    """The text of a valid expression, or nothing."""

    def parse(self, text: str) -> str:
        """Return ``text`` unchanged if it is a valid expression, or raise ``BadValue``."""
        parse(text)
        return text


RANK = Expression()


def parse(text: str) -> Rank:
    """Compile an expression, or raise ``BadValue``. An empty one ranks everything equally."""
    tokens = deque(_TOKEN.findall(text[:LENGTH_MAX]) or ["0"])
    if len(text) > LENGTH_MAX or len(tokens) > TOKENS_MAX:
        raise BadValue(f"an expression of at most {LENGTH_MAX} characters and {TOKENS_MAX} words")
    rank = _chain(tokens)
    if tokens:
        raise _unexpected(tokens[0])
    return lambda attributes: value if isfinite(value := rank(attributes)) else 0


def names(text: str) -> list[str]:
    """Return the attributes that a rank names, in upper case, without validating the rank."""
    words = (token.strip('"').upper() for token in _TOKEN.findall(text))
    return [word for word in words if re.match("/*[A-Z_]", word)]


def _chain(tokens: deque[str], level: int = 0) -> Rank:
    """Consume and compile a sum (``level`` 0), a product (1) or a single factor (2)."""
    if level == len(_BY_PRECEDENCE):
        return _factor(tokens)
    left = _chain(tokens, level + 1)
    operators = _BY_PRECEDENCE[level]
    while tokens and tokens[0] in operators:
        left = _combine(operators[tokens.popleft()], left, _chain(tokens, level + 1))
    return left


def _combine(function: Callable[[float, float], float], left: Rank, right: Rank) -> Rank:
    """Return the rank that applies a binary operator to the results of two ranks."""
    return lambda attributes: function(left(attributes), right(attributes))


def _factor(tokens: deque[str]) -> Rank:
    """Consume and compile a number, attribute name, negation or parenthesized expression."""
    token = tokens.popleft() if tokens else ""
    if token == "-":  # noqa: S105
        return _combine(operator.sub, lambda _: 0, _factor(tokens))
    if token == "(":  # noqa: S105
        inner = _chain(tokens)
        if (last := tokens.popleft() if tokens else "") != ")":
            raise _unexpected(last)
        return inner
    if _NUMBER.fullmatch(token):
        return lambda _: float(token)
    if not _NAME.fullmatch(token):
        raise _unexpected(token)
    name = token.strip('"').upper()
    return lambda attributes: _number(attributes.get(name))


def _number(values: Sequence[str] | None) -> float:
    """Return an attribute's first value as a number; 0 if it is missing or not numeric."""
    return float(values[0]) if values and _NUMBER.fullmatch(values[0]) else 0


def _unexpected(token: str) -> BadValue:
    """Build the error for an unexpected token. An empty one means the expression's end."""
    hint = "Join attributes and numbers with + - * /"
    if not token:
        hint = 'End with an attribute or a number, and give each "(" its ")"'
    elif token in {"=", "<", ">", "!", "&", "|"}:
        hint = "A condition belongs in the requirements, not in the rank"
    found = token[:20] or "end"
    return BadValue(f"arithmetic such as FREE_CPU - RUNNING_VMS (unexpected {found}. {hint})")
