"""What oned.conf can say, with the default of each attribute.

Each field names its attribute, its kind and, in its group's docstring, its unit and reason. The
reader and ``Config.to_template`` work from these fields alone, so that an attribute is added by
adding a field here and a paragraph in the oned.conf beside this module.
"""

from __future__ import annotations

import os
from dataclasses import dataclass, field, fields
from decimal import Decimal
from pathlib import Path
from typing import Any, Literal

from oned.config import kinds, publisher, restricted
from oned.constants import ADMIN_PORT, PEER_PORT, RPC_PORT
from oned.template import Template, Vector, types
from oned.template.ranks import RANK

METADATA = "oned.conf"


@dataclass(frozen=True, slots=True)
class Single:
    """A plain attribute, or one item of a section."""

    name: str
    kind: kinds.Kind
    lenient: bool = False
    """A wrong value is a slip, not an error, because earlier releases ignored the attribute."""


@dataclass(frozen=True, slots=True)
class Section:
    """A vector attribute; an optional one is absent unless it is given."""

    name: str
    settings: type[Any]
    optional: bool = False
    required: tuple[str, ...] = ()
    """Items that an optional section cannot do without."""


@dataclass(frozen=True, slots=True)
class Group:
    """Plain attributes that belong together here and stand alone in oned.conf."""

    settings: type[Any]


def _single(name: str, kind: kinds.Kind, default: Any, *, repr: bool = True) -> Any:  # noqa: A002
    return field(default=default, repr=repr, metadata={METADATA: Single(name, kind)})


def _lenient(name: str, kind: kinds.Kind, default: Any) -> Any:
    return field(default=default, metadata={METADATA: Single(name, kind, lenient=True)})


def _section(name: str, settings: type[Any]) -> Any:
    return field(default_factory=settings, metadata={METADATA: Section(name, settings)})


def _hook(name: str) -> Any:
    return _optional(name, HookSettings, "COMMAND")


def _optional(name: str, settings: type[Any], *required: str) -> Any:
    section = Section(name, settings, optional=True, required=required)
    return field(default=None, metadata={METADATA: section})


def _group(settings: type[Any]) -> Any:
    return field(default_factory=settings, metadata={METADATA: Group(settings)})


@dataclass(frozen=True, slots=True)
class LogSettings:
    """LOG.

    Attributes:
        system: where to, see ``oned.telemetry.destinations``.
        debug_level: 0 error, 1 warning, 2 info, 3 to 5 debug.
    """

    system: str = _single("SYSTEM", types.Choice("std", "file", "syslog"), "std")
    debug_level: int = _single("DEBUG_LEVEL", types.Integer(0, 5), 2)


@dataclass(frozen=True, slots=True)
class DatabaseSettings:
    """DB.

    Attributes:
        backend: kind of database; sqlite is the file ``one.db`` in the state directory, and mysql
            has the tables in MySQL or MariaDB as well: see ``oned.storage.mirror``.
        timeout_ms: has no effect.
        server: host of MySQL, or the path of its socket.
        port: TCP port; 0 is the usual one, or for ``localhost`` the socket.
        user: who may do everything with the schema.
        password: of that user.
        schema: each server needs one of its own.
        connections: accepted; one is used, and one more while tables are compared.
        compare_binary: accepted; names are compared by their bytes.
    """

    backend: str = _single(
        "BACKEND", types.Choice("sqlite", "mysql", later=("postgresql",)), "sqlite"
    )
    timeout_ms: int = _single("TIMEOUT", kinds.MILLISECONDS, 2500)
    server: str = _single("SERVER", kinds.Text(required=True), "localhost")
    port: int = _single("PORT", types.Integer(0, 65535), 0)
    user: str = _single("USER", kinds.Text(required=True), "oneadmin")
    password: str = _single("PASSWD", kinds.Text(), "oneadmin", repr=False)
    schema: str = _single("DB_NAME", kinds.Text(required=True), "opennebula")
    connections: int = _single("CONNECTIONS", types.Integer(1), 25)
    compare_binary: bool = _single("COMPARE_BINARY", types.BOOLEAN, False)


@dataclass(frozen=True, slots=True)
class FederationSettings:
    """FEDERATION.

    Attributes:
        mode: STANDALONE, or MASTER, which may register further zones.
        zone_id: this zone's id; 0 when standalone.
        server_id: -1 solo, an id that the zone gave, or AUTO.
        master_oned: endpoint that bootstrap gives to the zone instead of the local one.
    """

    mode: str = _single(
        "MODE", types.Choice("STANDALONE", "MASTER", later=("SLAVE", "CACHE")), "STANDALONE"
    )
    zone_id: int = _single("ZONE_ID", types.Integer(0), 0)
    server_id: int | Literal["AUTO"] = _single("SERVER_ID", kinds.ServerNumber(), kinds.SOLO)
    master_oned: str = _single("MASTER_ONED", kinds.Endpoint(required=False), "")

    @property
    def solo(self) -> bool:
        """Whether this server belongs to no HA zone."""
        return self.server_id == kinds.SOLO


@dataclass(frozen=True, slots=True)
class RaftSettings:
    """RAFT.

    Attributes:
        limit_purge: log records deleted in one purge.
        log_retention: applied log records kept: how far behind a server may be and still
            catch up without a snapshot.
        log_purge_timeout_seconds: time between purges.
        election_timeout_ms: silence of the leader after which a follower stands for election;
            each attempt waits one to two of these.
        broadcast_timeout_ms: time between heartbeats.
        corruption_check_seconds: shortest time in which all tables are compared with those of
            the other servers; 0 means never.
        xmlrpc_timeout_ms: has no effect.
    """

    limit_purge: int = _single("LIMIT_PURGE", types.Integer(1), 100_000)
    log_retention: int = _single("LOG_RETENTION", types.Integer(1), 250_000)
    log_purge_timeout_seconds: int = _single("LOG_PURGE_TIMEOUT", types.Integer(1), 60)
    election_timeout_ms: int = _single("ELECTION_TIMEOUT_MS", kinds.MILLISECONDS, 1000)
    broadcast_timeout_ms: int = _single("BROADCAST_TIMEOUT_MS", kinds.MILLISECONDS, 150)
    corruption_check_seconds: int = _single("CORRUPTION_CHECK", types.Integer(0), 60)
    xmlrpc_timeout_ms: int = _single("XMLRPC_TIMEOUT_MS", types.Integer(0), 1000)


@dataclass(frozen=True, slots=True)
class HookSettings:
    """RAFT_LEADER_HOOK or RAFT_FOLLOWER_HOOK.

    Attributes:
        command: a resident hook (``vip``, ``kubernetes``) or an executable; a relative path is
            looked up below ``remotes/hooks`` of the state directory.
        arguments: split at blanks.
    """

    command: str = _single("COMMAND", kinds.Text(required=True), "")
    arguments: str = _single("ARGUMENTS", kinds.Text(), "")


@dataclass(frozen=True, slots=True)
class EventSettings:
    """HM_MAD: the ZeroMQ port of events. ``executable`` has no effect."""

    executable: str = _lenient("EXECUTABLE", kinds.Text(), "one_hm")
    options: publisher.Options = _lenient("ARGUMENTS", publisher.Arguments(), publisher.Options())


@dataclass(frozen=True, slots=True)
class HookLogSettings:
    """HOOK_LOG_CONF: the number of executions that are kept for each hook."""

    retention: int = _lenient("LOG_RETENTION", types.Integer(1, 1000), 20)


@dataclass(frozen=True, slots=True)
class PeerSettings:
    """PEER: the port on which servers replicate, with mutual TLS.

    Attributes:
        listen_address: address to bind.
        port: TCP port.
        directory: holds ``ca.crt`` and this server's ``<name>.crt`` and ``<name>.key``.
    """

    listen_address: str = _single("LISTEN_ADDRESS", kinds.Host(), "0.0.0.0")  # noqa: S104
    port: int = _single("PORT", kinds.PORT, PEER_PORT)
    directory: Path = _single("DIRECTORY", kinds.Directory(), Path("/etc/one/peers"))


@dataclass(frozen=True, slots=True)
class ApiTlsSettings:
    """API_TLS: the API's port speaks https, and nothing else, when this is given.

    Attributes:
        certificate: PEM file of the certificate and what leads from it to a CA.
        key: PEM file of its private key.
        authority: PEM file of the CAs of the other servers' certificates; those of the
            system when None.
    """

    certificate: Path = _single("CERTIFICATE", kinds.Directory(), Path("/etc/one/tls/tls.crt"))
    key: Path = _single("KEY", kinds.Directory(), Path("/etc/one/tls/tls.key"))
    authority: Path | None = _single("CA", kinds.OptionalPath(), None)


@dataclass(frozen=True, slots=True)
class AdminSettings:
    """ADMIN: health, status and metrics; it answers everybody and tells no secrets."""

    listen_address: str = _single("LISTEN_ADDRESS", kinds.Host(), "0.0.0.0")  # noqa: S104
    port: int = _single("PORT", kinds.PORT, ADMIN_PORT)


@dataclass(frozen=True, slots=True)
class XmlRpcSettings:
    """Limits of the XML-RPC server.

    Attributes:
        max_conn: connections held open at a time. OpenNebula's 15 is a number of threads; a
            connection here costs a socket.
        max_conn_per_address: the same for clients of one address, such as a proxy or another
            server of the zone, which forwards calls on up to 256.
        max_conn_backlog: connections that the kernel queues on top.
        keepalive_timeout_seconds: an idle connection is closed after this.
        keepalive_max_conn: has no effect.
        timeout_seconds: bound on reading one request.
        rpc_log: has no effect.
        message_size: bytes of a request; it can only lower the fixed limit of 2 MiB.
        bulk_write_rate: KiB a second for changes of more than 128 KiB, shared by all users outside
            the group oneadmin. It applies only while another user writes; 0 is unlimited.
        log_call_format: has no effect.
        log_result_length: characters of each parameter of a call in the log.
    """

    max_conn: int = _single("MAX_CONN", types.Integer(1), 1024)
    max_conn_per_address: int = _single("MAX_CONN_PER_ADDRESS", types.Integer(1), 512)
    max_conn_backlog: int = _single("MAX_CONN_BACKLOG", types.Integer(1), 128)
    keepalive_timeout_seconds: int = _single("KEEPALIVE_TIMEOUT", types.Integer(1), 15)
    keepalive_max_conn: int = _single("KEEPALIVE_MAX_CONN", types.Integer(1), 1_000_000)
    timeout_seconds: int = _single("TIMEOUT", types.Integer(1), 15)
    rpc_log: bool = _single("RPC_LOG", types.BOOLEAN, False)
    message_size: int = _single("MESSAGE_SIZE", types.Size(1024, 2**30, "B"), 64 * 2**20)
    bulk_write_rate: int = _single("BULK_WRITE_RATE", types.Size(unit="KB"), 128)
    log_call_format: str = _single(
        "LOG_CALL_FORMAT", kinds.Text(), "Req:%i UID:%u IP:%A %m invoked %l20"
    )
    log_result_length: int = _single("LOG_RESULT_LENGTH", types.Integer(0), 20)


@dataclass(frozen=True, slots=True)
class DocumentQuotaSettings:
    """DOCUMENT_QUOTA: what the documents of one user may hold. OpenNebula has no such quota.

    The same limits apply, separately, to a user's VM templates.

    Attributes:
        documents: how many; -1 is unlimited.
        size_mb: megabytes of all together; -1 is unlimited.
    """

    documents: int = _single("DOCUMENTS", types.Integer(-1), 10_000)
    size_mb: int = _single("SIZE", types.Size(-1), 256)


@dataclass(frozen=True, slots=True)
class ImageSettings:
    """Defaults of images.

    Attributes:
        type: of an image without TYPE.
        persistent_new: whether an image without PERSISTENT is persistent; empty is NO.
        persistent_clone: whether a clone is; empty means like its original.
        capacity_check: whether an image that does not fit into its datastore is refused.
    """

    type: str = _single("DEFAULT_IMAGE_TYPE", types.Choice("OS", "CDROM", "DATABLOCK"), "OS")
    persistent_new: str = _single("DEFAULT_IMAGE_PERSISTENT_NEW", kinds.YES_NO_OR_EMPTY, "")
    persistent_clone: str = _single("DEFAULT_IMAGE_PERSISTENT", kinds.YES_NO_OR_EMPTY, "")
    capacity_check: bool = _single("DATASTORE_CAPACITY_CHECK", types.BOOLEAN, True)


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

    hosts: str = _single("DEFAULT_VDC_CLUSTER_HOST_ACL", kinds.RIGHTS, "MANAGE")
    networks: str = _single("DEFAULT_VDC_CLUSTER_NET_ACL", kinds.RIGHTS, "USE")
    datastores: str = _single("DEFAULT_VDC_CLUSTER_DATASTORE_ACL", kinds.RIGHTS, "USE")
    host: str = _lenient("DEFAULT_VDC_HOST_ACL", kinds.RIGHTS, "MANAGE")
    network: str = _lenient("DEFAULT_VDC_VNET_ACL", kinds.RIGHTS, "USE")
    datastore: str = _lenient("DEFAULT_VDC_DATASTORE_ACL", kinds.RIGHTS, "USE")


@dataclass(frozen=True, slots=True)
class VncPortSettings:
    """VNC_PORTS.

    Attributes:
        start: a VM gets this port plus its ID, or the next one that is free on its host.
        reserved: ports that no VM gets.
    """

    start: int = _single("START", types.Integer(1024, 64000), 5900)
    reserved: tuple[range, ...] = _lenient("RESERVED", kinds.PortRanges(), ())


@dataclass(frozen=True, slots=True)
class VlanSettings:
    """VLAN_IDS.

    Attributes:
        start: an automatic VLAN ID is this plus the network's ID, or the first free one from here.
        reserved: IDs that are never given automatically.
    """

    start: int = _lenient("START", types.Integer(1, 4094), 2)
    reserved: tuple[range, ...] = _lenient(
        "RESERVED", kinds.PortRanges(), (range(1), range(1, 2), range(4095, 4096))
    )


@dataclass(frozen=True, slots=True)
class VxlanSettings:
    """VXLAN_IDS.

    Attributes:
        start: an automatic VXLAN ID is this plus the network's ID, or the first free one from here.
    """

    start: int = _lenient("START", types.Integer(1, 2**24 - 1), 2)


@dataclass(frozen=True, slots=True)
class CostSettings:
    """DEFAULT_COST: the hourly prices of a CPU, an MB of memory and an MB of disk."""

    cpu: Decimal = _lenient("CPU_COST", types.Number(), Decimal(0))
    memory: Decimal = _lenient("MEMORY_COST", types.Number(), Decimal(0))
    disk: Decimal = _lenient("DISK_COST", types.Number(), Decimal(0))


@dataclass(frozen=True, slots=True)
class UsageSettings:
    """Monitoring samples and showback."""

    host_seconds: int = _lenient("HOST_MONITORING_EXPIRATION_TIME", types.Integer(0), 43200)
    vm_seconds: int = _lenient("VM_MONITORING_EXPIRATION_TIME", types.Integer(0), 43200)
    default_cost: CostSettings = _section("DEFAULT_COST", CostSettings)
    only_running: bool = _lenient("SHOWBACK_ONLY_RUNNING", types.BOOLEAN, False)

    @property
    def expiration_seconds(self) -> tuple[int, int]:
        """How long samples are kept, by their kind: hosts, then VMs."""
        return self.host_seconds, self.vm_seconds


@dataclass(frozen=True, slots=True)
class MigrationSettings:
    """The limit of a live migration, and how the scheduler migrates VMs."""

    timeout_seconds: int = _lenient("MIGRATION_TIMEOUT", types.Integer(1), 3600)
    live_rescheds: int = _lenient("LIVE_RESCHEDS", types.Integer(0, 1), 1)
    cold_mode: int = _lenient("COLD_MIGRATE_MODE", types.Integer(0, 2), 0)
    max_per_host: int = _lenient("MAX_ACTIONS_PER_HOST", types.Integer(1), 2)


@dataclass(frozen=True, slots=True)
class HostPolicy:
    """DEFAULT_SCHED.

    Attributes:
        policy: 0 packing, 1 striping, 2 load-aware, 3 by RANK, 4 by PRIORITY.
        rank: the expression for policy 3.
    """

    policy: int = _lenient("POLICY", types.Integer(0, 4), 1)
    rank: str = _lenient("RANK", RANK, "")


@dataclass(frozen=True, slots=True)
class ResourcePolicy:
    """DEFAULT_DS_SCHED and DEFAULT_NIC_SCHED.

    Attributes:
        policy: 0 packing, 1 striping, 2 by RANK, 3 by PRIORITY.
        rank: the expression for policy 2.
    """

    policy: int = _lenient("POLICY", types.Integer(0, 3), 1)
    rank: str = _lenient("RANK", RANK, "")


@dataclass(frozen=True, slots=True)
class SchedulerSettings:
    """Automatic NICs, and cluster plans."""

    different_networks: bool = _lenient("DIFFERENT_VNETS", types.BOOLEAN, True)
    max_per_cluster: int = _lenient("MAX_ACTIONS_PER_CLUSTER", types.Integer(1), 10)
    drs_interval_seconds: int = _lenient("DRS_INTERVAL", types.Integer(-1), 600)


@dataclass(frozen=True, slots=True)
class OneGateSettings:
    """The URL that guests call, and where this server listens for them."""

    endpoint: str = _lenient("ONEGATE_ENDPOINT", types.Pattern(r"(https?://\S+)?", "a URL"), "")
    listen_address: str = _single("ONEGATE_LISTEN_ADDRESS", kinds.OptionalHost(), "")
    port: int = _single("ONEGATE_PORT", types.Integer(0, 65535), 5030)


@dataclass(frozen=True, slots=True)
class HaSettings:
    """The zone's policy for the VMs of a failed host, and the wait before it is fenced."""

    policy: str = _lenient("HA_POLICY", kinds.HA_POLICY, "NONE")
    blocklist: bool = _lenient("HA_BLOCKLIST", types.BOOLEAN, False)
    fence_delay_seconds: int = _lenient("HA_FENCE_DELAY", types.Integer(5, 3600), 6)


@dataclass(frozen=True, slots=True)
class VmOperationSettings:
    """Which right each operation on a VM needs; MANAGE where none is named."""

    admin: str = _single("VM_ADMIN_OPERATIONS", kinds.Text(), "delete, recover, retry, deploy")
    manage: str = _single("VM_MANAGE_OPERATIONS", kinds.Text(), "")
    use: str = _single("VM_USE_OPERATIONS", kinds.Text(), "")


VM_OPERATIONS = ("VM_USE_OPERATIONS", "VM_MANAGE_OPERATIONS", "VM_ADMIN_OPERATIONS")

DEFAULT_RESTRICTED = {
    "USER": VM_OPERATIONS,
    "GROUP": VM_OPERATIONS,
    "IMAGE": ("SOURCE",),
    "VM": restricted.VM,
    "VNET": restricted.VNET,
    "DATASTORE": ("BRIDGE_LIST", "SAFE_DIRS", "RESTRICTED_DIRS"),
}
"""Attributes that only oneadmin's group may set, by resource."""

DEFAULT_ENCRYPTED = {
    "USER": ("SSH_PRIVATE_KEY", "SSH_PASSPHRASE"),
    "VM": ("CONTEXT/PASSWORD", "ONEAPP_ONEKS_CLUSTER_SPEC"),
    "HOST": ("FENCE_IP", "FENCE_PASSWORD"),
    "DOCUMENT": ("PROVISION_BODY",),
    "DATASTORE": ("RESTIC_PASSWORD", "NETAPP_PASS", "PUREFA_API_TOKEN"),
}
"""Attributes that are stored encrypted, by resource."""

RESTRICTED_SUFFIX = "_RESTRICTED_ATTR"
ENCRYPTED_SUFFIX = "_ENCRYPTED_ATTR"


@dataclass(frozen=True)
class Config:
    """The settings of one server, as oned.conf gives them.

    Attributes:
        restricted_attributes: by resource (``USER``): what only oneadmin's group may set;
            ``NIC/*`` means every item of the vector.
        encrypted_attributes: by resource: what is stored encrypted.
        attributes: the file itself, with what this server does not know.
        slips: mistakes that the server starts with, and that fail ``oned check``.
        warnings: the slips, followed by notes on what has no effect; one sentence each.
        path: where the file was.
    """

    port: int = _single("PORT", kinds.PORT, RPC_PORT)
    listen_address: str = _single("LISTEN_ADDRESS", kinds.Host(), "0.0.0.0")  # noqa: S104
    shared_port: int = _single("SHARED_PORT", types.Integer(0, 65535), 0)
    session_expiration_time_seconds: int = _single("SESSION_EXPIRATION_TIME", types.Integer(0), 900)
    default_auth: str = _single("DEFAULT_AUTH", kinds.Text(required=True), "default")
    onegate: OneGateSettings = _group(OneGateSettings)
    ldap_auth_conf: Path | None = _lenient("LDAP_AUTH_CONF", kinds.OptionalPath(), None)
    mac_prefix: str = _single("MAC_PREFIX", kinds.MAC_PREFIX, "02:00")
    default_umask: int = _single("DEFAULT_UMASK", kinds.Umask(), 0o177)
    enable_other_permissions: bool = _single("ENABLE_OTHER_PERMISSIONS", types.BOOLEAN, True)
    api_tls: ApiTlsSettings | None = _optional("API_TLS", ApiTlsSettings, "CERTIFICATE", "KEY")
    api_list_order: str = _single("API_LIST_ORDER", types.Choice("DESC", "ASC"), "DESC")
    document_quota: DocumentQuotaSettings = _section("DOCUMENT_QUOTA", DocumentQuotaSettings)
    datastore_location: Path = _single(
        "DATASTORE_LOCATION", kinds.Directory(), Path("/var/lib/one/datastores")
    )
    default_device_prefix: str = _single(
        "DEFAULT_DEVICE_PREFIX", types.Choice("sd", "vd", "hd"), "sd"
    )
    default_cpu_model: str = _lenient("DEFAULT_CPU_MODEL", kinds.CPU_MODEL, "Nehalem")
    vm_snapshot_factor: Decimal = _lenient("VM_SNAPSHOT_FACTOR", types.Number(0, 1), Decimal(0))
    images: ImageSettings = _group(ImageSettings)
    group_rights: GroupRightsSettings = _group(GroupRightsSettings)
    monitoring_interval_host_seconds: int = _single(
        "MONITORING_INTERVAL_HOST", types.Integer(1), 30
    )
    monitoring_interval_datastore_seconds: int = _single(
        "MONITORING_INTERVAL_DATASTORE", types.Integer(1), 300
    )
    shutdown_timeout_seconds: int = _single("SHUTDOWN_TIMEOUT", types.Integer(1), 180)
    context_allow_eth_updates: bool = _lenient("CONTEXT_ALLOW_ETH_UPDATES", types.BOOLEAN, False)
    vm_submit_on_hold: bool = _single("VM_SUBMIT_ON_HOLD", types.BOOLEAN, False)
    migration: MigrationSettings = _group(MigrationSettings)
    scheduler: SchedulerSettings = _group(SchedulerSettings)
    host_policy: HostPolicy = _section("DEFAULT_SCHED", HostPolicy)
    datastore_policy: ResourcePolicy = _section("DEFAULT_DS_SCHED", ResourcePolicy)
    network_policy: ResourcePolicy = _section("DEFAULT_NIC_SCHED", ResourcePolicy)
    ha: HaSettings = _group(HaSettings)
    usage: UsageSettings = _group(UsageSettings)
    vm_operations: VmOperationSettings = _group(VmOperationSettings)
    vnc_ports: VncPortSettings = _section("VNC_PORTS", VncPortSettings)
    vlan_ids: VlanSettings = _section("VLAN_IDS", VlanSettings)
    vxlan_ids: VxlanSettings = _section("VXLAN_IDS", VxlanSettings)
    log: LogSettings = _section("LOG", LogSettings)
    database: DatabaseSettings = _section("DB", DatabaseSettings)
    federation: FederationSettings = _section("FEDERATION", FederationSettings)
    raft: RaftSettings = _section("RAFT", RaftSettings)
    leader_hook: HookSettings | None = _hook("RAFT_LEADER_HOOK")
    follower_hook: HookSettings | None = _hook("RAFT_FOLLOWER_HOOK")
    events: EventSettings = _section("HM_MAD", EventSettings)
    hook_log: HookLogSettings = _section("HOOK_LOG_CONF", HookLogSettings)
    peer: PeerSettings = _section("PEER", PeerSettings)
    admin: AdminSettings = _section("ADMIN", AdminSettings)
    xmlrpc: XmlRpcSettings = _group(XmlRpcSettings)
    restricted_attributes: dict[str, tuple[str, ...]] = field(
        default_factory=lambda: dict(DEFAULT_RESTRICTED)
    )
    encrypted_attributes: dict[str, tuple[str, ...]] = field(
        default_factory=lambda: dict(DEFAULT_ENCRYPTED)
    )
    attributes: Template = field(default_factory=Template, compare=False)
    slips: tuple[str, ...] = field(default=(), compare=False)
    warnings: tuple[str, ...] = field(default=(), compare=False)
    path: Path = field(default=Path("oned.conf"), compare=False)

    @property
    def api_scheme(self) -> str:
        """What a URL of the API begins with: its port speaks one of both, never both."""
        return "http" if self.api_tls is None else "https"

    @property
    def ldap_file(self) -> Path:
        return self.ldap_auth_conf or self.path.parent / "auth" / "ldap_auth.conf"

    @property
    def creates_ldap_users(self) -> bool:
        return self.default_auth.lower() == "ldap"

    def uses_ldap(self) -> bool:
        """Whether a setting asks for LDAP, or its file exists."""
        is_wanted = self.creates_ldap_users or self.ldap_auth_conf is not None
        return is_wanted or os.access(self.ldap_file, os.F_OK)

    def to_template(self) -> Template:
        """The effective settings, defaults filled in and unknown attributes kept.

        It is what ``one.system.config`` shows, before the database's keys are masked.
        """
        template = self.attributes.copy()
        _write(self, template)
        for suffix, lists in (
            (RESTRICTED_SUFFIX, self.restricted_attributes),
            (ENCRYPTED_SUFFIX, self.encrypted_attributes),
        ):
            for resource, names in lists.items():
                template.remove(resource + suffix)
                for name in names:
                    template.add(resource + suffix, name)
        return template


def _write(settings: Any, template: Template) -> None:
    """Put each setting in place of what ``template`` has under its name."""
    for item in fields(settings):
        value = getattr(settings, item.name)
        match item.metadata.get(METADATA):
            case Single(name, kind):
                template.set(name, kind.format(value))
            case Section(name) if value is not None:
                given = template.vector(name) or Vector()
                template.set(name, Vector({**given, **_section_values(value)}))
            case Group():
                _write(value, template)
            case _:
                pass


def _section_values(settings: Any) -> dict[str, str]:
    values = {}
    for item in fields(settings):
        single: Single = item.metadata[METADATA]
        values[single.name] = single.kind.format(getattr(settings, item.name))
    return values
