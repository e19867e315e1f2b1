"""Asks Linux whether the machine at the other end of a TCP connection still answers.

The other machine's kernel acknowledges data whatever the process there does.
"""

import math
import socket
import struct
from dataclasses import dataclass

_TCP_INFO = struct.Struct("=24xI24xII8xII64xII80xI")
"""Of ``struct tcp_info``: unacked, last_data_recv, last_ack_recv, rtt, rttvar, segs_in,
notsent_bytes and snd_wnd. Before Linux 5.4, the last is missing, and counts as 0."""

KEEPALIVE_SECONDS = 3
"""How long a connection with keepalives is silent before its first probe."""
_PROBES_MAX = 127


@dataclass(frozen=True, slots=True)
class TcpState:
    """One connection, as this machine's kernel sees it. Times are in seconds.

    Attributes:
        received: how many segments have arrived.
        silence: the time since the last data or acknowledgement arrived.
        is_owed: whether an acknowledgement is outstanding. None is expected for data that
            waits because its receive window is full.
        round_trip: the smoothed time until data is acknowledged.
        deviation: the mean deviation of that time.
    """

    received: int
    silence: float
    is_owed: bool
    round_trip: float
    deviation: float

    @property
    def answer_seconds(self) -> float:
        """How long an acknowledgement may take if no packet is lost.

        This is TCP's own estimate (RFC 6298), plus the round trip for which Linux may delay one.
        """
        return 2 * self.round_trip + 4 * self.deviation


def keep_alive(connection: socket.socket, seconds: float) -> bool:
    """Have the kernel end an idle connection whose other machine is silent for about ``seconds``.

    Return False if the kernel refuses.
    """
    probing = seconds - KEEPALIVE_SECONDS
    interval = math.ceil(probing / _PROBES_MAX)
    try:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, KEEPALIVE_SECONDS)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, interval)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, int(probing // interval))
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    except OSError, ValueError:
        return False
    return True


def observe(connection: socket.socket | None) -> TcpState | None:
    """Return a connection's state, or None if it is closed."""
    if connection is None:
        return None
    try:
        info = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TCP_INFO.size)
    except OSError, ValueError:  # uvloop's socket raises the latter once it is closed
        return None
    in_flight, data_ms, ack_ms, round_trip_us, deviation_us, received, unsent, window = (
        _TCP_INFO.unpack(info.ljust(_TCP_INFO.size, b"\0"))
    )
    return TcpState(
        received=received,
        silence=min(data_ms, ack_ms) / 1e3,
        # Data stays unsent despite an open window if this machine drops it, or has no route.
        is_owed=in_flight > 0 or 0 < unsent <= window,
        round_trip=round_trip_us / 1e6,
        deviation=deviation_us / 1e6,
    )
