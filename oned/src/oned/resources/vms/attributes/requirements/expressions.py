"""Expressions of SCHED_REQUIREMENTS, such as ``CLUSTER_ID = 100 & !(NAME = "old*")``.

As in OpenNebula, ``&`` and ``|`` have the same precedence, and every comparison with a missing
attribute is false.
"""

from __future__ import annotations

import operator
import re
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from typing import TypeAlias

from oned.resources.vms.attributes.requirements.patterns import Budget, Pattern

Attributes: TypeAlias = Mapping[str, Sequence[str]]
Requirement: TypeAlias = Callable[[Attributes, Budget], bool]

LENGTH_MAX = 4096
TOKENS_MAX = 256
"""Users write these, and each is evaluated for every host."""

_CHARACTERS_A_STEP = 16
"""For what is scanned in C."""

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
        return lambda _attributes, _budget: True
    requirement = _expression(tokens)
    if tokens:
        raise ExpressionError(f"unexpected {tokens[0]}")
    return requirement


def _expression(tokens: deque[str]) -> Requirement:
    terms = [("&", _term(tokens))]
    while tokens and tokens[0] in ("&", "|"):
        terms.append((tokens.popleft(), _term(tokens)))

    def evaluate(attributes: Attributes, budget: Budget) -> bool:
        budget.spend(len(terms))
        holds = True
        for sign, term in terms:
            if holds == (sign == "&"):
                holds = term(attributes, budget)
        return holds

    return evaluate


def _term(tokens: deque[str]) -> Requirement:
    first = _next(tokens)
    if first == "!":
        return _negation(_term(tokens))
    if first == "(":
        inner = _expression(tokens)
        if (last := _next(tokens)) != ")":
            raise ExpressionError(f"unexpected {last}")
        return inner
    name = _operand(first).upper()
    sign = _next(tokens)
    value = _operand(_next(tokens))
    if sign not in ("=", "!=", "@>", *_ORDER):
        raise ExpressionError(f"unexpected {sign}")
    return _comparison(name, sign, value)


def _next(tokens: deque[str]) -> str:
    if not tokens:
        raise ExpressionError("unexpected end")
    return tokens.popleft()


def _operand(token: str) -> str:
    if not _OPERAND.fullmatch(token):
        raise ExpressionError(f"unexpected {token}")
    return token.strip('"')


def _negation(term: Requirement) -> Requirement:
    def evaluate(attributes: Attributes, budget: Budget) -> bool:
        budget.spend(1)
        return not term(attributes, budget)

    return evaluate


def _comparison(name: str, sign: str, value: str) -> Requirement:
    pattern = Pattern(value)
    number = float(value) if _NUMBER.fullmatch(value) else None

    def matches(found: str, budget: Budget) -> bool:
        budget.spend(1 + len(found) // _CHARACTERS_A_STEP)
        if number is not None and _NUMBER.fullmatch(found):
            return bool(_ORDER.get(sign, operator.eq)(float(found), number))
        return sign not in _ORDER and pattern.matches(found, budget)

    def evaluate(attributes: Attributes, budget: Budget) -> bool:
        if (found := attributes.get(name)) is None:
            return False
        return any(matches(each, budget) for each in found) != (sign == "!=")

    return evaluate
