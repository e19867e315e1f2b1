"""Executes the commands of hooks: in a thread of this server, or over SSH."""

import asyncio
import tempfile
import threading
from base64 import b64decode, b64encode
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import msgspec

from oned.agent import hook_commands
from oned.agent.protocol.hooks import NOT_RUN, Invocation, Outcome, not_run
from oned.model.tables.orders import Target
from oned.transactions.streams import StreamError, Streams

CONCURRENCY = 10
SCRIPT_BYTES_MAX = 2**20
CONNECT_SECONDS = 60
"""Added to a remote command's timeout, which its host enforces."""

_REPLY_BYTES_MAX = 2 * 2**20


class HookExecutor:
    """Runs hook commands. Relative program names are looked up in ``directory``.

    A stored script is written to a folder in ``scratch`` for the time of its run.
    """

    def __init__(self, directory: Path, streams: Streams, scratch: Path) -> None:
        self._scratch = scratch
        self._directory = directory
        self._streams = streams
        self._slots = asyncio.Semaphore(CONCURRENCY)
        self._threads = ThreadPoolExecutor(CONCURRENCY, "hook")

    async def execute(
        self, command: Invocation, target: Target | None, script: bytes | None
    ) -> Outcome:
        """Run a command on ``target``, or on this server if that is None, and return its outcome.

        ``script`` is the program's content, if the zone stores it.
        A failure to start is returned as an outcome too. Cancellation kills the command.
        """
        async with self._slots:
            if target is None:
                return await self._run_here(command, script)
            try:
                async with asyncio.timeout(command.timeout_seconds + CONNECT_SECONDS):
                    return await self._run_on(target, command, script)
            except (StreamError, OSError, ValueError, msgspec.DecodeError) as error:
                return not_run(command.program, str(error) or f"{target.host} does not answer")

    async def _run_here(self, command: Invocation, script: bytes | None) -> Outcome:
        """Run a command on this server from a worker thread. Cancellation kills it."""
        cancelled = threading.Event()
        try:
            return await asyncio.get_running_loop().run_in_executor(
                self._threads, self._run, command, script, cancelled.is_set
            )
        finally:
            cancelled.set()

    def _run(
        self, command: Invocation, script: bytes | None, is_cancelled: Callable[[], bool]
    ) -> Outcome:
        """Run a command on this server, and return its outcome. This blocks."""
        if script is None:
            return hook_commands.run(command, str(self._directory), is_cancelled)
        try:
            with tempfile.TemporaryDirectory(
                prefix=".hook-", dir=self._scratch, ignore_cleanup_errors=True
            ) as folder:
                path = Path(folder, command.program)
                path.write_bytes(script)
                path.chmod(0o700)
                return hook_commands.run(command, folder, is_cancelled)
        except OSError as error:
            return not_run(command.program, f"Cannot write the script: {error.strerror}")

    async def _run_on(self, target: Target, command: Invocation, script: bytes | None) -> Outcome:
        """Run a command on a host, sending its script if needed, and return the validated
        outcome.
        """
        if script is None:
            script = await asyncio.to_thread(self._read_script, command.program)
        request = {"invocation": command, "script": b64encode(script).decode()}
        reply = b""
        async with self._streams.open(target, "hook", request) as stream:
            while len(reply) < _REPLY_BYTES_MAX and (block := await stream.read()):
                reply += block
        outcome = msgspec.json.decode(reply, type=Outcome)
        for output in (outcome.stdout, outcome.stderr):
            b64decode(output, validate=True)
        if not 0 <= outcome.code <= NOT_RUN:
            raise StreamError(f"{target.host} reports an invalid exit code")
        return outcome

    def _read_script(self, program: str) -> bytes:
        """Return a script of the hooks' directory, or nothing if ``program`` is an absolute path.

        An absolute path names a program on the host. Raises ``StreamError`` if the script is too
        large.
        """
        if program.startswith("/"):
            return b""
        path = self._directory / program
        if path.stat().st_size > SCRIPT_BYTES_MAX:
            raise StreamError(f"{path} exceeds 1 MiB: install it on the hosts, and give its path")
        return path.read_bytes()
