"""The SSH driver. Its library is large, so a server loads it only when the zone has hosts."""

import asyncio
from collections.abc import AsyncIterator, Callable, Hashable, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from oned.agent.protocol import Result, Token
from oned.config.cloud import DEFAULT_TIMEOUTS, TimeoutSettings
from oned.controller.drivers.interface import (
    Connection,
    Session,
    StoredKeys,
    Unreachable,
    no_stored_keys,
)
from oned.model.tables.orders import Target
from oned.net.pki.ssh import CONFIG, KEY, KNOWN_HOSTS
from oned.transactions.streams import Stream, StreamError

if TYPE_CHECKING:
    from oned.controller.drivers.ssh.launch import Launcher


class SshDriver:
    """A ``LoginDriver`` that uses the key, known hosts and SSH ``config`` in ``directory``.

    ``private`` lists this server's other paths from which no user may import an image.
    ``stored`` returns the host keys in the zone's database.
    """

    def __init__(
        self,
        directory: Path,
        private: Sequence[Path] = (),
        timeouts: TimeoutSettings = DEFAULT_TIMEOUTS,
        stored: StoredKeys = no_stored_keys,
    ) -> None:
        self._stored = stored
        self._directory = directory
        self._private = private
        self._timeouts = timeouts
        self._loading = asyncio.Lock()
        self._launcher: Launcher | None = None

    async def prepare(self) -> None:
        """Load the SSH library and the agent's sources in a thread, unless they are loaded."""
        async with self._loading:
            if self._launcher is None:
                self._launcher = await asyncio.to_thread(self._load)

    async def connect(
        self, host: str, token: Token, on_quiet: Callable[[], None] = lambda: None
    ) -> Connection:
        """Start the agent on a host and send it the leader token, or raise ``Unreachable``.

        ``on_quiet`` is called whenever the agent stays silent for too long after a ping.
        """
        await self.prepare()
        assert self._launcher is not None
        return await self._launcher.connect(host, token, on_quiet)

    async def log_in(self, host: str, connect_seconds: float) -> Session:
        """Log in to a host without starting the agent, or raise ``Unreachable``."""
        await self.prepare()
        assert self._launcher is not None
        return await self._launcher.log_in(host, connect_seconds)

    async def settings_version(self) -> Hashable:
        """Return a value that changes whenever the SSH files or the stored host keys do."""
        return await asyncio.to_thread(self._stat_settings), tuple((self._stored() or {}).items())

    async def scan(self, host: str, connects: bool) -> Result:
        """Answer the query ``oned.resources.trust.methods.SCAN``. A ``Scan`` is in the details."""
        await self.prepare()
        assert self._launcher is not None
        try:
            details = await self._launcher.scan(host, connects=connects)
        except Unreachable as error:
            return Result(outcome="failed", message=str(error))
        return Result(outcome="done", details=dict(details))

    @asynccontextmanager
    async def open(
        self, target: Target, program: str, request: Mapping[str, object]
    ) -> AsyncIterator[Stream]:
        """Start one of the agent's stream programs with ``request``, and yield a byte stream to it.

        Raises ``StreamError`` if the target is unreachable, or does not use the SSH driver. See
        ``oned.transactions.streams.Streams``.
        """
        if target.driver != "ssh":
            raise StreamError(f"{target.host} is a {target.driver} host, which runs nothing")
        await self.prepare()
        assert self._launcher is not None
        try:
            async with self._launcher.stream(target.host, program, request) as stream:
                yield stream
        except Unreachable as error:
            raise StreamError(str(error)) from None

    async def run_script(self, host: str, script: str) -> str:
        """Return the output of a shell script, or raise ``Unreachable``. No agent is installed."""
        await self.prepare()
        assert self._launcher is not None
        return await self._launcher.run_script(host, script)

    def _stat_settings(self) -> Hashable:
        """Return the name, inode, size and ctime of the key, ``known_hosts`` and ``config``, if
        present.
        """
        versions = []
        for name in (KEY, KNOWN_HOSTS, CONFIG):
            with suppress(OSError):
                status = (self._directory / name).stat()
                versions.append((name, status.st_ino, status.st_size, status.st_ctime_ns))
        return tuple(versions)

    def _load(self) -> Launcher:
        """Import the SSH library, read the agent's sources, and return a new ``Launcher``."""
        from oned.controller.drivers.ssh import launch  # noqa: PLC0415 (see the module's docstring)

        return launch.Launcher(
            self._directory, launch.agent_sources(), self._private, self._timeouts, self._stored
        )
