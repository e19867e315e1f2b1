"""Formats values from an object's XML, for table cells and for the lines of ``show``.

Most functions here return a *formatter* (``Value``): a function from an XML element to text.
Arguments such as ``path``, ``start`` and ``total`` are XML paths relative to that element.
"""

import re
import time
from collections.abc import Callable

lazy from lxml.etree import _Element

type Value = "Callable[[_Element], str]"

_UNITS = "KMGT"
_UNIT_STEP = 1024
_WHOLE = re.compile(r"-?[0-9]{1,19}")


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


def duration(start: str, end: str) -> Value:
    """Return a formatter for the time from ``start`` to ``end`` or now, such as ``0d 01h05m``."""

    def value(element: _Element) -> str:
        """Format the elapsed time as days, hours and minutes."""
        hours, minutes = divmod(elapsed(element, start, end) // 60, 60)
        return f"{hours // 24:3}d {hours % 24:02}h{minutes:02}m"

    return value


def count(path: str) -> Value:
    """Return a formatter for the number of elements at ``path``."""
    return lambda element: str(len(element.findall(path)))


def word(path: str, words: dict[str, str], *, other: str = "-") -> Value:
    """Return a formatter that looks up the text at ``path`` in ``words``, or gives ``other``."""
    return lambda element: words.get(element.findtext(path) or "", other)


def size(path: str, unit: str = "K") -> Value:
    """Return a formatter for the memory or disk size at ``path``, which is stored in ``unit``."""

    def value(element: _Element) -> str:
        """Format the size with a unit. Text that is no plain number, such as 2G, is unchanged."""
        stored = element.findtext(path) or "0"
        return in_units(int(stored), unit) if _WHOLE.fullmatch(stored) else stored

    return value


def byte_size(path: str) -> Value:
    """Return a formatter for the bytes at ``path``, in K or a larger unit; ``-`` if absent."""
    return lambda element: (
        in_units(number(element, path) / _UNIT_STEP) if element.findtext(path) else "-"
    )


def local_time(path: str) -> Value:
    """Return a formatter for the timestamp at ``path``, in local time."""

    def value(element: _Element) -> str:
        """Format the timestamp as ``MM/DD hh:mm:ss``, or ``-`` if it is missing or 0."""
        seconds = number(element, path)
        return time.strftime("%m/%d %H:%M:%S", time.localtime(seconds)) if seconds else "-"

    return value


def share(used: str, total: str, show: Callable[[int], str] = str) -> Value:
    """Return a formatter for usage, such as ``100 / 800 (12%)``. ``show`` formats each amount."""

    def value(element: _Element) -> str:
        """Format ``used / total (percent)``: ``used / -`` if the total is 0, and ``-`` if both
        are 0.
        """
        part = number(element, used)
        whole = number(element, total)
        if whole:
            return f"{show(part)} / {show(whole)} ({part * 100 // whole}%)"
        return f"{show(part)} / -" if part else "-"

    return value


def free_share(element: _Element) -> str:
    """Format FREE_MB as a percentage of TOTAL_MB, or return ``-`` if the total is unknown."""
    total = number(element, "TOTAL_MB")
    return f"{number(element, 'FREE_MB') / total:.0%}" if total else "-"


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
