"""A simulated host: files, locks, programs, libvirt and guests. It runs on any asyncio loop."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import TypeVar
from xml.etree import ElementTree as ET

from oned.agent.errors import AgentError, Failed, Unavailable
from oned.agent.system import Signal
from proof.sim.cloud.files import DiskImage, File, FileSystem

HOME = "/var/lib/one"
DATASTORES = f"{HOME}/datastores"
CORES = 4
MEMORY_KB = 4 << 20
USED_MEMORY_KB = 3_141_592
"""A sample in each report, which can be recognized wherever it ends up."""

T = TypeVar("T")


@dataclass(slots=True)
class Health:
    """What faults can change about a host that is up."""

    copy_seconds: float = 0.25
    start_seconds: float = 0.15
    shutdown_seconds: float = 0.3
    copies_fail: bool = False
    starts_fail: bool = False
    libvirt_is_down: bool = False
    free_mb: int = 99_000
    hanging_mount: str = ""


@dataclass(frozen=True, slots=True, eq=False)
class Domain:
    """A running guest, and the files of its writable disks by path."""

    name: str
    uuid: str
    disks: dict[str, File]

    def write(self, number: int) -> None:
        """The guest writes to all its disks, and flushes them."""
        for file in self.disks.values():
            assert isinstance(file.content, DiskImage)
            file.content = replace(file.content, writes=(*file.content.writes, number))
            file.synced = file.content


class Observer:
    """Is told what happens on hosts, in the context of the task that caused it."""

    def step(self, host: Hypervisor, what: str) -> None:
        """An agent is about to take a step that takes time."""

    def acts(self, host: Hypervisor, verb: str, target: str) -> None:
        """An agent renames or removes a path, or gives libvirt a command for a domain."""

    def changed(self, path: str) -> None:
        """Something has changed at this path, on some host."""

    def started(self, host: Hypervisor, domain: Domain) -> None: ...

    def stopped(self, domain: Domain) -> None: ...

    def failed(self) -> None:
        """A fault has made a copy or a start fail."""


class Hypervisor:
    """One host, whose programs and guests run on ``loop``.

    Attributes:
        peers: the hosts that it reaches by ssh, by name.
        locks: the processes and programs that hold each lock.
        halted: the states of the domains that are paused, asleep or crashed, by UUID.
        events: libvirt's record of each start, stop, reboot and reset, with the domain's name.
    """

    def __init__(self, name: str, loop: asyncio.AbstractEventLoop, seed: int = 0) -> None:
        self.name = name
        self.loop = loop
        self.chance = random.Random(f"{seed} host {name}")
        self.observer = Observer()
        self.health = Health()
        self.is_up = True
        self.files = FileSystem()
        self.peers = {name: self}
        self.locks: dict[str, set[object]] = {}
        self.domains: dict[str, Domain] = {}
        self.events: list[tuple[str, str]] = []
        self.halted: dict[str, str] = {}
        self.halts_and_resumes = 0
        self.boots = 0
        self.files.make_directory(DATASTORES)

    def lose_power(self) -> None:
        """Guests and programs end. Whoever runs agents here has to kill them."""
        self.is_up = False
        self.boots += 1
        self.locks.clear()
        self.files.root.lose_power(self.chance)
        for domain in list(self.domains.values()):
            self.stop(domain)
        self.observer.changed(DATASTORES)

    async def reach(self, path: str) -> None:
        """Block while the path is on a mount that hangs."""
        while (mount := self.health.hanging_mount) and f"{path}/".startswith(f"{mount}/"):  # noqa: ASYNC110
            await asyncio.sleep(1)

    def release_locks(self, holder: object) -> None:
        for holders in self.locks.values():
            holders.discard(holder)

    async def run_program(self, seconds: float, effect: Callable[[], T], lock: str = "") -> T:
        """A program that has its effect at the end. It outlives a killed caller, with the lock."""
        done: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        boots = self.boots

        def end() -> None:
            self.release_locks(done)
            if self.boots == boots and not done.cancelled():
                try:
                    done.set_result(effect())
                except AgentError as error:
                    done.set_exception(error)

        if lock:
            self.locks[lock].add(done)
        self.loop.call_later(seconds * self.chance.uniform(0.8, 1.2), end)
        try:
            return await done
        finally:
            self.release_locks(done)

    # --- libvirt ---------------------------------------------------------------------

    def require_libvirt(self) -> None:
        if self.health.libvirt_is_down:
            raise Unavailable("failed to connect to the hypervisor")

    def start(self, xml: str) -> None:
        root = ET.fromstring(xml)
        domain = Domain(root.findtext("name", ""), root.findtext("uuid", ""), {})
        if domain.uuid in self.domains or any(d.name == domain.name for d in self.domains.values()):
            raise Failed(f"domain '{domain.name}' already exists")
        for disk in root.iterfind("devices/disk"):
            for path in (source.attrib["file"] for source in disk.iterfind("source")):
                file = self.files.find(path)
                if not isinstance(file, File):
                    raise Failed(f"Cannot access storage file '{path}': No such file or directory")
                if disk.get("device", "disk") == "disk":
                    domain.disks[path] = file
        if self.health.starts_fail:
            self.observer.failed()
            raise Failed("cannot set up guest memory: Cannot allocate memory")
        self.domains[domain.uuid] = domain
        self.events.append(("start", domain.name))
        self.observer.started(self, domain)

    def signal(self, uuid: str, signal: Signal) -> None:
        domain = self.domains.get(uuid)
        if domain is None:
            raise Failed(f"failed to get domain '{uuid}'")
        if signal == "destroy":
            self.stop(domain)
        elif signal == "shutdown":
            if uuid in self.halted:
                raise Failed("Requested operation is not valid: domain is not running")
            self.loop.call_later(self.health.shutdown_seconds, self.stop, domain)
        else:
            self.events.append((signal, domain.name))

    def halt(self, uuid: str, state: str) -> None:
        self.halted[uuid] = state
        self.halts_and_resumes += 1

    def resume(self, uuid: str) -> None:
        if self.halted.pop(uuid, None) is None:
            raise Failed("Requested operation is not valid: domain is already running")
        self.halts_and_resumes += 1

    def stop(self, domain: Domain) -> None:
        if self.domains.get(domain.uuid) is domain:
            del self.domains[domain.uuid]
            self.halted.pop(domain.uuid, None)
            self.events.append(("stop", domain.name))
            self.observer.stopped(domain)
