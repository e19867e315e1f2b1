"""The host's end of ``wire``: the process that a leader starts over SSH.

When its leader is gone, it finishes the orders that it has begun and exits. The next leader starts
another process, which finds their results in the journal.
"""

from __future__ import annotations

import asyncio
import json
import os
import sys
import traceback
from collections.abc import Callable
from typing import Any

from oned.agent import patience
from oned.agent.agent import Agent
from oned.agent.errors import AgentError, Stale
from oned.agent.linux import Linux
from oned.agent.protocol import Result, wire
from oned.agent.system import System

SILENCE_SECONDS = 60
"""A leader pings every few seconds. sshd alone may take hours to notice that it was cut off."""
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

    async def serve(self) -> None:
        self._replies.write(wire.GREETING)
        try:
            while request := await self._read():
                self._receive(request)
        finally:
            self._replies.close()
            for task in self._other_calls.values():
                task.cancel()
            # Each order ends by its own timeout at the latest.
            await asyncio.gather(*self._orders.values())

    async def _read(self) -> Any:
        """The next request; None when the leader is gone or silent."""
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
        try:
            self._send({"id": number, "result": await self._call(number, name, arguments)})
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
        def progress(line: str) -> None:
            self._send({"id": number, "progress": line[: wire.TEXT_MAX]})

        if name == "run":
            return await self._agent.run(arguments["order"], progress)
        if name == "ask":
            return await self._agent.ask(arguments["query"])
        if name == "reports":
            sent = None
            async for report in self._agent.reports(**arguments):
                short = report.copy()
                if report.get("inventory") == sent:
                    short.pop("inventory", None)
                sent = report.get("inventory")
                self._send({"id": number, "report": short})
        assert name == "accept"
        patience.FACTORS.update(arguments.get("patience", {}))
        self._agent = Agent(self._system(), arguments["token"])
        await self._agent.accept()
        return {"outcome": "done"}

    def _send(self, reply: wire.Reply) -> None:
        """Send without blocking, so that an order continues even if the leader does not read."""
        if self._replies.is_closing():
            return
        self._replies.write(wire.encode(reply))
        if self._replies.get_write_buffer_size() > UNSENT_BYTES_MAX:
            self._replies.abort()


async def main() -> None:
    loop = asyncio.get_running_loop()
    requests = asyncio.StreamReader(wire.REQUEST_BYTES_MAX)
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(requests), sys.stdin)
    replies, _ = await loop.connect_write_pipe(asyncio.Protocol, sys.stdout)
    await Server(requests, replies).serve()


if __name__ == "__main__":
    asyncio.run(main())
    os._exit(0)  # A normal exit would wait for threads that are blocked on a hanging mount.
