"""Recognizes a ``raft/vip.sh`` that cannot move the address, because it needs ``sudo``.

Every version of OpenNebula's script does, and the package's unit forbids it. Users edit their
copies, so a checksum would not recognize them.
"""

import asyncio
import re
from pathlib import Path

import structlog

from oned.base.errors import HookError
from oned.leader_hooks.process import execute

SCRIPT_BYTES = 256 << 10
"""Only this much of the script is searched."""

SUDO_SECONDS = 2.0

_ADDS_WITH_SUDO = re.compile(
    rb"^[^#\n]*\bsudo( +-\w+)* +\S*\bip( +-\w+)* +a\w* +(add|replace)\b", re.MULTILINE
)
_log = structlog.get_logger()


class SudoScript:
    """An installed script. It is examined ahead of time, so that a failover does not wait."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._is_refused: bool | None = None

    async def is_refused(self, *, afresh: bool = False) -> bool:
        """Return True if the script adds addresses with ``sudo``, and this process cannot use it.

        The answer is cached unless ``afresh`` is set. A new refusal is logged.
        """
        if afresh or self._is_refused is None:
            refusal = await _sudo_refusal() if await asyncio.to_thread(self._needs_sudo) else ""
            if refusal and not self._is_refused:
                _log.warning(
                    "the hook cannot use sudo, so the built-in hook moves the floating IP",
                    hook=str(self._path),
                    error=refusal,
                )
            self._is_refused = bool(refusal)
        return self._is_refused

    def _needs_sudo(self) -> bool:
        """Return True if the script has a command like ``sudo ip address add``; False if
        unreadable.
        """
        try:
            with self._path.open("rb") as file:
                return _ADDS_WITH_SUDO.search(file.read(SCRIPT_BYTES)) is not None
        except OSError:
            return False


async def _sudo_refusal() -> str:
    """Say why this process can run nothing through ``sudo`` without a password, or return ""."""
    try:
        result = await execute("sudo", "-n", "-l", seconds=SUDO_SECONDS)
    except HookError as error:
        return str(error)
    return (result.output or f"sudo ended with code {result.code}") if result.code else ""
