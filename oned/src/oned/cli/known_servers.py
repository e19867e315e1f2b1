"""Remembers the servers behind the saved endpoint, for a command that finds it dead or frozen.

The file ``~/.one/one_servers`` is a cache: if it cannot be read or written, nothing is remembered.
An endpoint that was named only by an option or a variable is never recorded.
"""

import os
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple
lazy import json

from oned.base import textfiles


class Known(NamedTuple):
    """The endpoints of a zone's servers, and the ``history`` that each must report."""

    history: str = ""
    servers: tuple[str, ...] = ()


def load(endpoint: str) -> Known:
    """Return what a probe has last told of the zone at ``endpoint``, or an empty ``Known``."""
    with suppress(OSError, ValueError, TypeError, RecursionError):
        if path := _path(endpoint):
            saved_for, history, servers = json.loads(path.read_bytes())
            if saved_for == endpoint:
                return Known(str(history), tuple(map(str, servers)))
    return Known()


def save(endpoint: str, known: Known) -> None:
    """Replace the file atomically, if ``endpoint`` is the saved one and ``known`` is news."""
    with suppress(OSError):
        if (path := _path(endpoint)) and known != load(endpoint):
            temporary = path.with_name(f".{path.name}.{os.getpid()}")
            try:
                temporary.write_text(json.dumps([endpoint, *known]), encoding="utf-8")
                temporary.replace(path)
            finally:
                temporary.unlink(missing_ok=True)


def _path(endpoint: str) -> Path | None:
    """Return the file's path if ``~/.one/one_endpoint`` has ``endpoint``, and otherwise None."""
    directory = Path(os.environ.get("HOME", "/")) / ".one"
    with suppress(OSError, textfiles.NotText):
        if textfiles.first_line(textfiles.read_text(directory / "one_endpoint")) == endpoint:
            return directory / "one_servers"
    return None
