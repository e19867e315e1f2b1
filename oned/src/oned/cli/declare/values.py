"""Functions that format values from an object's XML for table cells and facts."""

from __future__ import annotations

import re
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, TypeAlias

if TYPE_CHECKING:
    from lxml.etree import _Element

Value: TypeAlias = "Callable[[_Element], str]"

_UNITS = "KMGT"
_UNIT_STEP = 1024
_WHOLE = re.compile(r"-?[0-9]{1,19}")


def text(path: str, *, missing: str = "") -> Value:
    """The text of an element."""
    return lambda element: element.findtext(path) or missing


def if_set(path: str) -> Callable[[_Element], str | None]:
    """The text of an element, for a fact that is left out when it is empty."""
    return lambda element: element.findtext(path) or None


def joined(path: str, *, missing: str = "") -> Value:
    """The texts of several elements, with commas between them."""
    return lambda element: ",".join(each.text or "" for each in element.iterfind(path)) or missing


def numbered(path: str, words: str) -> Value:
    """The word for a number, of ``words`` that are separated by blanks and count from 0."""
    return word(path, {str(at): each for at, each in enumerate(words.split())})


def elapsed(element: _Element, start: str, end: str) -> int:
    """Seconds between two times, or until now while there is no end."""
    began = number(element, start)
    return max(0, (number(element, end) or int(time.time())) - began) if began else 0


def duration(start: str, end: str) -> Value:
    """``  0d 01h05m``."""

    def value(element: _Element) -> str:
        hours, minutes = divmod(elapsed(element, start, end) // 60, 60)
        return f"{hours // 24:3}d {hours % 24:02}h{minutes:02}m"

    return value


def count(path: str) -> Value:
    """How many elements there are."""
    return lambda element: str(len(element.findall(path)))


def word(path: str, words: dict[str, str], *, other: str = "-") -> Value:
    """The word for a number, such as a state."""
    return lambda element: words.get(element.findtext(path) or "", other)


def size(path: str, unit: str = "K") -> Value:
    """An amount of memory or disk. One that is not a plain number, such as 2G, stays as it is."""

    def value(element: _Element) -> str:
        found = element.findtext(path) or "0"
        return in_units(int(found), unit) if _WHOLE.fullmatch(found) else found

    return value


def byte_size(path: str) -> Value:
    """A number of bytes; ``-`` when there is none."""
    return lambda it: in_units(number(it, path) / _UNIT_STEP) if it.findtext(path) else "-"


def local_time(path: str) -> Value:
    """Month, day and time; ``-`` when there is none."""

    def value(element: _Element) -> str:
        seconds = number(element, path)
        return time.strftime("%m/%d %H:%M:%S", time.localtime(seconds)) if seconds else "-"

    return value


def share(used: str, total: str, show: Callable[[int], str] = str) -> Value:
    """``100 / 800 (12%)``; ``-`` when nothing is known."""

    def value(element: _Element) -> str:
        part = number(element, used)
        whole = number(element, total)
        if whole:
            return f"{show(part)} / {show(whole)} ({part * 100 // whole}%)"
        return f"{show(part)} / -" if part else "-"

    return value


def free_share(element: _Element) -> str:
    """FREE_MB in percent of TOTAL_MB; ``-`` when nothing is known."""
    total = number(element, "TOTAL_MB")
    return f"{number(element, 'FREE_MB') / total:.0%}" if total else "-"


def number(element: _Element, path: str) -> int:
    """A whole number; 0 when there is none."""
    found = element.findtext(path) or "0"
    return int(found) if _WHOLE.fullmatch(found) else 0


def in_units(amount: float, unit: str = "K") -> str:
    """With one decimal, in a larger unit when it is above 1024."""
    at = _UNITS.index(unit)
    while amount > _UNIT_STEP and at < len(_UNITS) - 1:
        amount = amount / _UNIT_STEP
        at = at + 1
    return f"{round(amount, 1):g}{_UNITS[at]}" if amount < 1e5 else f"{amount:.0f}{_UNITS[at]}"  # noqa: PLR2004
