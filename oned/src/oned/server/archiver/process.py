"""Runs the jobs of ``oned.storage.archive.worker`` in a process that is started on demand."""

import asyncio
import shutil
import sys
import tempfile
import time
from asyncio.subprocess import PIPE, Process
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import msgspec

from oned.base.errors import describe
from oned.config.archive import ArchiveSettings
from oned.storage.archive import timestamps
from oned.storage.archive.worker import Job, Reply, Setup
from oned.storage.sealed.keys import NO_KEYS, Keyring

_SCRATCH = ".archive-"
_REPLY_BYTES = 128 << 20
"""More than the largest log entry."""

_EXIT_SECONDS = 2.0
"""A process that waits for a dead mount may not end even when it is killed."""


def clear(directory: Path) -> None:
    """Remove the temporary files of a server that was killed."""
    for left_over in directory.glob(f"{_SCRATCH}*"):
        shutil.rmtree(left_over, ignore_errors=True)


class Worker:
    """Runs one job at a time in a worker process. Close it after cancelling a job."""

    def __init__(
        self,
        database: Path,
        settings: ArchiveSettings,
        wall: Callable[[], float] = time.time,
        keyring: Keyring = NO_KEYS,
    ) -> None:
        self._keyring = keyring
        self._wall = wall
        self._database = database
        self._settings = settings
        self._process: Process | None = None
        self._scratch = ""

    async def do(self, job: Job, seconds: float) -> Reply:
        """Run a job in the worker process, starting that if necessary, and return its reply.

        If the process fails, or does not answer within ``seconds``, kill it and return a reply with
        an error.
        """
        try:
            async with asyncio.timeout(seconds):
                process = self._process or await self._start()
                job.clock = timestamps.base(self._wall)
                _send(process, job)
                assert process.stdout is not None
                if line := await process.stdout.readline():
                    return msgspec.json.decode(line, type=Reply)
                error = f"the archive's worker process ended with {await process.wait()}"
        except TimeoutError:
            error = f"{self._settings.location} did not answer within {seconds:g} seconds"
        except (OSError, RuntimeError) as failure:  # uvloop raises the latter for a closed pipe
            error = f"the archive's worker process cannot be used: {describe(failure)}"
        await self.close()
        return Reply(error=error)

    async def close(self) -> None:
        """Kill the process, if any, and delete its temporary files. The next job starts another."""
        process = self._process
        self._process = None
        if process is not None:
            with suppress(ProcessLookupError):
                process.kill()
            assert process.stdin is not None
            process.stdin.close()
            with suppress(TimeoutError):
                async with asyncio.timeout(_EXIT_SECONDS):
                    await process.wait()
        if self._scratch:
            await asyncio.to_thread(shutil.rmtree, self._scratch, ignore_errors=True)
            self._scratch = ""

    async def _start(self) -> Process:
        """Start the process with a new temporary directory, send it the setup, and return it."""
        self._scratch = tempfile.mkdtemp(prefix=_SCRATCH, dir=self._database.parent)
        self._process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "oned.storage.archive.worker"),
            stdin=PIPE,
            stdout=PIPE,
            limit=_REPLY_BYTES,
        )
        _send(
            self._process, Setup(str(self._database), self._scratch, self._settings, self._keyring)
        )
        return self._process


def _send(process: Process, message: msgspec.Struct) -> None:
    """Write a message to the process's standard input, as one line of JSON."""
    assert process.stdin is not None
    process.stdin.write(msgspec.json.encode(message) + b"\n")
