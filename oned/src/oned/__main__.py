"""The command ``oned``, and ``python -m oned``."""

import os
import signal

from oned.cli import startup


def main() -> None:
    """Run the ``oned`` command. As PID 1, first install a handler that exits on SIGTERM.

    The kernel drops a signal to a container's first process unless it has a handler. The server
    installs its own only after a second or two, and a pod deleted before that would use up its
    grace period.
    """
    if os.getpid() == 1:
        signal.signal(signal.SIGTERM, lambda number, _: os._exit(128 + number))
    with startup.fast_imports():
        startup.import_lazily(*startup.CLICK)
        from oned.cli.server import main as command  # noqa: PLC0415 (loading is most of that time)

    command.main()


if __name__ == "__main__":
    main()
