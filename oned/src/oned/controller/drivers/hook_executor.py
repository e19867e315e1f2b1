"""Executes the commands of hooks: in a thread of this server, or over SSH."""

import asyncio
import threading
from base64 import b64decode, b64encode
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
    """Runs hook commands. Relative program names are looked up in ``directory``."""

    def __init__(self, directory: Path, streams: Streams) -> None:
        self._directory = directory
        self._streams = streams
        self._slots = asyncio.Semaphore(CONCURRENCY)
        self._threads = ThreadPoolExecutor(CONCURRENCY, "hook")

    async def execute(self, command: Invocation, target: Target | None) -> Outcome:
        """Run a command on ``target``, or on this server if that is None, and return its outcome.

        A failure to start is returned as an outcome too. Cancellation kills the command.
        """
        async with self._slots:
            if target is None:
                return await self._run_here(command)
            try:
                async with asyncio.timeout(command.timeout_seconds + CONNECT_SECONDS):
                    return await self._run_on(target, command)
            except (StreamError, OSError, ValueError, msgspec.DecodeError) as error:
                return not_run(command.program, str(error) or f"{target.host} does not answer")

    async def _run_here(self, command: Invocation) -> Outcome:
        """Run a command on this server from a worker thread. Cancellation kills it."""
        cancelled = threading.Event()
        try:
            return await asyncio.get_running_loop().run_in_executor(
                self._threads, hook_commands.run, command, str(self._directory), cancelled.is_set
            )
        finally:
            cancelled.set()

    async def _run_on(self, target: Target, command: Invocation) -> Outcome:
        """Run a command on a host, sending its script if needed, and return the validated
        outcome.
        """
        script = await asyncio.to_thread(self._read_script, command.program)
        request = {"invocation": command, "script": script}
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

    def _read_script(self, program: str) -> str:
        """Return a script of the hooks' directory in base64, or "" if ``program`` is an absolute
        path.

        An absolute path names a program on the host. Raises ``StreamError`` if the script is too
        large.
        """
        if program.startswith("/"):
            return ""
        path = self._directory / program
        if path.stat().st_size > SCRIPT_BYTES_MAX:
            raise StreamError(f"{path} exceeds 1 MiB: install it on the hosts, and give its path")
        return b64encode(path.read_bytes()).decode()
