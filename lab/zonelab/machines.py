"""Machines as network namespaces, with one network between servers and another to their clients.

Nothing has a name or an address outside of the namespaces, so labs can run beside each other.
"""

import ctypes
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from enum import Enum

from lab.processes import BenchmarkError
from lab.zonelab.distance import Distance, Router

FLOATING = "198.51.100.100"
"""A free address in the clients' network."""

_PREFIX_IPV6 = "2001:db8::"
FLOATING_IPV6 = f"{_PREFIX_IPV6}100"
"""The same after ``Site.add_ipv6``."""

_CLIENT = "198.51.100.200"
_CLONE_NEWNET = 0x40000000
_OWN = "/proc/thread-self/ns/net"
_LIBC = ctypes.CDLL(None, use_errno=True)


class Network(Enum):
    """The name is that of each machine's interface, and the value begins its addresses."""

    servers = "192.0.2"
    clients = "198.51.100"


def become_root() -> None:
    """Unless this process is root's, start it again in a user namespace, where it is."""
    if os.geteuid() != 0:
        command = ["unshare", "--map-root-user", "--net", sys.executable, *sys.orig_argv[1:]]
        os.execvp(command[0], command)


class Namespace:
    """A new network namespace. It lasts until it is closed, and its processes have ended.

    Raises:
        BenchmarkError: that is not permitted.
    """

    def __init__(self) -> None:
        with _returning():
            _check(_LIBC.unshare(_CLONE_NEWNET))
            self._descriptor = os.open(_OWN, os.O_RDONLY)
        self.path = f"/proc/{os.getpid()}/fd/{self._descriptor}"
        self.ip("link set lo up")

    @contextmanager
    def entered(self) -> Iterator[None]:
        """The sockets, threads and processes that this thread makes in the block belong here."""
        with _returning():
            _check(_LIBC.setns(self._descriptor, _CLONE_NEWNET))
            yield

    def ip(self, *commands: str) -> None:
        """Run commands of iproute2."""
        program = shutil.which("ip", path=f"{os.environ.get('PATH', '')}:/usr/sbin:/sbin")
        if program is None:
            raise BenchmarkError("ip is missing: apt-get install iproute2")
        with self.entered():
            done = subprocess.run(
                [program, "-batch", "-"],
                input="\n".join(commands),
                capture_output=True,
                text=True,
                check=False,
            )
        if done.returncode:
            raise BenchmarkError(f"ip {'; '.join(commands)}: {done.stderr}")

    def close(self) -> None:
        os.close(self._descriptor)


@contextmanager
def _returning() -> Iterator[None]:
    before = os.open(_OWN, os.O_RDONLY)
    try:
        yield
    finally:
        _LIBC.setns(before, _CLONE_NEWNET)
        os.close(before)


def _check(result: int) -> None:
    if result:
        raise BenchmarkError(f"no network namespace: {os.strerror(ctypes.get_errno())}")


class Site:
    """Machines on two switches. Until it is closed, the calling thread is their client.

    The client is only in the clients' network, through which it reaches both addresses of a
    machine.

    Args:
        names: of the machines.
        distance: slows down the servers' network, which can then not be cut.

    Attributes:
        client: the client's namespace, which also has the switches.
    """

    def __init__(self, names: Sequence[str], distance: Distance | None = None) -> None:
        self.machines: dict[str, Namespace] = {}
        with ExitStack() as stack:
            self.client = Namespace()
            stack.callback(self.client.close)
            self.client.ip(
                *(f"link add name {network.name} up type bridge" for network in Network),
                # Or else a bridge has the address of one of its ports, and loses it with that port.
                f"link set {Network.clients.name} address 02:00:00:00:00:01",
                f"address add {_CLIENT}/24 dev {Network.clients.name}",
            )
            router = None if distance is None else Router(distance)
            if router is not None:
                stack.callback(router.close)
            for name in names:
                self.machines[name] = Namespace()
                stack.callback(self.machines[name].close)
                self._connect(name, router)
            if router is not None:
                router.start()
            stack.enter_context(self.client.entered())
            self.close = stack.pop_all().close

    def address(self, name: str, network: Network) -> str:
        return f"{network.value}.{list(self.machines).index(name) + 1}"

    def add_ipv6(self) -> None:
        """Give the client and each machine an IPv6 address in the clients' network."""
        card = Network.clients.name
        self.client.ip(f"address add {_PREFIX_IPV6}200/64 dev {card} nodad")
        for name, machine in self.machines.items():
            machine.ip(f"address add {self.ipv6_address(name)}/64 dev {card} nodad")

    def ipv6_address(self, name: str) -> str:
        return f"{_PREFIX_IPV6}{list(self.machines).index(name) + 1}"

    def drop_packets(self, name: str) -> None:
        """Lose all packets to and from a machine, as if it had died. Its links stay up.

        Each command takes milliseconds. The clients go first, since a dead machine serves nobody.
        """
        networks = (Network.clients, Network.servers)
        self.client.ip(*(f"link set {self._port(name, each)} nomaster" for each in networks))

    def unplug(self, name: str, network: Network) -> None:
        """Pull a cable, so that the machine's interface loses its carrier."""
        self.client.ip(f"link set {self._port(name, network)} down")

    def repair(self, name: str) -> None:
        """Undo ``drop_packets`` and ``unplug``."""
        self.client.ip(
            *(f"link set {self._port(name, each)} master {each.name} up" for each in Network)
        )

    def _port(self, name: str, network: Network) -> str:
        return f"{network.name}-{list(self.machines).index(name)}"

    def _connect(self, name: str, router: Router | None) -> None:
        machine = self.machines[name]
        for network in Network:
            address, port, card = (
                self.address(name, network),
                self._port(name, network),
                network.name,
            )
            if router is not None and network is Network.servers:
                with machine.entered():
                    router.connect(card, address)
            else:
                self.client.ip(
                    f"link add name {port} type veth peer name {card} netns {machine.path}",
                    f"link set {port} master {network.name} up",
                )
            machine.ip(f"address add {address}/24 dev {card}", f"link set {card} up")
        inner, outer = (self.address(name, network) for network in Network)
        self.client.ip(f"route add {inner} via {outer}")
