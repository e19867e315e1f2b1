"""Parses the conditions of ``--filter``, and decides whether a row meets them.

A column whose formatter is a ``Measure`` is compared by its amount, and any other by its text.
"""

import operator
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any, NamedTuple
lazy from datetime import timedelta

import click

from oned.cli.declare.program import Column
from oned.cli.declare.values import Measure, Scale, figure, parse_number, parse_size
from oned.cli.toolkit.resource import CommandError
lazy from oned.cli.toolkit import reports

_FILTER = re.compile(r"([A-Za-z0-9_]+)\s*(!=|<=|>=|=|<|>|~)\s*(.*)")
_ORDERS: Mapping[str, Callable[[Any, Any], bool]] = {
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}
_ID = re.compile(r"-?[0-9]{1,9}")
_NUMERAL = re.compile(r"[-+#@%]?[0-9.]+[KMGT%]?|[0-9a-f]*:[0-9a-f]*:[0-9a-f:]*", re.IGNORECASE)
"""A number, size, version or address, for which the order of texts would be wrong."""
_SECONDS = {"d": 86_400, "h": 3600, "m": 60, "s": 1}
_DURATION_PART = re.compile(r"([0-9]{1,12}(?:\.[0-9]+)?) *([dhms]) *")

type _Test = Callable[[Any], bool]


class Condition(NamedTuple):
    """One condition of a filter.

    Attributes:
        column: the name of its column.
        holds: tells whether a row meets it.
        on_server: the server's list filter that every such row passes, if there is one.
    """

    column: str
    holds: _Test
    on_server: tuple[str, str | int] | None


class _Span(NamedTuple):
    """A written amount. A day or a minute lasts until ``end``, and a plain number has no length."""

    start: float
    end: float


def parse(
    text: str, named: Callable[[str], Column], *, numeric: bool, kilobytes: bool
) -> Condition:
    """Return the condition that a text such as ``MEM>1G`` states.

    ``named`` looks up a column. With ``numeric``, a number is the ID of a user or group instead of
    its name. With ``kilobytes``, the text of a size is the one without a unit.

    Raises:
        CommandError: the text is malformed, or its value cannot be compared with the column.
    """
    if not (match := _FILTER.fullmatch(text)):
        raise CommandError(
            f'The filter "{text}" is not COLUMN followed by one of = != < <= > >= ~ and a value.'
        )
    column, sign, wanted = named(match[1]), match[2], match[3]
    is_id = numeric and column.numeric and _ID.fullmatch(wanted)
    value = figure(column.numeric) if is_id else column.value
    shown = column.unitless if kilobytes and column.unitless else value
    try:
        holds = _test(value, shown, sign, wanted)
    except ValueError as error:
        raise CommandError(f'Invalid filter "{text}": {column.name} {error}.') from None
    on_server = None
    if sign == "=" and column.on_server:
        with suppress(ValueError):
            on_server = (column.numeric, int(wanted)) if is_id else column.on_server(wanted)
    return Condition(column.name, holds, on_server)


def _test(
    value: Callable[[Any], str], shown: Callable[[Any], str], sign: str, wanted: str
) -> _Test:
    """Return the test of a row for ``value sign wanted``, where ``shown`` gives the cell's text.

    Raises:
        ValueError: they cannot be compared. Its text follows the column's name.
    """
    if sign == "~":
        return lambda row: wanted in shown(row)
    if sign == "!=":
        is_equal = _test(value, shown, "=", wanted)
        return lambda row: not is_equal(row)
    if not isinstance(value, Measure):
        if sign == "=":
            return lambda row: shown(row).strip() == wanted
        if _NUMERAL.fullmatch(wanted):
            raise ValueError("is text, which has no numerical order. Use =, != or ~")
        return lambda row: _ORDERS[sign](shown(row).strip(), wanted)

    def looks_equal(row: Any) -> bool:
        """Return True if the cell shows the wanted text, which may be rounded or padded."""
        return shown(row).removesuffix("%").split() == wanted.removesuffix("%").split()

    if sign == "=" and re.fullmatch(value.words, wanted):
        return looks_equal
    measure = _in_percent(value) if wanted.endswith("%") else value
    if (span := _span(measure, wanted)) is None:
        also = " or a percentage" if value.total else ""
        raise ValueError(f"is compared with {value.scale.value}{also}")

    def holds(row: Any) -> bool:
        if (amount := measure.amount(row)) is None:
            return False
        if sign != "=":
            return _ORDERS[sign](amount, span.start)
        return amount == span.start or span.start < amount < span.end or looks_equal(row)

    return holds


def _in_percent(measure: Measure) -> Measure:
    """Return the measure as a percentage of its total, or unchanged if it has no total."""
    if (total := measure.total) is None:
        return measure

    def percent(row: Any) -> float | None:
        part, whole = measure.amount(row), total(row) or 0
        return 100 * part / whole if part is not None and whole > 0 else None

    return replace(measure, amount=percent, scale=Scale.PERCENT)


def _span(measure: Measure, wanted: str) -> _Span | None:
    """Parse a filter's value in the scale and unit of ``measure``. Return None if it is invalid."""
    match measure.scale:
        case Scale.TIME:
            return _time(wanted)
        case Scale.DURATION:
            return _duration(wanted.lower())
        case Scale.SIZE:
            amount = parse_size(wanted, measure.unit)
        case Scale.NUMBER:
            amount = parse_number(wanted)
        case Scale.PERCENT:
            amount = parse_number(wanted.removesuffix("%"))
    if amount is None:
        return None
    # The cell of a usage cuts its percentage to a whole number.
    is_cut = measure.scale is Scale.PERCENT and measure.total and amount.is_integer()
    return _Span(amount, amount + 1 if is_cut else amount)


def _time(wanted: str) -> _Span | None:
    """Return the day, minute or second that a local time names, or None if it is invalid."""
    try:
        start = reports.TIME.convert(wanted, None, None)
        length = timedelta(seconds=_SECONDS["dms"[wanted.count(":")]])
        return _Span(start.timestamp(), (start + length).timestamp())
    except click.BadParameter, OverflowError, ValueError:
        return None


def _duration(wanted: str) -> _Span | None:
    """Return the seconds of a text such as ``2d 12h``, for the length of its smallest unit."""
    parts = _DURATION_PART.findall(wanted)
    if not parts or _DURATION_PART.sub("", wanted):
        return None
    seconds = sum(float(amount) * _SECONDS[unit] for amount, unit in parts)
    return _Span(seconds, seconds + min(_SECONDS[unit] for _, unit in parts))
