"""Formats log records as OpenNebula does: ``Thu Dec 17 14:48:42 2026 [Z0][RCM][I]: text``.

Existing tools search for ``[E]`` and for the module. Fields follow the text as ``name=value``.
"""

import json
import re
import time
from typing import TYPE_CHECKING

from structlog.processors import CallsiteParameter, CallsiteParameterAdder

if TYPE_CHECKING:
    from structlog.typing import EventDict, Processor, WrappedLogger

_SOURCE = CallsiteParameter.PATHNAME

GATHER: list[Processor] = [CallsiteParameterAdder({_SOURCE})]
"""The processors that must run before ``Lines``."""

_LEVELS = {"error": ("E", 3), "warning": ("W", 4), "info": ("I", 6), "debug": ("D", 7)}
"""Each level's letter and syslog priority. Any other level, such as ``critical``, is an error."""

_MODULES = {
    "raft": "RCM",
    "node": "RCM",
    "storage": "DBM",
    "api": "ReM",
    "transactions": "ReM",
    "leader_hooks": "HKM",
}
"""OpenNebula's module name for each package. All others are ``ONE``, the daemon itself."""

_PACKAGE = re.compile(r".*/oned/(\w+)/")
_PLAIN = re.compile(r"""[^\s"'=\\]+""")


class Lines:
    """Formats a record as one or more lines.

    Args:
        zone_id: the number after the Z.
        ranked: start with the priority, such as ``<3>``, instead of the time. For syslog and the
            journal, which add the time themselves.
    """

    def __init__(self, zone_id: int, *, ranked: bool = False) -> None:
        self.zone_id = zone_id
        self._ranked = ranked

    def __call__(self, _logger: WrappedLogger, _method: str, event: EventDict) -> str:
        """Return a structlog event as text, with a prefix on each line.

        The standard keys, such as ``level``, are removed from ``event``.
        """
        level = event.pop("level", "")
        package = _PACKAGE.match(event.pop(_SOURCE.value, ""))
        module = _MODULES.get(package[1] if package else "", "ONE")
        more = [event.pop(name) for name in ("exception", "stack") if event.get(name)]
        text = " ".join(
            [str(event.pop("event", "")), *(f"{name}={_shown(v)}" for name, v in event.items())]
        )
        begin = self.prefix(module, level)
        # Prefix every line, so that a client's text cannot forge a record.
        whole = "\n".join(begin + line for line in "\n".join([text, *more]).splitlines())
        return whole.replace("\0", "\\0").encode("utf-8", "backslashreplace").decode()

    def prefix(self, module: str, level: str) -> str:
        """Return a line's prefix: the time or syslog priority, then zone, module and level."""
        letter, rank = _LEVELS.get(level, _LEVELS["error"])
        begin = f"<{rank}>" if self._ranked else f"{time.ctime()} "
        return f"{begin}[Z{self.zone_id}][{module}][{letter}]: "


def _shown(value: object) -> str:
    """Return a field's value as text, JSON-quoted if it is empty or has special characters."""
    text = str(value)
    return text if _PLAIN.fullmatch(text) else json.dumps(text, ensure_ascii=False)
