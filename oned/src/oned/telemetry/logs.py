"""Configures logging, as JSON or OpenNebula's ``lines``, to one of the ``destinations``.

Every module logs through ``structlog.get_logger()``, with a lower-case phrase and facts as fields.
Libraries' records (``logging``) get the same format. Only ``setup`` knows levels and formats.
"""

import json
import logging
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

import structlog
from aiohttp.http_exceptions import HttpProcessingError
from aiohttp.web import RequestPayloadError

from oned.telemetry.lines import GATHER, Lines

if TYPE_CHECKING:
    from structlog.typing import EventDict, Processor, WrappedLogger

    from oned.telemetry.destinations import Stream

__all__ = ["SECRET_FIELDS", "identify", "setup"]

LEVELS = (logging.ERROR, logging.WARNING, logging.INFO, logging.DEBUG, logging.DEBUG, logging.DEBUG)
"""The level for each ``LOG/DEBUG_LEVEL`` from 0 to 5.

OpenNebula's three debug levels map to one.
"""

LIBRARY_LEVELS = (
    logging.ERROR,
    logging.WARNING,
    logging.WARNING,
    logging.WARNING,
    logging.INFO,
    logging.DEBUG,
)
"""The libraries' level for each ``DEBUG_LEVEL``. Levels 4 and 5 add only their output."""

SECRET_FIELDS = frozenset(
    {"auth", "authorization", "password", "secret", "session", "token", "token_password"}
)
"""Fields that are always redacted, in case one is logged by mistake."""


class _Malformed(logging.Filter):
    """Logs a malformed HTTP request without its content, which may include a password.

    At most one line is logged per second.
    """

    def __init__(self) -> None:
        super().__init__()
        self._next = 0.0

    def filter(self, record: logging.LogRecord) -> bool:
        """Strip the exception from a record about a malformed request, and lower it to a warning.

        Return False, which drops it, if another passed within a second. Other records pass
        unchanged.
        """
        error = record.exc_info[1] if record.exc_info else None
        if not isinstance(error, HttpProcessingError | RequestPayloadError):
            return True
        now = time.monotonic()
        if now < self._next:
            return False
        self._next = now + 1.0
        record.exc_info = record.exc_text = None
        record.msg = f"malformed request: {record.msg}"
        if record.levelno > logging.WARNING:
            record.levelno = logging.WARNING
            record.levelname = "WARNING"
        return True


_malformed = _Malformed()


class _Origin:
    """Adds the fields from ``identify`` to each record that does not have them."""

    tell: Callable[[], Mapping[str, object]] = staticmethod(dict)
    lines: Lines | None = None
    stream: Stream | None = None

    def __call__(self, _logger: WrappedLogger, _method: str, event: EventDict) -> EventDict:
        """Add the server's identity fields that ``event`` lacks, and return it."""
        for key, value in self.tell().items():
            event.setdefault(key, value)
        return event


_origin = _Origin()


def identify(tell: Callable[[], Mapping[str, object]]) -> None:
    """Add the server's identity to every JSON record from now on.

    Args:
        tell: returns the fields zone, server and term. Called for each record, from any thread.
    """
    _origin.tell = tell


def set_zone_id(zone_id: int) -> None:
    """Set the zone ID in the ``[Z0]`` prefix of text logs, once it is read from the database."""
    if _origin.lines is not None:
        _origin.lines.zone_id = zone_id


def setup(level: int, stream: Stream | None = None, lines: Lines | None = None) -> None:
    """Send logs at the given ``DEBUG_LEVEL`` to ``stream``, by default standard error.

    May be called again, with another level or stream.

    Args:
        level: 0 errors, 1 warnings, 2 events, 3 traffic, 4 and 5 also the libraries' records.
        stream: the destination.
        lines: OpenNebula's format; JSON if None.

    Raises:
        ValueError: the level is out of range. The configuration has already checked it.
    """
    if not 0 <= level < len(LEVELS):
        raise ValueError(f"DEBUG_LEVEL is 0 to {len(LEVELS) - 1}, not {level}")
    _origin.lines = lines
    target: Any = stream if stream is not None else sys.stderr
    _origin.stream = stream
    shared: list[Processor] = [
        structlog.contextvars.merge_contextvars,
        structlog.processors.add_log_level,
        # A text log belongs to one server, so its lines omit the identity.
        *(
            [_origin, structlog.processors.TimeStamper(fmt="iso", utc=True)]
            if not lines
            else GATHER
        ),
        structlog.processors.StackInfoRenderer(),
        _redact,
    ]
    rendering = [
        structlog.processors.format_exc_info,
        lines or structlog.processors.JSONRenderer(),
    ]
    structlog.configure(
        processors=[*shared, *rendering],
        wrapper_class=structlog.make_filtering_bound_logger(LEVELS[level]),
        logger_factory=structlog.WriteLoggerFactory(file=target),
        cache_logger_on_first_use=False,  # so that a second setup reaches every module's logger
    )
    handler = logging.StreamHandler(target)
    handler.setFormatter(
        structlog.stdlib.ProcessorFormatter(
            foreign_pre_chain=[*shared, structlog.stdlib.add_logger_name],
            processors=[structlog.stdlib.ProcessorFormatter.remove_processors_meta, *rendering],
        )
    )
    logging.getLogger("aiohttp.server").addFilter(_malformed)
    root = logging.getLogger()
    for old in [installed for installed in root.handlers if installed.name == __name__]:
        root.removeHandler(old)
    handler.name = __name__
    root.addHandler(handler)
    root.setLevel(LIBRARY_LEVELS[level])


def write_json(event: str, objects: Sequence[str]) -> None:
    """Log each JSON object on a line of its own, at any ``DEBUG_LEVEL``, with one write for all.

    A record for each API call would otherwise cost a third as much as the call. The objects must be
    in printable ASCII. Nothing is written until ``setup`` has been given a stream.
    """
    if not objects or _origin.stream is None:
        return
    if _origin.lines is not None:
        begin = f"{_origin.lines.prefix('AuM', 'info')}{event} "
        end = "\n"
    else:
        now = datetime.now(UTC).isoformat().replace("+00:00", "Z")
        fields = {"event": event, "level": "info", **_origin.tell(), "timestamp": now}
        begin = f'{json.dumps(fields)[:-1]}, "record": '
        end = "}\n"
    _origin.stream.write(begin + (end + begin).join(objects) + end)


def _redact(_logger: WrappedLogger, _method: str, event: EventDict) -> EventDict:
    """Replace the values of ``SECRET_FIELDS`` in ``event`` with asterisks, and return it."""
    for key in SECRET_FIELDS.intersection(event):
        event[key] = "***"
    return event
