"""Connects a terminal, a local port or ssh to a guest, through the API's WebSocket tunnel.

``path`` names the tunnel's target, such as ``7/vnc``. The commands in ``access`` import this module
late, since it loads an HTTP library.
"""

import asyncio
import sys
import termios
import tty
from collections.abc import Callable, Coroutine
from contextlib import ExitStack
from typing import Any

from oned.cli.client import Client
from oned.cli.terminal import echo
from oned.cli.toolkit import tunnel
from oned.cli.toolkit.resource import CommandError

_ESCAPE = b"\x1d"


def _blocking[**P, T](function: Callable[P, Coroutine[Any, Any, T]]) -> Callable[P, T]:
    """Wrap a coroutine function in a plain function that runs it with ``asyncio.run``."""
    return lambda *args, **kwargs: asyncio.run(function(*args, **kwargs))


@_blocking
async def check(client: Client, path: str) -> None:
    """Open and close the tunnel once, to raise ``ClientError`` if the server refuses it.

    A viewer would show the refusal only as a lost connection.
    """
    async with tunnel.connect(client, path):
        pass


@_blocking
async def console(client: Client, vm: int) -> None:
    """Attach the terminal to a VM's serial port."""
    async with tunnel.connect(client, f"{vm}/serial") as socket:
        echo(f"Connected to VM {vm}. Press Enter for a prompt, and Ctrl+] to leave.", err=True)
        with ExitStack() as stack:
            if sys.stdin.isatty():
                stack.callback(echo, err=True)
                stack.callback(
                    termios.tcsetattr, sys.stdin, termios.TCSADRAIN, termios.tcgetattr(sys.stdin)
                )
                tty.setraw(sys.stdin, termios.TCSADRAIN)
            await tunnel.relay_stdio(socket, _ESCAPE)


@_blocking
async def pipe(client: Client, path: str) -> None:
    """Connect standard input and output to the tunnel, until it closes."""
    async with tunnel.connect(client, path) as socket:
        await tunnel.relay_stdio(socket)


@_blocking
async def forward(client: Client, path: str, local_port: int, viewer: list[str]) -> int:
    """Forward a local port to the tunnel, run the command ``viewer``, and return its exit code.

    Without a viewer, print the port and listen until interrupted. Port 0 picks a free one.
    """
    async with tunnel.listen(client, path, local_port) as port:
        if not viewer:
            echo(f"Listening on {tunnel.LOOPBACK}:{port}. Press Ctrl+C to stop.")
            await asyncio.Event().wait()
        return await _run(*viewer, f"{tunnel.LOOPBACK}::{port}")


@_blocking
async def ssh(client: Client, path: str, arguments: list[str]) -> int:
    """Run ssh through a tunnel, and return its status."""
    async with tunnel.listen(client, path, 0) as port:
        route = (
            f"HostName={tunnel.LOOPBACK}",
            f"Port={port}",
            "ProxyCommand=none",
            "CheckHostIP=no",
        )
        return await _run("ssh", *[f"-o{option}" for option in route], *arguments)


async def _run(*command: str) -> int:
    """Run a program and return its exit code. Raise ``CommandError`` if it cannot start."""
    try:
        process = await asyncio.create_subprocess_exec(*command)
    except OSError as error:
        raise CommandError(f"Cannot start {command[0]}: {error.strerror}.") from None
    return await process.wait()


run = _blocking(_run)
