"""Calls libvirt's C library where virsh has no command, or would show secrets in the process list.

The calls block, so they run in processes of their own. As a script, this file passes its input to
the guest agent of the domain whose UUID is its argument, and prints the reply or ``{"error":
text}``.
"""

from __future__ import annotations

import ctypes
import json
import signal
import socket
import sys
from ctypes import c_char_p, c_int, c_size_t, c_void_p
from typing import Any

AGENT_SECONDS = 10
_PROCESS_SECONDS = 45
"""The script holds a lock, so it must end even if libvirt hangs."""
_CONSOLE_FORCE = 1
_IGNORE_ERROR = ctypes.CFUNCTYPE(None, c_void_p, c_void_p)(lambda *_: None)


class Domain:
    """A running domain. Methods raise ``OSError``; all is freed when the process ends."""

    def __init__(self, uuid: str) -> None:
        """Load libvirt's library, connect to the daemon, and look up the domain, or raise
        ``OSError``.
        """
        self._library = ctypes.CDLL("libvirt-qemu.so.0")  # also resolves libvirt.so.0's symbols
        self._library.virSetErrorFunc(None, _IGNORE_ERROR)  # by default they are also printed
        self._library.virGetLastErrorMessage.restype = c_char_p
        self._connection = self._pointer("virConnectOpen", b"qemu:///system")
        self._domain = self._pointer("virDomainLookupByUUIDString", self._connection, uuid.encode())

    def open_graphics(self, *, skips_password: bool) -> socket.socket:
        """Return a blocking socket connected to the domain's VNC server, whichever address that
        listens on. With ``skips_password``, the server asks this client for none.
        """
        flags = 1 if skips_password else 0  # VIR_DOMAIN_OPEN_GRAPHICS_SKIPAUTH
        connection = socket.socket(
            fileno=self._call("virDomainOpenGraphicsFD", c_int, self._domain, 0, flags)
        )
        connection.setblocking(True)
        return connection

    def open_console(self) -> c_void_p:
        """Return a libvirt stream for the domain's serial console.

        An earlier client is disconnected.
        """
        stream = self._pointer("virStreamNew", self._connection, 0)
        self._call("virDomainOpenConsole", c_int, self._domain, None, stream, _CONSOLE_FORCE)
        return stream

    def receive(self, stream: c_void_p, most: int) -> bytes:
        """Read up to ``most`` bytes from a console's stream."""
        buffer = ctypes.create_string_buffer(most)
        count = self._call("virStreamRecv", c_int, stream, buffer, c_size_t(most))
        return buffer.raw[:count]

    def send(self, stream: c_void_p, data: bytes) -> None:
        """Write all of ``data`` to a console's stream."""
        while data:
            data = data[self._call("virStreamSend", c_int, stream, data, c_size_t(len(data))) :]

    def ask_guest_agent(self, command: bytes) -> bytes:
        """Send a JSON command to the guest agent, and return its JSON reply."""
        return bytes(
            self._call(
                "virDomainQemuAgentCommand", c_char_p, self._domain, command, AGENT_SECONDS, 0
            )
        )

    def _pointer(self, name: str, *arguments: object) -> c_void_p:
        """Call a C function that returns a pointer, and return that. NULL raises ``OSError``."""
        return c_void_p(self._call(name, c_void_p, *arguments))

    def _call(self, name: str, returns: Any, *arguments: object) -> Any:
        """Call the C function ``name``, whose result has the ctypes type ``returns``.

        Return the result, or raise ``OSError`` with libvirt's message if it is NULL or negative.
        """
        function = getattr(self._library, name)
        function.restype = returns
        result = function(*arguments)
        if result is None or (returns is c_int and result < 0):
            raise OSError(self._library.virGetLastErrorMessage().decode(errors="replace"))
        return result


def main() -> None:
    signal.alarm(_PROCESS_SECONDS)
    try:
        reply = Domain(sys.argv[1]).ask_guest_agent(sys.stdin.buffer.read())
    except OSError as error:
        reply = json.dumps({"error": str(error)}).encode()
    sys.stdout.buffer.write(reply)


if __name__ == "__main__":
    main()
