"""The leader's connection to the agent on one host, in the protocol ``oned.agent.protocol.wire``.

Concurrent *agent calls* share the agent's standard input and output, as JSON lines with a call ID.
Once the connection has failed, every call raises ``Unreachable``.
"""

import asyncio
import itertools
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field

import asyncssh
import msgspec

from oned.agent.protocol import Order, Query, Report, Result, Token, wire
from oned.agent.protocol.inventory import Inventory
from oned.base.background import Supervisor
from oned.base.errors import describe
from oned.config.cloud import DEFAULT_TIMEOUTS, TimeoutSettings
from oned.controller.drivers.interface import NoAnswer, TokenRejected, Unreachable
from oned.controller.drivers.ssh import replies
from oned.controller.drivers.ssh.ping_budget import PingBudget
from oned.controller.drivers.ssh.uploads import Uploads

PING_SECONDS = 3.0
"""The interval between pings, unless the host is idle and the zone has too many hosts for that."""
UNANSWERED_MAX = 2
"""The connection fails after this many unanswered pings, at the default SSH timeout.

Pings are counted rather than seconds, so that a leader that was paused does not blame its hosts.
"""
PING_TICK_SECONDS = 0.05
"""The pings of all connections fall on multiples of this, so that they share their wake-ups."""
REST_TICK_SECONDS = 0.5
"""The same for the pings that the budget has delayed."""
QUIET_SECONDS = 0.6
"""A ping that is unanswered for this long is a reason to check the route to the host."""
UNSENT_BYTES_MAX = 2 * wire.REQUEST_BYTES_MAX
_READ_BYTES_PER_SECOND = 2 * wire.REPLY_BYTES_MAX
_READ_PAUSE_SECONDS = 0.001


class AgentEnded(Unreachable):
    """The agent's process has ended with ``status``."""

    def __init__(self, text: str, status: int) -> None:
        super().__init__(text)
        self.status = status


@dataclass(slots=True)
class _Call:
    """An open call. It keeps only the latest reply, so reports cannot pile up."""

    progress: Callable[[str], None] | None
    reply: wire.Reply | None = None
    inventory: Inventory | None = None
    changed: asyncio.Event = field(default_factory=asyncio.Event)


class AgentConnection:
    """See ``oned.controller.drivers.interface.Connection``.

    Attributes:
        on_quiet: called for each ping that is not answered in ``QUIET_SECONDS``.
    """

    def __init__(
        self,
        host: str,
        process: asyncssh.SSHClientProcess[bytes],
        uploads: Uploads,
        timeouts: TimeoutSettings = DEFAULT_TIMEOUTS,
        budget: PingBudget | None = None,
    ) -> None:
        """Wrap a started agent process, and start the tasks that read its output and ping it.

        Give a ``budget`` only if something other than pings notices that the machine is dead.
        """
        self._budget = budget
        if budget:
            budget.connections += 1
        self._subscriptions = 0
        self._has_sent = asyncio.Event()
        self.on_quiet: Callable[[], None] = lambda: None
        self._host = host
        self._process = process
        self._uploads = uploads
        self._timeouts = timeouts
        self._ids = itertools.count(1)
        self._calls: dict[int, _Call] = {}
        self._unanswered = self._replies = 0
        self._failure: Callable[[], Unreachable] | None = None
        self._tasks = Supervisor()
        self._stderr = self._tasks.awaited("agent's errors", last_line(process.stderr))
        self._tasks.spawn("agent's replies", self._read(), key="reader", host=host)
        self._reader = self._tasks["reader"]
        self._tasks.keep("agent's pings", self._ping, host=host)

    async def accept(self, token: Token) -> None:
        """Send the host the token that identifies this leader, and wait until the host accepts it.

        On a rejection (``TokenRejected``) or any other error, the connection is closed and the
        error raised.
        """
        factor = self._timeouts.factor
        timeout_factors = wire.TimeoutFactors(libvirt=factor("libvirt"), mounts=factor("mount"))
        try:
            await self._result("accept", token=token, timeout_factors=timeout_factors)
        except BaseException:
            self.close()
            raise

    async def run(self, order: Order, progress: Callable[[str], None]) -> Result:
        """Run an order on the host and return its result. ``progress`` gets its lines of output.

        During an import, the host may download the source file from this server.
        """
        work = order["work"]
        if work["action"] != "import":
            return await self._result("run", progress, order=order)
        async with self._uploads.offer(work["origin"]) as origin:
            offered = {**order, "work": {**work, "origin": origin}}
            return await self._result("run", progress, order=offered)

    async def ask(self, query: Query) -> Result:
        """Run a query on the host and return its result.

        During a ``stat`` query, the host may download the file from this server.
        """
        if query["query"] != "stat":
            return await self._result("ask", query=query)
        async with self._uploads.offer(query["origin"]) as origin:
            return await self._result("ask", query={**query, "origin": origin})

    async def reports(
        self, *, hypervisor: str, datastores: str, interval_seconds: float
    ) -> AsyncIterator[Report]:
        """Subscribe to the host's monitoring reports, and yield them.

        A slow reader gets the latest.
        """
        with self._call(
            "reports",
            hypervisor=hypervisor,
            datastores=datastores,
            interval_seconds=interval_seconds,
        ) as call:
            self._subscriptions += 1
            try:
                while True:
                    if report := (await self._next(call)).get("report"):
                        yield report
            finally:
                self._subscriptions -= 1

    def close(self) -> None:
        self._lose("it was closed")

    def on_close(self, callback: Callable[[], None]) -> None:
        """Call back once the connection is closed or lost."""
        self._reader.add_done_callback(lambda _: callback())

    async def _result(
        self, name: str, progress: Callable[[str], None] | None = None, /, **arguments: object
    ) -> Result:
        """Send the call ``name`` to the agent, and wait for its result."""
        with self._call(name, progress, **arguments) as call:
            while True:
                if result := (await self._next(call)).get("result"):
                    return result

    @contextmanager
    def _call(
        self, name: str, progress: Callable[[str], None] | None = None, /, **arguments: object
    ) -> Iterator[_Call]:
        """Send the call ``name``, and yield the object that receives its replies during the block.

        If the block raises, the agent is told to cancel the call.
        """
        number = next(self._ids)
        self._calls[number] = _Call(progress)
        try:
            self._send(id=number, call=name, **arguments)
            yield self._calls[number]
        except BaseException:
            self._send(id=number, call="cancel")
            raise
        finally:
            del self._calls[number]

    async def _next(self, call: _Call) -> wire.Reply:
        """Wait for a call's next reply, and consume and return it.

        Raises ``NoAnswer`` for an error reply, and ``Unreachable`` if the connection has failed.
        """
        while call.reply is None:
            if self._failure:
                raise self._failure()
            call.changed.clear()
            await call.changed.wait()
        reply = call.reply
        call.reply = None
        if "error" in reply:
            raise NoAnswer(f"The agent on {self._host} has no answer: {reply['error']}")
        return reply

    def _send(self, **request: object) -> None:
        """Write a request as a JSON line. Fail the connection if too much is still unsent."""
        self._has_sent.set()
        if self._process.channel.get_write_buffer_size() > UNSENT_BYTES_MAX:
            self._lose("the agent does not read its requests")
        # When the channel is closed, the reader finds out why.
        with suppress(OSError, asyncssh.Error):
            # Six times as fast as ``wire.encode``: a rule set may have megabytes.
            self._process.stdin.write(msgspec.json.encode(request) + b"\n")

    async def _ping(self) -> None:
        """Ping the agent periodically, and fail the connection when too many pings are unanswered.

        SSH keepalives would not do, because sshd answers them even while the agent hangs.
        """
        loop = asyncio.get_running_loop()
        factor = self._timeouts.factor("ssh")
        most = round((UNANSWERED_MAX + 1) * factor) - 1
        await _until_next_ping()
        while self._unanswered < most:
            self._unanswered += 1
            self._send(id=0, call="ping")
            loop.call_later(QUIET_SECONDS * factor, self._notice_quiet, self._replies)
            await _until_next_ping()
            await self._rest()
        self._lose("no answer")

    async def _rest(self) -> None:
        """Delay the next ping for as long as the budget demands, if the host is idle.

        It is idle if it has answered, and sends reports but has no other call. A request ends the
        rest, and the ping then follows within ``PING_SECONDS``.
        """
        seconds = self._budget.interval_seconds - PING_SECONDS if self._budget else 0
        if seconds > 0 and not self._unanswered and len(self._calls) == self._subscriptions > 0:
            self._has_sent.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(_until_tick(seconds, REST_TICK_SECONDS)):
                    await self._has_sent.wait()
                    await _until_next_ping()

    def _notice_quiet(self, replies_before: int) -> None:
        """Call ``on_quiet`` if the connection is open and its reply count is still
        ``replies_before``.
        """
        if self._replies == replies_before and not self._failure:
            self.on_quiet()

    async def _read(self) -> None:
        """Read and dispatch the agent's replies until its output ends or is invalid, and then
        close.

        Output before the agent's greeting is ignored.
        """
        is_greeted = False
        now = asyncio.get_running_loop().time
        due = 0.0
        try:
            while line := await self._process.stdout.readline():
                # Throttle, so that a host that floods its output cannot monopolise the event loop.
                if (early := due - now()) > 0:
                    await asyncio.sleep(early)
                due = now() + _READ_PAUSE_SECONDS + len(line) / _READ_BYTES_PER_SECOND
                if is_greeted:
                    self._receive(replies.parse(line))
                else:
                    is_greeted = line.endswith(wire.GREETING)
            await self._process.wait_closed()
            if (status := self._process.returncode) is not None:
                text = self._lost(f"the agent ended with status {status} ({await self._stderr})")
                self._fail(lambda: AgentEnded(text, status))
        except ValueError as error:
            self._lose(f"invalid reply: {error}")
        except (OSError, asyncssh.Error) as error:
            self._lose(replies.one_line(describe(error)))
        finally:
            self.close()

    def _receive(self, reply: wire.Reply) -> None:
        """Pass a reply to its call, and reset the count of unanswered pings.

        A rejection of the leader token fails the connection. A report without an inventory gets the
        previous one.
        """
        self._unanswered = 0
        self._replies += 1
        if "fenced" in reply:
            message = f"{self._host}: {reply['fenced']}"
            self._fail(lambda: TokenRejected(message, successor=reply.get("successor")))
        elif "wants_ping" in reply:
            self._send(id=0, call="ping")
        elif call := self._calls.get(reply.get("id", 0)):
            if (report := reply.get("report")) and (
                inventory := report.get("inventory", call.inventory)
            ):
                report["inventory"] = call.inventory = inventory
            if "progress" not in reply:
                call.reply = reply
                call.changed.set()
            elif call.progress:
                call.progress(reply["progress"])

    def _lost(self, reason: str) -> str:
        """Return the error message for a connection that was lost for ``reason``."""
        return (
            f"Lost the connection to {self._host}: {reason}. "
            f"Check the host with `ssh oneadmin@{self._host} uptime`."
        )

    def _lose(self, reason: str) -> None:
        """Close the connection, and fail all calls with an ``Unreachable`` that gives
        ``reason``.
        """
        self._fail(lambda: Unreachable(self._lost(reason)))

    def _fail(self, failure: Callable[[], Unreachable]) -> None:
        """Abort the channel and its tasks, and make waiting and later calls raise ``failure()``.

        Does nothing if the connection has already failed.
        """
        if self._failure:
            return
        self._failure = failure
        if self._budget:
            self._budget.connections -= 1
        self._tasks.cancel_all()
        for call in self._calls.values():
            call.changed.set()
        self._process.channel.abort()


async def _until_next_ping() -> None:
    """Sleep for about ``PING_SECONDS``, until a multiple of ``PING_TICK_SECONDS``."""
    await asyncio.sleep(_until_tick(PING_SECONDS, PING_TICK_SECONDS))


def _until_tick(seconds: float, tick: float) -> float:
    """Shorten a delay so that it ends at a multiple of ``tick``."""
    return seconds - (asyncio.get_running_loop().time() + seconds) % tick


async def last_line(output: asyncssh.SSHReader[bytes]) -> str:
    """Read a program's output to its end, and return the last line, shortened and printable.

    That line usually says why the program failed.
    """
    tail = b""
    with suppress(OSError, asyncssh.Error):
        while block := await output.read(wire.TEXT_MAX):
            tail = (tail + block)[-wire.TEXT_MAX :]
            await asyncio.sleep(_READ_PAUSE_SECONDS)
    return replies.one_line(tail.strip().rpartition(b"\n")[2].decode(errors="replace"))
