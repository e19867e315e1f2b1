"""Starts the agent on a host, and installs it first if the host lacks this version.

Each version's directory is named after the hash of its sources. Each server therefore talks to its
own version during an upgrade, and a new leader needs one command to start it.
"""

import asyncio
import hashlib
import json
import shlex
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from weakref import WeakValueDictionary

import asyncssh

import oned.agent
from oned.agent.protocol import Token
from oned.agent.protocol.wire import REPLY_BYTES_MAX
from oned.base.advice import SETTINGS, here
from oned.base.errors import describe
from oned.config.cloud import DEFAULT_TIMEOUTS, TimeoutSettings
from oned.controller.drivers.interface import StoredKeys, Unreachable, no_stored_keys
from oned.controller.drivers.ssh.connection import AgentConnection, AgentEnded, last_line
from oned.controller.drivers.ssh.login import Login
from oned.controller.drivers.ssh.ping_budget import PingBudget
from oned.controller.drivers.ssh.replies import one_line
from oned.controller.drivers.ssh.streams import WINDOW_BYTES, ProgramStream
from oned.controller.drivers.ssh.uploads import Uploads
from oned.net import tcp
from oned.resources.trust.methods import Scan

VERSIONS = ".oned/agents"
"""The directory of the installed versions, relative to the home directory on a host."""
START_SECONDS = 9.0
STREAM_START_SECONDS = 30.0
_KEEPALIVE_SECONDS = 10
_SESSION_KEEPALIVE_SECONDS = 2
_SCRIPT_BYTES_MAX = 8 << 20
_NOT_INSTALLED = 99
_COMMAND_NOT_FOUND = 127


def agent_sources() -> dict[str, str]:
    """Return the agent's source files by path."""
    package = Path(oned.agent.__file__).parent
    return {"oned/__init__.py": ""} | {
        f"oned/agent/{path.relative_to(package)}": path.read_text("utf-8")
        for path in package.rglob("*.py")
    }


class Launcher:
    """Logs in to hosts with the SSH files in ``directory``, and runs the agent from ``sources``."""

    def __init__(
        self,
        directory: Path,
        sources: Mapping[str, str],
        private: Sequence[Path] = (),
        timeouts: TimeoutSettings = DEFAULT_TIMEOUTS,
        stored: StoredKeys = no_stored_keys,
    ) -> None:
        self._login = Login(directory, timeouts.ssh, stored)
        self._timeouts = timeouts
        self._pings = PingBudget()
        self._start_seconds = START_SECONDS * timeouts.factor("ssh")
        self._stream_seconds = STREAM_START_SECONDS * timeouts.factor("ssh")
        self._private = (directory, *private)
        self._bundle = json.dumps(sources, sort_keys=True).encode()
        version = f"~/{VERSIONS}/{hashlib.sha256(self._bundle).hexdigest()[:16]}"
        installer = shlex.quote(sources["oned/agent/install.py"])
        self._install_command = f"exec python3 -IS -c {installer} {version}"
        self._run_module = f"cd {version} || exit {_NOT_INSTALLED}; exec python3 -ES -m"
        self._stream_logins: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    async def connect(
        self, host: str, token: Token, on_quiet: Callable[[], None] = lambda: None
    ) -> AgentConnection:
        """Log in, start the agent and send it the leader token, or raise ``Unreachable``.

        ``on_quiet`` is called whenever the agent stays silent for too long after a ping.
        """
        ssh = await self._login.connect(host)
        try:
            connection = await self._launch(ssh, host, partial(self._start, ssh, host, token))
        except BaseException:
            ssh.abort()
            raise
        connection.on_close(ssh.abort)
        connection.on_quiet = on_quiet
        return connection

    async def log_in(self, host: str, connect_seconds: float) -> asyncssh.SSHClientConnection:
        """Return a new SSH connection that runs nothing, and closes when keepalives go
        unanswered.
        """
        ssh = await self._login.connect(host, connect_seconds)
        ssh.set_keepalive(_SESSION_KEEPALIVE_SECONDS * self._timeouts.factor("ssh"), count_max=1)
        return ssh

    async def scan(self, host: str, *, connects: bool) -> Scan:
        """Return the zone's public key, and a host's known keys unless ``host`` is empty.

        With ``connects``, also fetch the key that the host offers. Raises ``Unreachable``.
        """
        return Scan(
            zone_key=await self._login.public_key(),
            known=await self._login.known_keys(host) if host else [],
            offered=await self._login.offered_key(host) if connects else "",
        )

    @asynccontextmanager
    async def stream(
        self, host: str, program: str, request: Mapping[str, object]
    ) -> AsyncIterator[ProgramStream]:
        """Start one of the agent's stream programs with ``request``, and yield a byte stream to it.

        It gets its own SSH connection for the block, so that its data cannot delay orders.
        """

        async def start() -> ProgramStream:
            """Start the program, send it the request, and return its stream once it is ready."""
            command = f"{self._run_module} oned.agent.streams {shlex.quote(program)}"
            async with asyncio.timeout(self._stream_seconds):
                process = await ssh.create_process(command, encoding=None, window=WINDOW_BYTES)
                stream = ProgramStream(host, process)
                await stream.begin(request)
                return stream

        # One login at a time: beyond MaxStartups, sshd would also refuse a new leader.
        turn = self._stream_logins.setdefault(host, asyncio.Lock())
        try:
            async with asyncio.timeout(self._stream_seconds), turn:
                ssh = await self._login.connect(host)
        except TimeoutError:
            raise Unreachable(f"Too many connections wait for {host}, try again") from None
        try:
            ssh.set_keepalive(_KEEPALIVE_SECONDS)
            yield await self._launch(ssh, host, start)
        finally:
            ssh.abort()

    async def run_script(self, host: str, script: str) -> str:
        """Run a script with ``sh`` on a new connection, and return its standard output.

        The exit status is ignored. Raises ``Unreachable`` if SSH fails or the output is too long.
        """
        ssh = await self._login.connect(host)
        output = b""
        try:
            process = await ssh.create_process(
                "exec sh -s", encoding=None, input=script.encode(), stderr=asyncssh.DEVNULL
            )
            while block := await process.stdout.read(WINDOW_BYTES):
                if len(output := output + block) > _SCRIPT_BYTES_MAX:
                    raise Unreachable(f"{host} has answered with too much text")
        except (asyncssh.Error, OSError) as error:
            raise Unreachable(f"Cannot run sh on {host}: {one_line(describe(error))}") from None
        finally:
            ssh.abort()
        return output.decode(errors="replace")

    async def _launch[T](
        self, ssh: asyncssh.SSHClientConnection, host: str, start: Callable[[], Awaitable[T]]
    ) -> T:
        """Return the result of ``start``.

        If the agent is missing, install it and call ``start`` again.

        SSH errors and timeouts are raised as ``Unreachable``.
        """
        try:
            try:
                return await start()
            except AgentEnded as error:
                _check_python(host, error.status)
                if error.status != _NOT_INSTALLED:
                    raise
            await self._install(ssh, host)
            return await start()
        except (asyncssh.Error, OSError) as error:
            raise Unreachable(
                f"Cannot start the agent on {host}: {one_line(str(error)) or 'no answer'}. "
                f"Check that `ssh oneadmin@{host} python3 -V` works. "
                f"For a slow host, raise TIMEOUTS/SSH in {SETTINGS.fit(here())}."
            ) from None

    async def _start(
        self, ssh: asyncssh.SSHClientConnection, host: str, token: Token
    ) -> AgentConnection:
        """Start the installed agent, and return its connection once it accepts the leader token."""
        async with asyncio.timeout(self._start_seconds):
            # The window limits what the library buffers, and with that the length of a line.
            process = await ssh.create_process(
                f"{self._run_module} oned.agent.serve", encoding=None, window=REPLY_BYTES_MAX
            )
            uploads = Uploads(ssh, self._private)
            budget = self._pings if self._watch_machine(ssh) else None
            connection = AgentConnection(host, process, uploads, self._timeouts, budget)
            await connection.accept(token)
            return connection

    def _watch_machine(self, ssh: asyncssh.SSHClientConnection) -> bool:
        """Have TCP keepalives notice the host's death, and return False if they cannot.

        They end a second before unanswered pings would, because the kernel's timers run late.
        """
        is_direct, socket = ssh.get_extra_info("is_direct"), ssh.get_extra_info("socket")
        return bool(is_direct and socket) and tcp.keep_alive(socket, self._timeouts.ssh - 1)

    async def _install(self, ssh: asyncssh.SSHClientConnection, host: str) -> None:
        """Install this version of the agent on a host.

        Raise ``Unreachable`` if the installer fails.
        """
        async with asyncio.timeout(self._start_seconds):
            process = await ssh.create_process(
                self._install_command, encoding=None, input=self._bundle, stderr=asyncssh.STDOUT
            )
            output = await last_line(process.stdout)
            await process.wait_closed()
        _check_python(host, process.returncode)
        if process.returncode != 0:
            raise Unreachable(f"Cannot install the agent on {host}: {output or 'connection lost'}")


def _check_python(host: str, status: int | None) -> None:
    """Raise ``Unreachable`` if a command's exit status shows that the host has no python3."""
    if status == _COMMAND_NOT_FOUND:
        raise Unreachable(
            f"{host} has no python3. Run `apt install python3` or `dnf install python3` there."
        )
