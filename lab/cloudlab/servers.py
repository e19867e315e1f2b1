"""Three real servers that can log in to the lab's hosts, and the faults of their leader."""

import asyncio
import re
import signal
import threading
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from enum import Enum
from pathlib import Path
from typing import Any

from lab.hostlab.lab import Lab
from lab.zonelab.volumes import Snapshot
from lab.zonelab.zone import Zone
from oned.cli.client import Client
from oned.cli.server.local_server import ssh_directory
from oned.cli.server.local_zone import LocalZone
from oned.net.pki.ssh import KNOWN_HOSTS, PUBLIC_KEY


class Fault(Enum):
    KILL = "killed"
    DISCONNECT = "disconnected"
    PAUSE = "paused"


def exchange_keys(zone_directory: Path, lab: Lab) -> None:
    """Let the servers of a local zone and the lab's hosts trust each other."""
    keys = ssh_directory(zone_directory)
    file = keys / KNOWN_HOSTS
    names = tuple(f"{line.split()[0]} " for line in lab.known_hosts.splitlines())
    lines = file.read_text().splitlines() if file.exists() else []
    others = "".join(f"{line}\n" for line in lines if not line.startswith(names))
    file.write_text(others + lab.known_hosts)
    lab.authorize((keys / PUBLIC_KEY).read_text())


class Servers:
    """A blocking wrapper of ``lab.zonelab.zone``, whose network runs in another thread."""

    def __init__(self, zone: Zone, loop: asyncio.AbstractEventLoop) -> None:
        self._zone, self._loop, self.local = zone, loop, zone.local

    def state_directories(self) -> list[Path]:
        return [self._zone.database(name).parent for name in self._zone.names]

    def snapshots(self) -> list[Snapshot]:
        return [Snapshot(self._zone, name) for name in self._zone.names]

    def leader(self) -> tuple[str, int]:
        """Name and term."""
        name, status = self._zone.local.wait_for_leader()
        return name, status["term"]

    def client(self, *, avoiding: str = "") -> Client:
        endpoint = next(url for name, url in self._zone.endpoints().items() if name != avoiding)
        return Client(endpoint, self._zone.session)

    def inject(self, fault: Fault, name: str) -> None:
        """A disconnected server loses its peers only: it still reaches the hosts."""
        match fault:
            case Fault.KILL:
                self.run(self._zone.kill(name))
            case Fault.PAUSE:
                self._zone.signal(name, signal.SIGSTOP)
            case Fault.DISCONNECT:
                for other in self._zone.names:
                    self._zone.network.cut(name, other)
                    self._zone.network.cut(other, name)

    def configure(self, settings: Callable[[str], str]) -> None:
        """Restart each server with more lines in its oned.conf, chosen by its name."""
        for name, server in self._zone.local.servers.items():
            self.run(self._zone.stop(name))
            with server.config.path.open("a") as file:
                file.write(f"\n{settings(name)}\n")
            self.run(self._zone.start(name))
        self.heal()

    def kill_all(self) -> None:
        for name in self._zone.names:
            self.inject(Fault.KILL, name)

    def heal(self) -> None:
        """End all faults, and wait until every server has applied the whole log."""
        self.run(self._zone.heal())
        self.run(self._zone.converged())

    def exceptions(self) -> list[str]:
        """Lines of the servers' logs that report a bug."""
        logs = "".join(server.log.read_text() for server in self._zone.local.servers.values())
        return re.findall(r"^.*(?:Traceback|never retrieved).*", logs, re.MULTILINE)

    def run[T](self, work: Coroutine[Any, Any, T]) -> T:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result()


@contextmanager
def running(
    directory: Path, lab: Lab, fill: Callable[[LocalZone], None] | None = None, *, size: int = 3
) -> Iterator[Servers]:
    zone, loop = Zone(directory), asyncio.new_event_loop()
    servers = Servers(zone, loop)
    thread = threading.Thread(target=loop.run_forever, daemon=True)
    thread.start()
    try:
        servers.run(zone.found(size, fill))
        exchange_keys(directory, lab)
        yield servers
    finally:
        servers.run(zone.close())
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()
