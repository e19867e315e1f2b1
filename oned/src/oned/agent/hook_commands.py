"""Runs a hook's command, on a host or on the leader, with limits on its time and output."""

from __future__ import annotations

import errno
import os
import selectors
import shlex
import signal
import subprocess
import tempfile
import time
from base64 import b64encode
from collections.abc import Callable
from contextlib import suppress

from oned.agent.protocol.hooks import NOT_RUN, Invocation, Outcome, not_run

OUTPUT_BYTES = 16 * 1024
"""How many bytes are kept from the end of each output stream."""

_POLL_SECONDS = 0.05
_PIPE_BYTES = 64 * 1024


def run(invocation: Invocation, directory: str, is_cancelled: Callable[[], bool]) -> Outcome:
    """Run a hook's command in a shell, wait for it, and return its output and exit code.

    A relative program is looked up in ``directory``. The command is killed at its timeout, or when
    ``is_cancelled`` returns True.
    """
    prefix = "" if invocation.program.startswith("/") else shlex.quote(f"{directory}/")
    line = f"{prefix}{invocation.program} {invocation.words}".rstrip()
    environment = {**os.environ, **invocation.environment}
    environment.pop("NOTIFY_SOCKET", None)  # Only the server itself may notify systemd.
    try:
        with tempfile.TemporaryFile() as stdin:
            stdin.write(invocation.stdin.encode())
            stdin.seek(0)
            process = subprocess.Popen(  # noqa: S603 (an administrator's command)
                ["/bin/sh", "-c", line],
                stdin=stdin,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                env=environment,
                start_new_session=True,
                umask=0o022,
            )
    except OSError as error:
        advice = ". Set ARGUMENTS_STDIN = YES" if error.errno == errno.E2BIG else ""
        return not_run(line, f"Cannot run the command: {error.strerror}{advice}")
    deadline = time.monotonic() + invocation.timeout_seconds
    with process:
        stdout, stderr = _collect(process, lambda: is_cancelled() or time.monotonic() > deadline)
        code = process.poll()
        if code is None:
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(process.pid, signal.SIGKILL)
            stderr += f"Killed after its TIMEOUT of {invocation.timeout_seconds} s".encode()
            code = NOT_RUN
    code = code if code >= 0 else 128 - code  # as a shell reports a signal
    return Outcome(line, b64encode(stdout).decode(), b64encode(stderr).decode(), code)


def _collect(process: subprocess.Popen[bytes], must_stop: Callable[[], bool]) -> list[bytes]:
    """Return the tails of stdout and stderr, read until the process ends or ``must_stop()``.

    This does not wait for the end of the pipes, because a child in the background may keep them
    open.
    """
    outputs = [b"", b""]
    with selectors.DefaultSelector() as pipes:
        for number, pipe in enumerate((process.stdout, process.stderr)):
            assert pipe is not None
            pipes.register(pipe, selectors.EVENT_READ, number)
        has_ended = False
        while not has_ended and not must_stop():
            with suppress(subprocess.TimeoutExpired):
                process.wait(0 if pipes.get_map() else _POLL_SECONDS)
                has_ended = True
            for key, _ in pipes.select(0 if has_ended or not pipes.get_map() else _POLL_SECONDS):
                if block := os.read(key.fd, _PIPE_BYTES):
                    outputs[key.data] = (outputs[key.data] + block)[-OUTPUT_BYTES:]
                else:
                    pipes.unregister(key.fileobj)
    return outputs
