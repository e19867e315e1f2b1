"""The settings of oned.conf that concern the cloud's resources rather than the server."""

from dataclasses import dataclass
from decimal import Decimal
from typing import Literal

from oned.config import kinds
from oned.config.declarations import (
    lenient,
    per_server,
    retains,
    section,
    single,
)
from oned.template import types
from oned.template.ranks import RANK

_GATE_URL = types.Pattern(r"(https?://\S+)?", "a URL").tolerating(types.Pattern(r"\S+", "a word"))
"""The kind of ONEGATE_ENDPOINT. Any single word is tolerated, because only guests read it."""
_WEEK_SECONDS = 7 * 24 * 3600


@dataclass(frozen=True, slots=True)
class DocumentQuotaSettings:
    """DOCUMENT_QUOTA: the limits on one user's documents. OpenNebula has no such quota.

    The same limits apply, separately, to a user's templates, networks, network templates, security
    groups, VM groups, virtual routers and backup jobs.

    Attributes:
        documents: how many; -1 is unlimited.
        size_mb: megabytes of all together; -1 is unlimited.
        group_factor: a group may have so many times as much; -1 is unlimited.
    """

    documents: int = single("DOCUMENTS", types.Integer(-1), 10_000)
    size_mb: int = single("SIZE", types.Size(-1), 256)
    group_factor: int = lenient("GROUP_FACTOR", types.Integer(-1), 10)


@dataclass(frozen=True, slots=True)
class ImageSettings:
    """Defaults of images.

    Attributes:
        type: of an image without TYPE.
        persistent_new: whether an image without PERSISTENT is persistent; empty is NO.
        persistent_clone: whether a clone is; empty means like its original.
        capacity_check: whether an image that does not fit into its datastore is refused.
    """

    type: str = single("DEFAULT_IMAGE_TYPE", types.Choice("OS", "CDROM", "DATABLOCK"), "OS")
    persistent_new: str = single("DEFAULT_IMAGE_PERSISTENT_NEW", kinds.YES_NO_OR_EMPTY, "")
    persistent_clone: str = single("DEFAULT_IMAGE_PERSISTENT", kinds.YES_NO_OR_EMPTY, "")
    capacity_check: bool = single("DATASTORE_CAPACITY_CHECK", types.BOOLEAN, True)


@dataclass(frozen=True, slots=True)
class GroupRightsSettings:
    """The rights that a VDC gives its groups.

    Attributes:
        hosts: on the hosts of its clusters; the scheduler needs MANAGE for a VM's owner.
        networks: on the networks of its clusters.
        datastores: on the datastores of its clusters.
        host: on a host that was added by itself.
        network: on such a network.
        datastore: on such a datastore.
    """

    hosts: str = single("DEFAULT_VDC_CLUSTER_HOST_ACL", kinds.RIGHTS, "MANAGE")
    networks: str = single("DEFAULT_VDC_CLUSTER_NET_ACL", kinds.RIGHTS, "USE")
    datastores: str = single("DEFAULT_VDC_CLUSTER_DATASTORE_ACL", kinds.RIGHTS, "USE")
    host: str = lenient("DEFAULT_VDC_HOST_ACL", kinds.RIGHTS, "MANAGE")
    network: str = lenient("DEFAULT_VDC_VNET_ACL", kinds.RIGHTS, "USE")
    datastore: str = lenient("DEFAULT_VDC_DATASTORE_ACL", kinds.RIGHTS, "USE")


@dataclass(frozen=True, slots=True)
class VncPortSettings:
    """VNC_PORTS.

    Attributes:
        start: a VM gets this port plus its ID, or the next one that is free on its host.
        reserved: ports that no VM gets.
    """

    start: int = single("START", types.Integer(1024, 64000), 5900)
    reserved: tuple[range, ...] = lenient("RESERVED", kinds.PortRanges(), ())


@dataclass(frozen=True, slots=True)
class VlanSettings:
    """VLAN_IDS.

    Attributes:
        start: an automatic VLAN ID is this plus the network's ID, or the first free one from here.
        reserved: IDs that are never given automatically.
    """

    start: int = lenient("START", types.Integer(1, 4094), 2)
    reserved: tuple[range, ...] = lenient(
        "RESERVED", kinds.PortRanges(), (range(1), range(1, 2), range(4095, 4096))
    )


@dataclass(frozen=True, slots=True)
class VxlanSettings:
    """VXLAN_IDS.

    Attributes:
        start: an automatic VXLAN ID is this plus the network's ID, or the first free one from here.
    """

    start: int = lenient("START", types.Integer(1, 2**24 - 1), 2)


@dataclass(frozen=True, slots=True)
class CostSettings:
    """DEFAULT_COST: the hourly prices of a CPU, and of an MB of memory or storage.

    Attributes:
        snapshot: None if a snapshot costs as much as its VM's disks.
    """

    cpu: Decimal = lenient("CPU_COST", types.Number(), Decimal(0))
    memory: Decimal = lenient("MEMORY_COST", types.Number(), Decimal(0))
    disk: Decimal = lenient("DISK_COST", types.Number(), Decimal(0))
    snapshot: Decimal | None = lenient("SNAPSHOT_COST", kinds.OptionalNumber(), None)
    stopped_disk: Decimal = lenient("STOPPED_DISK_COST", types.Number(), Decimal(0))
    image: Decimal = lenient("IMAGE_COST", types.Number(), Decimal(0))
    backup: Decimal = lenient("BACKUP_COST", types.Number(), Decimal(0))


@dataclass(frozen=True, slots=True)
class UsageSettings:
    """Monitoring samples and showback."""

    host_seconds: int = retains(
        lenient("HOST_MONITORING_EXPIRATION_TIME", kinds.Duration(0), 43200), safest=types.INT_MAX
    )
    vm_seconds: int = retains(
        lenient("VM_MONITORING_EXPIRATION_TIME", kinds.Duration(0), 43200), safest=types.INT_MAX
    )
    default_cost: CostSettings = section("DEFAULT_COST", CostSettings)
    only_running: bool = lenient("SHOWBACK_ONLY_RUNNING", types.BOOLEAN, False)
    cpu_per_vcpu: Decimal = lenient("SHOWBACK_CPU_PER_VCPU", types.Number(most=1), Decimal(1))

    @property
    def expiration_seconds(self) -> tuple[int, int]:
        """The seconds for which the monitoring samples of hosts, and those of VMs, are kept."""
        return self.host_seconds, self.vm_seconds


@dataclass(frozen=True, slots=True)
class RetentionSettings:
    """RETENTION: the days after which the leader deletes old data; 0 keeps it for ever."""

    done_vm_days: int = retains(lenient("DONE_VM_DAYS", kinds.DAYS, 0), safest=0)
    history_days: int = retains(lenient("HISTORY_DAYS", kinds.DAYS, 0), safest=0)
    accounting_days: int = retains(lenient("ACCOUNTING_DAYS", kinds.DAYS, 0), safest=0)


@dataclass(frozen=True, slots=True)
class MigrationSettings:
    """The limit of a live migration, and how the scheduler migrates VMs."""

    timeout_seconds: int = lenient("MIGRATION_TIMEOUT", types.Integer(1), 3600)
    live_rescheds: int = lenient("LIVE_RESCHEDS", kinds.Switch(0, 1), 1)
    cold_mode: int = lenient("COLD_MIGRATE_MODE", types.Integer(0, 2), 0)
    max_per_host: int = lenient("MAX_ACTIONS_PER_HOST", types.Integer(1), 2)


@dataclass(frozen=True, slots=True)
class TimeoutSettings:
    """TIMEOUTS, in seconds. oned.conf describes each."""

    ssh: int = lenient("SSH", types.Integer(9, 600), 9)
    libvirt: int = lenient("LIBVIRT", types.Integer(10, 600), 10)
    mount: int = lenient("MOUNT", types.Integer(2, 120), 2)
    command: int = lenient("COMMAND", types.Integer(60, _WEEK_SECONDS), 300)
    unplug: int = lenient("UNPLUG", types.Integer(10, _WEEK_SECONDS), 60)
    copy: int = lenient("COPY", types.Integer(60, _WEEK_SECONDS), 6 * 3600)
    backup: int = lenient("BACKUP", types.Integer(60, _WEEK_SECONDS), 48 * 3600)

    def factor(self, name: Literal["ssh", "libvirt", "mount"]) -> float:
        """Return a timeout divided by its default. Related limits are scaled by this factor."""
        return float(getattr(self, name) / getattr(DEFAULT_TIMEOUTS, name))


DEFAULT_TIMEOUTS = TimeoutSettings()


@dataclass(frozen=True, slots=True)
class HostPolicy:
    """DEFAULT_SCHED.

    Attributes:
        policy: 0 packing, 1 striping, 2 load-aware, 3 by RANK, 4 by PRIORITY.
        rank: the expression for policy 3.
    """

    policy: int = lenient("POLICY", types.Integer(0, 4), 1)
    rank: str = lenient("RANK", RANK, "")


@dataclass(frozen=True, slots=True)
class ResourcePolicy:
    """DEFAULT_DS_SCHED and DEFAULT_NIC_SCHED.

    Attributes:
        policy: 0 packing, 1 striping, 2 by RANK, 3 by PRIORITY.
        rank: the expression for policy 2.
    """

    policy: int = lenient("POLICY", types.Integer(0, 3), 1)
    rank: str = lenient("RANK", RANK, "")


@dataclass(frozen=True, slots=True)
class SchedulerSettings:
    """Automatic NICs, cluster plans, and how long new VMs wait for the scheduler."""

    different_networks: bool = lenient("DIFFERENT_VNETS", types.BOOLEAN, True)
    max_per_cluster: int = lenient("MAX_ACTIONS_PER_CLUSTER", types.Integer(1), 10)
    drs_interval_seconds: int = lenient("DRS_INTERVAL", types.Integer(-1), 600)
    window_seconds: int = lenient("SCHED_MAX_WND_TIME", types.Integer(0), 0)
    window_vms: int = lenient("SCHED_MAX_WND_LENGTH", types.Integer(0), 7)


@dataclass(frozen=True, slots=True)
class OneGateSettings:
    """The URL that guests call, and where this server listens for them."""

    endpoint: str = lenient("ONEGATE_ENDPOINT", _GATE_URL, "")
    listen_address: str = per_server(single("ONEGATE_LISTEN_ADDRESS", kinds.OptionalHost(), ""))
    port: int = per_server(single("ONEGATE_PORT", types.Integer(0, 65535), 5030))


@dataclass(frozen=True, slots=True)
class HaSettings:
    """The zone's policy for the VMs of a failed host, and the wait before it is fenced."""

    policy: str = lenient("HA_POLICY", kinds.HA_POLICY, "NONE")
    blocklist: bool = lenient("HA_BLOCKLIST", types.BOOLEAN, False)
    fence_delay_seconds: int = lenient("HA_FENCE_DELAY", types.Integer(5, 3600), 6)
