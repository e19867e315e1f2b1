"""Serves simulated hosts over SSH, each at its own loopback address and with its own key.

It answers each line of JSON on standard input with one on standard output, and exits at the end
of its input. See ``hosts`` for the other side.
"""

import asyncio
import ctypes
import gc
import json
import os
import socket
import struct
import sys
import time
from functools import partial
from typing import Any, cast, override

import asyncssh
import uvloop

from benchmarks.fleet.system import FleetSystem
from oned.agent.protocol import wire
from oned.agent.serve import Server
from oned.net.listener import raise_descriptor_limit
from proof.sim.cloud.hypervisor import Hypervisor

START_SECONDS = 0.3
"""What Python needs on a real host to start and import the agent."""
NICENESS = 10
"""Real hosts take no CPU time from the servers."""

_SHELL = "exec sh -s"
_SO_ATTACH_FILTER = 26
_DROP = ctypes.create_string_buffer(struct.pack("HBBI", 0x06, 0, 0, 0))
"""A BPF program that accepts no packet."""

_events: list[tuple[str, str, float]] = []
"""Since they were last collected: the kind, the host and the monotonic time."""
_agents: set[asyncio.Task[None]] = set()


class Host:
    def __init__(self, address: str, port: int) -> None:
        self.hypervisor = Hypervisor(address, asyncio.get_running_loop())
        self.key = asyncssh.generate_private_key("ssh-ed25519")
        self.black_hole: socket.socket | None = None
        self.connections: set[asyncssh.SSHServerConnection] = set()
        self._address, self._port = address, port

    async def listen(self, authorized: asyncssh.SSHAuthorizedKeys) -> None:
        self._acceptor = await asyncssh.listen(
            self._address,
            self._port,
            server_factory=partial(_Login, self),
            server_host_keys=[self.key],
            authorized_client_keys=authorized,
            gss_host=None,
            encoding=None,
        )

    def hang(self) -> None:
        """Drop all data of the open sessions, and leave new connections unanswered."""
        self._acceptor.close()
        self.black_hole = socket.create_server((self._address, self._port), backlog=0)

    def die(self) -> None:
        """Hang, and have the kernel acknowledge nothing more, not even keepalives."""
        self.hang()
        program = struct.pack("HP", 1, ctypes.addressof(_DROP))
        for connection in self.connections:
            ours = connection.get_extra_info("socket")
            ours.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, program)

    def close(self) -> None:
        """Stop listening, and end all connections."""
        (self.black_hole or self._acceptor).close()
        for connection in [*self.connections]:
            connection.abort()

    def note(self, kind: str) -> None:
        _events.append((kind, self._address, time.monotonic()))


class _Login(asyncssh.SSHServer):
    def __init__(self, host: Host) -> None:
        self._host = host

    @override
    def connection_made(self, conn: asyncssh.SSHServerConnection) -> None:
        self._connection = conn
        self._host.connections.add(conn)

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        self._host.connections.discard(self._connection)

    @override
    def session_requested(self) -> _Session:
        return _Session(self._host)


class _Session(asyncssh.SSHServerSession[bytes]):
    """Stands for the agent's process. To the agent, it is the transport of its replies."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._requests = asyncio.StreamReader(wire.REQUEST_BYTES_MAX)

    @override
    def connection_made(self, chan: asyncssh.SSHServerChannel[bytes]) -> None:
        self._channel = chan
        self.close = self.abort = chan.close
        self.is_closing, self.get_write_buffer_size = chan.is_closing, chan.get_write_buffer_size

    @override
    def exec_requested(self, command: str) -> bool:
        return command == _SHELL or command.endswith("-m oned.agent.serve")

    @override
    def eof_received(self) -> bool:
        """Answer the only script, that of a restored zone: no other leader is connected."""
        if self._channel.get_command() == _SHELL:
            self._channel.write(b"end\n")
            self._channel.exit(0)
        return False

    @override
    def session_started(self) -> None:
        if self._channel.get_command() == _SHELL:
            return
        self._host.note("login")
        _agents.add(agent := asyncio.create_task(self._serve()))
        agent.add_done_callback(_agents.remove)

    @override
    def data_received(self, data: bytes, datatype: asyncssh.DataType) -> None:
        if self._host.black_hole is None:
            self._requests.feed_data(data)

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        self._requests.feed_eof()

    def write(self, line: bytes) -> None:
        if self._host.black_hole is None and not self.is_closing():
            if b'"report":' in line[:32]:
                self._host.note("report")
            self._channel.write(line)

    async def _serve(self) -> None:
        await asyncio.sleep(START_SECONDS)
        await _Agent(self._host, self._requests, cast("asyncio.WriteTransport", self)).serve()


class _Agent(Server):
    def __init__(
        self, host: Host, requests: asyncio.StreamReader, replies: asyncio.WriteTransport
    ) -> None:
        super().__init__(requests, replies, partial(FleetSystem, host.hypervisor))
        self._host = host

    @override
    def _receive(self, request: dict[str, Any]) -> None:
        if request["call"] == "run":
            self._host.note(request["order"]["work"]["action"])
        super()._receive(request)


async def main() -> None:
    loop, commands = asyncio.get_running_loop(), asyncio.StreamReader(wire.REQUEST_BYTES_MAX)
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(commands), sys.stdin)
    hosts: dict[str, Host] = {}
    async for line in commands:
        answer: list[Any] = []
        match json.loads(line):
            case ["listen", addresses, port, key]:
                authorized = asyncssh.import_authorized_keys(key)
                for address in addresses:
                    host = hosts[address] = Host(address, port)
                    await host.listen(authorized)
                    answer.append((address, host.key.export_public_key().decode()))
            case ["hang" | "die" as fault, addresses]:
                for address in hosts.keys() & addresses:
                    getattr(hosts[address], fault)()
            case _:  # "events"
                answer, _events[:] = _events[:], []
        print(json.dumps(answer), flush=True)


if __name__ == "__main__":
    os.nice(NICENESS)
    raise_descriptor_limit()
    gc.disable()  # A collection would stop hundreds of hosts at once.
    uvloop.new_event_loop().run_until_complete(main())
    os._exit(0)
