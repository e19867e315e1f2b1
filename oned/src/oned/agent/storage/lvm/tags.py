"""The LVM tags through which hosts coordinate their use of logical volumes."""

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
    """Return the rest of the volume's first tag that begins with ``key``, or "" if it has none."""
    return next((tag[len(key) :] for tag in named(volume, key)), "")


def named(volume: Lv, key: str) -> list[str]:
    """Return the volume's tags that begin with ``key``, sorted."""
    return sorted(it for it in volume.tags if it.startswith(key))


def zone(attempt: Attempt) -> str:
    """Return the prefix of this zone's owner tags, which a restore does not change."""
    return f"{OWNER}{attempt.leader.token['history'].partition('.')[0]}/"


def epochs(attempt: Attempt) -> str:
    """Return the prefix of the epoch tags of the order's VM.

    It changes with each restore, because a restored zone repeats epochs.
    """
    history = sha256(attempt.leader.token["history"].encode()).hexdigest()[:12]
    return f"{EPOCH}{attempt.order['subject']}/{history}/"


def latest_epoch(attempt: Attempt, volumes: Iterable[Lv]) -> int:
    """Return the highest epoch of the order's VM on these volumes, or 0 if there is none."""
    prefix = epochs(attempt)
    numbers = (value(it, prefix) for it in volumes)
    return max(map(int, filter(str.isdecimal, numbers)), default=0)
