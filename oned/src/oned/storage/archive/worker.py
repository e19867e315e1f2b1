"""The process that writes a server's archive: one job per line of stdin, one reply on stdout.

A hanging mount, a slow bucket or compression cannot block the server, which can abort a job at any
time by killing the process. The process exits at the end of its input, and so with its server.
"""

from __future__ import annotations

import os
import signal
import sys
from contextlib import suppress
from pathlib import Path

import msgspec

from oned.config.archive import ArchiveSettings
from oned.errors import StorageError
from oned.storage.archive import upkeep
from oned.storage.archive.appending import Appender, Progress
from oned.storage.archive.catalog import Name
from oned.storage.export import NICE

_ERROR_CHARACTERS = 500


class Setup(msgspec.Struct):
    """The first line of input. ``scratch`` is a directory that only this process uses."""

    database: str
    scratch: str
    settings: ArchiveSettings


class Append(msgspec.Struct, tag=True):
    """See ``Appender.append``."""

    confirmed_us: int | None
    list_again: bool = False


class KeepUp(msgspec.Struct, tag=True):
    """See ``upkeep.keep_up``."""

    history: str


class Reply(msgspec.Struct):
    progress: Progress = Progress()
    error: str = ""


def main() -> None:
    """Run jobs until stdin ends."""
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)  # a stopping server has one more job for it
    if not (first := sys.stdin.buffer.readline()):
        return
    setup = msgspec.json.decode(first, type=Setup)
    database, scratch, appender = Path(setup.database), Path(setup.scratch), None
    jobs: msgspec.json.Decoder[Append | KeepUp] = msgspec.json.Decoder(Append | KeepUp)
    for job in map(jobs.decode, sys.stdin.buffer):
        reply = Reply()
        try:
            if isinstance(job, Append):
                appender = appender or Appender(database, setup.settings, scratch)
                reply.progress = appender.append(job.confirmed_us, list_again=job.list_again)
            elif name := Name.parse(job.history):
                os.nice(NICE)
                upkeep.keep_up(database, setup.settings, name, scratch)
        except (StorageError, OSError) as error:
            appender, reply.error = None, str(error)[:_ERROR_CHARACTERS]
        with suppress(BrokenPipeError):  # the server was killed
            os.write(sys.stdout.fileno(), msgspec.json.encode(reply) + b"\n")


if __name__ == "__main__":
    main()
