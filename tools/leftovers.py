"""Stops the processes that a test run started, also those that became daemons."""

import os
import signal
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

GRACE_SECONDS = 20


@contextmanager
def stopped_afterwards() -> Iterator[None]:
    """Mark each process started in this block by an inherited variable, and stop it at the end."""
    variable = f"ONEZONE_RUN_{uuid.uuid4().hex}"
    os.environ[variable] = "1"
    try:
        yield
    finally:
        del os.environ[variable]
        for number in (signal.SIGTERM, signal.SIGKILL):
            for pid in _marked(variable):
                with suppress(ProcessLookupError):
                    os.kill(pid, number)
            deadline = time.monotonic() + GRACE_SECONDS
            while _marked(variable) and time.monotonic() < deadline:
                time.sleep(0.1)


def _marked(variable: str) -> list[int]:
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # it has ended, or belongs to another user
            if f"{variable}=1".encode() in (process / "environ").read_bytes().split(b"\0"):
                found.append(int(process.name))
    return found
