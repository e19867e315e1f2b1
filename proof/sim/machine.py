"""A simulated server: a process with a disk and a clock, which can be paused and killed."""

import asyncio
import contextlib
import random
import shutil
from collections.abc import Awaitable, Callable, Coroutine, Iterator, Sequence
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Protocol, override

from oned.api.dispatcher import Dispatcher
from oned.api.services import Services
from oned.api.steps.request import Envelope
from oned.config import Config, default_text, parse_config
from oned.controller import converter
from oned.controller.tasks import Tasks
from oned.node import Node, Observers, Runtime, Settings
from oned.raft.timing import Options
from oned.raft.types import Term
from oned.raft.writes import Write
from oned.resources.catalogue import LATEST, all_methods
from oned.server import database
from oned.storage import durability_note, export, server_state, snapshot
from oned.storage.applying import Applied
from oned.storage.mirror import Mirror
from oned.storage.store import Store
from oned.transactions.changes import Changes
from proof.sim import probes
from proof.sim.clock import Clock
from proof.sim.disk import Disk, Engine
from proof.sim.loop import Agenda, Loop
from proof.sim.network import Network, Socket
from proof.sim.transport import SimForwarder, SimPeers

ELECTION_TIMEOUT = 1.0
HEARTBEAT = 0.15
LOG_RETENTION = 40
"""Applied entries that are kept: few, so that even a short outage needs a snapshot."""

PURGE_SECONDS = 0.7
DIGEST_PASS_SECONDS = 3.0
KNOCKS = 10
"""SYN retransmissions before a connection attempt fails."""

LIMP_SECONDS = 0.6
"""A limping process stands still for a share of each such period."""

REGISTRY = all_methods()
CONFIG = parse_config(default_text().replace("SERVER_ID   = -1", 'SERVER_ID = "AUTO"'))


PRETENDED = LATEST + 1
"""The level of the simulated release. It adds nothing, but the zone must rise to it.

A run sets ``server_state.LATEST`` to it. The worlds that other tests build keep the real level.
"""

MIXED_EVERY = 5
"""One seed in this many has servers of two versions."""


def newest_level() -> int:
    """Return the highest level that servers open: ``PRETENDED`` in a run, else the real one."""
    return int(vars(server_state)["LATEST"])


class Former(Options):
    """An older version, without the pretended level, and with a longer lease."""

    @property
    @override
    def lease(self) -> float:
        return self.election_timeout


def _convert_first(node: Node, changes: Changes) -> None:
    """Have a leader convert a closed zone before it starts its work, as a real server does."""
    observers, tasks = node.observers, Tasks(changes.services.sources.now)
    leading, following = observers.leading, observers.following

    async def convert(term: Term) -> None:
        await converter.run(changes)
        leading(term)

    def lead(term: Term) -> None:
        if changes.services.is_closed:
            tasks.start("conversion", partial(convert, term))
        else:
            leading(term)

    def follow(term: Term) -> None:
        tasks.cancel_all()
        following(term)

    observers.leading, observers.following = lead, follow


class Witness(Protocol):
    """The rules, as a machine reports to them."""

    def process_failed(self, name: str, error: BaseException) -> None: ...
    def server_failed(self, machine: Machine, error: BaseException) -> None: ...
    def crashed(self, machine: Machine) -> None: ...
    def before_write(self, machine: Machine, write: Write) -> None: ...
    def after_write(self, machine: Machine) -> None: ...


class Surroundings(Protocol):
    """The world, as its machines and rules see it."""

    seed: int
    zone_uuid: str
    agenda: Agenda
    network: Network
    loops: list[Loop]
    machines: dict[str, Machine]

    @property
    def rules(self) -> Witness: ...
    def chance(self, purpose: str) -> random.Random: ...
    def token(self, count: int) -> str: ...
    def machine_at(self, address: str) -> Machine: ...
    def nodes(self) -> Iterator[tuple[Machine, Any]]: ...
    def level(self) -> int: ...
    def can_lose(self, victim: Machine) -> bool: ...
    def note(self, text: str) -> None: ...
    def later(self, seconds: float, work: Callable[[], object]) -> None: ...


class Host:
    """Anything that opens connections: a server's machine, or that of the clients."""

    def __init__(self, world: Surroundings, name: str) -> None:
        self.world = world
        self.name = name
        self.clock = Clock()
        self.disk = Disk(random.Random(f"{world.seed} disk {name}"))
        self.loop = self.new_loop()

    def new_loop(self) -> Loop:
        loop = Loop(  # type: ignore[abstract]
            self.world.agenda,
            self.clock,
            work_seconds=self.disk.work_seconds,
            is_stuck=lambda: self.disk.stuck,
            failed=lambda error: self.world.rules.process_failed(self.name, error),
        )
        loop.owner = self
        self.world.loops.append(loop)
        return loop

    def do(self, work: Callable[[], object]) -> None:
        """Schedule a callback in the process."""
        self.loop.call_soon(work)

    async def open(
        self,
        address: str,
        accept: Callable[[Machine, Socket], Awaitable[Any]],
        connect_seconds: float,
    ) -> Socket:
        """A connection to the machine at ``address``, where ``accept`` runs with the other end.

        Raises:
            ConnectionRefusedError: nobody listens there.
            TimeoutError: nothing is heard from there.
        """
        network, far = self.world.network, self.world.machine_at(address)
        for _ in range(KNOCKS):
            if network.passes(self.name, far.name) and (far.limp or not far.loop.paused):
                break
            await asyncio.sleep(connect_seconds / KNOCKS)
        else:
            raise TimeoutError(f"{address} does not answer")
        await asyncio.sleep(network.delay())
        if not far.listening or (self.name, far.name) in network.refused:
            raise ConnectionRefusedError(111, "Connection refused")
        near_socket, far_socket = Socket(self.name, self.loop), Socket(far.name, far.loop)
        network.connect(near_socket.end, far_socket.end)
        far.do(lambda: far.accepted(accept(far, far_socket)))
        return near_socket


class WatchedStore(Store):
    """The shipped store; the rules see each write before it is made and after."""

    def __init__(self, machine: Machine, path: Path, mirror: Mirror | None = None) -> None:
        self._machine = machine
        super().__init__(path, mirror, sources=machine.runtime(), engine=machine.engine)

    def write(self, write: Write) -> Applied:
        machine = self._machine
        rules = machine.world.rules
        rules.before_write(machine, write)
        applied = super().write(write)
        rules.after_write(machine)
        if write.entries:
            machine.appended()
        return applied


class Machine(Host):
    """A server's machine.

    Attributes:
        node: of the running process; None while it is down.
        limp: the share of the time for which the process stands still.
        is_busy: the process's own work is the cause of that.
    """

    config = CONFIG
    keys: Sequence[Path] = ()

    def __init__(self, world: Surroundings, name: str, directory: Path) -> None:
        super().__init__(world, name)
        self.directory = directory
        self.listening = False
        self.release: type[Options] | None = None  # of its next start; else chance decides
        self.on_start: Callable[[Node], None] = lambda _node: None
        self.node: Node | None = None
        self.peers: SimPeers | None = None
        self._dispatcher: Dispatcher | None = None
        self.stopping = self._start_again = False
        self.limp, self.is_busy, self._is_limping = 0.0, False, False
        self._conversations: list[asyncio.Task[Any]] = []
        self.loop.kill()

    @property
    def up(self) -> bool:
        return not self.loop.dead

    @property
    def endpoint(self) -> str:
        return f"http://{self.name}:2633/RPC2"

    @property
    def peer_endpoint(self) -> str:
        return f"{self.name}:2635"

    def start(self) -> None:
        """Start the process unless it runs. If it is stopping, start it once it has exited."""
        if self.up:
            self._start_again = self.stopping
            return
        self.stopping = self._start_again = False
        self.world.network.revive(self.name)
        self.loop = self.new_loop()
        self.do(lambda: self.loop.create_task(self._serve()))

    async def _serve(self) -> None:
        environment: Any = SimpleNamespace(
            var=self.directory, may_bootstrap=False, server_name=self.name, namespace=""
        )
        store = await database.wait_until_open(
            self.config, environment, partial(WatchedStore, self), self.engine
        )
        database.settle_identity(store, self.config, environment, self.world.zone_uuid)
        snapshots = self.directory / "snapshots"
        node = Node(
            store, self._settings(), snapshots, observers=self._observers(), runtime=self.runtime()
        )
        node.failed.add_done_callback(self._failed)
        self.node = node
        self.peers = SimPeers(self, node.peer_events, self.world.zone_uuid)
        node.fitness.add(*probes.of(self, self.world.network, self.world.chance("probes")))
        services = Services(node, self.config, sources=node.sources, keys=self.keys)
        self._dispatcher = Dispatcher(services, REGISTRY, SimForwarder(self))
        self._wire(node, self._dispatcher)
        _convert_first(node, self._dispatcher.changes)
        self.on_start(node)
        await node.start(self.peers)

    def _observers(self) -> Observers:
        return Observers()

    def _wire(self, node: Node, dispatcher: Dispatcher) -> None:
        """Add more parts to a process before it starts."""

    def appended(self) -> None:
        """The process has written entries to its log."""

    def engine(self, path: Path) -> Engine:
        return Engine(self.disk, path)

    def runtime(self) -> Runtime:
        return Runtime(
            now=self.loop.time,
            wall=lambda: self.clock.wall(self.world.agenda.now),
            random=lambda: self.world.chance("process").random(),
            token=self.world.token,
            export=_export,
            asleep=lambda: 0.0,
        )

    def _settings(self) -> Settings:
        release = self.release or self._release()
        return Settings(
            options=release(election_timeout=ELECTION_TIMEOUT, heartbeat=HEARTBEAT),
            log_retention=LOG_RETENTION,
            limit_purge=1000,
            purge_interval=PURGE_SECONDS,
            solo=False,
            name=self.name,
            digest_pass_seconds=DIGEST_PASS_SECONDS,
            latest_level=LATEST if release is Former else newest_level(),
            config=Config(raft=self.config.raft),
        )

    def start_upgraded(self) -> None:
        """Start the process, or restart it if its version does not support the zone's level."""
        if self.node is not None and self.node.settings.latest_level < self.world.level():
            self.crash(power_lost=False)
        self.start()

    def _release(self) -> type[Options]:
        """Choose the version for a start.

        In mixed worlds it is random until the level has risen.
        """
        mixed = self.world.seed % MIXED_EVERY == 1 and self.world.level() < newest_level()
        return Former if mixed and self.world.chance("releases").random() < 0.5 else Options

    def _failed(self, failed: asyncio.Future[None]) -> None:
        error = failed.exception()
        assert error is not None
        self.world.rules.server_failed(self, error)

    def accepted(self, conversation: Awaitable[Any]) -> None:
        async def converse() -> None:
            with contextlib.suppress(ConnectionError):
                await conversation

        self._conversations.append(self.loop.create_task(converse()))

    async def answer(self, envelope: Envelope) -> bytes:
        assert self._dispatcher is not None
        answer = await self._dispatcher.answer(envelope)
        assert isinstance(answer, bytes), "no call of the simulator asks for so much"
        return answer

    # --- what can befall it ----------------------------------------------------------

    def crash(self, *, power_lost: bool) -> None:
        """The process is gone at once; its connections break, as others soon learn."""
        if not self.up:
            return
        self.world.level()  # noted now: this process may be the last one that knows it
        self.loop.kill()
        self.listening, self.node, self.peers, self._dispatcher = False, None, None, None
        network = self.world.network
        for connection in list(network.connections):
            for end in (connection.near, connection.far):
                if end.loop is self.loop and self.name not in network.dead:
                    connection.break_off(told=(connection.other(end),))
        lies_come_true = power_lost and self.disk.lying and self.world.can_lose(self)
        self.disk.crash(power_lost=power_lost, truly=lies_come_true)
        self._damage_files()
        self.world.rules.crashed(self)

    def die(self) -> None:
        """The machine loses power, and not one more packet tells its peers of that."""
        if self.up:
            self.world.network.dead.add(self.name)
            self.crash(power_lost=True)

    def _damage_files(self) -> None:
        """Truncate half-received snapshots at random, since they are not synced."""
        for path in sorted((self.directory / "snapshots").glob("incoming-*")):
            content = path.read_bytes()
            path.write_bytes(content[: self.world.chance("files").randint(0, len(content))])

    def stop(self) -> None:
        """The process ends as it does on SIGTERM."""
        if self.up and self.node is not None and not self.stopping:
            self.stopping = True
            self.do(lambda: self.loop.create_task(self._stop()))

    async def _stop(self) -> None:
        node = self.node
        if node is None:
            return
        await node.hand_over()
        await node.stop()
        node.store.close()
        again = self._start_again
        self.crash(power_lost=False)
        if again:
            self.start()

    def wipe(self) -> None:
        """The disk is replaced by an empty one."""
        self.crash(power_lost=True)
        self.disk.wipe()
        shutil.rmtree(self.directory, ignore_errors=True)
        self.directory.mkdir(parents=True)

    def snapshot(self) -> Callable[[], None]:
        """Snapshot the disk, and return a function that restores it while the machine is down."""
        image, note = self.disk.durable, durability_note.path_of(self.directory / "one.db")
        noted = note.read_bytes() if note.exists() else None  # an empty database has none

        def restore() -> None:
            self.disk.roll_back(image)
            note.unlink(missing_ok=True)
            if noted is not None:
                note.write_bytes(noted)

        return restore

    def offline(self, work: Callable[[Store], None]) -> None:
        """Do something with the database of a machine that is down."""
        store = Store(self.directory / "one.db", sources=self.runtime(), engine=self.engine)
        work(store)
        store.sync()
        store.close()

    def pause(self) -> None:
        if self.up:
            self.loop.pause()

    def resume(self) -> None:
        self.loop.resume()

    def set_limp(self, share: float, *, is_busy: bool = False) -> None:
        """Stop the process for this share of the time, as a throttled one is; 0 ends that."""
        self.limp, self.is_busy = share, is_busy
        if not self._is_limping:
            self._stumble()

    def _stumble(self) -> None:
        self._is_limping = bool(self.limp)
        if self._is_limping:
            self.pause()
            self.world.later(self.limp * LIMP_SECONDS, self.resume)
            self.world.later(LIMP_SECONDS, self._stumble)

    def run(self, work: Callable[[], Coroutine[Any, Any, Any]]) -> None:
        """Have the process run something beside its work, if it lives."""
        self.do(lambda: self._conversations.append(self.loop.create_task(work())))


async def _export(_database: Path, path: Path) -> export.Export:
    """What ``oned.storage.export`` does in a process of its own, here and now."""
    loop = asyncio.get_running_loop()
    assert isinstance(loop, Loop)
    connection = loop.owner.disk.connection

    def work() -> export.Export:
        header = snapshot.export(connection, path)
        return export.Export(header, snapshot.checksum(path), path.stat().st_size)

    written: export.Export = await loop.run_in_executor(None, work)
    return written
