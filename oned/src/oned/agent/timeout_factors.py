"""The factors by which this process multiplies its default timeouts for libvirt and mounts.

The leader sets them once, from TIMEOUTS in oned.conf.
"""

from __future__ import annotations

from oned.agent.protocol.wire import TimeoutFactors

FACTORS = TimeoutFactors(libvirt=1.0, mounts=1.0)


def longest() -> float:
    """Return the larger factor, for work that needs both libvirt and mounts."""
    return max(FACTORS["libvirt"], FACTORS["mounts"])
