"""The command of a hook and its outcome, as the leader and a host exchange them."""

from __future__ import annotations

from base64 import b64encode
from typing import NamedTuple

NOT_RUN = 255
"""The exit code of a command that could not be started, or was stopped."""


class Invocation(NamedTuple):
    """A command. ``words`` follow the program on a shell's command line."""

    program: str
    words: str
    stdin: str
    timeout_seconds: int
    environment: dict[str, str]


class Outcome(NamedTuple):
    """The fields of an EXECUTION_RESULT. Both outputs are in base64."""

    command: str
    stdout: str
    stderr: str
    code: int


def not_run(command: str, reason: str) -> Outcome:
    """Return the outcome of a command that was not run: exit code 255, and ``reason`` as stderr."""
    return Outcome(command, "", b64encode(reason.encode()).decode(), NOT_RUN)
