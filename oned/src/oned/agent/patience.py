"""How many times longer than by default this process waits for its host.

Its leader sets them once, from TIMEOUTS in oned.conf.
"""

from __future__ import annotations

from oned.agent.protocol.wire import Patience

FACTORS = Patience(libvirt=1.0, mounts=1.0)


def longest() -> float:
    """The factor for work that needs both libvirt and mounts."""
    return max(FACTORS["libvirt"], FACTORS["mounts"])
