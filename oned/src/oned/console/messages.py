"""Rewords stored errors and scheduler messages, written for the command line, for the console.

They may quote users and hosts. So only the prefixes that the zone adds and its own complete phrases
are replaced, never single words. A refused call needs none of this, because its failure has a
``reason``.
"""

import re
from contextlib import suppress
from datetime import UTC, datetime

from oned.console import tasks
from oned.model import work_phrases
from oned.model.calls import wording
from oned.model.vm_states import State

LENGTH_MAX = 16 * 1024
"""The most characters that are processed, or a long ERROR could block the event loop."""

PHRASES = {
    "Cannot dispatch VM: ": "",
    "Cannot reschedule VM: ": "It cannot move: ",
    "Not enough MEMORY": "Not enough memory",
    "meet SCHED_REQUIREMENTS": "meet the VM's placement requirements",
    "meets SCHED_REQUIREMENTS": "meets the VM's placement requirements",
    "meets SCHED_DS_REQUIREMENTS": "meets the VM's placement requirements",
    "the VM_MAD with which": "the hypervisor with which",
    "No other host with VM_MAD ": "No other host with the hypervisor ",
    " without --live": " with a pause",
}

_MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")
_PART = r"(?:^|(?<= \| ))"
"""Matches the start of one message. A VM's ERROR may have several, separated by " | "."""
_DATE = re.compile(rf"{_PART}\w{{3}} (\w{{3}}) ([ \d]\d) (\d\d):(\d\d):(\d\d) (\d{{4}}): ")
"""Matches the date prefix that ``failures.dated`` writes."""
_ACTION = re.compile(rf"{_PART}([A-Z][A-Z_-]{{3,30}}): ")
_SCHEDULED = re.compile(r"(?:^|SCHED_ACTION: )scheduled action \d+ \(([a-z-]+)\)")
_REQUEST = re.compile(r"^[a-z-]{3,30}(?= by )")
_USER = re.compile(r"User \[\d+\] (: )?")
_BACKED_UP_VM = re.compile(r"(?<=a new backup) for VM \d+,")
_HOST_IDS = re.compile(r" on hosts: \d+(?:,\d+)*(?:,\.\.\.)?(?=;|$)")
_STATE = re.compile(rf"(?:(?<= state )|(?<= state is ))(?:{'|'.join(State.__members__)})\b")


def plain(message: str) -> str:
    """Return a stored message without its date, in the console's words, and cut if it is long."""
    text = _DATE.sub("", message[:LENGTH_MAX]) + ("…" if len(message) > LENGTH_MAX else "")
    text = work_phrases.readable(text)
    text = _REQUEST.sub(lambda match: tasks.of_request(match[0]), text)
    text = _SCHEDULED.sub(lambda match: f"The scheduled “{tasks.of_operation(match[1])}”", text)
    text = _ACTION.sub(lambda match: f"{tasks.of_operation(match[1].lower())}: ", text)
    text = _STATE.sub(lambda match: f"“{wording.state(match[0])}”", _HOST_IDS.sub("", text))
    text = _USER.sub(lambda match: "" if match[1] else "The user is ", text)
    text = _BACKED_UP_VM.sub(":", text)
    for phrase, replacement in PHRASES.items():
        text = text.replace(phrase, replacement)
    return text


def time_of(message: str) -> int:
    """Return the latest date prefix in a stored message as a Unix time; 0 if it has none.

    Only the first ``LENGTH_MAX`` characters are searched.
    """
    times = [0]
    for month, *numbers in _DATE.findall(message, 0, LENGTH_MAX):
        day, hour, minute, second, year = map(int, numbers)
        with suppress(ValueError):  # A VM's owner can write any ERROR.
            date = year, _MONTHS.index(month) + 1, day
            times.append(int(datetime(*date, hour, minute, second, tzinfo=UTC).timestamp()))
    return max(times)
