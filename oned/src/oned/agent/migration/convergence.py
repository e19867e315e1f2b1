"""Decides when a live migration is given up, and describes its progress."""

from __future__ import annotations

from oned.agent.errors import Failed
from oned.agent.facets.migrations import Progress
from oned.agent.protocol.disks import MB

POLL_SECONDS = 1.0
SILENCE_SECONDS = 30
"""How long a migration may send nothing, after its first byte. It grows with TIMEOUTS/LIBVIRT."""
START_SHARE = 1 / 6
"""The share of the order's timeout that is allowed until the first byte is sent.

The target's QEMU may first touch all its memory.
"""
THROTTLE_MAX = 99
"""QEMU slows a guest down by this percentage at most."""
THROTTLED_PASSES, THROTTLED_SECONDS = 3, 10
"""A migration is given up when both have gone by at the highest throttle."""


class Convergence:
    def __init__(self, now: float, timeout_seconds: float, factor: float = 1) -> None:
        """Start to watch a migration at the time ``now``.

        A share of ``timeout_seconds``, the whole migration's timeout, is allowed for sending the
        first byte. ``factor`` scales how long the migration may then send nothing.
        """
        self._silence_seconds = round(SILENCE_SECONDS * factor)
        self._start_seconds = max(self._silence_seconds, round(timeout_seconds * START_SHARE))
        self._sent = 0
        self._sent_at = now
        self._limit: tuple[int, float] | None = None

    def check(self, progress: Progress | None, now: float) -> None:
        """Record the progress, and raise ``Failed`` if the migration stalls or cannot converge."""
        if progress and progress.sent != self._sent:
            self._sent = progress.sent
            self._sent_at = now
        seconds = self._silence_seconds if self._sent else self._start_seconds
        if now - self._sent_at >= seconds:
            raise Failed(
                f"The migration sent nothing for {seconds} seconds. Check the target, and"
                " the network between the hosts"
                + ("" if self._sent else ". If the guest is slow to start, raise MIGRATION_TIMEOUT")
            )
        if progress and progress.throttle >= THROTTLE_MAX:
            if self._limit is None:
                self._limit = progress.passes + THROTTLED_PASSES, now + THROTTLED_SECONDS
            if progress.passes >= self._limit[0] and now >= self._limit[1]:
                raise Failed(
                    "The migration does not converge: even throttled, the guest changes its memory"
                    " faster than it is sent. Try when it is less busy, or without --live"
                )


def describe(progress: Progress) -> str:
    """Format progress for users, as in ``75%, 256 of 1024 MiB left, pass 2``."""
    percent = 100 * max(progress.total - progress.remaining, 0) // max(progress.total, 1)
    line = f"{percent}%, {progress.remaining // MB} of {progress.total // MB} MiB left"
    if progress.passes > 1:
        line += f", pass {progress.passes}"
    if progress.throttle:
        line += f", guest throttled by {progress.throttle}%"
    return line
