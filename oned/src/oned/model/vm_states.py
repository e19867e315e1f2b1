"""The states of a VM, and what it holds in each.

Quotas, host capacity and leases follow from the state alone. So no transition can forget to give
something back, or give it back twice.
"""

from enum import Enum
from typing import Any, NamedTuple, Self, cast

ACTIVE = 3


class Holds(NamedTuple):
    """The resources of a VM in a state.

    Attributes:
        quota: it counts in quotas, and has its leases and images.
        running_quota: it counts in the RUNNING_* quotas.
        host: it has capacity, a VNC port and files on a host.
    """

    quota: bool
    running_quota: bool
    host: bool


_NOTHING = Holds(quota=False, running_quota=False, host=False)
_WAITING = Holds(quota=True, running_quota=True, host=False)
_STARTED = Holds(quota=True, running_quota=True, host=True)
_STOPPED = Holds(quota=True, running_quota=False, host=True)
_STORED = Holds(quota=True, running_quota=False, host=False)


class State(Enum):
    """Its value is OpenNebula's STATE and LCM_STATE. Each state declares what it holds."""

    INIT = 0, 0, _NOTHING
    PENDING = 1, 0, _WAITING
    HOLD = 2, 0, _WAITING
    STOPPED = 4, 0, _STORED
    SUSPENDED = 5, 0, _STOPPED
    DONE = 6, 0, _NOTHING
    POWEROFF = 8, 0, _STOPPED
    UNDEPLOYED = 9, 0, _STORED
    CLONING = 10, 0, _WAITING
    CLONING_FAILURE = 11, 0, _WAITING
    PROLOG = ACTIVE, 1, _STARTED
    BOOT = ACTIVE, 2, _STARTED
    RUNNING = ACTIVE, 3, _STARTED
    MIGRATE = ACTIVE, 4, _STARTED
    SAVE_STOP = ACTIVE, 5, _STARTED
    SAVE_SUSPEND = ACTIVE, 6, _STARTED
    SAVE_MIGRATE = ACTIVE, 7, _STARTED
    PROLOG_MIGRATE = ACTIVE, 8, _STARTED
    PROLOG_RESUME = ACTIVE, 9, _STARTED
    EPILOG_STOP = ACTIVE, 10, _STARTED
    EPILOG = ACTIVE, 11, _STARTED
    SHUTDOWN = ACTIVE, 12, _STARTED
    CLEANUP_RESUBMIT = ACTIVE, 15, _STARTED
    UNKNOWN = ACTIVE, 16, _STARTED
    HOTPLUG = ACTIVE, 17, _STARTED
    SHUTDOWN_POWEROFF = ACTIVE, 18, _STARTED
    BOOT_UNKNOWN = ACTIVE, 19, _STARTED
    BOOT_POWEROFF = ACTIVE, 20, _STARTED
    BOOT_SUSPENDED = ACTIVE, 21, _STARTED
    BOOT_STOPPED = ACTIVE, 22, _STARTED
    CLEANUP_DELETE = ACTIVE, 23, _STARTED
    HOTPLUG_SNAPSHOT = ACTIVE, 24, _STARTED
    HOTPLUG_NIC = ACTIVE, 25, _STARTED
    HOTPLUG_SAVEAS = ACTIVE, 26, _STARTED
    HOTPLUG_SAVEAS_POWEROFF = ACTIVE, 27, _STOPPED
    HOTPLUG_SAVEAS_SUSPENDED = ACTIVE, 28, _STOPPED
    SHUTDOWN_UNDEPLOY = ACTIVE, 29, _STARTED
    EPILOG_UNDEPLOY = ACTIVE, 30, _STARTED
    PROLOG_UNDEPLOY = ACTIVE, 31, _STARTED
    BOOT_UNDEPLOY = ACTIVE, 32, _STARTED
    HOTPLUG_PROLOG_POWEROFF = ACTIVE, 33, _STOPPED
    HOTPLUG_EPILOG_POWEROFF = ACTIVE, 34, _STOPPED
    BOOT_MIGRATE = ACTIVE, 35, _STARTED
    BOOT_FAILURE = ACTIVE, 36, _STARTED
    BOOT_MIGRATE_FAILURE = ACTIVE, 37, _STARTED
    PROLOG_MIGRATE_FAILURE = ACTIVE, 38, _STARTED
    PROLOG_FAILURE = ACTIVE, 39, _STARTED
    EPILOG_FAILURE = ACTIVE, 40, _STARTED
    EPILOG_STOP_FAILURE = ACTIVE, 41, _STARTED
    EPILOG_UNDEPLOY_FAILURE = ACTIVE, 42, _STARTED
    PROLOG_MIGRATE_POWEROFF = ACTIVE, 43, _STOPPED
    PROLOG_MIGRATE_POWEROFF_FAILURE = ACTIVE, 44, _STOPPED
    PROLOG_MIGRATE_SUSPEND = ACTIVE, 45, _STOPPED
    PROLOG_MIGRATE_SUSPEND_FAILURE = ACTIVE, 46, _STOPPED
    BOOT_UNDEPLOY_FAILURE = ACTIVE, 47, _STARTED
    BOOT_STOPPED_FAILURE = ACTIVE, 48, _STARTED
    PROLOG_RESUME_FAILURE = ACTIVE, 49, _STARTED
    PROLOG_UNDEPLOY_FAILURE = ACTIVE, 50, _STARTED
    DISK_SNAPSHOT_POWEROFF = ACTIVE, 51, _STOPPED
    DISK_SNAPSHOT_REVERT_POWEROFF = ACTIVE, 52, _STOPPED
    DISK_SNAPSHOT_DELETE_POWEROFF = ACTIVE, 53, _STOPPED
    DISK_SNAPSHOT_SUSPENDED = ACTIVE, 54, _STOPPED
    DISK_SNAPSHOT_DELETE_SUSPENDED = ACTIVE, 56, _STOPPED
    DISK_SNAPSHOT = ACTIVE, 57, _STARTED
    DISK_SNAPSHOT_DELETE = ACTIVE, 59, _STARTED
    DISK_RESIZE = ACTIVE, 62, _STARTED
    DISK_RESIZE_POWEROFF = ACTIVE, 63, _STOPPED
    DISK_RESIZE_UNDEPLOYED = ACTIVE, 64, _STORED
    HOTPLUG_RESIZE = ACTIVE, 66, _STARTED
    HOTPLUG_SAVEAS_UNDEPLOYED = ACTIVE, 67, _STORED
    HOTPLUG_SAVEAS_STOPPED = ACTIVE, 68, _STORED
    BACKUP = ACTIVE, 69, _STARTED
    BACKUP_POWEROFF = ACTIVE, 70, _STOPPED
    RESTORE = ACTIVE, 71, _STOPPED

    exists: bool
    counts_as_running: bool
    is_on_host: bool

    def __new__(cls, *declared: Any) -> Self:
        """Create a member from STATE, LCM_STATE and ``Holds``.

        Only the two numbers form its value.
        """
        member = object.__new__(cls)
        member._value_ = declared[:2]
        member.exists, member.counts_as_running, member.is_on_host = declared[2]
        return member

    @property
    def value(self) -> tuple[int, int]:
        """OpenNebula's numbers for the state: (STATE, LCM_STATE)."""
        return cast("tuple[int, int]", self._value_)

    @property
    def is_backup(self) -> bool:
        return self in (State.BACKUP, State.BACKUP_POWEROFF)

    @property
    def without_backup(self) -> State:
        """RUNNING for BACKUP, POWEROFF for BACKUP_POWEROFF, and otherwise the state itself.

        Other VM operations check this value, because they take precedence over a backup.
        """
        if self.is_backup:
            return State.RUNNING if self is State.BACKUP else State.POWEROFF
        return self

    @property
    def is_changing(self) -> bool:
        """Whether the state is transient: ACTIVE, but not RUNNING, UNKNOWN or a failure."""
        return self.value[0] == ACTIVE and not (
            self.is_failure or self in (State.RUNNING, State.UNKNOWN)
        )

    @property
    def is_failure(self) -> bool:
        return self.name.endswith("_FAILURE")


LIVE_VMS = f"vm_pool INDEXED BY vm_pool_live WHERE state != {State.DONE.value[0]}"
"""``Vm.KIND.live_rows``, for the resources that VMs depend on."""
