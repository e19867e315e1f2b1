"""A slow network between machines, for kernels with or without netem.

It delays IP packets, and so TCP's acknowledgements too. A TCP proxy would acknowledge at once.
"""

import contextlib
import fcntl
import heapq
import os
import random
import select
import socket
import struct
import threading
import time
from dataclasses import dataclass

from lab.processes import BenchmarkError

PACKETS_MAX = 10_000
"""On their way at a time. Further ones are lost, as in a full switch."""

_PACKET_BYTES = 1 << 16
_IDLE_SECONDS = 0.1
_TUNSETIFF, _IFF_TUN, _IFF_NO_PI = 0x400454CA, 0x0001, 0x1000
_DESTINATION = slice(16, 20)
"""Where an IPv4 header has it."""


@dataclass(frozen=True, slots=True)
class Distance:
    """Each packet takes ``delay`` ± ``jitter`` seconds, so packets overtake each other.

    Attributes:
        loss: the share of packets that never arrive.
    """

    delay: float
    jitter: float = 0.0
    loss: float = 0.0


class Router:
    """Carries packets between TUN devices, in a thread."""

    def __init__(self, distance: Distance) -> None:
        self._distance = distance
        self._devices: dict[bytes, int] = {}
        self._is_closing = False
        self._thread = threading.Thread(target=self._run, daemon=True)

    def connect(self, interface: str, address: str) -> None:
        """Create an interface in this thread's network namespace, for the packets to ``address``.

        Raises:
            BenchmarkError: there are no TUN devices, or they are not permitted.
        """
        try:
            device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
            self._devices[socket.inet_aton(address)] = device
            request = struct.pack("16sH22x", interface.encode(), _IFF_TUN | _IFF_NO_PI)
            fcntl.ioctl(device, _TUNSETIFF, request)
        except OSError as error:
            raise BenchmarkError(f"/dev/net/tun: {error.strerror}") from error

    def start(self) -> None:
        """Call this once all machines are connected."""
        self._thread.start()

    def close(self) -> None:
        self._is_closing = True
        if self._thread.is_alive():
            self._thread.join()
        for device in self._devices.values():
            os.close(device)

    def _run(self) -> None:
        distance = self._distance
        under_way: list[tuple[float, int, bytes]] = []
        poll = select.poll()
        for device in self._devices.values():
            poll.register(device, select.POLLIN)
        while not self._is_closing:
            wait = under_way[0][0] - time.monotonic() if under_way else _IDLE_SECONDS
            for device, _ in poll.poll(1e3 * min(max(wait, 0), _IDLE_SECONDS)):
                packet = os.read(device, _PACKET_BYTES)
                target = self._devices.get(packet[_DESTINATION])
                if target and len(under_way) < PACKETS_MAX and random.random() >= distance.loss:
                    seconds = distance.delay + random.uniform(-distance.jitter, distance.jitter)
                    heapq.heappush(under_way, (time.monotonic() + seconds, target, packet))
            while under_way and under_way[0][0] <= time.monotonic():
                _, target, packet = heapq.heappop(under_way)
                with contextlib.suppress(OSError):  # the interface is down
                    os.write(target, packet)
