"""Where logs go: ``LOG/SYSTEM`` of oned.conf, as in OpenNebula."""

from __future__ import annotations

import os
import sys
import syslog
from collections.abc import Mapping
from logging import LogRecord, makeLogRecord
from logging.handlers import RotatingFileHandler
from pathlib import Path
from typing import Protocol, TextIO

from oned.errors import ConfigError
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
        return stream, Lines(zone_id)
    return stream, Lines(zone_id, ranked=True) if _is_journal(stream, environ) else None


def _is_journal(stream: TextIO, environ: Mapping[str, str]) -> bool:
    try:
        found = os.fstat(stream.fileno())
    except (OSError, ValueError):
        return False
    return environ.get("JOURNAL_STREAM") == f"{found.st_dev}:{found.st_ino}"


class LogFile:
    """A log file that is rotated by size, and reopened if something else renames it."""

    def __init__(self, path: Path, size: int = FILE_BYTES, kept: int = FILES_KEPT) -> None:
        try:
            path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
            self._handler = _Handler(
                path, maxBytes=size, backupCount=kept, encoding="utf-8", errors="backslashreplace"
            )
        except OSError as error:
            raise ConfigError(
                f"the log {path} cannot be written ({error.strerror}): let the server's user write"
                ' there, or set LOG = [ SYSTEM = "std" ] in oned.conf'
            ) from None

    def write(self, text: str, /) -> None:
        """Append a record. A failure does not stop the server."""
        self._handler.handle(makeLogRecord({"msg": text.removesuffix("\n")}))

    def flush(self) -> None:
        """Do nothing: each record is flushed when it is written."""

    def close(self) -> None:
        self._handler.close()


class _Handler(RotatingFileHandler):
    _is_told = False

    def emit(self, record: LogRecord) -> None:
        # logrotate, and OpenNebula's "one start", rename the file.
        if self.stream and not self._is_in_place(self.stream):
            self.stream.close()
            self.stream = None  # the next write opens it
        super().emit(record)

    def _is_in_place(self, stream: TextIO) -> bool:
        try:
            return os.path.samestat(Path(self.baseFilename).stat(), os.fstat(stream.fileno()))
        except OSError:
            return False

    def handleError(self, record: LogRecord) -> None:  # noqa: ARG002, N802 (logging's own name)
        """Report once, on standard error, that the log cannot be written."""
        if not self._is_told:
            self._is_told = True
            print(f"{self.baseFilename} is not written: {sys.exc_info()[1]}", file=sys.stderr)  # noqa: T201


class Syslog:
    """Writes to syslog, with the priority at the start of each line."""

    def __init__(self) -> None:
        syslog.openlog("oned", syslog.LOG_PID, syslog.LOG_DAEMON)

    def write(self, text: str, /) -> None:
        for line in text.splitlines():
            rank, _, rest = line.removeprefix("<").partition(">")
            syslog.syslog(int(rank), rest)

    def flush(self) -> None:
        """Do nothing: there is no buffer."""
