"""Decides what a replica of the operator does with the Lease.

No other machine's clock is trusted. A standby measures on its own monotonic clock how long the
Lease has been unchanged. The holder measures how long it has failed to renew it, and stops writing
(``RENEW_DEADLINE_SECONDS``) well before others may take over (``LEASE_SECONDS``).
"""

from dataclasses import dataclass

from onezone_operator.models.lease import LEASE_SECONDS, LeaseFacts

RENEW_DEADLINE_SECONDS = 10.0
"""A holder that cannot renew for this long stops.

The margin to ``LEASE_SECONDS`` covers requests that are still in flight.
"""
RENEW_SECONDS = 5.0
RETRY_SECONDS = 2.0
"""Interval for polling another holder's Lease, and for retrying a renewal."""


@dataclass(frozen=True, slots=True)
class Acquire:
    """Take the Lease, unless it has changed since it was read."""

    transitions: int


@dataclass(frozen=True, slots=True)
class Renew:
    """Renew the Lease."""


@dataclass(frozen=True, slots=True)
class Stand:
    """Stand by, and look again after this time or when the Lease changes."""

    seconds: float


Intent = Acquire | Renew | Stand


def decide(lease: LeaseFacts | None, *, me: str, unchanged_seconds: float) -> Intent:
    """Decide whether to acquire the Lease, renew it, or stand by.

    Args:
        lease: as it was read, None if there is none.
        me: the identity of this process, which no other process ever had.
        unchanged_seconds: how long ago this process first saw this version of it.
    """
    if lease is None:
        return Acquire(0)
    if lease.holder == me:
        return Renew()
    if not lease.holder:
        return Acquire(lease.transitions + 1)
    # The holder may have declared a longer duration than ours.
    left = max(lease.seconds, LEASE_SECONDS) - unchanged_seconds
    if left <= 0:
        return Acquire(lease.transitions + 1)
    return Stand(min(left, RETRY_SECONDS))


def may_write(*, renewed_before_seconds: float | None) -> bool:
    """Return True if this replica renewed the Lease recently enough to keep making changes.

    Args:
        renewed_before_seconds: the seconds since it *sent* its last successful renewal, or None if
            it does not hold the Lease.
    """
    return renewed_before_seconds is not None and renewed_before_seconds < RENEW_DEADLINE_SECONDS
