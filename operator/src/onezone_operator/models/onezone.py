"""The OneZone resource and its spec. ``models.status`` has its status.

``models.crd`` generates the CRD from these classes, so ``kubectl explain`` shows their docstrings.
CEL rules and their messages are declared next to the fields that they validate.
"""

from typing import Annotated, Final, Literal

from pydantic import ConfigDict, Field

from onezone_operator import naming
from onezone_operator.models.archive import Archive
from onezone_operator.models.backups import (
    BackupSchedule,
    BackupStorage,
    RestoreSource,
    VolumeStorage,
)
from onezone_operator.models.base import (
    ATOMIC,
    ConfigValue,
    Model,
    NamespaceName,
    SecretReference,
    StringMap,
    map_list,
    rules,
)
from onezone_operator.models.bootstrap import Bootstrap, ImportSource
from onezone_operator.models.cloud_metrics import CloudMetrics
from onezone_operator.models.companions import CompanionSpec, FireEdgeSpec
from onezone_operator.models.console import Console
from onezone_operator.models.copies import CopyMark, spec_of_copy
from onezone_operator.models.endpoint import Endpoint
from onezone_operator.models.federation import Federation
from onezone_operator.models.hooks import Events, Hooks
from onezone_operator.models.jobs import Jobs
from onezone_operator.models.ldap import Ldap
from onezone_operator.models.metadata import Metadata as Metadata  # noqa: PLC0414 (re-exported)
from onezone_operator.models.networkpolicy import Cidr, NetworkPolicy
from onezone_operator.models.notifications import Notifications
from onezone_operator.models.oidc import Oidc
from onezone_operator.models.onegate import OneGate
from onezone_operator.models.outbound import Outbound
from onezone_operator.models.pods import ENTRIES_MAX, Pods
from onezone_operator.models.profile import RETENTION, ProfileName, ProfileStatus, recall
from onezone_operator.models.raft import RaftSettings
from onezone_operator.models.scheduling import Resources, Scheduling
from onezone_operator.models.sealing import Sealing, Unsealed
from onezone_operator.models.standby import SPEC_RULES, Standby
from onezone_operator.models.status import OneZoneStatus
from onezone_operator.models.storage import Audit, Database, DataRetention, Storage
from onezone_operator.models.tls import Tls, TlsStatus
from onezone_operator.models.updates import UpdateStrategy
from onezone_operator.models.version import Version

NIGHTLY: Final = "0 2 * * *"


class OneZoneSpec(Model):
    """Desired state of the zone."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            (
                "self.allowEven || self.replicas % 2 == 1",
                (
                    "replicas must be odd (1, 3, 5, 7 or 9): an even number of servers survives "
                    "no more failures than one server less; set allowEven to use it anyway"
                ),
            ),
            *SPEC_RULES,
        )
    )

    replicas: Annotated[int, Field(ge=1, le=9)] = 3
    """Number of servers. Three survive the loss of one, five of two."""

    profile: ProfileName | None = None
    """Production: delete finished VMs after 90 days, history after 365 and accounting after 730,
    unless retention is set. Setting it restarts the servers one by one. Removing it undoes
    nothing."""

    allow_even: bool = False
    """Allow an even number of servers."""

    image: Annotated[str, Field(min_length=1, max_length=512)] | None = None
    """Image of oned; the operator's default when absent."""

    image_pull_policy: Literal["Always", "IfNotPresent", "Never"] = "IfNotPresent"
    """When the image is pulled."""

    image_pull_secrets: Annotated[
        list[SecretReference], Field(max_length=8, json_schema_extra=map_list("name"))
    ] = Field(default_factory=list)
    """Secrets to pull the image with."""

    raft: RaftSettings = Field(default_factory=RaftSettings)
    """Raft timeouts and log retention."""

    database: Database = Field(default_factory=Database)
    """Where the tables are kept."""

    retention: DataRetention | None = None
    """When old data is deleted. Absent: as the profile says, or else never. A change restarts the
    servers one by one."""

    audit: Audit | None = None
    """The audit trail, which is on with its defaults when absent. A change restarts the servers one
    by one."""

    storage: Storage = Field(default_factory=Storage)
    """The volume of each server."""

    endpoint: Endpoint = Field(default_factory=Endpoint)
    """The Service that routes to the leader."""

    tls: Tls = Field(default_factory=Tls)
    """HTTPS for clients."""

    console: Console = Field(default_factory=Console)
    """The web console."""

    trusted_proxies: Annotated[list[Cidr], Field(max_length=64, json_schema_extra=ATOMIC)] = Field(
        default_factory=list
    )
    """Networks of the HTTP proxies, such as the ingress controller's pods, whose X-Forwarded-For
    names the client. A client in them can claim any address. A change restarts the
    servers one by one."""

    ldap: Ldap | None = None
    """Logins with the passwords and groups of an LDAP directory."""

    oidc: Oidc | None = None
    """Single sign-on to the console by OpenID Connect."""

    hooks: Hooks = Field(default_factory=Hooks)
    """Scripts for hooks."""

    events: Events = Field(default_factory=Events)
    """The ZeroMQ port of events."""

    cloud_metrics: CloudMetrics | None = None
    """Export metrics of hosts, datastores and VMs; {} turns them on without a token. A change
    restarts the servers one by one."""

    one_gate: OneGate | None = None
    """Serve OneGate on port 5030, which CONTEXT/TOKEN needs."""

    federation: Federation | None = None
    """Be a master or a slave in a federation. Removing it closes the port, but the zone stays a
    member until it leaves."""

    notifications: Notifications | None = None
    """Report the zone's problems by mail, chat or webhook."""

    outbound: Outbound = Field(default_factory=Outbound)
    """How the servers reach marketplaces."""

    network_policy: NetworkPolicy = Field(default_factory=NetworkPolicy)
    """Who may reach the servers."""

    resources: Resources = Field(default_factory=Resources)
    """What a server requests and may use."""

    jobs: Jobs | None = None
    """Settings of new Jobs."""

    labels: Annotated[StringMap, Field(max_length=ENTRIES_MAX)] = Field(default_factory=dict)
    """Labels of all the zone's objects, including pods. The chart's allowed.labels must list them.
    A change restarts the servers one by one."""

    scheduling: Scheduling = Field(default_factory=Scheduling)
    """Where the servers run."""

    pods: Pods = Field(default_factory=Pods)
    """Labels, annotations, variables, volumes, DNS and the user of all pods. A change restarts the
    servers one by one."""

    update_strategy: UpdateStrategy = Field(default_factory=UpdateStrategy)
    """How and when running servers are changed."""

    fire_edge: FireEdgeSpec | None = None
    """Run FireEdge behind the Service <zone>-fireedge. It needs events: unless they are on already,
    setting it restarts the servers one by one."""

    one_flow: CompanionSpec | None = None
    """Run one OneFlow behind the Service <zone>-oneflow. It needs events, too."""

    server_admin_secret_ref: SecretReference | None = None
    """Secret whose key sunstone_auth holds serveradmin:<password>, for fireEdge and oneFlow. It is
    needed only if that password was changed or imported."""

    backup: BackupSchedule | None = None
    """When backups are taken, and where they are stored. Absent: every night, into a PVC."""

    sealing: Sealing | None = None
    """Your own key for sealed backups. Absent: the operator creates one, in the Secret
    onezone-<zone>-sealing."""

    archive: Archive | None = None
    """Archive the log continuously, for a restore to a point in time."""

    standby: Standby | None = None
    """Create the zone as a standby of another one. Remove it after the promotion, which restarts
    the servers one by one."""

    bootstrap: Bootstrap | None = None
    """What a new zone starts from; empty when absent. It can be removed once the zone has a
    database. Only the fields of import can be changed."""

    credentials_secret_ref: SecretReference | None = None
    """Secret whose key one_auth holds oneadmin:<password>. Absent: the operator creates one.

    The operator adds the key one_key, which encrypts attributes, unless the Secret has it or is
    immutable.
    """

    protect_credentials: bool | None = None
    """Has no effect: every zone protects its credentials."""

    min_password_length: Annotated[int, Field(ge=1, le=64)] | None = None
    """Characters that a new password needs; existing ones keep working. Absent or lower: 8. A
    change restarts the servers one by one."""

    strict_token_expiry: bool | None = None
    """Has no effect: a token never outlives the one that made it."""

    tenant_namespaces: Annotated[
        list[NamespaceName],
        Field(max_length=1024, json_schema_extra={"x-kubernetes-list-type": "set"}),
    ] = Field(default_factory=list)
    """Other namespaces whose fixtures may use this zone. They must have a loginSecretRef."""

    log_level: Literal["error", "warning", "info", "debug"] = "info"
    """Log level of the servers."""

    config: Annotated[dict[str, ConfigValue], Field(max_length=256)] = Field(default_factory=dict)
    """Attributes of oned.conf, by name: a value, a map for a vector, or a list for a repeated
    attribute. Any value can be {secretKeyRef: {name, key}}. A change restarts the servers one by
    one; an invalid one is reported in the condition ConfigInSync, and restarts none."""

    replace_unreachable_after_seconds: Annotated[int, Field(ge=30, le=2_592_000)] | None = None
    """Seconds after which an unreachable server whose node is down or deleted is replaced on
    another node. Its old volume is kept. Absent: the status gives the command instead."""

    fenced_servers: Annotated[
        list[Annotated[str, Field(max_length=63)]],
        Field(max_length=9, json_schema_extra={"x-kubernetes-list-type": "set"}),
    ] = Field(default_factory=list)
    """Servers, such as zone-1, that are cut off from the zone while their pods keep running for
    inspection.

    Only as many are fenced as the quorum can spare.
    """

    hibernated: bool = False
    """Stop all servers. Volumes, members and addresses are kept; false wakes the zone again."""

    paused: bool = False
    """The operator updates the status and changes nothing else. The zone keeps running."""

    @property
    def job_resources(self) -> Resources | None:
        return self.jobs.resources if self.jobs else None

    @property
    def has_companions(self) -> bool:
        """Whether FireEdge or OneFlow is configured."""
        return self.fire_edge is not None or self.one_flow is not None

    @property
    def has_events(self) -> bool:
        """Whether other pods can reach the servers' event port."""
        return self.events.enabled or self.has_companions


class OneZone(Model):
    """An OpenNebula front-end that survives the loss of its servers."""

    metadata: Metadata
    spec: OneZoneSpec = Field(default_factory=OneZoneSpec)
    status: OneZoneStatus = Field(default_factory=OneZoneStatus)

    # The operator fills in these; they are not part of the resource.
    stated: Annotated[OneZoneSpec | None, Field(exclude=True, repr=False)] = None
    """The spec before ``with_defaults``."""
    address_type: Annotated[str, Field(exclude=True)] = "IPv4"
    """Family of the pods' addresses."""
    platform_assigns_users: Annotated[bool, Field(exclude=True)] = False
    """Whether pods leave their user and group IDs to the cluster's admission."""
    oned_conf: Annotated[str | None, Field(exclude=True)] = None
    """The text for the ConfigMap with a spec.config; see ``reconcile.objects.configuration``."""

    @property
    def name(self) -> str:
        return self.metadata.name

    @property
    def namespace(self) -> str:
        return self.metadata.namespace

    @property
    def home(self) -> str:
        """The OneZone's identity as "namespace/name"."""
        return f"{self.namespace}/{self.name}"

    @property
    def copy_mark(self) -> CopyMark | None:
        """The parsed annotation that marks this OneZone as a copy of another, or None."""
        return CopyMark.read(self.metadata.annotations, self.metadata.uid)

    @property
    def copy_of(self) -> str:
        """The "namespace/name" of the OneZone whose volumes or Secrets were copied to create this
        one.

        It is "" if this OneZone is not marked as a copy. The mark is removed when the copy is
        activated.
        """
        return mark.of if (mark := self.copy_mark) else ""

    @property
    def is_closed_copy(self) -> bool:
        """Whether this zone was copied from another, and its servers must still be kept isolated.

        That is the case while their databases list the original zone's servers as members.
        """
        return (mark := self.copy_mark) is not None and not mark.opened

    def with_defaults(self, inherited: ProfileStatus | None = None) -> OneZone:
        """Return the zone with its *effective* spec: a key, backups, and the profile's retention.

        These are never written into the spec, where a GitOps sync would undo them. ``inherited`` is
        the profile in a sealed backup that is being restored. A second call changes nothing.
        """
        if self.stated is not None:
            return self
        spec, unsealed = self.spec, self.unsealed
        known = self.status.profile or recall(self.metadata) or inherited
        known = known or (unsealed.profile if unsealed else None)
        profile = spec.profile or (known.name if known else None)
        # Until it is active, a restored zone or a standby may share a living original's storage.
        is_scheduled = self.status.holds("Activated") or (unsealed is None and spec.standby is None)
        backup = spec.backup or BackupSchedule()
        volume = VolumeStorage(claim_name=naming.backup_claim_name(self.name))
        key = SecretReference(name=naming.sealing_secret_name(self.name))
        values = {
            "profile": profile,
            "sealing": spec.sealing or Sealing(secret_ref=key),
            "backup": backup.model_copy(
                update={
                    "schedule": backup.schedule or (NIGHTLY if is_scheduled else None),
                    "storage": backup.storage or BackupStorage(volume=volume),
                }
            ),
            # Its 0 means "for ever", so filling in single fields could delete what a user keeps.
            "retention": spec.retention or (RETENTION if profile else None),
        }
        return self.model_copy(update={"spec": spec.model_copy(update=values), "stated": spec})

    @property
    def profile(self) -> ProfileStatus | None:
        """The record of the profile that is in force, or None."""
        return ProfileStatus(name=self.spec.profile) if self.spec.profile else None

    @property
    def has_default_key(self) -> bool:
        """Whether backups are sealed with the operator's key, not with one of spec.sealing."""
        secret = self.spec.sealing.secret_ref.name if self.spec.sealing else None
        return secret == naming.sealing_secret_name(self.name)

    @property
    def has_default_volume(self) -> bool:
        """Whether backups go to the operator's PVC, not to another storage of spec.backup."""
        storage = self.spec.backup.storage if self.spec.backup else None
        claim = storage.volume.claim_name if storage and storage.volume else None
        return claim == naming.backup_claim_name(self.name)

    @property
    def may_run_0_7(self) -> bool:
        """Whether the image's tag does not show release 0.8 or a later one."""
        version = Version.of_image(self.spec.image or "")
        return version is None or version.release < (0, 8)

    def completed(
        self,
        *,
        image: str,
        operator_namespace: str | None,
        address_type: str = "IPv4",
        platform_assigns_users: bool = False,
    ) -> OneZone:
        """Return a new OneZone with the operator's defaults and the cluster's facts.

        If the zone is marked as a copy of another, the original's addresses and standby.promote are
        also removed from its spec, and its backups are suspended.
        """
        zone = self.with_defaults()
        policy = zone.spec.network_policy
        namespace = policy.operator_namespace or operator_namespace or None
        spec = zone.spec.model_copy(
            update={
                "image": zone.spec.image or image,
                "network_policy": policy.model_copy(update={"operator_namespace": namespace}),
            }
        )
        if self.copy_of:
            spec = OneZoneSpec.model_validate(spec_of_copy(spec.model_dump(by_alias=True)))
        cluster = {"address_type": address_type, "platform_assigns_users": platform_assigns_users}
        return zone.model_copy(update={"spec": spec, **cluster})

    @property
    def has_second_family(self) -> bool:
        """Whether the leader Service may use another IP family than the pods' primary one."""
        endpoint = self.spec.endpoint
        names_another = any(family != self.address_type for family in endpoint.ip_families or ())
        return endpoint.family_policy != "SingleStack" or names_another

    @property
    def api(self) -> TlsStatus:
        """The protocols and URL scheme that the API uses now; see ``reconcile.protocols``."""
        return self.status.tls or TlsStatus()

    @property
    def pending_import(self) -> ImportSource | None:
        """spec.bootstrap.import, or None once the status says that the zone's database exists."""
        bootstrap = self.spec.bootstrap
        return None if bootstrap is None or self.status.bootstrapped else bootstrap.import_

    @property
    def auth_secret_name(self) -> str:
        """The Secret with oneadmin's credentials: the user's, or else the generated one."""
        reference = self.spec.credentials_secret_ref
        return reference.name if reference else naming.auth_secret_name(self.name)

    @property
    def restore(self) -> RestoreSource | None:
        """The source that a new zone is restored from, or None.

        It is spec.bootstrap.restore, or the latest point in the archive that spec.standby names.
        """
        if self.spec.standby is not None:
            return self.spec.standby.source
        return self.spec.bootstrap.restore if self.spec.bootstrap else None

    @property
    def recovery_key(self) -> SecretReference | None:
        """The Secret with the key that decrypts the backup or archive that the zone starts from,
        if any.
        """
        if (restore := self.restore) is None:
            return None
        found = self.status.restore_key_secret
        return restore.recovery_key_secret_ref or (SecretReference(name=found) if found else None)

    @property
    def unsealed(self) -> Unsealed | None:
        """The record that spec and Secrets were restored from an encrypted backup, or None."""
        return Unsealed.read(self.metadata.annotations, self.metadata.uid)

    @property
    def is_unsealing(self) -> bool:
        """Whether the spec and Secrets have yet to be restored from an encrypted backup."""
        if self.status.bootstrapped or (restore := self.restore) is None or restore.archive:
            return False
        return self.recovery_key is not None and self.unsealed is None

    @property
    def is_deleted(self) -> bool:
        """Whether its deletion has started."""
        return self.metadata.deletion_timestamp is not None
