"""Connects standard input and output to a guest's VNC server, serial port or TCP port."""

from __future__ import annotations

import asyncio
import os
import select
import socket
import sys
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from queue import SimpleQueue
from typing import Any

from oned.agent.linux import guest_ports
from oned.agent.linux.libvirt_api import Domain

_BLOCK_BYTES = 64 * 1024


def serve(request: Mapping[str, Any], ready: Callable[[], None]) -> None:
    """Connect to the guest's service that ``request`` names, call ``ready``, and relay data.

    Return when the guest's output ends, or the server closes this process's stdout.
    """
    domain = Domain(request["uuid"])
    if request["service"] == "serial":
        stream = domain.open_console()
        ready()
        _relay(partial(domain.receive, stream), partial(domain.send, stream), lambda: None)
        return
    if request["service"] == "vnc":
        peer = domain.open_graphics(skips_password=request.get("skips_password", False))
    else:
        peer = asyncio.run(guest_ports.connect(request["nic"], request["ip"], request["port"]))
    ready()
    _relay(peer.recv, peer.sendall, partial(peer.shutdown, socket.SHUT_WR))


def _relay(
    receive: Callable[[int], bytes], send: Callable[[bytes], None], send_eof: Callable[[], None]
) -> None:
    """Pass stdin to the guest with ``send``, and copy its output from ``receive`` to stdout.

    ``send_eof`` is called at the end of stdin. Return when the guest's output ends, or the server
    closes stdout. An ``OSError`` from copying the output is raised.
    """
    ended: SimpleQueue[OSError | None] = SimpleQueue()

    def to_guest() -> None:
        """Copy stdin to the guest, and then signal the end of input. I/O errors are ignored."""
        # A guest that has stopped reading may still have output, which must arrive.
        with suppress(OSError):
            while block := os.read(sys.stdin.fileno(), _BLOCK_BYTES):
                send(block)
            send_eof()

    def from_guest() -> None:
        """Copy the guest's output to stdout until it ends, and then wake the main thread.

        The queue ``ended`` gets the ``OSError`` that stopped the copy, if any, and then None.
        """
        try:
            while block := receive(_BLOCK_BYTES):
                while block:
                    block = block[os.write(sys.stdout.fileno(), block) :]
        except OSError as error:
            ended.put(error)
        ended.put(None)

    def watch_server() -> None:
        """Wait until the server closes our stdout, and then end the relay."""
        output = select.poll()
        output.register(sys.stdout, select.POLLERR | select.POLLHUP)
        output.poll()
        ended.put(None)

    for work in (to_guest, from_guest, watch_server):
        threading.Thread(target=work, daemon=True).start()
    if error := ended.get():
        raise error
