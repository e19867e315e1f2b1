"""Lets servers notice each other on the floating IP's network, where they may have no address."""

from __future__ import annotations

import contextlib
import socket
import struct

from oned.leader_hooks.netlink import hardware_address, link_trouble

ETHERTYPE = 0x88B5
"""IEEE 802 reserves it for local use."""

TOKEN_BYTES = 8

_MAGIC = b"oned"
_HEADER_BYTES, _FRAME_BYTES = 14, 60
_FRAMES_MAX = 256


class Beacon:
    """Broadcasts a token on an interface, and reads those of others. Its calls may block."""

    def __init__(self, interface: str, token: bytes) -> None:
        self._interface, self._token = interface, token
        self._socket: socket.socket | None = None

    def exchange(self) -> set[bytes] | None:
        """Send the token, and return those that have arrived since the last call.

        Returns None without a link, Ethernet or CAP_NET_RAW.
        """
        hardware = hardware_address(self._interface)
        if hardware is not None and not link_trouble(self._interface):
            with contextlib.suppress(OSError):
                return self._exchange(hardware)
        self.close()
        return None

    def _exchange(self, hardware: bytes) -> set[bytes]:
        if self._socket is None:
            self._socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
            self._socket.setblocking(False)
            self._socket.bind((self._interface, ETHERTYPE))
        frame = b"\xff" * 6 + hardware + struct.pack("!H", ETHERTYPE) + _MAGIC + self._token
        with contextlib.suppress(BlockingIOError):
            self._socket.send(frame.ljust(_FRAME_BYTES, b"\0"))
        heard = set()
        with contextlib.suppress(BlockingIOError):
            for _ in range(_FRAMES_MAX):
                payload = self._socket.recv(_FRAME_BYTES)[_HEADER_BYTES:]
                if payload.startswith(_MAGIC):
                    heard.add(payload.removeprefix(_MAGIC)[:TOKEN_BYTES])
        return heard

    def close(self) -> None:
        wire, self._socket = self._socket, None
        if wire is not None:
            wire.close()
