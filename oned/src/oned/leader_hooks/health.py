"""Judges whether the leader hook keeps failing, from the attempts that ``runner`` reports."""

from __future__ import annotations

import math
import time

FAILURES = 2
"""A leader hook that fails this often in a row keeps failing."""

WORKS_SECONDS = 1.5
"""A resident leader hook that has run for this long has stopped failing."""

REMEMBER_SECONDS = 600.0
"""How long a leader hook's failure counts after the role has ended, if no cause can be seen."""


class HookHealth:
    """The recent failures of one server's leader hook. Verdicts are phrases about that server.

    Attributes:
        repairs: how often a visible cause has gone, or the hook's file has changed.
    """

    def __init__(self) -> None:
        self.repairs = 0
        self._failures = 0
        self._error = ""
        self._works_at = math.inf
        self._verdict = ""
        self._judged_at = 0.0
        self._circumstances: tuple[str, int | None] | None = None

    def begin_role(self) -> None:
        self._failures = 0

    def begin_attempt(self, *, is_resident: bool) -> None:
        """Note a run. A resident hook does not end when it succeeds, so time has to tell."""
        self._works_at = time.monotonic() + WORKS_SECONDS if is_resident else math.inf

    def end_attempt(self, error: str | None) -> None:
        """Note the end of a run, with the error if a leader hook has failed."""
        self._works_at = math.inf
        self._failures = 0 if error is None else self._failures + 1
        self._error = error or ""

    def note_rehearsal(self, cause: str, changed_ns: int | None) -> bool:
        """Forget all failures if their cause has gone, or the hook's file has changed.

        Returns:
            Whether the hook was failing until this repair, and so is worth retrying at once.
        """
        before = self._circumstances
        self._circumstances = (cause, changed_ns)
        if cause or before in (None, self._circumstances):
            return False
        self.repairs += 1
        was_failing = self._failures > 0
        self._failures = 0
        self._verdict = ""
        return was_failing

    def judge_leader(self, address_failure: str) -> str:
        """Say how the hook fails now, or else how its floating IPs do, or "" if neither does."""
        now = time.monotonic()
        if now > self._works_at:
            self._failures = 0
        self._verdict = address_failure
        self._judged_at = now
        if self._failures >= FAILURES:
            self._verdict = f"has a leader hook that keeps failing: {self._error}"
        return self._verdict

    def prolong(self) -> None:
        """Remember a recent failure for another ``REMEMBER_SECONDS``."""
        if self.judge_follower():
            self._judged_at = time.monotonic()

    def judge_follower(self) -> str:
        """Recall a recent failure as leader, or a former leader would look fit at once."""
        is_recent = self._verdict and time.monotonic() - self._judged_at < REMEMBER_SECONDS
        return f"{self._verdict}, when it last led" if is_recent else ""
