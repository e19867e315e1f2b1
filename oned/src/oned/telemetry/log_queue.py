"""Writes the log from a thread of its own, so that a failing or stuck destination stops no call."""

import threading
from collections import deque
from typing import Self

import structlog

from oned.telemetry.destinations import Stream

WAITING_BYTES = 4 * 2**20
"""While this much text waits for the destination, further records are dropped."""

DRAIN_SECONDS = 2.0
"""How long a process that ends waits for its last records to be written."""

_log = structlog.get_logger()


class LogQueue:
    """A stream whose ``write`` neither fails nor waits for ``destination``.

    Records are written in order. Once the destination works again, a warning counts the lost ones.
    Leaving the ``with`` block waits for those that are queued.
    """

    def __init__(self, destination: Stream) -> None:
        """Start the thread that writes queued records to ``destination``."""
        self._destination = destination
        self._changed = threading.Condition()
        self._records: deque[str] = deque()
        self._size = self._lost = 0
        threading.Thread(target=self._run, name="log", daemon=True).start()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_error: object) -> None:
        """Wait up to ``DRAIN_SECONDS`` for the queued records to be written."""
        with self._changed:
            self._changed.wait_for(lambda: not self._records, DRAIN_SECONDS)

    def write(self, text: str, /) -> None:
        """Queue a record, or count it as lost if ``WAITING_BYTES`` are queued already."""
        with self._changed:
            if self._size >= WAITING_BYTES:
                self._lost += 1
                return
            self._records.append(text)
            self._size += len(text)
            self._changed.notify_all()

    def flush(self) -> None:
        """Do nothing: the thread flushes each record."""

    def _run(self) -> None:
        """Write queued records for ever. After catching up, log how many were lost, if any."""
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._records)
                text = self._records[0]
            is_written = self._deliver(text)
            lost = 0
            with self._changed:
                self._size -= len(text)
                if not is_written:
                    self._lost += 1
                elif len(self._records) == 1:
                    lost = self._lost
                    self._lost = 0
            if lost:
                _log.warning("the log could not be written, and lacks records", records=lost)
            with self._changed:
                self._records.popleft()  # last, so that __exit__ waits for the warning too
                self._changed.notify_all()

    def _deliver(self, text: str) -> bool:
        """Write and flush one record, and return True if that succeeded."""
        try:
            self._destination.write(text)
            self._destination.flush()
        except OSError, ValueError:
            return False
        return True
