"""A simulated host: files, locks, programs, libvirt and guests. It runs on any asyncio loop."""

import asyncio
import random
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from typing import NoReturn

from oned.agent.errors import AgentError, Failed, Unavailable
from oned.agent.facets.bridges import Interface
from oned.agent.protocol.gateways import Gateway
from oned.agent.protocol.rulesets import Ruleset
from oned.agent.system import Signal
from proof.sim.cloud.ceph import RbdImage
from proof.sim.cloud.domain import Domain, attribute, target_of
from proof.sim.cloud.files import File, FileSystem
from proof.sim.cloud.lvm import StandIn, Volume
from proof.sim.cloud.switch import Switch

HOME = "/var/lib/one"
DATASTORES = f"{HOME}/datastores"
CORES = 4
MEMORY_KB = 4 << 20
USED_MEMORY_KB = 3_141_592
"""A sample in each report, which can be recognized wherever it ends up."""
NEVER_SECONDS = 1000.0
"""A guest that takes so long to shut down ignores the power button."""


@dataclass(slots=True)
class Health:
    """What faults can change about a host that is up."""

    copy_seconds: float = 0.25
    start_seconds: float = 0.15
    lvm_seconds: float = 0.02
    shutdown_seconds: float = 0.3
    unplug_seconds: float = 0.0
    unplugs_are_ignored: bool = False
    guests_are_busy: bool = False
    link_is_cut: bool = False
    plugs_fail: bool = False
    copies_fail: bool = False
    starts_fail: bool = False
    libvirt_is_down: bool = False
    free_mb: int = 99_000
    hanging_mount: str = ""


class Observer:
    """Is told what happens on hosts, in the context of the task that caused it."""

    def step(self, host: Hypervisor, what: str) -> None:
        """An agent is about to take a step that takes time."""

    def acts(self, host: Hypervisor, verb: str, target: str) -> None:
        """An agent renames or removes a path, or gives libvirt a command for a domain."""

    def changed(self, path: str) -> None:
        """Something has changed at this path, on some host."""

    def started(self, host: Hypervisor, domain: Domain) -> None:
        """A guest boots."""

    def runs(self, host: Hypervisor, domain: Domain) -> None:
        """A guest's CPUs run, so it may write."""

    def stops(self, host: Hypervisor, domain: Domain) -> None:
        """A QEMU process is about to end."""

    def released(self, domain: Domain) -> None:
        """A guest gives up a device."""

    def locked_out(self, host: Hypervisor, domain: Domain) -> None:
        """This guest's lock on a disk is in the way of a command."""

    def failed(self) -> None:
        """A fault has made a command fail."""


class Hypervisor:
    """One host, whose programs and guests run on ``loop``.

    Attributes:
        peers: the hosts that it reaches by ssh, by name.
        locks: the processes and programs that hold each lock.
        halted: the states of the domains that are paused, asleep or crashed, by UUID.
        tpms: the UUIDs for which swtpm runs.
        blank_tpms: the UUID for each time that swtpm found no state.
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
        self.tpms: set[str] = set()
        self.blank_tpms: list[str] = []
        self._interfaces: dict[str, Interface] = {}
        self.port_vlans: dict[str, int] = {}
        self.halts_and_resumes = 0
        self.boots = 0
        self.ruleset: Ruleset | None = None
        self.gateways: dict[str, tuple[float, Gateway]] = {}
        """The gateways that it runs by ID, each with the time of its start."""
        self.protected: list[str] = []
        self.switch = Switch()
        self.power_switch: Callable[[], None] = self.lose_power
        self.files.make_directory(DATASTORES)

    def lose_power(self) -> None:
        """Guests and programs end. Whoever runs agents here has to kill them."""
        self.is_up = False
        self.boots += 1
        self.locks.clear()
        self.tpms.clear()
        self._interfaces.clear()
        self.files.root.lose_power(self.chance)
        for domain in list(self.domains.values()):
            self.stop(domain)
        self.ruleset = None
        self.gateways.clear()
        self.switch.restart()
        self.observer.changed(DATASTORES)

    def interfaces(self) -> dict[str, Interface]:
        """Its network interfaces, which the caller may change. Taps come and go with domains."""
        links = self._interfaces
        nics = [it for domain in self.domains.values() for it in domain.devices.iter("interface")]
        taps = {target_of(nic): attribute(nic, "source", "bridge") for nic in nics}
        for name in [name for name, it in links.items() if it.kind == "tap" and name not in taps]:
            del links[name]
        for name, bridge in taps.items():
            links.setdefault(
                name, Interface("tap", bridge if bridge in links else "", 1500, is_up=True)
            )
        for name in ("eth0", "eth1", "eth2"):
            links.setdefault(name, Interface("", "", 9000, is_up=True))
        return links

    async def reach(self, path: str) -> None:
        """Block while the path is on a mount that hangs."""
        while (mount := self.health.hanging_mount) and f"{path}/".startswith(f"{mount}/"):  # noqa: ASYNC110
            await asyncio.sleep(1)

    def reaches(self, other: Hypervisor) -> bool:
        is_cut = other is not self and (self.health.link_is_cut or other.health.link_is_cut)
        return self.is_up and other.is_up and not is_cut

    def peer(self, name: str) -> Hypervisor:
        """Reach a host by SSH; this one if the name is empty."""
        peer = self.peers.get(name or self.name)
        if peer is None or not self.reaches(peer):
            raise Unavailable(f"ssh: connect to host {name}: No route to host")
        return peer

    def fail(self, message: str) -> NoReturn:
        """Fail because of an injected fault."""
        self.observer.failed()
        raise Failed(message)

    def release_locks(self, holder: object) -> None:
        for holders in self.locks.values():
            holders.discard(holder)

    async def run_program[T](self, seconds: float, effect: Callable[[], T], *locks: str) -> T:
        """A program that has its effect at the end. It outlives a killed caller, with the locks."""
        done: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        boots = self.boots

        def end() -> None:
            self.release_locks(done)
            if self.boots == boots and not done.cancelled():
                try:
                    done.set_result(effect())
                except AgentError as error:
                    done.set_exception(error)

        for lock in filter(None, locks):
            self.locks[lock].add(done)
        self.loop.call_later(seconds * self.chance.uniform(0.8, 1.2), end)
        try:
            return await done
        finally:
            self.release_locks(done)

    async def run_detached(self, program: Callable[[], Awaitable[None]], lock: str) -> None:
        """As ``run_program``, for one with several effects. It must notice a power failure."""
        ended: asyncio.Queue[AgentError | None] = asyncio.Queue()

        async def run() -> None:
            try:
                await program()
                ended.put_nowait(None)
            except AgentError as error:
                ended.put_nowait(error)
            self.release_locks(ended)

        self.locks[lock].add(ended)
        self.loop.create_task(run()).add_done_callback(asyncio.Task.result)
        if failure := await ended.get():
            raise failure

    # --- libvirt ---------------------------------------------------------------------

    def require_libvirt(self) -> None:
        if self.health.libvirt_is_down:
            raise Unavailable("failed to connect to the hypervisor")

    def domain(self, uuid: str) -> Domain:
        if uuid not in self.domains:
            raise Failed(f"failed to get domain '{uuid}'")
        return self.domains[uuid]

    def has(self, domain: Domain) -> bool:
        return self.domains.get(domain.uuid) is domain

    def is_running(self, domain: Domain) -> bool:
        return self.has(domain) and domain.uuid not in self.halted

    def run_guest(self, domain: Domain) -> None:
        if self.is_running(domain):
            self.observer.runs(self, domain)

    def is_locked(self, file: object) -> bool:
        """Whether QEMU on any host holds the file's image lock. A block device's is local."""
        peers = [self] if isinstance(file, Volume | StandIn) else self.peers.values()
        return not isinstance(file, RbdImage) and any(
            file in (*domain.disks.values(), *(it.file for it in domain.mirrors.values()))
            for peer in peers
            for domain in peer.domains.values()
            if domain.has_locks
        )

    def require_unlocked(self, files: Iterable[File]) -> None:
        if locked := [file for file in files if self.is_locked(file)]:
            for peer in self.peers.values():
                for domain in peer.domains.values():
                    if any(file in locked for file in domain.disks.values()):
                        self.observer.locked_out(peer, domain)
            raise Failed('Failed to get "write" lock. Is another process using the image?')

    def add(self, domain: Domain, halted: str = "") -> None:
        """Start a QEMU process. One that begins halted takes its locks when it is resumed."""
        if domain.uuid in self.domains or any(d.name == domain.name for d in self.domains.values()):
            raise Failed(f"domain '{domain.name}' already exists")
        if self.health.starts_fail:
            self.fail("cannot set up guest memory: Cannot allocate memory")
        if domain.devices.find("tpm") is not None and domain.uuid not in self.tpms:
            raise Failed("Failed to connect to the socket of the TPM")
        if halted:
            self.halted[domain.uuid] = halted
        else:
            self._take_locks(domain)
        self.domains[domain.uuid] = domain
        self.events.append(("start", domain.name))

    def _take_locks(self, domain: Domain) -> None:
        if not domain.has_locks:
            self.require_unlocked(domain.disks.values())
            domain.has_locks = True

    def start(self, xml: str, *, paused: bool = False) -> None:
        self.add(domain := Domain(xml, self.files), "paused (user)" if paused else "")
        domain.awaits_boot = paused
        if not paused:
            self.observer.started(self, domain)
            self.run_guest(domain)

    def signal(self, uuid: str, signal: Signal) -> None:
        domain = self.domain(uuid)
        if signal == "destroy":
            self.stop(domain)
        elif signal == "shutdown":
            if uuid in self.halted:
                raise Failed("Requested operation is not valid: domain is not running")
            if self.health.shutdown_seconds >= NEVER_SECONDS:
                self.observer.failed()
            self.loop.call_later(self.health.shutdown_seconds, self.stop, domain)
        else:
            self.events.append((signal, domain.name))

    def halt(self, uuid: str, state: str) -> None:
        self.halted[uuid] = state
        self.halts_and_resumes += 1

    def resume(self, uuid: str) -> None:
        if self.is_running(domain := self.domain(uuid)):
            raise Failed("Requested operation is not valid: domain is already running")
        self._take_locks(domain)
        del self.halted[uuid]
        self.halts_and_resumes += 1
        if domain.awaits_boot:
            domain.awaits_boot = False
            self.observer.started(self, domain)
        self.run_guest(domain)

    def stop(self, domain: Domain) -> None:
        if self.has(domain):
            self.run_guest(domain)
            self.observer.stops(self, domain)
            del self.domains[domain.uuid]
            self.tpms.discard(domain.uuid)
            self.halted.pop(domain.uuid, None)
            self.events.append(("stop", domain.name))
