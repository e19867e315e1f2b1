"""Clients that write uniquely named objects, one call after the other, and note each outcome."""

import http.client
import itertools
import socket
import subprocess
import sys
import threading
import time
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from pathlib import Path

CONNECTION_REFUSED, CONNECTION_LOST = "connection refused", "connection lost"

PAUSE_SECONDS = 0.2
"""After an error."""

VMS_PER_COMMAND = 150
"""A command starts slowly, so it makes many calls, and has one under way when a fault comes."""

type Write = Callable[[http.client.HTTPConnection, str], str]
"""Writes an object with this name, and returns the server's error, or an empty string."""

_NUMBERS = itertools.count()


class Caller(ABC):
    """A client in a thread of its own. It never repeats a call that has failed.

    Attributes:
        acknowledged: the names of the objects whose writes have succeeded.
        errors: how often each error has ended a call.
        longest_wait: the longest time between two answers or errors, in seconds.
    """

    def __init__(self) -> None:
        self.acknowledged: list[str] = []
        self.errors: Counter[str] = Counter()
        self.longest_wait = 0.0
        self._waits_since = 0.0
        self._name = f"client{next(_NUMBERS)}"
        self._is_finishing = threading.Event()
        self._is_closed = False
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._has_finished = False

    def has_named(self, name: str) -> bool:
        """Whether an object with this name is one of this client's."""
        return name.startswith(f"{self._name}-")

    def start(self) -> None:
        self._thread.start()

    def finish(self) -> None:
        """Let the present call end, and begin no other."""
        self._is_finishing.set()

    def hangs(self, since: float, seconds: float) -> bool:
        """Wait for the end of the last call. Return True if it is silent for ``seconds`` instead.

        Silence before ``since``, a monotonic time, does not count.
        """
        while (left := max(since, self._waits_since) + seconds - time.monotonic()) > 0:
            self._thread.join(left)
            if not self._thread.is_alive():
                break
        if not (self._has_finished or self._thread.is_alive()):
            raise RuntimeError(f"{self._name} has crashed")
        return not self._has_finished

    def close(self) -> None:
        """End the thread. A call that this cuts off is not counted."""
        self._is_closed = True
        self.finish()
        while self._thread.is_alive():
            self._interrupt()
            self._thread.join(PAUSE_SECONDS)

    def _run(self) -> None:
        for number in itertools.count():
            if self._is_finishing.is_set():
                break
            self._waits_since = time.monotonic()
            if error := self._call(f"{self._name}-{number}"):
                self._note(error=error)
                self._is_finishing.wait(PAUSE_SECONDS)
        self._has_finished = True

    def _note(self, *, written: str = "", error: str = "") -> None:
        """Record the name of an acknowledged object, or an error."""
        if self._is_closed:
            return
        now = time.monotonic()
        self.longest_wait = max(self.longest_wait, now - self._waits_since)
        self._waits_since = now
        if error:
            self.errors[error] += 1
        else:
            self.acknowledged.append(written)

    @abstractmethod
    def _call(self, name: str) -> str:
        """Write and note objects whose names start with ``name``. Return the error, if any."""

    @abstractmethod
    def _interrupt(self) -> None:
        """Make the present call end, from another thread."""


class Program(Caller):
    """A program that keeps its connection, and has no timeout."""

    def __init__(self, host: str, port: int, write: Write) -> None:
        super().__init__()
        self._address = host, port
        self._connection = http.client.HTTPConnection(host, port)
        self._write = write

    def _run(self) -> None:
        with closing(self._connection):
            super()._run()

    def _call(self, name: str) -> str:
        try:
            if self._connection.sock is None:
                # http.client would hide the socket from _interrupt until it is connected.
                self._connection.sock = sock = socket.socket()
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                sock.connect(self._address)
            error = self._write(self._connection, name)
        except (OSError, http.client.HTTPException) as failure:
            self._connection.close()
            is_refused = isinstance(failure, ConnectionRefusedError)
            return CONNECTION_REFUSED if is_refused else CONNECTION_LOST
        if not error:
            self._note(written=name)
        return error

    def _interrupt(self) -> None:
        if (sock := self._connection.sock) is not None:
            with suppress(OSError):
                sock.shutdown(socket.SHUT_RDWR)


class Command(Caller):
    """``onetemplate instantiate``, run again whenever it ends."""

    def __init__(self, template: int, environment: Mapping[str, str]) -> None:
        super().__init__()
        self._template = template
        self._environment = {**environment, "PYTHONUNBUFFERED": "1"}
        self._process: subprocess.Popen[str] | None = None

    def _call(self, name: str) -> str:
        line = [str(Path(sys.executable).with_name("onetemplate")), "instantiate"]
        line += [str(self._template), "--hold", "--name", f"{name}-%i"]
        self._process = process = subprocess.Popen(
            [*line, "--multiple", str(VMS_PER_COMMAND)],
            env=self._environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        created, message = 0, ""
        with process:
            assert process.stdout is not None
            for row in process.stdout:
                if row.startswith("VM ID:"):
                    self._note(written=f"{name}-{created}")
                    created += 1
                else:
                    message = message or row.strip()
        if process.returncode or created != VMS_PER_COMMAND:
            return f"exit code {process.returncode} after {created} VMs: {message}"
        return ""

    def _interrupt(self) -> None:
        if self._process is not None:
            self._process.kill()
