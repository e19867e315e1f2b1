"""Fences a server: a file takes it out of its zone while its process keeps running.

This lets an administrator inspect a misbehaving server, or keep it from doing harm. The server only
reads the file. In a pod the downward API writes it, and elsewhere the administrator does.
"""

import asyncio
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import structlog

from oned.base.background import until_tick

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

__all__ = ["FENCED", "FenceFile", "fenced_report"]

LOOK_SECONDS = 1.0
"""The polling interval.

The file may be replaced through a symbolic link, which not every file system reports to watchers.
"""

FENCED = "true"
"""The file's content for a fenced server. Surrounding white space is ignored."""

_CONTENT_MAX = 64

_log = structlog.get_logger()


@dataclass(slots=True)
class FenceFile:
    """Whether this server is fenced. A missing file means that it is not."""

    path: Path
    _is_up: bool = False

    def is_up(self) -> bool:
        """Read the file, and return True if it fences the server.

        If it is unreadable, log a warning and return the previous result.
        """
        try:
            with self.path.open("rb") as file:
                self._is_up = file.read(_CONTENT_MAX).strip() == FENCED.encode()
        except FileNotFoundError:
            self._is_up = False
        except OSError as error:
            _log.warning("the fence cannot be read", path=str(self.path), error=str(error))
        return self._is_up

    async def wait(self, *, up: bool) -> None:
        """Wait until the server is fenced (``up``), or no longer fenced."""
        while self.is_up() != up:  # noqa: ASYNC110 - a file, not an event of this process
            await asyncio.sleep(until_tick(LOOK_SECONDS))


def fenced_report(report: Mapping[str, Any]) -> dict[str, Any]:
    """Return ``/status`` of a fenced server, which has only the facts from its database."""
    unknown = {"match": None, "lag": None, "last_contact_seconds": None}
    return {
        **report,
        "state": "fenced",
        "leader_id": -1,
        "serving": False,
        "staleness_seconds": None,
        "members": [{**member, **unknown} for member in report["members"]],
        "certificates": {},
        "floating_addresses": {},
    }
