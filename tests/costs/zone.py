"""Three servers as ``oned serve`` assembles them, their SSH hosts and a client, on one stage."""

import asyncio
import random
import re
import sqlite3
import xmlrpc.client
from collections.abc import Callable, Coroutine
from contextlib import closing
from pathlib import Path
from typing import Any

import asyncssh

from benchmarks.fleet import sshd
from benchmarks.systems.system import SERVERS, http_request
from lab.processes import BenchmarkError, free_ports
from oned.cli.server.local_server import LocalServer
from oned.cli.server.local_zone import LocalZone
from oned.config import load_environment
from oned.net.pki import ssh
from oned.server import assembly, database
from oned.server.probes.files import Background
from oned.storage import export
from oned.telemetry import logs
from tests.costs.stage import Loop, Stage

ELECTION_TIMEOUT_MS = 10_000
"""Long, so that heartbeats take little of the run's time."""
_POLL_SECONDS = 0.25
_LENGTH = re.compile(rb"Content-Length: (\d+)")


class Client:
    """One connection to the leader's API, as oneadmin."""

    def __init__(self, port: int, session: str) -> None:
        self._port, self._session = port, session
        self._streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    async def call(self, method: str, *arguments: Any) -> Any:
        """Return the result of ``one.METHOD``, or raise ``BenchmarkError``."""
        if self._streams is None or self._streams[0].at_eof():
            self._streams = await asyncio.open_connection("127.0.0.1", self._port)
        reader, writer = self._streams
        body = xmlrpc.client.dumps((self._session, *arguments), f"one.{method}").encode()
        writer.write(http_request(self._port, "POST", "/RPC2", body, "text/xml"))
        (length,) = _LENGTH.findall(await reader.readuntil(b"\r\n\r\n"))
        answer: Any = xmlrpc.client.loads(await reader.readexactly(int(length)))[0][0]
        if not answer[0]:
            raise BenchmarkError(f"one.{method} failed: {answer[1]}")
        return answer[1]


class Zone:
    """A running zone. Its first server leads, on the loop ``leading``.

    Attributes:
        statements: how many SQL statements the leader has run.
    """

    def __init__(self, stage: Stage, directory: Path) -> None:
        self.stage, self.statements = stage, 0
        self._outside, self.leading = stage.add_loop(), stage.add_loop()
        self._files = LocalZone(directory)
        self._files.prepare(SERVERS, base_port=None, election_timeout_ms=ELECTION_TIMEOUT_MS)
        self._first, *others = self._files.servers.values()
        self._hosts = 0
        (self._ssh_port,) = free_ports(1)
        random.seed(0)  # only now, so that concurrent runs choose different ports
        self._replace_threads_and_processes()
        self._log = (directory / "oned.log").open("w")
        logs.setup(self._first.config.log.debug_level, self._log)
        self._leader = self._start(self._first, self.leading)
        self.run(self.until(self._leader.node.leads))
        for server in others:
            self._start(server, stage.add_loop())
            self.run(self._add_server(server))

    def run[T](self, work: Coroutine[Any, Any, T]) -> T:
        """Run the zone until a client's ``work`` has ended."""
        return self.stage.complete(self._outside, work)

    def client(self) -> Client:
        return Client(self._first.config.port, self._files.auth_file.read_text().strip())

    @staticmethod
    async def until(condition: Callable[[], object]) -> None:
        while not condition():
            await asyncio.sleep(_POLL_SECONDS)

    def select(self, sql: str) -> int:
        """Return a number from the leader's database."""
        with closing(sqlite3.connect(self._leader.store.path)) as connection:
            return int(connection.execute(f"SELECT {sql}").fetchone()[0] or 0)

    async def add_hosts(self, count: int) -> None:
        """Serve more simulated hosts over SSH, add them, and wait until all are monitored."""
        directory, client = self._files.directory / "ssh", self.client()
        (directory / ssh.CONFIG).write_text(f"Port {self._ssh_port}\n")
        key = asyncssh.import_authorized_keys((directory / ssh.PUBLIC_KEY).read_text())
        names = [f"127.53.0.{self._hosts + number + 1}" for number in range(count)]
        self._hosts += count
        for name in names:
            await (host := sshd.Host(name, self._ssh_port)).listen(key)
            with (directory / ssh.KNOWN_HOSTS).open("a") as known:
                known.write(f"[{name}]:{self._ssh_port} {host.key.export_public_key().decode()}")
        for name in names:
            await client.call("host.allocate", name, "kvm", "kvm", 0)
        monitored = "count(*) FROM host_pool WHERE body LIKE '%<STATE>2<%'"
        await self.until(lambda: self.select(monitored) == self._hosts)

    def _start(self, server: LocalServer, loop: Loop) -> assembly.Parts:
        variables = server.environment(
            auth_file=self._files.auth_file,
            zone_endpoint=self._first.shared_endpoint,
            bootstrap=server.name if server is self._first else "",
        )
        config, environment = server.config, load_environment(server.config, variables)

        async def start() -> assembly.Parts:
            store = await database.wait_until_open(config, environment)
            await (parts := assembly.build(config, environment, store)).start()
            return parts

        return self.stage.complete(loop, start())

    async def _add_server(self, server: LocalServer) -> None:
        core = self._leader.node.core
        voters = len(core.voters)
        addresses = f'ENDPOINT="{server.endpoint}", ENDPOINT_PEER="{server.peer_endpoint}"'
        await self.client().call("zone.addserver", 0, f'SERVER=[NAME="{server.name}", {addresses}]')
        await self.until(lambda: len(core.voters) > voters and not core.change_pending)

    def _replace_threads_and_processes(self) -> None:
        """Have probes and snapshots do their work on the spot, and count the leader's SQL."""
        connect = sqlite3.connect

        def count(_sql: str) -> None:
            self.statements += 1

        def traced(*arguments: Any, **options: Any) -> sqlite3.Connection:
            connection: sqlite3.Connection = connect(*arguments, **options)
            if self.stage.running is self.leading:
                connection.set_trace_callback(count)
            return connection

        async def probe[T](_self: object, work: Callable[[], T]) -> T:
            return work()

        async def snapshot(_module: str, database: str, path: str) -> export.Export:
            return export.write(Path(database), Path(path))

        sqlite3.connect = traced
        Background.result = probe  # type: ignore[assignment,method-assign]
        export.run = snapshot  # type: ignore[assignment]
