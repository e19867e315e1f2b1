"""Runs commands on the CPU time that other processes leave."""

import os
import subprocess
import threading
from collections.abc import Sequence
from concurrent.futures import CancelledError
from contextlib import suppress
from pathlib import Path
from typing import IO

from lab import cpu_time
from tools import commands

_WHEN_IDLE = ("chrt", "--idle", "0", "nice", "-n", "19")


class IdleRunner:
    """Runs one command at a time at idle priority. Other threads may read its CPU time.

    Attributes:
        is_cancelled: set it before killing the command, so that its end is not taken for a result.
    """

    def __init__(self) -> None:
        self.is_cancelled = False
        self._lock = threading.Lock()
        self._session: int | None = None
        self._finished_seconds = 0.0

    def run(self, command: Sequence[str], log: IO[str]) -> int:
        """Run a command with its output in ``log``, and return its exit code.

        Raises:
            CancelledError: ``is_cancelled`` was set before the command ended.
        """
        if self.is_cancelled:
            raise CancelledError
        process = subprocess.Popen(
            [*_WHEN_IDLE, *command],
            cwd=commands.ROOT,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
        self._session = process.pid
        # Linux shares the CPU between sessions first, whatever their processes' priority.
        with suppress(OSError):
            Path(f"/proc/{process.pid}/autogroup").write_text("19")
        os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)  # Its times stay in /proc.
        with self._lock:
            self._finished_seconds += cpu_time.session_seconds(process.pid)
            self._session = None
        code = process.wait()
        if self.is_cancelled:
            raise CancelledError
        return code

    def cpu_seconds(self) -> float:
        """Return the CPU time of all commands so far, including the one that is running."""
        with self._lock:
            running = cpu_time.session_seconds(self._session) if self._session else 0
            return self._finished_seconds + running
