"""`oned` and etcd with each server on a machine of its own: see ``lab.zonelab.machines``."""

import contextlib
import io
import signal
import tempfile
import xmlrpc.client
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from ipaddress import ip_address
from pathlib import Path
from typing import Any

from benchmarks.systems.etcd import Etcd
from benchmarks.systems.oned import Oned
from benchmarks.systems.system import SERVERS, System
from lab.processes import BenchmarkError, wait_until
from lab.zonelab import trouble
from lab.zonelab.distance import Distance
from lab.zonelab.machines import FLOATING, FLOATING_IPV6, Namespace, Network, Site
from oned.cli.server import local_commands
from oned.cli.server.local_server import LocalServer, ServerFailed, load_server
from oned.cli.server.local_zone import LocalZone, follows
from oned.leader_hooks import netlink

_CONFIGURATION = """
FEDERATION = [ MODE = "STANDALONE", SERVER_ID = "AUTO" ]
LISTEN_ADDRESS = "{listen}"
TLS_PROXIES = "0.0.0.0/0 ::/0"  # The clients use plain HTTP, as those of the other systems do.
PEER = [ LISTEN_ADDRESS = "{listen}", DIRECTORY = "{peers}" ]
RAFT_LEADER_HOOK = [ COMMAND = "vip", ARGUMENTS = "leader {interface} {floating}" ]
RAFT_FOLLOWER_HOOK = [ COMMAND = "vip", ARGUMENTS = "follower {interface} {floating}" ]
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
    floating: str
    variables: Mapping[str, str]

    @property
    def endpoint(self) -> str:
        return f"http://{self.address}:{self.config.port}/RPC2"

    @property
    def shared_endpoint(self) -> str:
        return f"http://{self.floating}:{self.config.port}/RPC2"

    @property
    def peer_endpoint(self) -> str:
        return f"{self.address}:{self.config.peer.port}"

    # slots=True recreates the class, which breaks super() without arguments.

    def start(self, environment: Mapping[str, str]) -> int:
        with self.machine.entered():
            return LocalServer.start(self, {**environment, **self.variables})

    def status(self) -> dict[str, Any] | None:
        with self.machine.entered():
            return LocalServer.status(self)


class OnedOnMachines(Oned):
    """A zone with default settings, and a floating IP in the clients' network.

    Args:
        ipv6: the floating IP is an IPv6 address, and the servers talk to each other in its subnet.
        faulty_disks: prepare the servers for ``suffer``, which needs a C compiler.
    """

    site: Site

    def __init__(
        self,
        clients: int,
        distance: Distance | None = None,
        *,
        ipv6: bool = False,
        faulty_disks: bool = False,
    ) -> None:
        super().__init__(clients)
        self._ipv6 = ipv6
        self._faulty_disks = faulty_disks
        self._disks: list[trouble.Machine] = []
        self._distance = distance
        self._servers: dict[str, LocalServer] = {}
        self._stack = contextlib.ExitStack()

    def start(self, directory: Path) -> None:
        self.site = Site([f"server-{number}" for number in range(SERVERS)], self._distance)
        self._stack.callback(self.site.close)
        if self._ipv6:
            self.site.add_ipv6()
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
        (directory / "oned.conf").write_text(self.configuration(directory))
        address, floating = self.site.address(name, Network.servers), FLOATING
        if self._ipv6:
            address, floating = f"[{self.site.ipv6_address(name)}]", f"[{FLOATING_IPV6}]"
        config = load_server(directory).config
        machine = self.site.machines[name]
        return _Server(
            name, directory, config, machine, address, floating, self.variables(directory)
        )

    def configuration(self, directory: Path) -> str:
        """Return the oned.conf of the server in ``directory``."""
        return _CONFIGURATION.format(
            listen="::" if self._ipv6 else "0.0.0.0",
            peers=directory / "peers",
            interface=Network.clients.name,
            floating=f"{FLOATING_IPV6}/64" if self._ipv6 else f"{FLOATING}/24",
        )

    def variables(self, directory: Path) -> Mapping[str, str]:
        """Prepare the disk of the server in ``directory``, and return its extra environment."""
        if not self._faulty_disks:
            return {}
        library = trouble.build(directory)
        if library is None:
            raise BenchmarkError("slow disks need a C compiler: apt-get install gcc")
        self._disks.append(trouble.Machine(directory, library))
        return self._disks[-1].environment

    def suffer(self, fault: trouble.Trouble) -> None:
        """Give all servers' disks the same fault."""
        for disk in self._disks:
            disk.suffer(fault)

    def holders(self) -> list[str]:
        """Return the servers whose machines have the floating IP."""
        floating = ip_address(FLOATING_IPV6 if self._ipv6 else FLOATING)
        holders = []
        for name, machine in self.site.machines.items():
            with machine.entered():
                present = netlink.list_addresses(Network.clients.name) or ()
            if any(assigned.address.ip == floating for assigned in present):
                holders.append(name)
        return holders

    def switch_over(self, server_id: int = -1) -> None:
        """Transfer leadership, and wait until only the successor has the floating IP."""
        with xmlrpc.client.ServerProxy(self.endpoint(self.leader())) as leader:
            answer: Any = leader.one.zone.transferleader(self.session, 0, server_id)
        if not answer[0]:
            raise BenchmarkError(f"no switchover: {answer[1]}")
        wait_until(lambda: self.holders() == [self.leader()], "switched over")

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
        if self._ipv6:
            return self.site.ipv6_address(server)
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
