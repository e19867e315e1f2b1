"""`oned` and etcd with each server on a machine of its own: see ``lab.zonelab.machines``."""

from __future__ import annotations

import contextlib
import io
import signal
import tempfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from benchmarks.systems.etcd import Etcd
from benchmarks.systems.oned import Oned
from benchmarks.systems.system import SERVERS, System
from lab.processes import BenchmarkError, wait_until
from lab.zonelab.distance import Distance
from lab.zonelab.machines import FLOATING, Namespace, Network, Site
from oned.cli.server import local_commands
from oned.cli.server.local_server import LocalServer, ServerFailed, load_server
from oned.cli.server.local_zone import LocalZone, follows

_CONFIGURATION = """
FEDERATION = [ MODE = "STANDALONE", SERVER_ID = "AUTO" ]
PEER = [ DIRECTORY = "{peers}" ]
RAFT_LEADER_HOOK = [ COMMAND = "vip", ARGUMENTS = "leader {interface} {floating}/24" ]
RAFT_FOLLOWER_HOOK = [ COMMAND = "vip", ARGUMENTS = "follower {interface} {floating}/24" ]
"""


@contextlib.contextmanager
def running(system: System) -> Iterator[None]:
    """Run a new zone or cluster inside the block. The calling thread is its client meanwhile."""
    with tempfile.TemporaryDirectory(prefix="oned-benchmarks-") as name:
        try:
            system.start(Path(name) / "servers")
            yield
        finally:
            system.stop()


@dataclass(frozen=True, slots=True)
class _Server(LocalServer):
    machine: Namespace
    address: str

    @property
    def endpoint(self) -> str:
        return f"http://{self.address}:{self.config.port}/RPC2"

    @property
    def shared_endpoint(self) -> str:
        return f"http://{FLOATING}:{self.config.port}/RPC2"

    @property
    def peer_endpoint(self) -> str:
        return f"{self.address}:{self.config.peer.port}"

    # slots=True recreates the class, which breaks super() without arguments.

    def start(self, environment: Mapping[str, str]) -> int:
        with self.machine.entered():
            return LocalServer.start(self, environment)

    def status(self) -> dict[str, Any] | None:
        with self.machine.entered():
            return LocalServer.status(self)


class OnedOnMachines(Oned):
    """A zone with default settings, and a floating IP in the clients' network."""

    site: Site

    def __init__(self, clients: int, distance: Distance | None = None) -> None:
        super().__init__(clients)
        self._distance = distance
        self._servers: dict[str, LocalServer] = {}
        self._stack = contextlib.ExitStack()

    def start(self, directory: Path) -> None:
        self.site = Site([f"server-{number}" for number in range(SERVERS)], self._distance)
        self._stack.callback(self.site.close)
        super().start(directory)

    def up(self, servers: int) -> None:
        with (
            contextlib.redirect_stdout(io.StringIO()),
            local_commands.opened(self.directory) as zone,
        ):
            if not zone.founded:
                zone.prepare(servers, base_port=None, election_timeout_ms=None)
                self._servers = {name: self._move_in(zone, name) for name in zone.servers}
            zone.servers = self._servers
            try:
                local_commands.start_all(zone)
            except ServerFailed as error:
                raise BenchmarkError(str(error)) from error

    def _move_in(self, zone: LocalZone, name: str) -> _Server:
        directory = zone.servers[name].directory
        (directory / "oned.conf").write_text(
            _CONFIGURATION.format(
                peers=directory / "peers", interface=Network.clients.name, floating=FLOATING
            )
        )
        address = self.site.address(name, Network.servers)
        config = load_server(directory).config
        return _Server(name, directory, config, self.site.machines[name], address)

    def stop(self) -> None:
        with self._stack:
            if (self.directory / "zone.json").exists():
                running = [(self._servers[name], pid) for name, pid in self.pids().items()]
                for server, pid in running:
                    server.signal(pid, signal.SIGKILL)
                wait_until(lambda: all(map(self.has_ended, self._servers)), "ended")

    def restart(self) -> None:
        super().restart()
        wait_until(self._agree, "following one leader")

    def _agree(self) -> bool:
        statuses = [self.status(name) or {} for name in self._servers]
        return all(map(follows, statuses)) and len({each["term"] for each in statuses}) == 1

    def status(self, server: str) -> dict[str, Any] | None:
        return self._servers[server].status()

    def host(self, server: str) -> str:
        return self.site.address(server, Network.clients)

    def leads(self, server: str) -> bool:
        status = self.status(server)
        return status is not None and status["state"] == "leader" and status["serving"]

    def log(self, server: str) -> str:
        return self._servers[server].log.read_text()


class EtcdOnMachines(Etcd):
    """A cluster with default settings, whose members talk in the servers' network."""

    site: Site

    def __init__(self) -> None:
        super().__init__(grpc=False)
        self._stack = contextlib.ExitStack()

    def start(self, directory: Path) -> None:
        self.site = Site(self.names)
        self._stack.callback(self.site.close)
        super().start(directory)

    def stop(self) -> None:
        with self._stack:
            super().stop()

    def host(self, server: str) -> str:
        return self.site.address(server, Network.clients)

    def _peer_host(self, server: str) -> str:
        return self.site.address(server, Network.servers)

    def _launch(self, server: str) -> None:
        with self.site.machines[server].entered():
            super()._launch(server)
