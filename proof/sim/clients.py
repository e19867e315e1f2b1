"""The clients of ``proof.chaos`` over simulated connections: same calls, same judgement."""

import asyncio
import xmlrpc.client
from collections.abc import Callable, Coroutine
from typing import TYPE_CHECKING, Any, override

import aiohttp

from oned.model.calls.failures import FailureKind
from oned.model.calls.replies import KIND_HEADER
from oned.resources.accounts import receipts
from proof.chaos.clients import DEADLINE_SECONDS, HEADERS, Answer, Client, Keys, Records, understood
from proof.linearizability import Outcome
from proof.sim.transport import Session

if TYPE_CHECKING:
    from proof.sim.world import World

KEYS = 2
ATTEMPTS = 3
PAUSE_SECONDS = 0.5
"""The longest a client rests between two calls."""

_NO_CONNECTION = (aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError)


class SimCaller:
    """Calls to the servers of a world, from outside."""

    def __init__(self, world: World, session: str, seconds: float = DEADLINE_SECONDS) -> None:
        self._world = world
        self._credentials = session
        self._http = Session(world.clients, seconds)

    @property
    def endpoints(self) -> list[str]:
        return [machine.endpoint for machine in self._world.machines.values()]

    async def call(self, endpoint: str, method: str, *arguments: Any) -> Answer:
        """One call, tried once."""
        answer, _ = await self.send(endpoint, method, arguments)
        return answer

    async def send(
        self, endpoint: str, method: str, arguments: tuple[Any, ...], key: str = ""
    ) -> tuple[Answer, bool]:
        """Send a call once. Return its answer, and whether it is final: success or a refusal."""
        body = xmlrpc.client.dumps((self._credentials, *arguments), method).encode()
        headers = HEADERS | {receipts.HEADER: key} if key else HEADERS
        try:
            async with self._http.post(endpoint, data=body, headers=headers) as response:
                kind = response.headers.get(KIND_HEADER, FailureKind.REFUSED)
                return understood(await response.read()), kind == FailureKind.REFUSED
        except _NO_CONNECTION:
            return Answer(Outcome.FAILED, None, "no connection"), False
        except TimeoutError:
            return Answer(Outcome.UNKNOWN, None, "no answer in time"), False
        except aiohttp.ClientError, OSError:
            return Answer(Outcome.UNKNOWN, None, "connection lost"), False


class RepeatingCaller(SimCaller):
    """Gives half of the writes a key, and repeats them at any server until an answer is final."""

    @override
    async def call(self, endpoint: str, method: str, *arguments: Any) -> Answer:
        chance = self._world.chance("repetitions")
        if method.endswith(".info") or chance.random() < 0.5:
            return await super().call(endpoint, method, *arguments)
        key = chance.randbytes(8).hex()
        unknown = None
        for _ in range(ATTEMPTS):
            answer, is_final = await self.send(endpoint, method, arguments, key)
            if is_final:
                # A server whose tables are behind refuses the header without a look for a receipt.
                return (unknown or answer) if receipts.HEADER in answer.text else answer
            if answer.outcome is Outcome.UNKNOWN:
                unknown = answer
            endpoint = chance.choice(self.endpoints)
        return unknown or answer


class Crowd:
    """The running clients of a world. Their numbers begin above ``after``."""

    def __init__(self, world: World, session: str, after: int = 0) -> None:
        self.records = Records()
        self.caller = SimCaller(world, session)
        self._world = world
        self._stopping = asyncio.Event()
        self._tasks: list[asyncio.Task[None]] = []
        self._keys: dict[str, Keys] = {}
        self._asked: list[asyncio.Task[Any]] = []
        self._count, self._begun = after, 0

    def client(self, caller: SimCaller | None = None) -> Client:
        """One more client, which does nothing by itself."""
        self._count += 1
        world = self._world
        return Client(
            self._count,
            caller or self.caller,
            self.records,
            world.seed,
            clock=lambda: world.agenda.now,
            pause_seconds=PAUSE_SECONDS,
        )

    def start(self, work: tuple[str, ...], caller: SimCaller | None = None) -> None:
        """Start one client for each of these workloads."""
        for kind in work:
            keys = self._keys.setdefault(kind, Keys(self.caller, kind, KEYS))
            self.begin(self.client(caller).run(kind, keys, self._stopping))

    def begin(self, work: Coroutine[Any, Any, None]) -> None:
        """Start a background task that ``done`` waits for."""
        loop = self._world.outside
        loop.call_soon(lambda: self._tasks.append(loop.create_task(work)))
        self._begun += 1

    def beside(self, work: Callable[[], Coroutine[Any, Any, Any]]) -> None:
        """Start a background task that nothing waits for."""
        loop = self._world.outside
        loop.call_soon(lambda: self._asked.append(loop.create_task(work())))

    def stop(self) -> None:
        """Let each client finish its call and stop."""
        self._stopping.set()

    @property
    def done(self) -> bool:
        """Whether nothing is left to wait for."""
        return len(self._tasks) == self._begun and all(task.done() for task in self._tasks)
