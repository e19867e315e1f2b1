"""The options that schedule a command instead of running it now."""

import re
import time
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, date, datetime, timedelta
from functools import partial

from oned.cli.declare.parameters import Composed, Given, Option, Scalar, template_text
lazy from oned.base import own_time_zone

REPEATS = (
    Option("", "--weekly", "days", "Repeat on these days of the week, such as 1,5; 0 is Sunday"),
    Option("", "--monthly", "days", "Repeat on these days of the month, 1 to 31"),
    Option("", "--yearly", "days", "Repeat on these days of the year, 0 to 365"),
    Option("", "--hourly", "hours", "Repeat at this interval, 1 to 168"),
)
"""The options that repeat an action. Each one's index is its value of the attribute REPEAT."""
END_AFTER_COUNT = "1"
END_AT_DATE = "2"

_COUNT = re.compile("[0-9]{1,7}")


def _time_of_day(word: str) -> str:
    """Return a time without date and zone as HH:MM or HH:MM:SS, and "" for any other word."""
    match = re.fullmatch("([01]?[0-9]|2[0-3])((:[0-5][0-9]){1,2})", word.strip())
    return f"{match[1]:0>2}{match[2]}" if match else ""


def _skipped_time(moment: datetime) -> str:
    """Return the HH:MM:SS of a local time that the clocks skip, and "" for any other time."""
    is_skipped = not moment.tzinfo and datetime.fromtimestamp(moment.timestamp()) != moment  # noqa: DTZ006
    return f"{moment:%H:%M:%S}" if is_skipped else ""


def _date(word: str) -> str:
    """Convert a date or a time to seconds since 1970, or raise ``ValueError``."""
    return str(int(_moment(word).timestamp()))


def _moment(word: str) -> datetime:
    """Parse a date, a time or seconds since 1970, or raise ``ValueError``.

    The time is local unless it names a time zone. Without a date, it is the next one.
    """
    text = word.strip().replace("/", "-")
    if re.fullmatch("[0-9]{9,10}", text):
        return datetime.fromtimestamp(int(text), UTC)
    text = re.sub(r"(^| )(?=[0-9]:)", r"\g<1>0", text)
    now = time.time()
    today = date.fromtimestamp(now)  # noqa: DTZ012
    readings = [text]
    if re.match("[0-9]{2}:", text):  # In a zone that the time names, it may be another day.
        readings = [f"{today + timedelta(days)} {text}" for days in range(-2, 3)]
    elif re.match("[0-9]{2}-[0-9]{2}( |$)", text):
        readings = [f"{today.year}-{text}"]
    times = []
    for reading in readings:
        with suppress(ValueError, OverflowError):
            moment = datetime.fromisoformat(reading)
            times.append((int(moment.timestamp()), moment))
    if not times:
        raise ValueError('expected a time such as "2030-09-23 14:15", "09/23 14:15" or 14:15')
    return next((moment for seconds, moment in times if seconds > now), times[-1][1])


def _start(word: str) -> tuple[str, str]:
    """Convert the value of ``--schedule`` to TIME, and to TIME_OF_DAY or "".

    A relative time, ``+seconds``, is left to the server, whose clock counts.
    """
    if word.lower() == "now":
        return "+0", ""
    if re.fullmatch(r"\+[0-9]{1,10}", word):
        return word, ""
    moment = _moment(word)
    return str(int(moment.timestamp())), _time_of_day(word) or _skipped_time(moment)


def _end(word: str) -> tuple[str, str]:
    """Convert the value of ``--end``, a number of runs or a date, to END_TYPE and END_VALUE."""
    return (END_AFTER_COUNT, word) if _COUNT.fullmatch(word) else (END_AT_DATE, _date(word))


OPTIONS = (
    Option(
        "",
        "--schedule",
        "time",
        "Do it later: at a local date and time, the next HH:MM, +seconds from now, or now",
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
    start, time_of_day = given["--schedule"]
    items = {"ACTION": action, "ARGS": arguments, "TIME": start}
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
        items["TIME_ZONE"] = own_time_zone.name()
        if time_of_day:
            items["TIME_OF_DAY"] = time_of_day
    return template_text(("SCHED_ACTION", items))
