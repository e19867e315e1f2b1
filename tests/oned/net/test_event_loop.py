"""The event loop closes each descriptor once."""

import asyncio
import contextlib
import gc
import select
import socket
import ssl

import pytest

from oned.net import event_loop


class Greeting(asyncio.Protocol):
    def connection_made(self, transport):
        transport.write(b"hello")


def reset_connection():
    """Return a socket whose peer died before it accepted the connection."""
    with socket.create_server(("127.0.0.1", 0)) as listening:
        connected = socket.create_connection(listening.getsockname())
    assert select.select([connected], [], [], 10)[0]
    return connected


@pytest.mark.parametrize("secure", [True, False], ids=["tls", "plain"])
def test_connection_that_was_reset_does_not_close_a_later_file(tmp_path, secure):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    options = {"ssl": context, "server_hostname": "localhost"} if secure else {}

    async def connect_and_write():
        connected = reset_connection()
        number = connected.fileno()
        with contextlib.suppress(ConnectionError):
            await asyncio.get_running_loop().create_connection(Greeting, sock=connected, **options)
        await asyncio.sleep(0)
        with contextlib.ExitStack() as files:
            while (file := files.enter_context((tmp_path / "file").open("w"))).fileno() < number:
                pass
            assert file.fileno() == number
            del connected
            gc.collect()
            file.write("kept")

    event_loop.run(connect_and_write())
    assert (tmp_path / "file").read_text() == "kept"


def test_connection_works_after_its_socket_is_dropped():
    async def greet():
        with socket.create_server(("127.0.0.1", 0)) as listening:
            connected = socket.create_connection(listening.getsockname())
            _, writer = await asyncio.open_connection(sock=connected)
            del connected
            gc.collect()
            writer.write(b"hello")
            writer.close()
            await writer.wait_closed()
            with listening.accept()[0] as accepted:
                return accepted.recv(100), accepted.recv(100)

    assert event_loop.run(greet()) == (b"hello", b"")
