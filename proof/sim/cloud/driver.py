"""Simulates SSH: each connection starts an agent process, which outlives it and its server."""

import asyncio
import copy
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextvars import Context
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from oned.agent.agent import Agent
from oned.agent.errors import AgentError, Stale, TakenOver
from oned.agent.protocol import Order, Query, Report, Result, Token
from oned.agent.protocol.wire import Successor
from oned.controller.drivers.interface import NoAnswer, Silent, TokenRejected, Unreachable
from oned.resources.zone.restores import testimony
from proof.sim.cloud.hypervisor import Hypervisor
from proof.sim.cloud.judge import JOB, Job, Judge
from proof.sim.cloud.system import SimSystem
from proof.sim.loop import Callback, Loop
from proof.sim.world import World

SILENT_SECONDS = 10.0
"""The timeout of a silent connection, as in ``oned.controller.drivers.interface``."""
QUIET_SECONDS = 3.6
"""Until a connection or a session suspects that its host has fallen silent."""

_Reply = Callable[[object, float], None]
"""Sends a value, late by so many seconds."""


@dataclass(slots=True)
class Route:
    """The network path to a host: its longest delay, and the probabilities of message faults.

    A lost message breaks its connection, as with TCP. All reports, or all results, may be delayed
    by some more seconds. ``is_cut`` affects all servers; the packets of those in ``lost_by`` are
    dropped: see ``SimDriver.cut_off``.
    """

    delay_seconds: float = 0.002
    report_seconds: float = 0.0
    result_seconds: float = 0.0
    double: float = 0.0
    loss: float = 0.0
    is_cut: bool = False
    lost_by: set[str] = field(default_factory=set)


class SimDriver:
    """The ``LoginDriver`` of all servers; ``connections`` are those whose agent was not killed."""

    def __init__(self, world: World, hosts: Mapping[str, Hypervisor], judge: Judge) -> None:
        self.world = world
        self.judge = judge
        self.routes = {name: Route() for name in hosts}
        self.connections: list[SimConnection] = []
        self._hosts = hosts

    async def prepare(self) -> None:
        pass

    async def connect(
        self, host: str, token: Token, on_quiet: Callable[[], None] = lambda: None
    ) -> SimConnection:
        await self._dial(host, SILENT_SECONDS - 1)
        connection = SimConnection(self, self._hosts[host], token)
        connection.on_quiet = on_quiet
        self.connections.append(connection)
        await connection.open()
        return connection

    async def log_in(self, host: str, connect_seconds: float) -> SimSession:
        await self._dial(host, connect_seconds)
        await asyncio.sleep(self.routes[host].delay_seconds)
        return SimSession(partial(self.reaches, _running_server(), host))

    async def shell(self, host: str, script: str) -> str:
        """Tell a restored zone that no other leader is connected to a host."""
        assert script == testimony.SCRIPT, "no other script is simulated"
        await self._dial(host, SILENT_SECONDS - 1)
        return "end\n"

    async def settings_version(self) -> None:
        pass

    def reaches(self, server: str, host: str) -> bool:
        if host not in self._hosts or not self._hosts[host].is_up:
            return False
        return not self.routes[host].is_cut and server not in self.routes[host].lost_by

    def cut_off(self, server: str, host: str) -> Callable[[], None]:
        """Drop the packets between one server and a host, and return what heals that."""
        self.routes[host].lost_by.add(server)
        for connection in self.to(self._hosts[host]):
            if connection.server == server:
                connection.fall_silent()
        return lambda: self.routes[host].lost_by.discard(server)

    async def _dial(self, host: str, seconds: float) -> None:
        if not self.reaches(server := _running_server(), host):
            is_dropped = host in self.routes and server in self.routes[host].lost_by
            await asyncio.sleep(seconds if is_dropped else 0.1)
            raise Silent(f"ssh: connect to host {host}: No route to host")

    def to(self, host: Hypervisor) -> list[SimConnection]:
        return [connection for connection in self.connections if connection.host is host]


def _running_server() -> str:
    loop = asyncio.get_running_loop()
    assert isinstance(loop, Loop)
    return str(loop.owner.name)


@dataclass(frozen=True, slots=True)
class SimSession:
    """A ``Session``, which needs nothing of its host but that it can be reached."""

    is_reached: Callable[[], bool]

    async def wait_closed(self) -> None:
        while self.is_reached():  # noqa: ASYNC110
            await asyncio.sleep(QUIET_SECONDS)

    def close(self) -> None:
        pass


class SimConnection:
    """A ``Connection`` of the running server, and the agent at its other end on ``agent_loop``."""

    def __init__(self, driver: SimDriver, host: Hypervisor, token: Token) -> None:
        server_loop = asyncio.get_running_loop()
        assert isinstance(server_loop, Loop)
        self.host, self.server = host, _running_server()
        self.on_quiet: Callable[[], None] = lambda: None
        self.agent_loop = driver.world.clients.new_loop()
        self.orders_in_progress = 0
        self._server_loop = server_loop
        self._driver = driver
        self._agenda = driver.world.agenda
        self._chance = driver.world.chance("connections")
        self._token = token
        self._system = SimSystem(host)
        self._agent = Agent(self._system, token)
        self._inboxes: list[asyncio.Queue[Any]] = []
        self._is_silent = self._is_closed = False

    @property
    def _route(self) -> Route:
        return self._driver.routes[self.host.name]

    # --- what can happen to it ---------------------------------------------------------

    def fall_silent(self, noticed_seconds: float = SILENT_SECONDS) -> None:
        """Nothing passes any more, and the server notices that after some time."""
        if noticed_seconds > QUIET_SECONDS and not self._is_silent:
            self._server_loop.call_later(QUIET_SECONDS, self.on_quiet)
        self._is_silent = True
        self._server_loop.call_later(noticed_seconds, self.close)

    def kill_agent(self, noticed_seconds: float = 0.001) -> None:
        self._driver.connections.remove(self)
        self.agent_loop.kill()
        self.host.release_locks(self._system)
        self.fall_silent(noticed_seconds)

    # --- what a server calls -----------------------------------------------------------

    async def open(self) -> None:
        async def accept() -> None:
            await self._agent.accept()
            self._driver.judge.accepted(self.host, self._token)

        self._driver.judge.connects(self._server_loop.owner.name, self._token)
        await self._call(accept)

    async def run(self, order: Order, progress: Callable[[str], None]) -> Result:
        judge, order = self._driver.judge, copy.deepcopy(order)
        last_arrival = 0.0

        def show(line: str) -> None:
            nonlocal last_arrival
            last_arrival = self._send(self._server_loop, lambda: progress(line), last_arrival)

        async def work() -> Result:
            JOB.set(Job(order, self._token))
            self.orders_in_progress += 1
            try:
                result = await self._agent.run(order, show)
            finally:
                self.orders_in_progress -= 1
            judge.answered(self.host, order, result)
            return result.copy()

        judge.sent(order)
        return await self._call(work)

    async def ask(self, query: Query) -> Result:
        return await self._call(lambda: self._agent.ask(query))

    async def reports(
        self, *, hypervisor: str, datastores: str, interval_seconds: float
    ) -> AsyncIterator[Report]:
        async def watch(reply: _Reply) -> None:
            async for report in self._agent.reports(
                hypervisor=hypervisor, datastores=datastores, interval_seconds=interval_seconds
            ):
                if self._is_silent or self._server_loop.dead:
                    return
                reply(report, self._route.report_seconds)

        inbox = self._request(watch, copies=1)
        while True:
            yield await _receive(inbox)

    def close(self) -> None:
        self._is_silent = self._is_closed = True
        while self._inboxes:
            self._inboxes.pop().put_nowait(Unreachable(f"Connection to {self.host.name} closed"))

    # --- messages ----------------------------------------------------------------------

    async def _call[T](self, work: Callable[[], Awaitable[T]]) -> T:
        async def serve(reply: _Reply) -> None:
            reply(await work(), self._route.result_seconds)

        copies = 2 if self._chance.random() < self._route.double else 1
        answer: T = await _receive(self._request(serve, copies))
        return answer

    def _request(
        self, serve: Callable[[_Reply], Awaitable[None]], copies: int
    ) -> asyncio.Queue[Any]:
        """Have the agent run ``serve``. Its replies keep their order, and may overtake others."""
        inbox: asyncio.Queue[Any] = asyncio.Queue()
        self._inboxes.append(inbox)
        if self._is_closed:
            self.close()
        last_arrival = 0.0

        def reply(value: object, late_seconds: float = 0.0) -> None:
            nonlocal last_arrival
            earliest = max(last_arrival, self._agenda.now + late_seconds)
            last_arrival = self._send(self._server_loop, lambda: inbox.put_nowait(value), earliest)

        async def answer() -> None:
            try:
                await serve(reply)
            except TakenOver as error:
                successor = Successor(history=error.history, endpoint=error.endpoint)
                reply(TokenRejected(str(error), successor=successor))
            except AgentError as error:
                reply((TokenRejected if isinstance(error, Stale) else NoAnswer)(str(error)))

        def begin() -> None:
            # Any other exception reaches the loop, where it breaks a rule.
            self.agent_loop.create_task(answer()).add_done_callback(asyncio.Task.result)

        for _ in range(copies):
            self._send(self.agent_loop, begin)
        return inbox

    def _send(self, to: Loop, arrive: Callable[[], None], not_before: float = 0.0) -> float:
        """When it arrives, even if the connection is closed by then."""
        delay = self._route.delay_seconds * self._chance.random() ** 2
        at = max(self._agenda.now + delay, not_before)
        if self._chance.random() < self._route.loss:
            self.fall_silent(delay)
        if not self._is_silent:
            self._agenda.at(at, to, Callback(arrive, context=Context()))
        return at


async def _receive(inbox: asyncio.Queue[Any]) -> Any:
    value = await inbox.get()
    if isinstance(value, Unreachable):
        raise value
    return value
