"""The options that schedule a command instead of running it now."""

import re
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from functools import partial

from oned.cli.declare.parameters import Composed, Given, Option, Scalar, template_text

REPEATS = (
    Option("", "--weekly", "days", "Repeat on these days in UTC, such as 1,5; 0 is Sunday"),
    Option("", "--monthly", "days", "Repeat on these days of the month, 1 to 31"),
    Option("", "--yearly", "days", "Repeat on these days of the year, 0 to 365"),
    Option("", "--hourly", "hours", "Repeat at this interval, 1 to 168"),
)
"""The options that repeat an action. Each one's index is its value of the attribute REPEAT."""
END_AFTER_COUNT = "1"
END_AT_DATE = "2"

_COUNT = re.compile("[0-9]{1,7}")


def _date(word: str) -> str:
    """Convert a date, or a time of today, to seconds since 1970, or raise ``ValueError``.

    The time is local unless it names a time zone.
    """
    text = word.strip().replace("/", "-")
    today = time.strftime("%Y-%m-%d")
    if re.fullmatch("[0-9]{9,10}", text):
        return text
    text = re.sub(r"(^| )(?=[0-9]:)", r"\g<1>0", text)
    if re.match("[0-9]{2}:", text):
        text = f"{today} {text}"
    elif re.match("[0-9]{2}-[0-9]{2}( |$)", text):
        text = today[:5] + text
    with suppress(ValueError, OverflowError):
        return str(int(datetime.fromisoformat(text).timestamp()))
    raise ValueError('expected a time such as "2030-09-23 14:15", "09/23 14:15" or 14:15')


def _start(word: str) -> str:
    """Convert the value of ``--schedule`` to seconds since 1970, and warn if it is in the past.

    A relative time, ``+seconds``, is returned unchanged.
    """
    if word.lower() == "now":
        return str(int(time.time()))
    if re.fullmatch(r"\+[0-9]{1,10}", word):
        return word
    if int(start := _date(word)) < time.time():
        sys.stderr.write("Warning: The time of --schedule has passed, so the first run is now.\n")
    return start


def _end(word: str) -> tuple[str, str]:
    """Convert the value of ``--end``, a number of runs or a date, to END_TYPE and END_VALUE."""
    return (END_AFTER_COUNT, word) if _COUNT.fullmatch(word) else (END_AT_DATE, _date(word))


OPTIONS = (
    Option(
        "",
        "--schedule",
        "time",
        "Do it later: at a date and time, +seconds after the VM's creation, or now",
        convert=_start,
    ),
    *REPEATS,
    Option("", "--end", "number|time", "Stop repeating after so many runs, or then", convert=_end),
)


def template(action: str, arguments: Sequence[Scalar]) -> Composed:
    """Declare the template parameter of the API method ``schedadd``.

    Its text is built later from the scheduling options: a SCHED_ACTION that runs ``action`` with
    ``arguments``.
    """
    return Composed(OPTIONS, partial(_compose, action, ",".join(map(str, arguments))))


def _compose(action: str, arguments: str, given: Given) -> str:
    """Return the SCHED_ACTION template text for an action and the scheduling options.

    Raises:
        ValueError: ``--schedule`` is missing, or the options do not fit together.
    """
    if "--schedule" not in given:
        raise ValueError(f"{next(iter(given))} needs --schedule, the time of the first run.")
    items = {"ACTION": action, "ARGS": arguments, "TIME": given["--schedule"]}
    repeats = [
        (str(index), given[option.name])
        for index, option in enumerate(REPEATS)
        if option.name in given
    ]
    if len(repeats) > 1 or ("--end" in given and not repeats):
        raise ValueError(f"Give one of {', '.join(option.name for option in REPEATS)}.")
    if repeats:
        items["REPEAT"], items["DAYS"] = repeats[0]
        items["END_TYPE"], items["END_VALUE"] = given.get("--end", ("0", "-1"))
    return template_text(("SCHED_ACTION", items))
