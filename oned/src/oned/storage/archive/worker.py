"""The process that writes or reads an archive: one job per line of stdin, one reply on stdout.

A hanging mount, a slow bucket or compression cannot block the server, which can abort a job at any
time by killing the process. The process exits at the end of its input, and so with its server.
"""

import os
import signal
import sys
from contextlib import suppress
from pathlib import Path

import msgspec

from oned.base.errors import StorageError
from oned.config.archive import ArchiveSettings
from oned.model.standby import Standby
from oned.storage.archive import timestamps, upkeep
from oned.storage.archive.appending import Appender, Progress
from oned.storage.archive.catalog import Name, Point
from oned.storage.archive.restarting import Restart
from oned.storage.archive.tailing import Batch, Tail
from oned.storage.export import NICE
from oned.storage.sealed.keys import NO_KEYS, Keyring

_ERROR_CHARACTERS = 500


class Setup(msgspec.Struct):
    """The first line of input. ``scratch`` is a directory that only this process uses."""

    database: str
    scratch: str
    settings: ArchiveSettings
    keyring: Keyring = NO_KEYS


class _Job(msgspec.Struct, kw_only=True):
    """``clock`` is the zone's time: see ``timestamps.base``."""

    clock: int | None = None


class Append(_Job, tag=True):
    """A job that uploads new log entries: see ``Appender.append``."""

    confirmed_us: int | None
    list_again: bool = False


class KeepUp(_Job, tag=True):
    """A job that takes a snapshot and deletes expired files: see ``upkeep.keep_up``."""

    history: str
    may_delete: bool = True


class Read(_Job, tag=True):
    """A job that reads a standby's next entries: see ``Tail.read``."""

    history: str
    after: Point
    time_us: int


class StartAgain(_Job, tag=True):
    """A job that resynchronizes a standby from a snapshot: see ``Restart.next``."""

    after: Standby
    silence_us: int
    takes_any: bool

    @property
    def history(self) -> str:
        """The name of the archive folder that the standby zone follows."""
        return self.after.history


type Job = Append | KeepUp | Read | StartAgain


class Reply(msgspec.Struct):
    progress: Progress = Progress()
    batch: Batch = Batch()
    error: str = ""


def main() -> None:
    """Run jobs until stdin ends."""
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)  # a stopping server has one more job for it
    if not (first := sys.stdin.buffer.readline()):
        return
    setup = msgspec.json.decode(first, type=Setup)
    database = Path(setup.database)
    scratch = Path(setup.scratch)
    appender = None
    tail = restart = None
    jobs: msgspec.json.Decoder[Job] = msgspec.json.Decoder(Job)
    for job in map(jobs.decode, sys.stdin.buffer):
        reply = Reply()
        timestamps.follow(job.clock)
        try:
            if isinstance(job, Append):
                appender = appender or Appender(database, setup.settings, scratch, setup.keyring)
                reply.progress = appender.append(job.confirmed_us, list_again=job.list_again)
            elif (name := Name.parse(job.history)) is None:
                reply.error = f"{job.history} is not the name of a history"
            elif isinstance(job, Read):
                tail = tail or Tail(setup.settings.location, scratch, setup.keyring)
                reply.batch = tail.read(name, job.after, job.time_us)
            elif isinstance(job, StartAgain):
                restart = restart or Restart(
                    setup.settings.location, database, scratch, setup.keyring
                )
                reply.batch = restart.next(name, job.after, job.silence_us, takes_any=job.takes_any)
            else:
                os.nice(NICE)
                upkeep.keep_up(
                    database,
                    setup.settings,
                    name,
                    scratch,
                    may_delete=job.may_delete,
                    keyring=setup.keyring,
                )
        except (StorageError, OSError) as error:
            appender = None
            tail = None
            reply.error = str(error)[:_ERROR_CHARACTERS]
        with suppress(BrokenPipeError):  # the server was killed
            unsent = memoryview(msgspec.json.encode(reply) + b"\n")
            while unsent:
                unsent = unsent[os.write(sys.stdout.fileno(), unsent) :]


if __name__ == "__main__":
    main()
