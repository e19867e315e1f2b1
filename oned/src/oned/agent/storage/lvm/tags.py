"""The tags on logical volumes: all that hosts know of each other."""

from __future__ import annotations

from collections.abc import Iterable
from hashlib import sha256

from oned.agent.execution.attempt import Attempt
from oned.agent.storage.lvm.facet import Lv

OWNER = "onezone.owner="
"""Followed by ``ZONE/SUBJECT``. A restored zone gives out IDs again, so names do not tell."""
EPOCH = "onezone.epoch="
"""Followed by ``SUBJECT/HISTORY/NUMBER`` of the last placement that has taken the volume over."""
HOST = "onezone.host="
"""The only host on which a writable thick volume, or a pool and its volumes, may be active."""
ZEROED = "onezone.zeroed="
"""The size in MB beyond which a growing thick volume may still hold earlier data."""


def value(volume: Lv, key: str) -> str:
    """Empty if it has no such tag."""
    return next((it[len(key) :] for it in named(volume, key)), "")


def named(volume: Lv, key: str) -> list[str]:
    return sorted(it for it in volume.tags if it.startswith(key))


def zone(attempt: Attempt) -> str:
    """Begins the owner tags of this zone, also after a restore."""
    return f"{OWNER}{attempt.leader.token['history'].partition('.')[0]}/"


def epochs(attempt: Attempt) -> str:
    """Begins this VM's epoch tags. A restored zone repeats epochs, so it has its own."""
    history = sha256(attempt.leader.token["history"].encode()).hexdigest()[:12]
    return f"{EPOCH}{attempt.order['subject']}/{history}/"


def latest_epoch(attempt: Attempt, volumes: Iterable[Lv]) -> int:
    prefix = epochs(attempt)
    numbers = (value(it, prefix) for it in volumes)
    return max(map(int, filter(str.isdecimal, numbers)), default=0)
