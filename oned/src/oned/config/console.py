"""The settings of the web console."""

from dataclasses import dataclass
from pathlib import Path

from oned.config import kinds
from oned.config.declarations import per_server, single
from oned.template import types


@dataclass(frozen=True, slots=True)
class ConsoleSettings:
    """CONSOLE: the pages below ``/console/`` on the API's port.

    Attributes:
        enabled: whether this server serves them.
        session_seconds: how long a login lasts. The maximum is that of an LDAP user's tokens.
        novnc: the directory with noVNC's ``core`` and ``vendor``; None tries the usual ones.
    """

    enabled: bool = single("ENABLED", types.BOOLEAN, True)
    session_seconds: int = single("SESSION_TIME", types.Integer(60, 86400), 28800)
    novnc: Path | None = per_server(single("NOVNC", kinds.OptionalPath(), None))
