"""The attributes of oned.conf, with their defaults.

Each field names its attribute, its kind and, in its group's docstring, its unit and reason. The
reader and ``Config.to_template`` work from these fields alone, so that an attribute is added by
adding a field here or in ``cloud``, and a paragraph in the oned.conf beside this module.
"""

import os
from dataclasses import dataclass, field, fields
from decimal import Decimal
from ipaddress import IPv4Network, IPv6Network
from pathlib import Path
from typing import Any, Literal

from oned.base.constants import ADMIN_PORT, FEDERATION_PORT, PEER_PORT, RPC_PORT
from oned.config import kinds, publisher, restricted
from oned.config.archive import ArchiveSettings, StandbySettings
from oned.config.audit import AuditSettings
from oned.config.cloud import (
    DocumentQuotaSettings,
    GroupRightsSettings,
    HaSettings,
    HostPolicy,
    ImageSettings,
    MigrationSettings,
    OneGateSettings,
    ResourcePolicy,
    RetentionSettings,
    SchedulerSettings,
    TimeoutSettings,
    UsageSettings,
    VlanSettings,
    VncPortSettings,
    VxlanSettings,
)
from oned.config.cloud_metrics import CloudMetricsSettings
from oned.config.console import ConsoleSettings
from oned.config.declarations import (
    METADATA,
    Group,
    Section,
    Single,
    group,
    lenient,
    optional,
    per_server,
    retains,
    section,
    single,
)
from oned.config.oidc import OidcSettings
from oned.template import Template, Vector, types


def _hook(name: str) -> Any:
    """Return the field for an optional hook section, such as RAFT_LEADER_HOOK."""
    return optional(name, HookSettings, "COMMAND")


@dataclass(frozen=True, slots=True)
class LogSettings:
    """LOG.

    Attributes:
        system: the destination, see ``oned.telemetry.destinations``.
        debug_level: 0 error, 1 warning, 2 info, 3 to 5 debug.
    """

    system: str = single("SYSTEM", types.Choice("std", "file", "syslog"), "std")
    debug_level: int = single("DEBUG_LEVEL", types.Integer(0, 5), 2)


@dataclass(frozen=True, slots=True)
class DatabaseSettings:
    """DB.

    Attributes:
        backend: kind of database; sqlite is the file ``one.db`` in the state directory, and mysql
            has the tables in MySQL or MariaDB as well: see ``oned.storage.mirror``.
        timeout_ms: has no effect.
        server: host of MySQL, or the path of its socket.
        port: TCP port; 0 means 3306, or the socket for ``localhost``.
        user: needs all privileges on the schema.
        password: of that user.
        schema: each server needs one of its own.
        connections: accepted; one is used, and one more while tables are compared.
        compare_binary: accepted; names are compared by their bytes.
        password_file: has the password instead.
        ca_file: replaces the system's CAs, and requires TLS on loopback too.
        is_insecure: without ``ca_file``, use no verified TLS even beyond loopback.
        is_shared: all servers use these settings, so ``schema`` is only a prefix.
    """

    backend: str = single(
        "BACKEND", types.Choice("sqlite", "mysql", later=("postgresql",)), "sqlite"
    )
    timeout_ms: int = single("TIMEOUT", kinds.MILLISECONDS, 2500)
    server: str = single("SERVER", kinds.Text(required=True), "localhost")
    port: int = single("PORT", types.Integer(0, 65535), 0)
    user: str = single("USER", kinds.Text(required=True), "oneadmin")
    password: str = single("PASSWD", kinds.Text(), "oneadmin", repr=False)
    schema: str = single("DB_NAME", kinds.Text(required=True), "opennebula")
    connections: int = single("CONNECTIONS", types.Integer(1), 25)
    compare_binary: bool = single("COMPARE_BINARY", types.BOOLEAN, False)
    password_file: Path | None = lenient("PASSWD_FILE", kinds.OptionalPath(), None)
    ca_file: Path | None = lenient("CA_FILE", kinds.OptionalPath(), None)
    is_insecure: bool = lenient("INSECURE", types.BOOLEAN, False)
    is_shared: bool = lenient("SHARED", types.BOOLEAN, False)


@dataclass(frozen=True, slots=True)
class FederationSettings:
    """FEDERATION.

    Attributes:
        mode: STANDALONE fits every zone: the database has its role. MASTER and SLAVE must agree
            with it. MASTER also lets a zone outside a federation register further zones.
        zone_id: 0 with STANDALONE, else the ID in the database.
        server_id: -1 solo, an id that the zone gave, or AUTO.
        master_oned: endpoint that bootstrap gives to the zone instead of the local one.
        listen_address: where the leader of a federated zone listens; empty for the API's address.
        port: its TCP port.
        addresses: where other zones reach that port; empty for the hosts of this zone's servers.
    """

    mode: str = single(
        "MODE", types.Choice("STANDALONE", "MASTER", "SLAVE", later=("CACHE",)), "STANDALONE"
    )
    zone_id: int = per_server(single("ZONE_ID", types.Integer(0), 0))
    server_id: int | Literal["AUTO"] = per_server(
        single("SERVER_ID", kinds.ServerNumber(), kinds.SOLO)
    )
    master_oned: str = per_server(single("MASTER_ONED", kinds.Endpoint(required=False), ""))
    listen_address: str = per_server(single("LISTEN_ADDRESS", kinds.OptionalHost(), ""))
    port: int = per_server(lenient("PORT", kinds.PORT, FEDERATION_PORT))
    addresses: tuple[str, ...] = lenient("ADDRESSES", kinds.HostPorts(), ())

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
        auto_transfer: whether an impaired leader hands over to a fitter server.
        floating_ip_check: whether servers check who answers for the floating IP.
        xmlrpc_timeout_ms: has no effect.
    """

    limit_purge: int = per_server(single("LIMIT_PURGE", types.Integer(1), 100_000))
    log_retention: int = per_server(
        retains(single("LOG_RETENTION", types.Integer(1), 250_000), safest=None)
    )
    log_purge_timeout_seconds: int = per_server(single("LOG_PURGE_TIMEOUT", types.Integer(1), 60))
    election_timeout_ms: int = per_server(single("ELECTION_TIMEOUT_MS", kinds.MILLISECONDS, 1000))
    broadcast_timeout_ms: int = per_server(single("BROADCAST_TIMEOUT_MS", kinds.MILLISECONDS, 150))
    corruption_check_seconds: int = per_server(single("CORRUPTION_CHECK", types.Integer(0), 60))
    xmlrpc_timeout_ms: int = single("XMLRPC_TIMEOUT_MS", types.Integer(0), 1000)
    auto_transfer: bool = lenient("AUTO_TRANSFER", types.BOOLEAN, True)
    floating_ip_check: bool = per_server(lenient("FLOATING_IP_CHECK", types.BOOLEAN, True))


@dataclass(frozen=True, slots=True)
class HookSettings:
    """RAFT_LEADER_HOOK or RAFT_FOLLOWER_HOOK.

    Attributes:
        command: a resident hook (``vip``, ``kubernetes``) or an executable; a relative path is
            looked up below ``remotes/hooks`` of the state directory.
        arguments: split at blanks.
    """

    command: str = single("COMMAND", kinds.Text(required=True), "")
    arguments: str = single("ARGUMENTS", kinds.Text(), "")


@dataclass(frozen=True, slots=True)
class EventSettings:
    """HM_MAD: the ZeroMQ port of events. ``executable`` has no effect."""

    executable: str = lenient("EXECUTABLE", kinds.Text(), "one_hm")
    options: publisher.Options = lenient("ARGUMENTS", publisher.Arguments(), publisher.Options())


@dataclass(frozen=True, slots=True)
class HookLogSettings:
    """HOOK_LOG_CONF: the number of executions that are kept for each hook."""

    retention: int = retains(lenient("LOG_RETENTION", types.Integer(1, 1000), 20), safest=1000)


@dataclass(frozen=True, slots=True)
class PeerSettings:
    """PEER: the port on which servers replicate, with mutual TLS.

    Attributes:
        listen_address: address to bind.
        port: TCP port.
        directory: holds ``ca.crt`` and this server's ``<name>.crt`` and ``<name>.key``.
    """

    listen_address: str = single("LISTEN_ADDRESS", kinds.Host(), "0.0.0.0")  # noqa: S104
    port: int = single("PORT", kinds.PORT, PEER_PORT)
    directory: Path = single("DIRECTORY", kinds.Directory(), Path("/etc/one/peers"))


@dataclass(frozen=True, slots=True)
class ApiTlsSettings:
    """API_TLS: the certificate with which the API port serves HTTPS.

    Files that oned.conf does not name are in ``tls/`` beside it.

    Attributes:
        certificate: PEM file of the certificate and its chain.
        key: PEM file of its private key.
        authority: PEM file of the CAs that clients verify it with. None, for those of the system,
            if oned.conf names only the certificate.
        allows_http: see ``Config.keeps_plain_http``.
        hsts_seconds: how long browsers are told to use only HTTPS; 0 sends no such header.
        names: further names and addresses of the zone, for the certificates that its CA issues.
    """

    certificate: Path = per_server(
        single("CERTIFICATE", kinds.Directory(), Path("/etc/one/tls/tls.crt"))
    )
    key: Path = per_server(single("KEY", kinds.Directory(), Path("/etc/one/tls/tls.key")))
    authority: Path | None = per_server(
        single("CA", kinds.OptionalPath(), Path("/etc/one/tls/ca.crt"))
    )
    allows_http: bool = per_server(lenient("ALLOW_HTTP", types.BOOLEAN, False))
    hsts_seconds: int = lenient("HSTS_MAX_AGE", types.Integer(0), 0)
    names: tuple[str, ...] = lenient("NAMES", kinds.Hosts(), ())


@dataclass(frozen=True, slots=True)
class AdminSettings:
    """ADMIN: the port for health, status and metrics. It has no authentication, and no secrets."""

    listen_address: str = single("LISTEN_ADDRESS", kinds.Host(), "0.0.0.0")  # noqa: S104
    port: int = single("PORT", kinds.PORT, ADMIN_PORT)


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

    max_conn: int = per_server(single("MAX_CONN", types.Integer(1), 1024))
    max_conn_per_address: int = per_server(single("MAX_CONN_PER_ADDRESS", types.Integer(1), 512))
    max_conn_backlog: int = per_server(single("MAX_CONN_BACKLOG", types.Integer(1), 128))
    keepalive_timeout_seconds: int = per_server(single("KEEPALIVE_TIMEOUT", types.Integer(1), 15))
    keepalive_max_conn: int = single("KEEPALIVE_MAX_CONN", types.Integer(1), 1_000_000)
    timeout_seconds: int = per_server(single("TIMEOUT", types.Integer(1), 15))
    rpc_log: bool = single("RPC_LOG", types.BOOLEAN, False)
    message_size: int = single("MESSAGE_SIZE", types.Size(1024, 2**30, "B"), 64 * 2**20)
    bulk_write_rate: int = single("BULK_WRITE_RATE", types.Size(unit="KB"), 128)
    log_call_format: str = single(
        "LOG_CALL_FORMAT", kinds.Text(), "Req:%i UID:%u IP:%A %m invoked %l20"
    )
    log_result_length: int = per_server(single("LOG_RESULT_LENGTH", types.Integer(0), 20))


@dataclass(frozen=True, slots=True)
class BackupSettings:
    """How many backups of VMs may run before queued ones wait; 0 is no limit."""

    most: int = lenient("MAX_BACKUPS", types.Integer(0), 5)
    per_host: int = lenient("MAX_BACKUPS_HOST", types.Integer(0), 2)


@dataclass(frozen=True, slots=True)
class VmOperationSettings:
    """Which right each operation on a VM needs; MANAGE where none is named."""

    admin: str = single("VM_ADMIN_OPERATIONS", kinds.Text(), "delete, recover, retry, deploy")
    manage: str = single("VM_MANAGE_OPERATIONS", kinds.Text(), "")
    use: str = single("VM_USE_OPERATIONS", kinds.Text(), "")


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
    "MARKETPLACE": ("ACCESS_KEY_ID", "SECRET_ACCESS_KEY"),
    "DATASTORE": (
        *("RESTIC_PASSWORD", "RESTIC_S3_ACCESS_KEY_ID", "RESTIC_S3_SECRET_ACCESS_KEY"),
        *("NETAPP_PASS", "PUREFA_API_TOKEN"),
    ),
}
"""Attributes that are stored encrypted, by resource."""

ALWAYS_ENCRYPTED = {name: DEFAULT_ENCRYPTED[name] for name in ("DATASTORE", "HOST", "MARKETPLACE")}
"""The zone's own credentials, by resource. They are encrypted even if a list omits them."""

RESTRICTED_SUFFIX = "_RESTRICTED_ATTR"
ENCRYPTED_SUFFIX = "_ENCRYPTED_ATTR"


@dataclass(frozen=True)
class Config:
    """The settings of one server, as oned.conf gives them.

    Attributes:
        restricted_attributes: by resource (``USER``): what only oneadmin's group may set; ``NIC/*``
            means every item of the vector.
        encrypted_attributes: by resource: what is stored encrypted.
        attributes: the parsed file, including unknown attributes.
        slips: mistakes that the server starts with.
        hazards: the slips that fail ``oned check``.
        warnings: the slips, followed by notes on what has no effect; one sentence each.
        path: the file's path.
    """

    port: int = per_server(single("PORT", kinds.PORT, RPC_PORT))
    listen_address: str = per_server(single("LISTEN_ADDRESS", kinds.Host(), "0.0.0.0"))  # noqa: S104
    shared_port: int = per_server(single("SHARED_PORT", types.Integer(0, 65535), 0))
    session_expiration_time_seconds: int = single("SESSION_EXPIRATION_TIME", types.Integer(0), 900)
    default_auth: str = single("DEFAULT_AUTH", kinds.Text(required=True), "default")
    onegate: OneGateSettings = group(OneGateSettings)
    ldap_auth_conf: Path | None = per_server(lenient("LDAP_AUTH_CONF", kinds.OptionalPath(), None))
    mac_prefix: str = single("MAC_PREFIX", kinds.MAC_PREFIX, "02:00")
    default_umask: int = single("DEFAULT_UMASK", kinds.Umask(), 0o177)
    enable_other_permissions: bool = single("ENABLE_OTHER_PERMISSIONS", types.BOOLEAN, True)
    api_tls: ApiTlsSettings = section("API_TLS", ApiTlsSettings)
    api_list_order: str = single("API_LIST_ORDER", types.Choice("DESC", "ASC"), "DESC")
    document_quota: DocumentQuotaSettings = section("DOCUMENT_QUOTA", DocumentQuotaSettings)
    datastore_location: Path = single(
        "DATASTORE_LOCATION", kinds.Directory(), Path("/var/lib/one/datastores")
    )
    default_device_prefix: str = single(
        "DEFAULT_DEVICE_PREFIX", types.Choice("sd", "vd", "hd"), "sd"
    )
    default_cpu_model: str = lenient("DEFAULT_CPU_MODEL", kinds.CPU_MODEL, "Nehalem")
    vm_snapshot_factor: Decimal = lenient("VM_SNAPSHOT_FACTOR", types.Number(0, 1), Decimal(0))
    images: ImageSettings = group(ImageSettings)
    group_rights: GroupRightsSettings = group(GroupRightsSettings)
    monitoring_interval_host_seconds: int = single("MONITORING_INTERVAL_HOST", types.Integer(1), 30)
    monitoring_interval_datastore_seconds: int = single(
        "MONITORING_INTERVAL_DATASTORE", types.Integer(1), 300
    )
    monitoring_interval_market_seconds: int = lenient(
        "MONITORING_INTERVAL_MARKET", types.Integer(1), 600
    )
    shutdown_timeout_seconds: int = single("SHUTDOWN_TIMEOUT", types.Integer(1), 180)
    context_allow_eth_updates: bool = lenient("CONTEXT_ALLOW_ETH_UPDATES", types.BOOLEAN, False)
    vm_submit_on_hold: bool = single("VM_SUBMIT_ON_HOLD", types.BOOLEAN, False)
    backups: BackupSettings = group(BackupSettings)
    migration: MigrationSettings = group(MigrationSettings)
    timeouts: TimeoutSettings = section("TIMEOUTS", TimeoutSettings)
    scheduler: SchedulerSettings = group(SchedulerSettings)
    host_policy: HostPolicy = section("DEFAULT_SCHED", HostPolicy)
    datastore_policy: ResourcePolicy = section("DEFAULT_DS_SCHED", ResourcePolicy)
    network_policy: ResourcePolicy = section("DEFAULT_NIC_SCHED", ResourcePolicy)
    ha: HaSettings = group(HaSettings)
    usage: UsageSettings = group(UsageSettings)
    retention: RetentionSettings = section("RETENTION", RetentionSettings)
    vm_operations: VmOperationSettings = group(VmOperationSettings)
    vnc_ports: VncPortSettings = section("VNC_PORTS", VncPortSettings)
    vlan_ids: VlanSettings = section("VLAN_IDS", VlanSettings)
    vxlan_ids: VxlanSettings = section("VXLAN_IDS", VxlanSettings)
    log: LogSettings = per_server(section("LOG", LogSettings))
    database: DatabaseSettings = per_server(section("DB", DatabaseSettings))
    federation: FederationSettings = section("FEDERATION", FederationSettings)
    raft: RaftSettings = section("RAFT", RaftSettings)
    archive: ArchiveSettings | None = optional("ARCHIVE", ArchiveSettings, "LOCATION")
    standby: StandbySettings | None = optional("STANDBY", StandbySettings, "LOCATION")
    leader_hook: HookSettings | None = per_server(_hook("RAFT_LEADER_HOOK"))
    follower_hook: HookSettings | None = per_server(_hook("RAFT_FOLLOWER_HOOK"))
    events: EventSettings = per_server(section("HM_MAD", EventSettings))
    hook_log: HookLogSettings = section("HOOK_LOG_CONF", HookLogSettings)
    peer: PeerSettings = per_server(section("PEER", PeerSettings))
    admin: AdminSettings = per_server(section("ADMIN", AdminSettings))
    console: ConsoleSettings = section("CONSOLE", ConsoleSettings)
    xmlrpc: XmlRpcSettings = group(XmlRpcSettings)
    restricted_attributes: dict[str, tuple[str, ...]] = field(
        default_factory=lambda: dict(DEFAULT_RESTRICTED)
    )
    encrypted_attributes: dict[str, tuple[str, ...]] = field(
        default_factory=lambda: dict(DEFAULT_ENCRYPTED)
    )
    attributes: Template = field(default_factory=Template, compare=False)
    slips: tuple[str, ...] = field(default=(), compare=False)
    hazards: tuple[str, ...] = field(default=(), compare=False)
    warnings: tuple[str, ...] = field(default=(), compare=False)
    path: Path = field(default=Path("oned.conf"), compare=False)
    trusted_proxies: tuple[IPv4Network | IPv6Network, ...] = lenient(
        "TRUSTED_PROXIES", kinds.Networks(), ()
    )
    tls_proxies: tuple[IPv4Network | IPv6Network, ...] = lenient(
        "TLS_PROXIES", kinds.Networks(), ()
    )
    audit: AuditSettings = section("AUDIT", AuditSettings)
    oidc: OidcSettings = section("OIDC", OidcSettings)
    cloud_metrics: CloudMetricsSettings = section("CLOUD_METRICS", CloudMetricsSettings)
    min_password_length: int = lenient(
        "MIN_PASSWORD_LENGTH", kinds.PasswordLength(1, 64), kinds.PASSWORD_LENGTH_MIN
    )

    @property
    def names_api_certificate(self) -> bool:
        """Whether oned.conf sets API_TLS/CERTIFICATE."""
        return "CERTIFICATE" in (self.attributes.vector("API_TLS") or ())

    @property
    def keeps_plain_http(self) -> bool:
        """Whether release 0.7 served plain HTTP with these settings. Level 9 ends that."""
        return self.api_tls.allows_http or not self.names_api_certificate

    @property
    def ldap_file(self) -> Path:
        """The path in LDAP_AUTH_CONF, or else ``auth/ldap_auth.conf`` beside oned.conf."""
        return self.ldap_auth_conf or self.path.parent / "auth" / "ldap_auth.conf"

    @property
    def creates_ldap_users(self) -> bool:
        """Whether DEFAULT_AUTH is ldap, so that unknown users get an account by an LDAP login."""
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
    """Write the fields of the dataclass ``settings`` into ``template``, under their oned.conf
    names.

    Existing values are replaced, but a vector keeps its unknown items. Optional sections that are
    None are skipped.
    """
    for item in fields(settings):
        value = getattr(settings, item.name)
        match item.metadata.get(METADATA):
            case Single(name, kind):
                template.set(name, kind.format(value))
            case Section(name) if value is not None:
                existing = template.vector(name) or Vector()
                template.set(name, Vector({**existing, **_section_values(value)}))
            case Group():
                _write(value, template)
            case _:
                pass


def _section_values(settings: Any) -> dict[str, str]:
    """Return the formatted values of a section's items, by their names in oned.conf."""
    values = {}
    for item in fields(settings):
        single: Single = item.metadata[METADATA]
        values[single.name] = single.kind.format(getattr(settings, item.name))
    return values
