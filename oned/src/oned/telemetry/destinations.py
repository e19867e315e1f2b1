"""Where logs go: ``LOG/SYSTEM`` of oned.conf, as in OpenNebula."""

import os
import sys
import syslog
import threading
from collections.abc import Mapping
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from typing import IO, Any, Protocol, TextIO

from oned.base.errors import ConfigError
from oned.telemetry.lines import Lines

FILE_BYTES = 32 * 2**20
"""A log file of this size is rotated to ``oned.log.1``."""

FILES_KEPT = 9


class Stream(Protocol):
    """A destination of log records."""

    def write(self, text: str, /) -> object:
        """Write a record, which ends in a newline."""
        ...

    def flush(self) -> object:
        """Make the written records visible."""
        ...


def choose(
    system: str, zone_id: int, file: Path, environ: Mapping[str, str], error: TextIO | None = None
) -> tuple[Stream, Lines | None]:
    """Return the stream for ``LOG/SYSTEM``, and its formatter; None means JSON.

    Args:
        system: file, syslog or std.
        zone_id: appears in each line.
        file: the log's path, if ``system`` is file.
        environ: has ``JOURNAL_STREAM`` if systemd captures the output.
        error: standard error.

    Raises:
        ConfigError: the file cannot be written.
    """
    if system == "file":
        return LogFile(file), Lines(zone_id)
    if system == "syslog":
        return Syslog(), Lines(zone_id, ranked=True)
    stream = error if error is not None else sys.stderr
    if stream.isatty():
        return Descriptor(stream), Lines(zone_id)
    lines = Lines(zone_id, ranked=True) if _is_journal(stream, environ) else None
    return Descriptor(stream), lines


def _is_journal(stream: TextIO, environ: Mapping[str, str]) -> bool:
    """Return True if ``stream`` is connected to systemd's journal, by ``JOURNAL_STREAM``."""
    try:
        status = os.fstat(stream.fileno())
    except OSError, ValueError:
        return False
    return environ.get("JOURNAL_STREAM") == f"{status.st_dev}:{status.st_ino}"


class Descriptor:
    """An open file, written without a buffer.

    A buffer would keep the records that failed, and a write that hangs would keep its lock, which
    Python needs to exit.
    """

    def __init__(self, file: IO[Any]) -> None:
        self._file = file
        self._is_cut = False

    def write(self, text: str, /) -> None:
        """Write a record, on a new line if the last one was cut off."""
        rest = (b"\n" if self._is_cut else b"") + text.encode(errors="backslashreplace")
        while rest:
            count = os.write(self._file.fileno(), rest)
            self._is_cut = not rest[:count].endswith(b"\n")
            rest = rest[count:]

    def flush(self) -> None:
        """Do nothing: there is no buffer."""


class LogFile:
    """A log file that is rotated by size, and reopened if something else renames it."""

    def __init__(self, path: Path, size: int = FILE_BYTES, kept: int = FILES_KEPT) -> None:
        """Open ``path`` for appending, creating its directory, or raise ``ConfigError``.

        The file is rotated at ``size`` bytes, and ``kept`` older files are retained.
        """
        self._path = path.absolute()
        self._size = size
        self._kept = kept
        self._lock = threading.Lock()
        self._is_told = False
        try:
            path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
            self._file = self._path.open("ab", buffering=0)
        except OSError as error:
            raise ConfigError(
                f"the log {path} cannot be written ({error.strerror}): let the server's user write"
                ' there, or set LOG = [ SYSTEM = "std" ] in oned.conf'
            ) from None
        self._output = Descriptor(self._file)

    def write(self, text: str, /) -> None:
        """Append a record. The first failure is also reported on standard error.

        Raises:
            OSError: the record is lost.
        """
        with self._lock:
            try:
                self._make_room(len(text))
                self._output.write(text)
            except OSError as error:
                if not self._is_told:
                    self._is_told = True
                    Descriptor(sys.stderr).write(f"{self._path} is not written: {error}\n")
                raise

    def flush(self) -> None:
        """Do nothing: there is no buffer."""

    def close(self) -> None:
        self._file.close()

    def _make_room(self, needed: int) -> None:
        """Rotate the file if ``needed`` more bytes would not fit, or reopen it if it was
        renamed.
        """
        opened = os.fstat(self._file.fileno())
        # logrotate, and OpenNebula's "one start", rename the file.
        if self._path.exists() and os.path.samestat(self._path.stat(), opened):
            if not opened.st_size or opened.st_size + needed <= self._size:
                return
            names = [self._path, *(Path(f"{self._path}.{n + 1}") for n in range(self._kept))]
            for newer, older in reversed(list(pairwise(names))):
                with suppress(FileNotFoundError):
                    newer.replace(older)
        former = self._file
        self._file = self._path.open("ab", buffering=0)
        self._output = Descriptor(self._file)
        former.close()


class Syslog:
    """Writes to syslog, with the priority at the start of each line."""

    def __init__(self) -> None:
        syslog.openlog("oned", syslog.LOG_PID, syslog.LOG_DAEMON)

    def write(self, text: str, /) -> None:
        """Send each line to syslog, with the priority from its prefix, such as ``<3>``."""
        for line in text.splitlines():
            rank, _, rest = line.removeprefix("<").partition(">")
            syslog.syslog(int(rank), rest)

    def flush(self) -> None:
        """Do nothing: there is no buffer."""
