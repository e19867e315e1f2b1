"""The command ``oned``, and ``python -m oned``."""

import os
import signal


def main() -> None:
    """Run it, and end on SIGTERM from the start.

    The kernel drops a signal to a container's first process unless it has a handler. The server
    installs its own after a second or two: a pod deleted before would use up its grace period.
    """
    if os.getpid() == 1:
        signal.signal(signal.SIGTERM, lambda number, _: os._exit(128 + number))
    from oned.cli.server import main as command  # noqa: PLC0415 (loading is most of that time)

    command.main()


if __name__ == "__main__":
    main()
