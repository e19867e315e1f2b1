"""``oned while-leading``: runs a program only while the server on this machine leads its zone."""

import os
import signal
import subprocess
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from oned.base.errors import ConfigError
from oned.cli.terminal import echo
from oned.cli.toolkit.own_zone import local_status
from oned.config import AdminSettings

POLL_SECONDS = 0.25
ANSWER_SECONDS = 2.0
"""A server that takes longer to answer no longer counts as the leader."""
STOP_SECONDS = 0.5
"""Between SIGTERM and SIGKILL."""
START_SECONDS = 3.0
"""How long a server must have led before the program starts. The program of the former leader
stops within the sum of the three times above."""


def leading_term(status: Mapping[str, Any]) -> int | None:
    """Return the term in which a server with this ``/status`` leads an active zone, or None."""
    leads = status.get("state") in ("leader", "solo") and status["serving"]
    is_active = leads and status["activation"] == "active" and not status.get("closed")
    return status["term"] if is_active else None


def run_while_leading(admin: AdminSettings, command: Sequence[str]) -> int:
    """Run ``command`` whenever this server leads an active zone, and stop it when that ends.

    Returns:
        The command's exit code, once it ends by itself.

    Raises:
        ConfigError: the command cannot be started.
    """

    def term() -> int | None:
        """Pause, then return the term in which the local server leads an active zone, or None."""
        time.sleep(POLL_SECONDS)
        return leading_term(local_status(admin, seconds=ANSWER_SECONDS))

    signal.signal(signal.SIGTERM, lambda *_: _exit())
    while True:
        led = term()
        since = time.monotonic()
        while led is not None and time.monotonic() - since < START_SECONDS:
            led = led if term() == led else None
        if led is None:
            continue
        echo(f"This server leads in term {led}: starting {command[0]}", err=True)
        try:
            process = subprocess.Popen(command, process_group=0)  # noqa: S603 (the user's command)
        except OSError as error:
            raise ConfigError(f"{command[0]} cannot be started: {error.strerror}") from None
        try:
            while term() == led:
                if (code := process.poll()) is not None:
                    return code if code >= 0 else 128 - code
        finally:
            _stop(process)
        echo(f"This server no longer leads an active zone: stopped {command[0]}", err=True)


def _exit() -> None:
    """Exit with code 0, and ignore any further SIGTERM so that the cleanup can finish."""
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    raise SystemExit(0)


def _stop(process: subprocess.Popen[bytes]) -> None:
    """Send SIGTERM to the program's process group, then SIGKILL, and wait for the program."""
    try:
        with suppress(ProcessLookupError, subprocess.TimeoutExpired):
            os.killpg(process.pid, signal.SIGTERM)
            process.wait(STOP_SECONDS)
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
