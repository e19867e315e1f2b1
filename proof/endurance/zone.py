"""A zone whose servers are installed, started and joined as on bare metal.

Its settings turn on no protection. It needs its own network namespace for its fixed ports.
"""

import asyncio
import contextlib
import io
import shutil
import ssl
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from pathlib import Path

from lab.processes import BenchmarkError
from lab.zonelab import trouble
from lab.zonelab.cables import Cables
from lab.zonelab.installation import Machine
from lab.zonelab.zone import ProxiedServer, Zone
from oned.agent.trust import client_context
from oned.cli.client import load_authorities
from oned.cli.server.local_server import ADDRESS
from oned.config import load_config

NAMES = FIRST, SECOND, THIRD = "server-0", "server-1", "server-2"
"""The first one has the CA."""

_WAIT_SECONDS = 120.0
_HOST = "localhost"
_FIRST_PORT = 12633
# With the default LOG_RETENTION, no run would be long enough to compact the log.
_SETTINGS = """\
PORT = {api}
LISTEN_ADDRESS = "127.0.0.1"
FEDERATION = [ SERVER_ID = "AUTO" ]
PEER = [ PORT = {peer}, LISTEN_ADDRESS = "127.0.0.1", DIRECTORY = "{etc}/peers" ]
ADMIN = [ PORT = {admin}, LISTEN_ADDRESS = "127.0.0.1" ]
HM_MAD = [ ARGUMENTS = "-p {events} -b 127.0.0.1" ]
RAFT = [ LOG_RETENTION = 1000 ]
"""


async def wait_until(condition: Callable[[], Awaitable[bool]], what: str) -> None:
    """Poll until ``condition`` holds. Raise BenchmarkError after two minutes."""
    deadline = time.monotonic() + _WAIT_SECONDS
    while not await condition():
        if time.monotonic() > deadline:
            raise BenchmarkError(f"waited {_WAIT_SECONDS:g} s in vain until {what}")
        await asyncio.sleep(0.25)


@dataclass(frozen=True, slots=True)
class _InstalledServer(ProxiedServer):
    """A server that starts with the same environment as the commands on its machine."""

    installation: Machine = field(kw_only=True)
    uses_https: bool = field(default=False, kw_only=True)

    @property
    def scheme(self) -> str:
        return "https" if self.uses_https else "http"

    def environment(self, **_of_local_zone: object) -> dict[str, str]:
        return self.installation.variables()


class InstalledZone(Zone):
    """The zone of the chaos run, with a machine for each server on which commands run.

    Attributes:
        installations: those machines, by the server's name.
    """

    def __init__(self, directory: Path, cables: Cables) -> None:
        super().__init__(directory, cables=cables, host=_HOST)
        self.installations = {name: Machine(directory / name) for name in NAMES}
        self._settings: dict[str, str] = {}
        self._context: ssl.SSLContext | None = None

    def trust(self) -> ssl.SSLContext | None:
        return self._context

    def distribute_authority(self) -> None:
        """Make all clients trust the certificates that the CA's ca.crt has now, and no others."""
        self.local.trusted.mkdir(exist_ok=True)
        shutil.copy(self.installations[FIRST].etc / "ca/ca.crt", self.local.trusted)
        self._context = client_context()
        load_authorities(self._context, self.local.trusted)

    def use_https(self) -> None:
        """Give the commands the servers' https:// URLs, which ``endpoints`` then returns too."""
        for name, server in self.local.servers.items():
            assert isinstance(server, _InstalledServer)
            self.local.servers[name] = secure = replace(server, uses_https=True)
            server.installation.environment["ONE_XMLRPC"] = secure.endpoint

    async def command(self, name: str, program: str, *words: object) -> str:
        """Run a program on a server's machine, append it to commands.log, and return its output.

        Raises:
            BenchmarkError: it has failed.
        """
        output = await asyncio.to_thread(self.installations[name].succeeds, program, *words)
        with (self.local.directory / "commands.log").open("a") as log:
            print(time.strftime("%T"), f"{name}#", program, *words, f"\n{output}", file=log)
        return output

    def install(self, name: str, source: Path) -> None:
        """Make the programs that start on a machine from now on run from this source folder."""
        self.installations[name].environment["PYTHONPATH"] = str(source)

    async def create(self, source: Path) -> None:
        """Install a release on all machines, start the first server, and let the others join."""
        library = await asyncio.to_thread(trouble.build, self.local.directory)
        if library is None:
            raise BenchmarkError("the faults need a C compiler (cc)")
        for number, name in enumerate(NAMES):
            await self._configure(name, _FIRST_PORT + 10 * number, library)
            self.install(name, source)
        await self.start_service(FIRST)
        shutil.copy(self.installations[FIRST].var / ".one/one_auth", self.local.auth_file)
        self.distribute_authority()
        await self.wait_until_voter(FIRST)
        for name in (SECOND, THIRD):
            await self.join(name, await self.add(name))

    async def _configure(self, name: str, port: int, library: Path) -> None:
        """Write a server's oned.conf and environment, and create its proxy and interface."""
        machine = self.installations[name]
        path = machine.etc / "oned.conf"
        ports = {"api": port, "events": port + 1, "peer": port + 2, "admin": port + 3}
        path.write_text(_SETTINGS.format(etc=machine.etc, **ports))
        server = self.local.servers[name] = _InstalledServer(
            name,
            machine.home,
            load_config(path),
            proxy_port=await self.network.open(name, ports["peer"]),
            host=_HOST,
            installation=machine,
        )
        assert self.cables
        self.cables.connect(server)
        self.remember_settings(name)
        self.machines[name] = trouble.Machine(machine.home, library)
        machine.environment |= self.machines[name].environment | {
            "ONED_SERVER_ENDPOINT": server.endpoint,
            "ONED_SERVER_PEER": server.peer_endpoint,
            "ONED_ZONE_ENDPOINT": self.endpoints()[FIRST],
            "ONE_XMLRPC": server.endpoint,
            "ONE_CERT_DIR": str(self.local.trusted),
            "PYTHONDONTWRITEBYTECODE": "",
        }

    def remember_settings(self, name: str) -> None:
        """Keep a machine's oned.conf as it is now, for the machine that replaces it."""
        self._settings[name] = (self.installations[name].etc / "oned.conf").read_text()

    async def start_service(self, name: str) -> None:
        """Start a stopped server as systemd does, and on the first machine restart the CA too."""
        await self.command(name, "oned", "setup")
        if name == FIRST:
            await asyncio.to_thread(self.installations[name].stop)
            self.installations[name].serve("pki", "serve")
        with contextlib.redirect_stdout(io.StringIO()):
            self.local.start(name)

    async def add(self, name: str) -> str:
        """Add a server to the zone's members, and return the invitation for its machine."""
        server = self.local.servers[name]
        options = ("--name", name, "--rpc", server.endpoint, "--peer", server.peer_endpoint)
        return await self.command(FIRST, "onezone", "server-add", 0, *options)

    async def join(self, name: str, invitation: str) -> None:
        """Run ``oned join`` on an empty machine, start its server, and wait until it votes."""
        machine = self.installations[name]
        await asyncio.to_thread(machine.accept, invitation, self.installations[FIRST], ADDRESS)
        # Unlike real machines, these share an address, and so need different ports.
        (machine.etc / "oned.conf").write_text(self._settings[name])
        await self.start_service(name)
        await self.wait_until_voter(name)

    async def wait_until_voter(self, name: str) -> None:
        await asyncio.to_thread(self.local.wait_until_voter, name)

    async def problems(self) -> dict[str, str]:
        """Return the text of each problem or notice that some server lists, by its name.

        ``flapping`` is left out, because the run itself keeps changing the leader.
        """
        texts = {}
        for name, status in (await self.statuses()).items():
            if status is None:
                texts["unreachable"] = f"{name} does not answer"
            else:
                listed = status["problems"]
                texts |= {problem["name"]: problem["text"] for problem in listed}
        texts.pop("flapping", None)
        return texts

    async def wait_until_healthy(self, *expected: str) -> None:
        """Wait for a leader, and until exactly these problems and ``former_defaults`` stand.

        That notice lasts, because the guests depend on those defaults.

        Raises:
            BenchmarkError: not within two minutes.
        """
        wanted = {*expected, "former_defaults"}

        async def is_healthy() -> bool:
            return set(await self.problems()) == wanted and bool(await self.leader())

        try:
            await wait_until(is_healthy, f"the problems are {sorted(wanted)}")
        except BenchmarkError as error:
            raise BenchmarkError(f"{error}: {await self.problems()}") from None

    async def close(self) -> None:
        await super().close()
        await asyncio.to_thread(self.installations[FIRST].stop)
