"""A simulated host and a real one, with the same means to disturb and observe them."""

import asyncio
import json
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any
from weakref import WeakKeyDictionary

from lab.hostlab import guests
from lab.hostlab.full_hosts import FullHost
from lab.hostlab.lab import Lab
from oned.agent.agent import Agent
from oned.agent.errors import AgentError, Stale
from oned.agent.protocol import Location, Order, Result
from oned.agent.protocol.group_locks import Inquiry, Request
from oned.agent.system import Lock
from oned.config.cloud import TimeoutSettings
from oned.controller.drivers.interface import Connection, TokenRejected, Unreachable
from oned.controller.drivers.ssh.driver import SshDriver
from proof.orders import Vm
from proof.sim.cloud.files import DiskImage
from proof.sim.cloud.hypervisor import Health, Hypervisor
from proof.sim.cloud.system import SimSystem

JOURNAL = "/var/lib/one/journal"

_TURNS: WeakKeyDictionary[asyncio.AbstractEventLoop, asyncio.Lock] = WeakKeyDictionary()

# Records its callers, and waits while the test holds it.
WRAPPER = """#!/bin/sh
case "$*" in *{word}*)
    echo $PPID >>/var/tmp/{program}.calls
    while [ -e /var/tmp/{program}.held ]; do sleep 0.05; done
esac
exec /usr/bin/{program} "$@"
"""


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(60):
        while not condition():
            await asyncio.sleep(0.02)


def send(leader: Connection, order: Order, lines: list[str] | None = None) -> asyncio.Task[Result]:
    """Send an order, and grant it the locks of volume groups as a leader would."""
    requests: asyncio.Queue[Request] = asyncio.Queue()

    def note(line: str) -> None:
        if lines is not None:
            lines.append(line)
        if (request := Request.parse(line)) and request.ticket:
            requests.put_nowait(request)

    granting = asyncio.create_task(_grant(leader, requests))
    running = asyncio.create_task(leader.run(order, note))
    running.add_done_callback(lambda _: granting.cancel())
    return running


async def _grant(leader: Connection, requests: asyncio.Queue[Request]) -> None:
    turn = _TURNS.setdefault(asyncio.get_running_loop(), asyncio.Lock())
    with suppress(AgentError, Unreachable):  # The order gets the same error.
        while True:
            group, ticket = await requests.get()
            inquiry = Inquiry(query="group-lock", group=group, ticket=ticket, is_granted=True)
            async with turn:
                while (await leader.ask(inquiry))["details"]["is_in_use"]:
                    await asyncio.sleep(0.02)


async def do(leader: Connection, *orders: Order) -> None:
    for order in orders:
        result = await send(leader, order)
        assert result["outcome"] == "done", result


def events(host: Host, order: Order) -> list[tuple[str, int]]:
    """The states of an order in the journal, each with its term."""
    entries = json.loads(host.read(f"{JOURNAL}/orders/{order['subject']}.json") or "[]")
    found = (entry["events"] for entry in entries if entry["id"] == order["id"])
    return [(event["state"], event["term"]) for event in next(found, [])]


class RealHost:
    """A host of the lab, reached through the ssh driver."""

    def __init__(self, lab: Lab, image: str) -> None:
        self.lab, self.image = lab, image
        self.node, self.storage_node = lab.hosts
        self.storage = self.storage_node.name
        slow = TimeoutSettings(ssh=180, libvirt=180, mount=60)
        timeouts = slow if isinstance(self.node, FullHost) else TimeoutSettings()
        self._driver = SshDriver(lab.ssh_directory, timeouts=timeouts)
        self._connections: list[Connection] = []
        self.node.run("rm", "-f", f"{JOURNAL}/token.json")

    async def connect(self, term: int = 1, history: str = "zone") -> Connection:
        connection = await self._driver.connect(
            self.node.address, {"history": history, "term": term}
        )
        self._connections.append(connection)
        return connection

    def close(self) -> None:
        for connection in self._connections:
            connection.close()
        for run in self.node.runs():
            if run.is_running:
                self.node.virsh("destroy", run.domain)

    def read(self, path: str) -> Any:
        file = self.node.path(path)
        return file.read_bytes() if file.exists() else None

    def names(self, directory: str) -> list[str]:
        return sorted(path.name for path in self.node.path(directory).glob("*"))

    def lose_journal(self) -> None:
        shutil.rmtree(self.node.path(JOURNAL))

    def starts(self, vm: Vm) -> int:
        return len(self.lab.runs(vm.domain))

    def boots(self, vm: Vm) -> int:
        """Reboots included."""
        return guests.tiny_boots(self.node.path(vm.disk))

    async def let_guest_write(self, vm: Vm) -> None:
        await until(lambda: self.boots(vm))

    def crash_guest(self, vm: Vm) -> None:
        self.node.virsh("destroy", vm.domain)

    def pause_guest(self, vm: Vm) -> None:
        self.node.virsh("suspend", vm.domain)

    def deaf_image(self) -> str:
        """For a guest that ignores the power button: an empty disk."""
        return ""

    def calls(self, program: str = "cp") -> int:
        """Since it was last held."""
        return len((self.read(f"/var/tmp/{program}.calls") or b"").split())

    @contextmanager
    def holding(self, program: str = "cp", word: str = "") -> Iterator[None]:
        """Calls of a program that contain the word do not finish until the block ends."""
        wrapper = self.node.path(f"/usr/local/bin/{program}")
        wrapper.write_text(WRAPPER.format(program=program, word=word))
        wrapper.chmod(0o755)
        held = self.node.path(f"/var/tmp/{program}.held")
        held.with_suffix(".calls").unlink(missing_ok=True)
        held.touch()
        try:
            yield
        finally:
            held.unlink()

    @contextmanager
    def without_libvirt(self) -> Iterator[None]:
        socket = "/run/libvirt/libvirt-sock"
        self.node.run("mv", socket, f"{socket}.away", user="root")
        try:
            yield
        finally:
            self.node.run("mv", f"{socket}.away", socket, user="root")


class SimulatedHost:
    """As ``RealHost``: the shipped agent on the simulator's host."""

    image = "/shared/tiny.raw"
    storage = "storage"

    def __init__(self) -> None:
        loop = asyncio.get_running_loop()
        self._node = Hypervisor("node", loop)
        self._node.health = Health(copy_seconds=0.01, start_seconds=0.01, shutdown_seconds=0.01)
        self._node.peers[self.storage] = Hypervisor(self.storage, loop)
        for peer in self._node.peers.values():
            peer.files.put(self.image, DiskImage())
        self._copies, self._is_holding = 0, False

    async def connect(self, term: int = 1, history: str = "zone") -> Connection:
        host = self

        class System(SimSystem):
            async def copy(self, source: Location, target: Location, lock: Lock) -> None:
                host._copies += 1
                await until(lambda: not host._is_holding)
                await super().copy(source, target, lock)

        connection = _DirectConnection(System(self._node), {"history": history, "term": term})
        with _as_driver_error():
            await connection.accept()
        return connection

    def close(self) -> None:
        self._node.lose_power()

    def read(self, path: str) -> Any:
        return self._node.files.read(path)

    def names(self, directory: str) -> list[str]:
        return self._node.files.names(directory)

    def lose_journal(self) -> None:
        self._node.files.remove(JOURNAL)

    def starts(self, vm: Vm) -> int:
        return self._node.events.count(("start", vm.domain))

    def boots(self, vm: Vm) -> int:
        return sum(event != "stop" and name == vm.domain for event, name in self._node.events)

    async def let_guest_write(self, vm: Vm) -> None:
        self._node.domains[vm.name].write(1)

    def crash_guest(self, vm: Vm) -> None:
        self._node.stop(self._node.domains[vm.name])

    def pause_guest(self, vm: Vm) -> None:
        self._node.halt(vm.name, "paused (user)")

    def deaf_image(self) -> str:
        self._node.health.shutdown_seconds = 3600
        return self.image

    def calls(self) -> int:
        return self._copies

    @contextmanager
    def holding(self) -> Iterator[None]:
        self._copies, self._is_holding = 0, True
        yield
        self._is_holding = False

    @contextmanager
    def without_libvirt(self) -> Iterator[None]:
        self._node.health.libvirt_is_down = True
        yield
        self._node.health.libvirt_is_down = False


class _DirectConnection(Agent):
    async def run(self, order: Order, progress: Callable[[str], None]) -> Result:
        with _as_driver_error():
            return await asyncio.shield(super().run(order, progress))

    def close(self) -> None:
        pass


@contextmanager
def _as_driver_error() -> Iterator[None]:
    try:
        yield
    except Stale as error:
        raise TokenRejected(str(error)) from error


Host = RealHost | SimulatedHost
