"""Prints the slow parts and their time limits as JSON, for the matrix of a GitHub workflow.

It needs only the standard library.
"""

import json
import math

from tests.parts import PARTS
from tools import commands
from tools.test_status import PASSED, Record, Result

JOB_MINUTES_MAX = 360
"""GitHub's limit for a job."""
_PREPARATION_MINUTES = 60
"""For installing packages, and for building hosts and Kubernetes on a fresh runner."""


def time_limit(result: Result) -> int:
    """Return the minutes that a part's job may take: twice its last run, and the preparations.

    A part that has not passed gets the maximum. One for the background is judged by its CPU time,
    because it may have waited hours for other parts.
    """
    if result.result != PASSED:
        return JOB_MINUTES_MAX
    minutes = result.minutes
    if PARTS[result.part].background:
        minutes = result.cpu_minutes or minutes
    return _PREPARATION_MINUTES + math.ceil(2 * float(minutes))


if __name__ == "__main__":
    jobs = [{"part": result.part, "minutes": time_limit(result)} for result in Record().read()]
    commands.say(json.dumps(jobs))
