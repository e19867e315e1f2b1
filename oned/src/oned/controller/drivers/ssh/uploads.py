"""Lets a host import a file that is on the leader, where OpenNebula's users expect to put it.

For the duration of one call, the file has a secret URL on the host's loopback address, which SSH
forwards to the leader. So the agent checks, limits and decompresses it like any other download.
"""

import asyncio
import os
import secrets
import stat
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import ExitStack, asynccontextmanager, suppress
from pathlib import Path
from typing import BinaryIO

import asyncssh

from oned.agent.protocol import Origin
from oned.agent.protocol.path_rules import PRIVATE_DIRECTORIES
from oned.base.background import Supervisor

_LOOPBACK = "127.0.0.1"
_BLOCK_BYTES = 256 * 1024
_CONNECTIONS_MAX = 8


class Uploads:
    """Offers files to one host, but none of ``private``: the server's own files and directories."""

    def __init__(self, ssh: asyncssh.SSHClientConnection, private: Sequence[Path]) -> None:
        self._ssh = ssh
        self._private = private

    @asynccontextmanager
    async def offer(self, origin: Origin) -> AsyncIterator[Origin]:
        """Serve an image's source file during the block, and yield ``origin`` with its ``fallback``
        URL.

        ``origin`` is yielded unchanged if users may not import the file from this server, or if the
        host forbids port forwarding.
        """
        with ExitStack() as stack:
            if file := await asyncio.to_thread(open_permitted, origin, self._private):
                upload = _Upload(stack.enter_context(file))
                stack.callback(upload.stop)
                # Where sshd forbids forwarding, the host can still import its own files.
                with suppress(asyncssh.ChannelListenError, asyncssh.Error, OSError):
                    listener = await self._ssh.start_server(lambda *_: upload.start, _LOOPBACK, 0)
                    stack.callback(listener.close)
                    origin = origin.copy()
                    origin["fallback"] = f"http://{_LOOPBACK}:{listener.get_port()}/{upload.secret}"
            yield origin


def open_permitted(origin: Origin, private: Sequence[Path]) -> BinaryIO | None:
    """Open the file that ``origin`` names if users may import it, and otherwise return None.

    It must be a regular, world-readable file in one of the origin's safe directories, and outside
    ``private`` and ``PRIVATE_DIRECTORIES``.
    """
    if not origin["path"].startswith("/"):
        return None
    with suppress(OSError, ValueError), ExitStack() as stack:
        # O_PATH opens no device or FIFO, and pins the file: no link can change after the checks.
        descriptor = os.open(origin["path"], os.O_PATH)
        stack.callback(os.close, descriptor)
        pinned = Path(f"/proc/self/fd/{descriptor}")
        path = pinned.readlink()
        mode = pinned.stat().st_mode
        if (
            stat.S_ISREG(mode)
            and mode & stat.S_IROTH
            and _is_reachable(path, filter(os.path.isabs, origin["safe_dirs"]))
            and not _is_within(path, [*PRIVATE_DIRECTORIES, *private])
        ):
            return pinned.open("rb")
    return None


def _is_reachable(path: Path, safe_dirs: Iterable[str]) -> bool:
    """Return True if ``path`` is within one of ``safe_dirs``, and accessible from there to all
    users.

    Each directory between the safe directory and ``path`` must be world-executable.
    """
    roots = {Path(os.path.realpath(root)) for root in safe_dirs}
    for step in (path, *path.parents):
        if step in roots:
            return True
        if step != path and not step.lstat().st_mode & stat.S_IXOTH:
            break
    return False


def _is_within(path: Path, roots: Iterable[str | Path]) -> bool:
    return any(path.is_relative_to(os.path.realpath(root)) for root in roots)


class _Upload:
    """Answers HTTP requests for one file. Other users of the host can reach the port, too."""

    def __init__(self, file: BinaryIO) -> None:
        self.secret = secrets.token_hex(16)
        self._file = file
        self._tasks = Supervisor()
        self._accepted = 0

    def start(self, reader: asyncssh.SSHReader[bytes], writer: asyncssh.SSHWriter[bytes]) -> None:
        """Start a task that sends the file over a new connection from the host.

        The connection is closed instead if the file is no longer served, or ``_CONNECTIONS_MAX``
        connections were already accepted.
        """
        if self._file.closed or self._accepted >= _CONNECTIONS_MAX:
            writer.close()
            return
        self._accepted += 1
        self._tasks.spawn("upload", self._send(reader, writer), key=writer)
        self._tasks[writer].add_done_callback(lambda _: writer.close())

    def stop(self) -> None:
        """Cancel all transfers in progress."""
        self._tasks.cancel_all()

    async def _send(
        self, reader: asyncssh.SSHReader[bytes], writer: asyncssh.SSHWriter[bytes]
    ) -> None:
        """Send the file as an HTTP response if the request is for the secret URL, and else
        nothing.
        """
        expected = f"GET /{self.secret} ".encode()
        descriptor = self._file.fileno()
        sent = 0
        # The host detects a truncated file by its Content-Length.
        with suppress(OSError, EOFError, asyncssh.Error):
            if not secrets.compare_digest(await reader.readexactly(len(expected)), expected):
                return
            size = os.fstat(descriptor).st_size
            writer.write(f"HTTP/1.0 200 OK\r\nContent-Length: {size}\r\n\r\n".encode())
            while block := await asyncio.to_thread(os.pread, descriptor, _BLOCK_BYTES, sent):
                writer.write(block)
                sent += len(block)
                await writer.drain()
