"""A program that runs in the background, and that a later keeper can adopt."""

from __future__ import annotations

import os
import select
import signal
import subprocess
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from oned.agent.backoff import Backoff
from oned.agent.linux import programs
from oned.agent.linux.keeper import mailbox

_RESTART = Backoff(first=1, most=30)
_STEADY_SECONDS = 60
_KILL_SECONDS = 5


class Daemon:
    """Starts, signals and watches one program. Only one thread at a time may use it.

    Attributes:
        started_at: the monotonic time of its last start.
    """

    def __init__(self, program: str, arguments: Sequence[str], directory: Path) -> None:
        """Adopt the process that an earlier keeper has recorded in ``directory``, if it runs."""
        self._program = program
        self._arguments = arguments
        self._record = directory / f"{program}.process"
        self._errors = directory / f"{program}.errors"
        self._child: subprocess.Popen[bytes] | None = None
        self._descriptor: int | None = None
        self._pause = 0.0
        recorded: tuple[int, str, float] = mailbox.read(self._record) or (0, "", 0.0)
        self._pid, began, self.started_at = recorded
        with suppress(OSError):
            if _began(self._pid) == began:
                self._descriptor = os.pidfd_open(self._pid)

    def runs(self, wait_seconds: float = 0) -> bool:
        """Return True if the program still runs, after waiting so long for its end."""
        if self._descriptor is not None:
            poll = select.poll()
            poll.register(self._descriptor, select.POLLIN)
            if poll.poll(wait_seconds * 1000):
                os.close(self._descriptor)
                self._descriptor = None
                if self._child:
                    self._child.wait()
        return self._descriptor is not None

    def is_due(self) -> bool:
        """Return True if it does not run, and the pause after its last start is over."""
        return not self.runs() and time.monotonic() >= self.started_at + self._pause

    def start(self) -> None:
        """Start it in the thread's namespace. Starts in quick succession lengthen the pause."""
        is_steady = time.monotonic() - self.started_at > _STEADY_SECONDS
        self._pause = _RESTART.after(0 if is_steady else self._pause)
        self.started_at = time.monotonic()
        with self._errors.open("wb") as errors:
            self._child = subprocess.Popen(  # noqa: S603
                [programs.find(self._program), *self._arguments],
                stdin=subprocess.DEVNULL,
                stdout=errors,
                stderr=errors,
                cwd="/",
                start_new_session=True,
            )
        self._pid = self._child.pid
        self._descriptor = os.pidfd_open(self._pid)
        mailbox.write(self._record, (self._pid, _began(self._pid), self.started_at))

    def reload(self) -> None:
        """Have it read its files again."""
        self._send(signal.SIGHUP)

    def end(self) -> None:
        """Ask it to end, without waiting. It can then be started again without a pause."""
        self._pause = 0
        self._send(signal.SIGTERM)

    def kill(self) -> None:
        """End it and its children, and wait for that. It can be started again without a pause."""
        self._pause = 0
        if self.runs():
            with suppress(ProcessLookupError):
                os.killpg(self._pid, signal.SIGKILL)
            self.runs(_KILL_SECONDS)

    def failure(self) -> str:
        """Return a message that it does not run, with its last words."""
        words = ""
        with suppress(OSError):
            words = " ".join(self._errors.read_text(errors="replace").split())
        return f"{self._program} has ended: {words[-300:] or 'see the syslog of the host'}"

    def _send(self, number: signal.Signals) -> None:
        if self._descriptor is not None:
            with suppress(ProcessLookupError):
                signal.pidfd_send_signal(self._descriptor, number)


def _began(pid: int) -> str:
    """Return a process's start time, which tells it from a later one with the same ID."""
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[19]
