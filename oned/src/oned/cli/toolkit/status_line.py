"""Shows progress on standard error."""

import shutil
import sys
import time

from oned.cli.terminal import echo

_TERMINAL_SECONDS = 0.2
_LOG_SECONDS = 10.0


class StatusLine:
    """One line that a terminal overwrites. A log gets a new one every ten seconds."""

    def __init__(self) -> None:
        self._is_terminal = sys.stderr.isatty()
        self._due = 0.0 if self._is_terminal else time.monotonic() + _LOG_SECONDS

    def show(self, text: str) -> None:
        """Display ``text`` as the progress, or drop it if the next update is not yet due."""
        if (now := time.monotonic()) < self._due:
            return
        if self._is_terminal:
            self.close()
            echo(text[: shutil.get_terminal_size().columns - 1], err=True, nl=False)
        else:
            echo(text, err=True)
        self._due = now + (_TERMINAL_SECONDS if self._is_terminal else _LOG_SECONDS)

    def close(self) -> None:
        """Erase the progress line if standard error is a terminal."""
        if self._is_terminal:
            sys.stderr.write("\r\x1b[K")
            sys.stderr.flush()
