"""Finds out whether a database is current, and describes the age of a backup's data.

The age alone cannot tell an outdated database from an idle zone, so the server is asked.
"""

import time
from datetime import UTC, datetime, timedelta
from pathlib import Path

import click

from oned.cli.polling import attempts
from oned.cli.settings import settings
from oned.cli.terminal import echo
from oned.cli.toolkit.own_zone import local_status
from oned.storage.snapshot import Header

STALE_SECONDS = 10.0
"""A server whose tables may be older than this has lost contact with its leader."""

CUT_OFF = "its server is not in contact with a leader, or is still catching up"

_POLL_SECONDS = 1.0
_TIME_MAX = 1 << 37
"""The bound on a valid timestamp, in Unix seconds."""


class Outdated(click.ClickException):
    """The database may lack changes of its zone."""


def wait_until_current(config_path: Path, seconds: float) -> str:
    """Wait for the local server to be up to date. Return why it is not, or an empty string."""
    admin = settings(config_path)[0].admin
    for _ in attempts(seconds, _POLL_SECONDS):
        status = local_status(admin)
        staleness = status.get("staleness_seconds")
        if staleness is not None and staleness <= STALE_SECONDS:
            return ""
    return CUT_OFF if status else "its server does not run"


def report(reason: str, *, is_fatal: bool) -> None:
    """Warn that the database may be outdated, or raise ``Outdated`` if ``is_fatal``.

    An empty ``reason`` means that it is current, and nothing happens.
    """
    if reason and is_fatal:
        raise Outdated(f"The database may be outdated: {reason}. Back up another server.")
    if reason:
        echo(f"Warning: the database may be outdated: {reason}.", err=True)


def last_change(header: Header) -> str | None:
    """Return the time of a backup's last change in RFC 3339, if the file has it."""
    if not 0 < header.changed_at < _TIME_MAX:
        return None
    return f"{datetime.fromtimestamp(header.changed_at, UTC):%Y-%m-%dT%H:%M:%SZ}"


def describe_age(header: Header) -> str:
    """Return a sentence about the age of a backup's data."""
    if (moment := last_change(header)) is None:
        return "The backup does not record the time of its last change."
    age = timedelta(seconds=max(int(time.time()) - header.changed_at, 0))
    return f"The backup's last change is from {moment} ({age} ago)."
