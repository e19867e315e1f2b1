"""The process that a leader starts over SSH. It speaks ``wire`` on stdin and stdout.

Requests and replies are lines of JSON, matched by a number. When the leader disconnects, the
process finishes the orders that it has begun and exits. The next leader starts another process,
which finds their results in the journal.
"""

from __future__ import annotations

import asyncio
import json
import os
import signal
import sys
import traceback
from collections.abc import Callable
from typing import Any

from oned.agent import timeout_factors
from oned.agent.agent import Agent
from oned.agent.errors import AgentError, Stale, TakenOver
from oned.agent.execution.attempt import clock
from oned.agent.linux import Linux
from oned.agent.linux.keeper import mailbox
from oned.agent.protocol import Result, wire
from oned.agent.system import System

SILENCE_SECONDS = 60
"""After this long without a request, the leader counts as gone.

A leader pings more often than this. sshd alone may take hours to notice a broken connection.
"""
_QUIET_SECONDS = 3.5
"""After this long without a request, the agent asks for one if the keeper of gateways wants it."""
_INTRODUCTION_SECONDS = 15
"""A new leader that has not sent the host's gateways within this time agrees with its report."""
CALLS_MAX = 4096
UNSENT_BYTES_MAX = 16 * wire.REPLY_BYTES_MAX


class Server:
    """Serves one connection."""

    _agent: Agent

    def __init__(
        self,
        requests: asyncio.StreamReader,
        replies: asyncio.WriteTransport,
        system: Callable[[], System] = Linux,
    ) -> None:
        self._system = system
        self._requests = requests
        self._replies = replies
        self._orders: dict[int, asyncio.Task[None]] = {}
        self._other_calls: dict[int, asyncio.Task[None]] = {}
        self._quiet: asyncio.TimerHandle | None = None
        self._vouches_from = clock() + _INTRODUCTION_SECONDS
        """From then on, a request tells the keeper that the host's gateways are still wanted."""

    async def serve(self) -> None:
        """Handle requests until the leader is gone, then wait for the running orders.

        Other open calls are cancelled.
        """
        self._replies.write(wire.GREETING)
        try:
            while request := await self._read():
                self._receive(request)
                self._note_leader()
        finally:
            if self._quiet:
                self._quiet.cancel()
            self._replies.close()
            for task in self._other_calls.values():
                task.cancel()
            # Each order ends by its own timeout at the latest.
            await asyncio.gather(*self._orders.values())

    def ask_for_ping(self) -> None:
        """Have the leader send something, so that a restored zone can see whether it is alive."""
        self._send({"id": 0, "wants_ping": True})

    def _note_leader(self) -> None:
        """Tell the keeper of gateways that the leader was heard, and wait for the next silence."""
        if clock() >= self._vouches_from:
            mailbox.note_leader()
        if self._quiet:
            self._quiet.cancel()
        self._quiet = asyncio.get_running_loop().call_later(_QUIET_SECONDS, self._break_silence)

    def _break_silence(self) -> None:
        """Ask for a ping if the keeper wants one. A large zone pings its idle hosts rarely."""
        if mailbox.WANTS_LEADER.exists():
            self.ask_for_ping()
        self._quiet = asyncio.get_running_loop().call_later(1, self._break_silence)

    async def _read(self) -> Any:
        """Return the next request, or None if the leader has disconnected or timed out."""
        silence = asyncio.get_running_loop().call_later(
            SILENCE_SECONDS, self._requests.set_exception, TimeoutError()
        )
        try:
            line = await self._requests.readline()
        except OSError:
            return None
        finally:
            silence.cancel()
        return json.loads(line) if line.endswith(b"\n") else None

    def _receive(self, request: dict[str, Any]) -> None:
        """Handle a ping or a cancellation directly, and start a task for any other request.

        Orders cannot be cancelled. A request gets an error if ``CALLS_MAX`` calls are open, with
        orders counted separately.
        """
        number = request.pop("id")
        name = request.pop("call")
        calls = self._orders if name == "run" else self._other_calls
        if name == "ping":
            self._send({"id": number})
        elif name == "cancel":
            if number in self._other_calls:
                self._other_calls[number].cancel()
        elif len(calls) >= CALLS_MAX:
            self._send({"id": number, "error": f"more than {CALLS_MAX} calls are open"})
        else:
            calls[number] = asyncio.create_task(self._answer(number, name, request))
            calls[number].add_done_callback(lambda _: calls.pop(number))

    async def _answer(self, number: int, name: str, arguments: dict[str, Any]) -> None:
        """Execute the request with this number, and send its result or error to the leader."""
        try:
            self._send({"id": number, "result": await self._call(number, name, arguments)})
        except TakenOver as error:
            successor = wire.Successor(history=error.history, endpoint=error.endpoint)
            self._send({"id": number, "fenced": str(error), "successor": successor})
        except Stale as error:
            self._send({"id": number, "fenced": str(error)})
        except (AgentError, OSError) as error:
            self._send({"id": number, "error": str(error) or type(error).__name__})
        except Exception as error:  # noqa: BLE001 (a bug in one call must not end other orders)
            # Without its text, which may quote an order's secrets.
            place = traceback.extract_tb(error.__traceback__)[-1]
            text = f"{type(error).__name__} at {place.filename}:{place.lineno}"
            self._send({"id": number, "error": text})

    async def _call(self, number: int, name: str, arguments: dict[str, Any]) -> Result:
        """Call the ``Agent`` method ``name``, and return its result.

        Progress and reports are sent to the leader as they come. ``accept`` first sets the timeout
        factors and creates the agent.
        """

        def progress(line: str) -> None:
            """Send a line of an order's progress to the leader."""
            self._send({"id": number, "progress": line[: wire.TEXT_MAX]})

        if name == "run":
            return await self._agent.run(arguments["order"], progress)
        if name == "ask":
            result = await self._agent.ask(arguments["query"])
            if arguments["query"]["query"] == "gateways" and result["outcome"] == "done":
                self._vouches_from = 0
                mailbox.note_leader()
            return result
        if name == "reports":
            sent = None
            async for report in self._agent.reports(**arguments):
                short = report.copy()
                if report.get("inventory") == sent:
                    short.pop("inventory", None)
                sent = report.get("inventory")
                self._send({"id": number, "report": short})
        assert name == "accept"
        timeout_factors.FACTORS.update(arguments.get("timeout_factors", {}))
        self._agent = Agent(self._system(), arguments["token"])
        await self._agent.accept()
        return {"outcome": "done"}

    def _send(self, reply: wire.Reply) -> None:
        """Send a reply without blocking, or drop it if the connection is closing.

        So an order continues even if the leader does not read. The connection is aborted when too
        much is unsent.
        """
        if self._replies.is_closing():
            return
        self._replies.write(wire.encode(reply))
        if self._replies.get_write_buffer_size() > UNSENT_BYTES_MAX:
            self._replies.abort()


async def main() -> None:
    """Serve the leader on stdin and stdout, until it is gone and its orders have ended."""
    loop = asyncio.get_running_loop()
    requests = asyncio.StreamReader(wire.REQUEST_BYTES_MAX)
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(requests), sys.stdin)
    replies, _ = await loop.connect_write_pipe(asyncio.Protocol, sys.stdout)
    server = Server(requests, replies)
    loop.add_signal_handler(signal.SIGWINCH, server.ask_for_ping)
    await server.serve()


if __name__ == "__main__":
    asyncio.run(main())
    os._exit(0)  # A normal exit would wait for threads that are blocked on a hanging mount.
