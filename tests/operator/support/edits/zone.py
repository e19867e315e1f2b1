"""One shipped server with dummy hosts in the simulator, so that a seed decides everything."""

import asyncio
import random
import xmlrpc.client
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from oned.api.steps.request import Envelope
from oned.model.calls.replies import headers_of
from oned.model.tables.levels import LATEST
from oned.storage.store import BOOTSTRAP_INDEX
from oned.transactions.fair_scheduling import Account, Work
from proof.sim.federation.copies import Origin
from proof.sim.ledger import Reference
from proof.sim.loop import Agenda
from proof.sim.network import Network
from proof.sim.world import SESSION, World
from proof.tenants.zones import DummyServer

CALL_SECONDS = 60


class _World(World):
    machine_type = DummyServer

    def __init__(self, directory: Path, now: float, origin: Origin | None) -> None:
        agenda = Agenda()
        agenda.now, self._origin = now, origin
        network = Network(agenda, random.Random(0))
        beside = SimpleNamespace(agenda=agenda, loops=[], network=network)
        super().__init__(int(now), 1, directory, beside=beside)
        self.first_content = self.machines["server-0"].disk.durable.content

    def _first_change(self, members):
        if self._origin is None:
            return super()._first_change(members)
        now = int(self.clients.clock.wall(self.agenda.now))
        return self._origin.first_change(members, now, self.token)


class SimulatedZone:
    """Its time passes only during calls and in ``wait``."""

    session = SESSION

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._do(self._start, 0.0, None)

    def post(self, body: bytes) -> tuple[bytes, dict[str, str]]:
        return self._do(self._post, body)

    def call(self, method: str, *parameters: Any) -> Any:
        """Call it as oneadmin."""
        body, _ = self.post(xmlrpc.client.dumps((SESSION, *parameters), method).encode())
        ((is_done, answer, *_),), _ = xmlrpc.client.loads(body)
        assert is_done, answer
        return answer

    def wait(self, seconds: float) -> None:
        self._do(self._world.run, seconds)

    def back_up(self) -> tuple[bytes, list[bytes]]:
        return self._world.first_content, list(self._world.rules.ledger.data)

    def restore(self, backup: tuple[bytes, list[bytes]]) -> None:
        self._do(self._restore, *backup)

    def close(self) -> None:
        self._do(self._world.end)

    def _do(self, work, *arguments):
        """The simulator has its own event loops, so the caller's task steps aside."""
        loop, task = asyncio.get_running_loop(), asyncio.current_task()
        asyncio.tasks._leave_task(loop, task)
        try:
            return work(*arguments)
        finally:
            asyncio.events._set_running_loop(loop)
            asyncio.tasks._enter_task(loop, task)

    def _start(self, now: float, origin: Origin | None) -> None:
        world = self._world = _World(self._directory / str(now), now, origin)
        assert world.run(CALL_SECONDS, lambda: world.leader() and world.level() == LATEST)
        world.run(3)

    def _restore(self, content: bytes, entries: list[bytes]) -> None:
        tables = Reference(content, BOOTSTRAP_INDEX)
        for data in entries:
            tables.apply(data)
        self._world.end()
        self._start(self._world.agenda.now + 1, Origin(tables))

    def _post(self, body: bytes) -> tuple[bytes, dict[str, str]]:
        machine, tasks = self._world.machines["server-0"], list[asyncio.Task]()
        answering = machine.answer(Envelope(body, Work(Account())))
        machine.loop.call_soon(lambda: tasks.append(machine.loop.create_task(answering)))
        assert self._world.run(CALL_SECONDS, lambda: bool(tasks) and tasks[0].done())
        answer = tasks[0].result()
        return answer, dict(headers_of(answer))
