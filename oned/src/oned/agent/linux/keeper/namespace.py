"""Runs code and programs in a named network namespace, which ``ip netns`` shows too."""

from __future__ import annotations

import ctypes
import os
import subprocess
import threading
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO

from oned.agent.errors import Failed
from oned.agent.linux import programs

_CLONE_NEWNET = 0x4000_0000
_SECONDS = 30
_libc = ctypes.CDLL(None, use_errno=True)
_mounting = threading.Lock()
"""Two ``ip netns add`` at once may both mount their directory, which hides one namespace."""


class Namespace:
    def __init__(self, name: str) -> None:
        self.name = name
        self._path = Path("/run/netns", name)

    def create(self) -> None:
        """Create the namespace, unless it exists."""
        with _mounting:
            if not self._path.exists():
                run("ip", "netns", "add", self.name)

    def delete(self) -> None:
        """Remove its name. The kernel deletes it, with its links, once nothing uses it."""
        if self._path.exists():
            run("ip", "netns", "delete", self.name)

    @contextmanager
    def entered(self) -> Iterator[None]:
        """Put the calling thread into the namespace, for its new sockets and programs."""
        with open("/proc/thread-self/ns/net") as former, self._path.open() as own:
            _enter(own)
            try:
                yield
            finally:
                _enter(former)


def run(program: str, *arguments: str, text: str = "") -> None:
    """Run a program in the thread's namespace. Raise ``Failed`` with its errors if it fails."""
    try:
        done = subprocess.run(  # noqa: S603
            [programs.find(program), *arguments],
            input=text,
            capture_output=True,
            text=True,
            timeout=_SECONDS,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise Failed(f"{program} did not finish within {_SECONDS} seconds") from None
    if done.returncode:
        raise Failed(f"{program} failed: {' '.join(done.stderr.split()):.300}")


def ip(commands: Iterable[str]) -> None:
    """Run commands of ``ip`` in the thread's namespace, in one process."""
    run("ip", "-batch", "-", text="".join(f"{it}\n" for it in commands))


def set_kernel(settings: Mapping[str, int]) -> None:
    """Write files below /proc/sys/net in the thread's namespace. The kernel may lack some."""
    for name, value in settings.items():
        with suppress(FileNotFoundError), open(f"/proc/sys/net/{name}", "r+") as file:
            file.write(str(value))


def _enter(namespace: IO[str]) -> None:
    """Call setns(2), which Python has only from 3.12."""
    if _libc.setns(namespace.fileno(), _CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), namespace.name)
