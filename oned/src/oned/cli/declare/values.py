"""Formats values from an object's XML, for table cells and for the lines of ``show``.

Most functions here return a *formatter* (``Value``): a function from an XML element to text.
Arguments such as ``path``, ``start`` and ``total`` are XML paths relative to that element.
A formatter for a number, size or time is a ``Measure``, which also knows the value behind the text.
"""

import re
import time
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum

lazy from lxml.etree import _Element

type Value = "Callable[[_Element], str]"
type _Amount = "Callable[[_Element], float | None]"

_UNITS = "KMGT"
_UNIT_STEP = 1024
_WHOLE = re.compile(r"-?[0-9]{1,19}")
_NUMBER = re.compile(r"[-+]?(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)(?:[eE][-+]?[0-9]+)?")
_SIZE = re.compile(r"(.*?) ?(?:([KMGT])(?:I?B)?|(B))?")
_BYTES: dict[str, int] = {unit: _UNIT_STEP**power for power, unit in enumerate(f"B{_UNITS}")}


class Scale(Enum):
    """What a ``Measure`` measures. Each value tells the user how to write such an amount."""

    NUMBER = "a number"
    SIZE = "a size such as 512M or 1.5G"
    PERCENT = "a percentage such as 50%"
    TIME = "a time such as 12/31, 2026-12-31 or 2026-12-31 23:59"
    DURATION = "a duration such as 90s, 45m or 2d12h"


@dataclass(frozen=True, slots=True)
class Measure:
    """A formatter that also knows the amount behind its text, which ``--filter`` compares.

    Attributes:
        show: the text for an object.
        amount: the exact value, or None if the object has none. Times are in seconds.
        unit: that of a size's ``amount``: B, K, M, G or T.
        total: what ``amount`` is a part of, so that it also compares with a percentage.
        words: a pattern for the texts of ``show`` that are no plain amount.
    """

    show: Value
    amount: _Amount
    scale: Scale = Scale.NUMBER
    unit: str = ""
    total: _Amount | None = None
    words: str = "-?"

    def __call__(self, element: _Element) -> str:
        """Return the text for an object."""
        return self.show(element)


USAGE_WORDS = "-|.* / .*"
"""The ``Measure.words`` of a text such as ``2 / 8``."""


def parse_number(written: str) -> float | None:
    """Return the value of a decimal number, or None for any other text, such as ``nan``."""
    return float(written) if _NUMBER.fullmatch(written.strip()) else None


def parse_size(written: str, unit: str) -> float | None:
    """Return a size such as ``1.5G`` in ``unit``, which a bare number has too; None if invalid."""
    match = _SIZE.fullmatch(written.strip().upper())
    if not match or (amount := parse_number(match[1])) is None:
        return None
    return amount * _BYTES[match[2] or match[3] or unit] / _BYTES[unit]


def numerical(show: Value) -> Measure:
    """Return the measure for a formatter whose text is an exact number."""
    return Measure(show, lambda element: parse_number(show(element)))


def figure(path: str, *, missing: str = "") -> Measure:
    """Return a formatter for the number at ``path``, or ``missing`` if there is none."""
    return numerical(text(path, missing=missing))


def computed_size(amount: Callable[[_Element], float], unit: str = "K") -> Measure:
    """Return a formatter for the size in ``unit`` that ``amount`` computes."""
    return Measure(lambda element: in_units(amount(element), unit), amount, Scale.SIZE, unit)


def text(path: str, *, missing: str = "") -> Value:
    """Return a formatter for the text at ``path``, or ``missing`` if there is none."""
    return lambda element: element.findtext(path) or missing


def if_set(path: str) -> Callable[[_Element], str | None]:
    """Return a formatter for the text at ``path``. Without text it gives None, to omit the line."""
    return lambda element: element.findtext(path) or None


def joined(path: str, *, missing: str = "") -> Value:
    """Return a formatter that joins the texts at ``path`` with commas, or gives ``missing``."""
    return lambda element: ",".join(each.text or "" for each in element.iterfind(path)) or missing


def numbered(path: str, words: str) -> Value:
    """Return a formatter that uses the number at ``path`` as an index into ``words.split()``."""
    return word(path, {str(index): label for index, label in enumerate(words.split())})


def elapsed(element: _Element, start: str, end: str) -> int:
    """Return the seconds between the timestamps at ``start`` and ``end``; 0 without a start.

    Without an end, the current time is used.
    """
    began = number(element, start)
    return max(0, (number(element, end) or int(time.time())) - began) if began else 0


def duration(start: str, end: str) -> Measure:
    """Return a formatter for the time from ``start`` to ``end`` or now, such as ``0d 01h05m``."""

    def value(element: _Element) -> str:
        """Format the elapsed time as days, hours and minutes."""
        hours, minutes = divmod(elapsed(element, start, end) // 60, 60)
        return f"{hours // 24:3}d {hours % 24:02}h{minutes:02}m"

    return Measure(value, lambda element: elapsed(element, start, end), Scale.DURATION)


def count(path: str) -> Measure:
    """Return a formatter for the number of elements at ``path``."""
    return numerical(lambda element: str(len(element.findall(path))))


def word(path: str, words: dict[str, str], *, other: str = "-") -> Value:
    """Return a formatter that looks up the text at ``path`` in ``words``, or gives ``other``."""
    return lambda element: words.get(element.findtext(path) or "", other)


def size(path: str, unit: str = "K") -> Measure:
    """Return a formatter for the memory or disk size at ``path``, which is stored in ``unit``."""

    def value(element: _Element) -> str:
        """Format the size with a unit. Text that is no plain number, such as 2G, is unchanged."""
        stored = element.findtext(path) or "0"
        return in_units(int(stored), unit) if _WHOLE.fullmatch(stored) else stored

    return Measure(value, lambda it: parse_size(it.findtext(path) or "0", unit), Scale.SIZE, unit)


def byte_size(path: str) -> Measure:
    """Return a formatter for the bytes at ``path``, in K or a larger unit; ``-`` if absent."""
    return Measure(
        lambda it: in_units(number(it, path) / _UNIT_STEP) if it.findtext(path) else "-",
        figure(path).amount,
        Scale.SIZE,
        "B",
    )


def local_time(path: str, form: str = "%m/%d %H:%M:%S") -> Measure:
    """Return a formatter for the timestamp at ``path``, in local time."""

    def value(element: _Element) -> str:
        """Format the timestamp as ``form`` says, or as ``-`` if it is missing or 0."""
        seconds = number(element, path)
        return time.strftime(form, time.localtime(seconds)) if seconds else "-"

    return Measure(value, lambda element: number(element, path) or None, Scale.TIME)


def share(used: str, total: str, unit: str = "") -> Measure:
    """Return a formatter for usage, such as ``100 / 800 (12%)``. Sizes have a ``unit``."""

    def show(amount: int) -> str:
        return in_units(amount, unit) if unit else str(amount)

    def value(element: _Element) -> str:
        """Format ``used / total (percent)``: ``used / -`` if the total is 0, and ``-`` if both
        are 0.
        """
        part = number(element, used)
        whole = number(element, total)
        if whole:
            return f"{show(part)} / {show(whole)} ({part * 100 // whole}%)"
        return f"{show(part)} / -" if part else "-"

    return Measure(
        value,
        lambda element: number(element, used),
        Scale.SIZE if unit else Scale.NUMBER,
        unit,
        lambda element: number(element, total),
        USAGE_WORDS,
    )


def _free_percent(element: _Element) -> float | None:
    """Return FREE_MB as a percentage of TOTAL_MB, or None if the total is unknown."""
    total = number(element, "TOTAL_MB")
    return 100 * number(element, "FREE_MB") / total if total else None


FREE_SHARE = Measure(
    lambda element: "-" if (free := _free_percent(element)) is None else f"{free:.0f}%",
    _free_percent,
    Scale.PERCENT,
)
"""Formats the free space of a datastore or marketplace as a percentage."""


def number(element: _Element, path: str) -> int:
    """Return the integer at ``path``, or 0 if it is missing or not an integer."""
    stored = element.findtext(path) or "0"
    return int(stored) if _WHOLE.fullmatch(stored) else 0


def in_units(amount: float, unit: str = "K") -> str:
    """Format an amount of ``unit`` (K, M, G or T), scaled up while above 1024, as in ``1.5G``."""
    at = _UNITS.index(unit)
    while amount > _UNIT_STEP and at < len(_UNITS) - 1:
        amount = amount / _UNIT_STEP
        at = at + 1
    return f"{round(amount, 1):g}{_UNITS[at]}" if amount < 1e5 else f"{amount:.0f}{_UNITS[at]}"  # noqa: PLR2004
