"""The files through which agents and the keeper talk. They are in /run, so a reboot ends them.

Agents write only below ``INBOX``. A keeper reads what agents of other versions have written.
"""

from __future__ import annotations

import fcntl
import json
import os
import re
from contextlib import suppress
from pathlib import Path
from typing import Any, TypedDict

from oned.agent.protocol.gateways import Status

ROOT = Path("/run/onezone-gateways")
LOCK = ROOT / "keeper.lock"
"""The keeper holds its lock. It contains the keeper's process ID and ``VERSION``."""
LOG = ROOT / "keeper.log"
STATE = ROOT / "state.json"
WANTS_LEADER = ROOT / "wants-leader"
"""Exists while the keeper needs to know whether the leader can still reach the host."""

INBOX = ROOT / "inbox"
WANTED = INBOX / "wanted"
"""Has a file for each wanted gateway, named by its ID."""
PROTECTED = INBOX / "protected.json"
MARK = INBOX / "mark.json"
HEARD = INBOX / "heard"
"""An agent touches it when it hears from its leader."""

VERSION = str(Path(__file__).parents[4])
"""The directory of this version's sources."""


class State(TypedDict):
    """The keeper's gateways. It has done all that it was given before ``mark``."""

    gateways: dict[str, Status]
    mark: str


class Watched:
    """A JSON file that is parsed again only after it was replaced."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._stamp: object = None
        self._value: Any = None

    def read(self) -> Any:
        """Return the file's value, or None if it is missing or damaged."""
        if (current := stamp(self._path)) != self._stamp:
            self._stamp, self._value = current, read(self._path)
        return self._value


def keys(directory: Path) -> list[str]:
    """Return the names in a directory that are IDs. No two of them mean the same gateway."""
    return [it for it in os.listdir(directory) if re.fullmatch("0|[1-9][0-9]*", it)]


def stamp(path: Path) -> object:
    """Return a value that changes when a file is replaced or touched; None if it is missing."""
    try:
        status = path.stat()
    except OSError:
        return None
    return status.st_ino, status.st_mtime_ns


def read(path: Path) -> Any:
    """Return the value of a JSON file, or None if it is missing or damaged."""
    try:
        return json.loads(path.read_bytes())
    except (OSError, ValueError):
        return None


def write(path: Path, value: object) -> None:
    """Replace a JSON file atomically."""
    replace(path, json.dumps(value))


def replace(path: Path, text: str) -> bool:
    """Replace a file atomically unless it has this text already. Return True if it changed."""
    with suppress(OSError):
        if path.read_text() == text:
            return False
    temporary = path.with_name(f".{path.name}.new")
    temporary.write_text(text)
    temporary.replace(path)
    return True


def running_version() -> str | None:
    """Return the ``VERSION`` of the keeper that runs, or None if none does."""
    with suppress(FileNotFoundError), LOCK.open() as file:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return file.read().partition(" ")[2]
    return None


def note_leader() -> None:
    """Tell the keeper, if there is one, that the leader was heard just now."""
    with suppress(OSError):
        os.utime(HEARD)
