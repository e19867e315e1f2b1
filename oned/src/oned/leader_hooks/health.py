"""Tracks whether the leader hook keeps failing, from the attempts that ``runner`` reports.

A resident hook runs inside the daemon for as long as the server leads. A rehearsal may find the
*cause* of a failure. A *hook verdict* is the message about a failing hook.
"""

import math
import time

FAILURES = 2
"""After this many consecutive failures, the leader hook is reported as failing."""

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
        """Reset the count of consecutive failures, before the first attempt in a role."""
        self._failures = 0

    def begin_attempt(self, *, is_resident: bool) -> None:
        """Record the start of a run. A resident hook counts as working after ``WORKS_SECONDS``.

        Such a hook does not return when it succeeds.
        """
        self._works_at = time.monotonic() + WORKS_SECONDS if is_resident else math.inf

    def end_attempt(self, error: str | None) -> None:
        """Count a failed run and keep its error, or reset the count if ``error`` is None."""
        self._works_at = math.inf
        self._failures = 0 if error is None else self._failures + 1
        self._error = error or ""

    def note_rehearsal(self, cause: str, changed_ns: int | None) -> bool:
        """Record a rehearsal's ``cause`` ("" if it passed) and the ctime of the hook's file.

        The hook counts as repaired if the rehearsal passed, and the previous one failed or saw
        another ctime. That increments ``repairs``, and clears all failures.

        Returns:
            Whether the hook was failing until this repair, and so should be retried immediately.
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
        """Return the verdict for a server that leads, and remember it for when it has stepped down.

        The verdict has the hook's last error if the hook keeps failing. Otherwise it is
        ``address_failure``, which describes a floating IP that cannot be renewed, or is "".
        """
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
        """Return how the hook failed when this server last led, if that is recent, or else "".

        Without this, a former leader would immediately look fit to lead again.
        """
        is_recent = self._verdict and time.monotonic() - self._judged_at < REMEMBER_SECONDS
        return f"{self._verdict}, when it last led" if is_recent else ""
