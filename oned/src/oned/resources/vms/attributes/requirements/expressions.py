"""Expressions of SCHED_REQUIREMENTS, such as ``CLUSTER_ID = 100 & !(NAME = "old*")``.

As in OpenNebula, ``&`` and ``|`` have the same precedence, and every comparison with a missing
attribute is false.

A predicate takes an object's attributes and a budget, which counts the steps of the evaluation, and
raises ``TooExpensive`` when they exceed a limit.
"""

import operator
import re
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from itertools import pairwise

from oned.resources.vms.attributes.requirements.patterns import Budget, Pattern
from oned.template import hints

type Attributes = Mapping[str, Sequence[str]]
type Requirement = Callable[[Attributes, Budget], bool]

LENGTH_MAX = 4096
TOKENS_MAX = 256
"""Users write these, and each is evaluated for every host."""

_CHARACTERS_A_STEP = 16
"""The characters that count as one step of the budget when C code scans them."""

_TOKEN = re.compile(r'"[^"]*"|[\w.-]+|!=|@>|\S')
_OPERAND = re.compile(r'"[^"]*"|[\w.-]+')
_NUMBER = re.compile(r"-?\d+(\.\d+)?")
_ORDER = {"<": operator.lt, ">": operator.gt}
_SIGNS = ("=", "!=", "@>", *_ORDER)


class ExpressionError(ValueError):
    """The expression is malformed or too long."""


def parse(text: str) -> Requirement:
    """Compile an expression into a predicate on an object's attributes.

    An empty text accepts every object. Raises ``ExpressionError`` if the text is malformed or too
    long.
    """
    tokens = deque(_TOKEN.findall(text[:LENGTH_MAX]))
    if len(text) > LENGTH_MAX or len(tokens) > TOKENS_MAX:
        raise ExpressionError(f"more than {LENGTH_MAX} characters or {TOKENS_MAX} words")
    if not tokens:
        return lambda _attributes, _budget: True
    try:
        requirement = _expression(tokens)
    except ExpressionError as error:
        raise ExpressionError(f"{error}. {hints.of_requirement(text)}") from None
    if tokens:
        raise ExpressionError(f"unexpected {tokens[0]}. {hints.of_requirement(text)}")
    return requirement


def names(text: str) -> list[str]:
    """Return the attributes that an expression compares, in upper case, without validating it."""
    pairs = pairwise(_TOKEN.findall(text))
    return [name.strip('"').upper() for name, sign in pairs if sign in _SIGNS]


def _expression(tokens: deque[str]) -> Requirement:
    """Consume terms joined by ``&`` and ``|`` from ``tokens``, and return their predicate."""
    terms = [("&", _term(tokens))]
    while tokens and tokens[0] in ("&", "|"):
        terms.append((tokens.popleft(), _term(tokens)))

    def evaluate(attributes: Attributes, budget: Budget) -> bool:
        """Evaluate the terms from left to right with short-circuiting, and charge the budget."""
        budget.spend(len(terms))
        holds = True
        for sign, term in terms:
            if holds == (sign == "&"):
                holds = term(attributes, budget)
        return holds

    return evaluate


def _term(tokens: deque[str]) -> Requirement:
    """Consume a negation, a parenthesized expression or a comparison, and return its predicate."""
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
    if sign not in _SIGNS:
        raise ExpressionError(f"unexpected {sign}")
    return _comparison(name, sign, value)


def _next(tokens: deque[str]) -> str:
    """Remove and return the first token, or raise ``ExpressionError`` if there is none."""
    if not tokens:
        raise ExpressionError("unexpected end")
    return tokens.popleft()


def _operand(token: str) -> str:
    """Return a name or value without its quotes. Raise ``ExpressionError`` for any other token."""
    if not _OPERAND.fullmatch(token):
        raise ExpressionError(f"unexpected {token}")
    return token.strip('"')


def _negation(term: Requirement) -> Requirement:
    """Return a predicate that is true where ``term`` is false."""

    def evaluate(attributes: Attributes, budget: Budget) -> bool:
        """Return the opposite of ``term``'s result, and charge the budget one step."""
        budget.spend(1)
        return not term(attributes, budget)

    return evaluate


def _comparison(name: str, sign: str, value: str) -> Requirement:
    """Return a predicate that compares attribute ``name`` with ``value`` by operator ``sign``."""
    pattern = Pattern(value)
    number = float(value) if _NUMBER.fullmatch(value) else None

    def matches(actual: str, budget: Budget) -> bool:
        """Return True if the attribute value ``actual`` satisfies the comparison with ``value``.

        Two numbers are compared numerically. Otherwise ``value`` is a shell pattern, and ``<`` and
        ``>`` are false. ``!=`` is treated as ``=``, because the caller negates the result.
        """
        budget.spend(1 + len(actual) // _CHARACTERS_A_STEP)
        if number is not None and _NUMBER.fullmatch(actual):
            return bool(_ORDER.get(sign, operator.eq)(float(actual), number))
        return sign not in _ORDER and pattern.matches(actual, budget)

    def evaluate(attributes: Attributes, budget: Budget) -> bool:
        """Return True if any value of the attribute ``name`` satisfies the comparison.

        For ``!=``, return True if none of its values matches. A missing attribute always gives
        False.
        """
        if (values := attributes.get(name)) is None:
            return False
        return any(matches(actual, budget) for actual in values) != (sign == "!=")

    return evaluate
