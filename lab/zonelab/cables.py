"""Gives each server of a zone on loopback an interface for the floating IP, with its own cable."""

import re
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from lab.processes import BenchmarkError
from lab.zonelab.machines import FLOATING, Namespace
from oned.cli.server.local_server import LocalServer
from oned.leader_hooks import netlink


def listen_everywhere(settings: Path, address: str = "0.0.0.0") -> None:
    """Let the API of a local server, in a network namespace of its own, answer at floating IPs."""
    listen = f'LISTEN_ADDRESS = "{address}"'
    settings.write_text(re.sub(r"(?m)^LISTEN_ADDRESS\b.*", listen, settings.read_text()))


class Cables:
    """The interfaces of the zone in one network namespace. The cables lead nowhere."""

    def __init__(self, namespace: Namespace) -> None:
        self._namespace = namespace
        self._names: list[str] = []
        self._pulled: set[str] = set()

    def connect(self, server: LocalServer) -> None:
        """Create the interface, and set the hooks of a server that has not started yet."""
        name = server.name
        self._names.append(name)
        self._namespace.ip(
            f"link add name {name} type veth peer name to-{name}",
            f"link set {name} up",
            f"link set to-{name} up",
        )
        listen_everywhere(server.config.path)
        with server.config.path.open("a") as file:
            for role in ("leader", "follower"):
                hook = f'COMMAND = "vip", ARGUMENTS = "{role} {name} {FLOATING}/24"'
                file.write(f"\nRAFT_{role.upper()}_HOOK = [ {hook} ]\n")

    def pull(self, name: str) -> None:
        """Let a server's interface lose its carrier."""
        self._pulled.add(name)
        self._namespace.ip(f"link set to-{name} down")

    def repair(self) -> None:
        while self._pulled:
            self._namespace.ip(f"link set to-{self._pulled.pop()} up")

    def holders(self) -> list[str]:
        """Return the servers that have the floating IP."""
        return [
            name
            for name in self._names
            if any(str(it.address.ip) == FLOATING for it in netlink.list_addresses(name) or ())
        ]


@contextmanager
def own_network() -> Iterator[Cables | None]:
    """Run the block in a new network namespace. Without root or ``ip``, it gets no cables."""
    with ExitStack() as stack:
        try:
            namespace = Namespace()
        except BenchmarkError:
            cables = None
        else:
            stack.callback(namespace.close)
            stack.enter_context(namespace.entered())
            cables = Cables(namespace)
        yield cables
