"""The client's end of the WebSocket tunnel, which connects to a VM through the API's port."""

import asyncio
import base64
import os
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, closing, suppress
from functools import partial
from urllib.parse import unquote, urljoin

import aiohttp
from yarl import URL

from oned.agent.trust import system_context
from oned.base import background
from oned.base.constants import TUNNEL_ERROR_HEADER
from oned.cli.client import Client, ClientError
from oned.cli.terminal import echo

LOOPBACK = "127.0.0.1"
_BLOCK_BYTES = 64 * 1024
_SILENCE_SECONDS = 60.0

type Socket = aiohttp.ClientWebSocketResponse


@asynccontextmanager
async def connect(client: Client, path: str) -> AsyncIterator[Socket]:
    """Open the tunnel at ``/tunnel/vm/<path>``, or raise ``ClientError``."""
    async with aiohttp.ClientSession() as http:
        try:
            async with asyncio.timeout(client.timeout_seconds):
                socket = await _open(http, client, f"/tunnel/vm/{path}")
        except aiohttp.WSServerHandshakeError as error:
            reason = unquote(error.headers.get(TUNNEL_ERROR_HEADER, "")) if error.headers else ""
            raise ClientError(
                reason
                or f"{client.endpoint} answered {error.status}: it is no server of OneZone,"
                " or a proxy does not pass WebSockets on"
            ) from None
        except (aiohttp.ClientError, OSError, ValueError) as error:
            raise ClientError(
                f"Cannot reach {client.endpoint}: {str(error) or 'no answer'}"
            ) from None
        async with socket:
            yield socket


async def _open(http: aiohttp.ClientSession, client: Client, path: str) -> Socket:
    """Open a WebSocket. Either the server's own certificate or the public one may verify it."""
    client = await asyncio.to_thread(client.secured)
    token = base64.b64encode(client.session.encode()).decode()
    url = URL(urljoin(client.endpoint.strip(), path))
    ask = partial(
        http.ws_connect,
        url,
        headers={"Authorization": f"Basic {token}"},
        ssl=client.context or system_context(),
        heartbeat=_SILENCE_SECONDS,
    )
    *others, last = client.server_names(url.raw_host or "")
    for name in others:
        with suppress(aiohttp.ClientConnectorCertificateError):
            return await ask(server_hostname=name)
    return await ask(server_hostname=last)


async def _relay(
    socket: Socket,
    read: Callable[[], Awaitable[bytes | None]],
    write: Callable[[bytes], Awaitable[None]],
) -> None:
    """Copy data from ``read`` to the tunnel, and from the tunnel to ``write``, until it closes.

    ``read`` returns b"" at the end of the input, or None to hang up immediately.
    """

    async def send() -> None:
        """Send local input into the tunnel, and return when ``read`` returns None to hang up.

        At the end of the input, send an empty message and wait until cancelled, so that receiving
        continues.
        """
        while (block := await read()) is not None:
            with suppress(ConnectionError):  # the receiver reports the cause
                await socket.send_bytes(block)
            if not block:
                await asyncio.Event().wait()

    async def receive() -> None:
        """Write the tunnel's data until it closes. Raise ``ClientError`` on an abnormal close."""
        while (message := await socket.receive()).type is aiohttp.WSMsgType.BINARY:
            await write(message.data)
        if message.data != aiohttp.WSCloseCode.OK:
            raise ClientError(f"The tunnel was closed: {message.extra or 'the server is gone'}")

    with suppress(ConnectionError):  # the local program has ended
        await background.first(send(), receive())


async def relay_stdio(socket: Socket, escape: bytes = b"") -> None:
    """Connect standard input and output to a tunnel, until it closes or ``escape`` is read."""
    has_escaped = False

    async def read() -> bytes | None:
        """Return the next block of standard input, cut off at the escape key.

        Return None once that key was pressed, and b"" at the end of the input.
        """
        nonlocal has_escaped
        if has_escaped:
            return None
        block = await _read_stdin()
        has_escaped = bool(escape) and escape in block
        return (block.partition(escape)[0] or None) if has_escaped else block

    await _relay(socket, read, lambda block: asyncio.to_thread(_write_stdout, block))


async def _read_stdin() -> bytes:
    """Wait for standard input, and return one block of it; b"" at its end."""
    loop = asyncio.get_running_loop()
    descriptor = sys.stdin.fileno()
    readable = asyncio.Event()
    with suppress(PermissionError):  # a regular file cannot be polled, and never blocks
        loop.add_reader(descriptor, readable.set)
        try:
            await readable.wait()
        finally:
            loop.remove_reader(descriptor)
    return os.read(descriptor, _BLOCK_BYTES)


def _write_stdout(block: bytes) -> None:
    sys.stdout.buffer.write(block)
    sys.stdout.buffer.flush()


@asynccontextmanager
async def listen(client: Client, path: str, port: int) -> AsyncIterator[int]:
    """Open a tunnel for each connection to a loopback port. Yield that port; 0 picks a free one."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Relay one local connection through a new tunnel, and print the error if that fails."""

        async def write(block: bytes) -> None:
            writer.write(block)
            await writer.drain()

        # asyncio logs a handler that is cancelled at exit as an error.
        with closing(writer), suppress(asyncio.CancelledError):
            try:
                async with connect(client, path) as socket:
                    await _relay(socket, partial(reader.read, _BLOCK_BYTES), write)
            except ClientError as error:
                echo(str(error), err=True)

    try:
        server = await asyncio.start_server(serve, LOOPBACK, port)
    except OSError as error:
        raise ClientError(
            f"Cannot listen on port {port}: {os.strerror(error.errno or 0)}"
        ) from None
    with closing(server):
        yield server.sockets[0].getsockname()[1]
