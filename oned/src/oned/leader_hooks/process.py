"""Runs a program with bounded output, and kills it on timeout or cancellation."""

import asyncio
import contextlib
import os
import re
import shutil
import signal
import stat
from dataclasses import dataclass
from typing import TYPE_CHECKING

import structlog

from oned.base import private
from oned.base.background import Supervisor
from oned.base.errors import HookError

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

__all__ = ["Result", "execute", "why_not_executable"]

OUTPUT_BYTES = 64 * 1024
"""Only this much of the end of a program's output is kept."""

TERMINATE_SECONDS = 2.0
"""How long a program may take to end after SIGTERM before it gets SIGKILL."""

KILL_SECONDS = 5.0
"""How long to wait for a killed program. One that hangs in the kernel is abandoned."""

_INTERPRETER = re.compile(rb"#![ \t]*([^ \t\n\0]+)[ \t]*([^ \t\n\0]*)")
_CHUNK = 16 * 1024
_POLL_SECONDS = 0.01

_log = structlog.get_logger()
_terminations = Supervisor()


@dataclass(frozen=True, slots=True)
class Result:
    """How a program ended: its exit code (negative: the signal) and the end of its output."""

    code: int
    output: str


class _Output:
    """Drains a pipe, and keeps only the end of the output.

    With asyncio's own pipes, a program would not count as finished while a background child still
    holds the write end.
    """

    def __init__(self) -> None:
        """Create the pipe for a program's output, and have the event loop read from it."""
        self._kept = bytearray()
        self._dropped = 0
        self._read, self.write = os.pipe()
        os.set_blocking(self._read, False)
        self._loop = asyncio.get_running_loop()
        self._loop.add_reader(self._read, self._take)

    def _take(self) -> bool:
        """Read one chunk and keep the last ``OUTPUT_BYTES``. Return False if nothing was read."""
        try:
            chunk = os.read(self._read, _CHUNK)
        except BlockingIOError:
            return False
        if not chunk:
            self._loop.remove_reader(self._read)
            return False
        self._kept += chunk
        excess = len(self._kept) - OUTPUT_BYTES
        if excess > 0:
            del self._kept[:excess]
            self._dropped += excess
        return True

    def close(self) -> str:
        """Drain and close the pipe, and return the kept text, with a note if some was dropped."""
        for _ in range(OUTPUT_BYTES // _CHUNK + 1):  # what a pipe can hold at most
            if not self._take():
                break
        self._loop.remove_reader(self._read)
        os.close(self._read)
        text = self._kept.decode(errors="replace").strip()
        return f"[{self._dropped} bytes dropped] {text}" if self._dropped else text


async def execute(
    program: str,
    *arguments: str,
    environment: Mapping[str, str] | None = None,
    seconds: float | None = None,
) -> Result:
    """Run a program in its own process group, with empty input, and wait for it.

    On cancellation or timeout, the whole group is terminated before this returns, so two runs never
    overlap.

    Args:
        program: path, or a name on PATH.
        arguments: passed as they are, no shell.
        environment: added to the daemon's.
        seconds: None for no limit.

    Raises:
        HookError: it cannot be started, or it took too long.
    """
    output = _Output()
    try:
        try:
            process = await asyncio.create_subprocess_exec(
                program,
                *arguments,
                stdin=asyncio.subprocess.DEVNULL,
                stdout=output.write,
                stderr=output.write,
                env={**_inherited_environment(), **(environment or {})},
                start_new_session=True,
                preexec_fn=private.release,
            )
        finally:
            os.close(output.write)
        code = await _wait(process, program, seconds)
    except (OSError, ValueError) as error:
        output.close()
        reason = error.strerror if isinstance(error, OSError) else str(error)
        raise HookError(f"{program} cannot be run: {reason}") from error
    except BaseException:
        output.close()
        raise
    return Result(code, output.close())


def why_not_executable(path: Path) -> str:
    """Say why a program cannot be started, such as "is missing", or return "". This blocks."""
    try:
        if not stat.S_ISREG(path.stat().st_mode) or not os.access(path, os.X_OK):
            return "is not executable"
    except FileNotFoundError, NotADirectoryError, ValueError:
        return "is missing"
    except OSError as error:
        return f"cannot be read ({error.strerror})"
    try:
        with path.open("rb") as file:
            line = _INTERPRETER.match(file.read(256))
    except OSError:
        return ""  # a binary need not be readable
    if line is None:
        return ""
    interpreter, argument = map(os.fsdecode, line.groups())
    needed = [interpreter]
    if interpreter.endswith("/env") and argument[:1] not in ("", "-") and "=" not in argument:
        needed.append(argument)
    return "" if all(map(shutil.which, needed)) else "needs an interpreter that is missing"


def _inherited_environment() -> dict[str, str]:
    """Return the daemon's environment without ``NOTIFY_SOCKET``, which only the daemon may use."""
    return {name: value for name, value in os.environ.items() if name != "NOTIFY_SOCKET"}


async def _wait(process: asyncio.subprocess.Process, program: str, seconds: float | None) -> int:
    """Return a process's exit code. On timeout or cancellation, terminate its group and raise.

    A timeout is raised as ``HookError``.
    """
    try:
        async with asyncio.timeout(seconds):
            return await process.wait()
    except BaseException as error:
        await asyncio.shield(_terminations.awaited("termination", _terminate(process, program)))
        if isinstance(error, TimeoutError):
            raise HookError(f"{program} took more than {seconds} s") from error
        raise


async def _terminate(process: asyncio.subprocess.Process, program: str) -> None:
    """Send a running process's group SIGTERM, and SIGKILL if any member does not exit in time.

    Log an error if the process itself survives that.
    """
    if process.returncode is not None:
        return
    _signal_group(process, signal.SIGTERM)
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(TERMINATE_SECONDS):
            await process.wait()
            while _signal_group(process, 0):  # noqa: ASYNC110 - they are not our children
                await asyncio.sleep(_POLL_SECONDS)
            return
    _signal_group(process, signal.SIGKILL)
    try:
        async with asyncio.timeout(KILL_SECONDS):
            await process.wait()
    except TimeoutError:
        _log.error("program survives being killed", program=program, pid=process.pid)


def _signal_group(process: asyncio.subprocess.Process, number: int) -> bool:
    """Send a signal to a process's group. Return False if no member could receive it."""
    try:
        os.killpg(process.pid, number)
    except ProcessLookupError, PermissionError:
        return False
    return True
