"""Expressions of SCHED_REQUIREMENTS, such as ``CLUSTER_ID = 100 & !(NAME = "old*")``.

As in OpenNebula, ``&`` and ``|`` have the same precedence, and every comparison with a missing
attribute is false.
"""

from __future__ import annotations

import operator
import re
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from fnmatch import fnmatchcase
from typing import TypeAlias

Attributes: TypeAlias = Mapping[str, Sequence[str]]
Requirement: TypeAlias = Callable[[Attributes], bool]

LENGTH_MAX = 4096
TOKENS_MAX = 256
"""Users write these, and each is evaluated for every host."""

_TOKEN = re.compile(r'"[^"]*"|[\w.-]+|!=|@>|\S')
_OPERAND = re.compile(r'"[^"]*"|[\w.-]+')
_NUMBER = re.compile(r"-?\d+(\.\d+)?")
_ORDER = {"<": operator.lt, ">": operator.gt}


class ExpressionError(ValueError):
    """The text is no expression."""


def parse(text: str) -> Requirement:
    """What tests an object's attributes; an empty text accepts all."""
    tokens = deque(_TOKEN.findall(text[:LENGTH_MAX]))
    if len(text) > LENGTH_MAX or len(tokens) > TOKENS_MAX:
        raise ExpressionError(f"more than {LENGTH_MAX} characters or {TOKENS_MAX} words")
    if not tokens:
        return lambda _attributes: True
    requirement = _expression(tokens)
    if tokens:
        raise ExpressionError(f"unexpected {tokens[0]}")
    return requirement


def _expression(tokens: deque[str]) -> Requirement:
    terms = [("&", _term(tokens))]
    while tokens and tokens[0] in ("&", "|"):
        terms.append((tokens.popleft(), _term(tokens)))

    def evaluate(attributes: Attributes) -> bool:
        holds = True
        for sign, term in terms:
            holds = (holds and term(attributes)) if sign == "&" else (holds or term(attributes))
        return holds

    return evaluate


def _term(tokens: deque[str]) -> Requirement:
    first = _next(tokens)
    if first == "!":
        negated = _term(tokens)
        return lambda attributes: not negated(attributes)
    if first == "(":
        inner = _expression(tokens)
        if (last := _next(tokens)) != ")":
            raise ExpressionError(f"unexpected {last}")
        return inner
    name, sign, value = _operand(first).upper(), _next(tokens), _operand(_next(tokens))
    if sign not in ("=", "!=", "@>", *_ORDER):
        raise ExpressionError(f"unexpected {sign}")
    return lambda attributes: _compare(attributes.get(name), sign, value)


def _next(tokens: deque[str]) -> str:
    if not tokens:
        raise ExpressionError("unexpected end")
    return tokens.popleft()


def _operand(token: str) -> str:
    if not _OPERAND.fullmatch(token):
        raise ExpressionError(f"unexpected {token}")
    return token.strip('"')


def _compare(found: Sequence[str] | None, sign: str, value: str) -> bool:
    if found is None:
        return False
    return any(_matches(each, sign, value) for each in found) != (sign == "!=")


def _matches(found: str, sign: str, value: str) -> bool:
    if _NUMBER.fullmatch(found) and _NUMBER.fullmatch(value):
        return bool(_ORDER.get(sign, operator.eq)(float(found), float(value)))
    return sign not in _ORDER and fnmatchcase(found, value)
