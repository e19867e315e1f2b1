"""The states of a VM, and what it holds in each.

Quotas, host capacity and leases follow from the state alone. So no transition can forget to give
something back, or give it back twice.
"""

from __future__ import annotations

from enum import Enum

ACTIVE = 3


class State(Enum):
    """OpenNebula's STATE and LCM_STATE."""

    INIT = 0, 0
    PENDING = 1, 0
    HOLD = 2, 0
    DONE = 6, 0
    POWEROFF = 8, 0
    CLONING = 10, 0
    CLONING_FAILURE = 11, 0
    PROLOG = ACTIVE, 1
    BOOT = ACTIVE, 2
    RUNNING = ACTIVE, 3
    EPILOG = ACTIVE, 11
    SHUTDOWN = ACTIVE, 12
    CLEANUP_RESUBMIT = ACTIVE, 15
    UNKNOWN = ACTIVE, 16
    SHUTDOWN_POWEROFF = ACTIVE, 18
    BOOT_UNKNOWN = ACTIVE, 19
    BOOT_POWEROFF = ACTIVE, 20
    CLEANUP_DELETE = ACTIVE, 23
    BOOT_FAILURE = ACTIVE, 36
    PROLOG_FAILURE = ACTIVE, 39
    EPILOG_FAILURE = ACTIVE, 40

    @property
    def exists(self) -> bool:
        """Whether it counts in quotas, and has its leases and images."""
        return self not in (State.INIT, State.DONE)

    @property
    def counts_as_running(self) -> bool:
        """Whether it counts in the RUNNING_* quotas."""
        return self.exists and self is not State.POWEROFF

    @property
    def is_on_host(self) -> bool:
        """Whether it has capacity, a VNC port and files on a host."""
        return self.value[0] == ACTIVE or self is State.POWEROFF
