"""Immutable facts about one zone, as one reconciliation observed them.

``kube.observe`` and ``zone.client`` fill them in, and ``reconcile`` reads nothing else. What could
not be read is absent, never guessed.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Literal

from onezone_operator.config import Allowed
from onezone_operator.models.companions import ObservedCompanions
from onezone_operator.models.console import IngressTrust
from onezone_operator.models.keys import ObservedKeys
from onezone_operator.models.nodes import NodeSelectorTerm, ObservedNode
from onezone_operator.models.onezonebackup import OneZoneBackup
from onezone_operator.models.onezonetask import OneZoneTask
from onezone_operator.models.refusals import ControllerRefusal, RefusedStep
from onezone_operator.models.sealing import ObservedSealing
from onezone_operator.models.status import ProblemStatus
from onezone_operator.models.tls import Protocols

Manifest = dict[str, Any]
"""A Kubernetes object as JSON."""

ObjectKey = tuple[str, str]
"""Kind and name of an object in the zone's namespace."""

EVERYTHING = Allowed.everything()

SERVER_DAYS = 1095
"""The lifetime of a server's certificate. One that ends later was issued by a wrong clock."""


@dataclass(frozen=True, slots=True)
class Member:
    """A member of the zone, as one server reports it.

    Attributes:
        lag: entries behind the leader's log; None unless the leader reports it.
        last_contact_seconds: since its last contact with the leader; None if there was none, or
            unless the leader reports it.
        refused: why the reporting server rejects this member's data, if it does.
    """

    id: int
    name: str
    endpoint: str
    voter: bool
    lag: int | None = None
    last_contact_seconds: float | None = None
    refused: str | None = None


@dataclass(frozen=True, slots=True)
class ReportedCertificate:
    """A certificate that a server uses. Fingerprints are SHA-256."""

    fingerprint: str
    authorities: frozenset[str] = frozenset()
    """Fingerprints of the CAs that the server trusts."""
    is_refused: bool = False
    """Whether the server has rejected a newer certificate in its files."""


@dataclass(frozen=True, slots=True)
class ReportedLevel:
    """The zone level as a server reports it; see ``oned.model.tables.levels``."""

    zone: int
    known: int
    """The highest level that the server supports."""
    is_held: bool | None = None
    """Only the leader reports this."""


@dataclass(frozen=True, slots=True)
class PublicCertificate:
    """The public certificate, as its Secret has it or a server reports it.

    Attributes:
        fingerprints: of the certificate and its chain.
        problem: why the Secret is unusable; the other fields are then empty.
        is_refused: the server cannot decrypt or load it.
    """

    fingerprints: frozenset[str] = frozenset()
    not_after: datetime | None = None
    problem: str = ""
    is_refused: bool = False


@dataclass(frozen=True, slots=True)
class DeclaredReceivers:
    """The receivers of notifications in the Secret of ``spec.notifications``.

    Attributes:
        source: names the Secret's version.
        problem: why the Secret is unusable.
    """

    names: frozenset[str] = frozenset()
    source: str = ""
    problem: str = ""


@dataclass(frozen=True, slots=True)
class ReportedArchive:
    """Where the zone's current history starts in its archive; unknown until the first base."""

    history: str | None
    since: datetime | None
    first_index: int
    is_failing: bool


@dataclass(frozen=True, slots=True)
class ReportedFederation:
    """A zone's role in its federation. Only a leader reports more than that.

    Attributes:
        is_in_step: a slave is in contact with its master, and has caught up.
        is_recovering: a restored master has yet to take the newer rows of its slaves.
        waiting: why that recovery cannot proceed.
        is_out: the other zones refuse this one.
    """

    role: str
    lag: int = 0
    silence_seconds: float = 0.0
    is_in_step: bool = False
    is_recovering: bool = False
    waiting: str = ""
    is_out: bool = False


@dataclass(frozen=True, slots=True)
class ReportedStandby:
    """How far a standby has followed its primary. ``error`` is empty while it follows."""

    history: str
    lag_seconds: int
    is_handed_over: bool
    error: str = ""
    warning: str = ""


@dataclass(frozen=True, slots=True)
class Impairment:
    """Something that keeps a server from doing a leader's job, or a notice.

    Attributes:
        severity: "critical", "degraded" or "notice".
        detail: a phrase that follows the server's name. Its figures keep changing.
    """

    name: str
    severity: str
    detail: str
    remedy: str


@dataclass(frozen=True, slots=True)
class Fitness:
    """Whether a server could lead.

    Attributes:
        state: "fit", "impaired", "unreachable", or "unknown" if no report has it.
        despite: the impairments despite which an administrator keeps it as the leader.
    """

    state: str
    impairments: tuple[Impairment, ...] = ()
    despite: tuple[str, ...] = ()

    @property
    def impairing(self) -> list[str]:
        """The sorted names of the faults that make the server less fit to lead.

        Those with the severity "notice" are left out.
        """
        return sorted(
            {impairment.name for impairment in self.impairments if impairment.severity != "notice"}
        )


@dataclass(frozen=True, slots=True)
class ReportedFitness:
    """One server's view of each member's fitness.

    Attributes:
        is_automatic: whether it hands over if it leads and is impaired.
        leader_stays: why an impaired leader still leads.
    """

    servers: Mapping[str, Fitness]
    is_automatic: bool = True
    leader_stays: str = ""


@dataclass(frozen=True, slots=True)
class BackupReport:
    """What a zone is told about its scheduled backups. The default stands for no schedule."""

    deadline: datetime | None = None
    """When the next one is overdue."""
    has_failed: bool = False


@dataclass(frozen=True, slots=True)
class ServerReport:
    """A server's ``/status``."""

    name: str
    zone_uuid: str
    server_id: int | None
    state: str
    term: int
    leader_id: int | None
    commit: int
    serving: bool
    initialised: bool
    configuration_committed: bool
    members: tuple[Member, ...] = ()
    version: str = ""
    log_index: int = 0
    log_term: int = 0
    """Index and term of its last log entry, by which Raft compares logs."""
    database: str = ""
    """"ok", or why the server is out of service; empty if it does not report this."""
    certificates: Mapping[str, ReportedCertificate] = field(default_factory=dict)
    """By port ("peer", "api"); empty if it does not report them."""
    level: ReportedLevel | None = None
    archive: ReportedArchive | None = None
    """Only the leader reports this, and only with spec.archive."""
    activation: str = "active"
    """"active", "asking", "inactive" or "activating"; empty while the server does not know."""
    activation_advice: str = ""
    """Why a restored zone is not active, and what activates it."""
    zone_id: int = 0
    """The zone's ID in the API. It is 0 unless the zone has joined a federation."""
    federation: ReportedFederation | None = None
    """None while the zone stands alone."""
    standby: ReportedStandby | None = None
    """Only the leader of a standby reports this."""
    fitness: ReportedFitness | None = None
    time: datetime | None = field(default=None, compare=False, kw_only=True)
    """The zone's time; None if the server does not report it."""
    history: str = field(default="", kw_only=True)
    """Changes with each restore, rebuild or revert; empty if the server does not report it."""
    last_revert: str = field(default="", kw_only=True)
    """Changes whenever the zone finds that its volumes went back in time."""
    takeover: str = field(default="", kw_only=True)
    """A host's unconfirmed report that another zone has taken over, and what to do."""
    problems: tuple[ProblemStatus, ...] = field(default=(), kw_only=True)
    """The whole zone's standing problems."""
    backup: BackupReport | None = field(default=None, kw_only=True)
    """None from a server that does not serve."""
    credentials: str = field(default="", kw_only=True)
    """"plain", "converting" or "protected"; empty if the server does not serve."""
    keeps_receipts: bool = field(default=False, kw_only=True)
    """Whether a write with an idempotency key takes effect only once, however often it is sent."""
    public_certificate: PublicCertificate | None = field(default=None, kw_only=True)
    receivers: tuple[tuple[str, str], ...] = field(default=(), kw_only=True)
    """The name and source of each receiver of notifications."""
    closed: str = field(default="", kw_only=True)
    """Why the zone serves no calls while its stored data is converted; empty if it is open."""


@dataclass(frozen=True, slots=True)
class ObservedPod:
    """A server's pod."""

    name: str
    uid: str
    ready: bool
    created: datetime
    node: str | None = None
    address: str | None = None
    is_terminating: bool = False
    revision: str | None = None
    is_fenced: bool = False
    trouble: str | None = None
    """Why it does not run, as Kubernetes says it: unschedulable, image, crash loop."""
    import_failure: str | None = None
    """The termination message of its import container, if that failed."""
    protocols: Protocols | None = None
    """The protocols that its API port accepts, according to the pod's spec."""
    seals: bool = False
    """Whether it mounts the sealing key."""
    template: str | None = None
    """The value of ``naming.TEMPLATE_ANNOTATION``."""
    second_address: str | None = None
    """Its address of the other IP family, on a dual-stack cluster."""
    image: str = field(default="", kw_only=True)
    """The image of its server."""
    readiness_changed: datetime | None = field(default=None, kw_only=True)
    is_force_deleted: bool = field(default=False, kw_only=True)
    """Whether only a finalizer still holds it."""
    is_abandoned: bool = field(default=False, kw_only=True)
    """Whether the control plane, and not its kubelet, has marked it as not ready."""


@dataclass(frozen=True, slots=True)
class ObservedStatefulSet:
    """The servers' StatefulSet. Its manifest is in ``ObservedZone.objects``."""

    replicas: int
    update_revision: str | None
    is_current: bool
    """Whether its controller has observed the latest spec; if not, ``update_revision`` is stale."""


@dataclass(frozen=True, slots=True)
class ObservedVolume:
    """A server's PVC."""

    name: str
    zone_uuid: str | None = None
    is_bound: bool = False
    is_terminating: bool = False
    uid: str = ""
    version: str = ""
    requested: str | None = None
    """The size that the PVC requests."""
    capacity: str | None = None
    """The volume's actual size; None until it is provisioned."""
    storage_class: str | None = None
    is_owned: bool = False
    """Whether it would be deleted together with the StatefulSet."""
    resize: str = ""
    """The state of an expansion, as Kubernetes reports it; empty if none is in progress."""
    is_resize_failing: bool = False
    owners: tuple[Manifest, ...] = field(default=(), kw_only=True)
    """Its ``ownerReferences``."""


@dataclass(frozen=True, slots=True)
class ObservedAuthority:
    """The zone's CA, without its key."""

    zone_uuid: str | None
    bootstrapped: bool
    fingerprint: str | None
    """None when the Secret holds no usable CA."""
    not_after: datetime | None = None
    next: str | None = None
    """Fingerprint of the next CA during a rotation, which is already trusted."""
    announced: datetime | None = None
    """Since when the next one is trusted."""
    old: str | None = None
    """Fingerprint of the previous CA during a rotation, which is still trusted."""
    is_rotation_wanted: bool = False
    """Whether a user has requested a rotation."""

    @property
    def trusted(self) -> tuple[str, ...]:
        """Fingerprints of all trusted CAs."""
        return tuple(
            fingerprint for fingerprint in (self.fingerprint, self.next, self.old) if fingerprint
        )


@dataclass(frozen=True, slots=True)
class ObservedPeers:
    """The Secret with the servers' certificates."""

    trusted: tuple[str, ...] = ()
    """Fingerprints of the CAs in it."""
    fingerprints: Mapping[str, str] = field(default_factory=dict)
    """Fingerprints of the certificates in it, by server."""
    servers: frozenset[str] = frozenset()
    """Servers that have a certificate or a key in it."""
    has_one_key: bool = False
    """Whether the servers can encrypt attributes."""
    homes: Mapping[str, str] = field(default_factory=dict)
    """By server, the OneZone that its certificate was issued for, as namespace/name."""
    trusted_until: datetime | None = field(default=None, kw_only=True)
    """When the CA that issues them expires."""


@dataclass(frozen=True, slots=True)
class ObservedApiCertificate:
    """The API's certificate, whoever issued it."""

    problem: str = ""
    """Why it is unusable; the other fields are then empty."""
    fingerprint: str = ""
    not_before: datetime | None = None
    not_after: datetime | None = None
    names: frozenset[str] = frozenset()
    """DNS names and addresses."""
    trusted: tuple[str, ...] = ()
    """Fingerprints of the CAs in the same Secret."""
    is_of_authority: bool = False
    """Whether the zone's current CA issued it."""


@dataclass(frozen=True, slots=True)
class ObservedConfig:
    """The Secrets that spec.config refers to, and the Secret with the resulting oned.conf."""

    problem: str = ""
    """Why their values cannot be used."""
    version: str = ""
    """Changes with their values and with the rest of oned.conf; empty without references."""
    is_written: bool = True
    """Whether the zone's Secret holds this version, or nothing if there is none."""


@dataclass(frozen=True, slots=True)
class ObservedRoute:
    """The endpoints of the leader Service."""

    addresses: tuple[str, ...] = ()
    leader: str | None = None
    term: int | None = None


@dataclass(frozen=True, slots=True)
class ObservedJob:
    """A Job of a backup, the dry run of an import, or the check before a restore.

    Attributes:
        backup: uid of its OneZoneBackup; empty for the others.
        outcome: its pod's termination message.
        reason: why it failed, as Kubernetes reports it.
        trouble: why its pod does not run.
        refusal: why it has never had a pod.
        generation: the value of ``naming.GENERATION_ANNOTATION``.
        uses_http: whether it calls a server by plain HTTP.
    """

    name: str
    backup: str
    state: Literal["Running", "Succeeded", "Failed"]
    outcome: str = ""
    reason: str = ""
    trouble: str | None = None
    refusal: ControllerRefusal | None = field(default=None, kw_only=True)
    uid: str = field(default="", kw_only=True)
    generation: str = field(default="", kw_only=True)
    uses_http: bool = field(default=False, kw_only=True)


@dataclass(frozen=True, slots=True)
class ObservedZone:
    """All facts of one reconciliation.

    Attributes:
        objects: the objects with the zone's names, by kind and name; PVCs only if foreign.
        certificates: expiry by server, for certificates that the current CA issued.
        peers: the Secret with these certificates.
        api_certificate: None if the API uses HTTP.
        public_certificate: None without spec.tls.publicSecretRef.
        reports: by server name; a server that did not answer is absent.
        contested: objects that something else keeps changing back; left alone for a while.
        has_credentials: whether the Secret with oneadmin's credentials is usable.
        tasks: the zone's tasks, oldest first.
        backups: the zone's backups and those that it or a task restores from, oldest first.
        jobs: the Jobs of the zone's backups and of its import.
        lacks_volume_right: the operator may not keep PersistentVolumes; see ``kube.rights``.
        lacks_backup_volume: the zone has backups, and the default PVC does not exist.
        is_backup_volume_deleted: that PVC is terminating.
        import_problem: why a pending import cannot use its Secrets.
        missing_reference: which Secret or ConfigMap of the spec does not exist.
        token: a hash of the token in spec.federation.tokenSecretRef, even if that is missing.
        lacks_cert_manager: a Certificate is needed, but its CRD is not installed.
        refusal: why Kubernetes has refused to expand a volume in this reconciliation.
        asks_again: whether a refused expansion may be retried now.
        allowed: the administrator's allowlist.
        default_image: the image for zones that specify none; its repository is always allowed.
        unwatched: which kinds the operator cannot watch, and why; empty if none.
        zone_endpoint: the zone's ENDPOINT; read only while it may have to move to HTTPS.
        zone_endpoint_problem: why it could not be read.
        data_migrations: the unfinished ones, read only before an upgrade; None if that has failed.
        refused_steps: by ``reconcile.refusals.step_key``; they are not planned for a while.
        controller_refusals: why pods or addresses are missing.
        unprotected: the kept Secrets and PVCs that lack ``naming.KEPT_ANNOTATIONS``.
        label_patches: for the metadata of the Secrets and PVCs that differ from spec.labels.
        nodes: all nodes of the cluster; empty if they cannot be read.
        volume_affinity: by PVC, the nodes that can mount it: all if empty, unknown if absent.
        diagnoses: the cache of ``reconcile.quorum.diagnose``, which copies of these facts share.
    """

    objects: Mapping[ObjectKey, Manifest] = field(default_factory=dict)
    authority: ObservedAuthority | None = None
    has_credentials: bool = False
    certificates: Mapping[str, datetime] = field(default_factory=dict)
    peers: ObservedPeers = field(default_factory=ObservedPeers)
    api_certificate: ObservedApiCertificate | None = None
    statefulset: ObservedStatefulSet | None = None
    pods: tuple[ObservedPod, ...] = ()
    volumes: tuple[ObservedVolume, ...] = ()
    route: ObservedRoute | None = None
    reports: Mapping[str, ServerReport] = field(default_factory=dict)
    contested: frozenset[ObjectKey] = frozenset()
    tasks: tuple[OneZoneTask, ...] = ()
    backups: tuple[OneZoneBackup, ...] = ()
    jobs: tuple[ObservedJob, ...] = ()
    import_problem: str = ""
    missing_reference: str = ""
    lacks_cert_manager: bool = False
    refusal: str = ""
    asks_again: bool = False
    allowed: Allowed = EVERYTHING
    default_image: str = ""
    config: ObservedConfig = field(default_factory=ObservedConfig)
    companions: ObservedCompanions = field(default_factory=ObservedCompanions)
    token: str = ""
    unwatched: str = ""
    zone_endpoint: str | None = None
    zone_endpoint_problem: str = ""
    unprotected: tuple[ObjectKey, ...] = ()
    sealing: ObservedSealing = field(default_factory=ObservedSealing)
    label_patches: Mapping[ObjectKey, Manifest] = field(default_factory=dict)
    nodes: tuple[ObservedNode, ...] = ()
    volume_affinity: Mapping[str, tuple[NodeSelectorTerm, ...]] = field(default_factory=dict)
    refused_steps: Mapping[str, RefusedStep] = field(default_factory=dict, kw_only=True)
    controller_refusals: tuple[ControllerRefusal, ...] = field(default=(), kw_only=True)
    lacks_backup_volume: bool = field(default=False, kw_only=True)
    is_backup_volume_deleted: bool = field(default=False, kw_only=True)
    keys: ObservedKeys = field(default_factory=ObservedKeys, kw_only=True)
    diagnoses: dict[str | None, tuple[object, Any]] = field(
        default_factory=dict, kw_only=True, compare=False, repr=False
    )
    public_certificate: PublicCertificate | None = field(default=None, kw_only=True)
    ingress_trust: IngressTrust = field(default_factory=IngressTrust, kw_only=True)
    receivers: DeclaredReceivers = field(default=DeclaredReceivers(), kw_only=True)
    lacks_volume_right: bool = field(default=False, kw_only=True)
    data_migrations: tuple[str, ...] | None = field(default=(), kw_only=True)

    @property
    def ready_servers(self) -> frozenset[str]:
        """The servers whose pods are ready and not terminating."""
        return frozenset(pod.name for pod in self.pods if pod.ready and not pod.is_terminating)

    def pod(self, name: str) -> ObservedPod | None:
        return next((pod for pod in self.pods if pod.name == name), None)

    def backup(self, name: str) -> OneZoneBackup | None:
        return next((backup for backup in self.backups if backup.name == name), None)

    def job(self, name: str, backup: str) -> ObservedJob | None:
        """Return the Job called ``name`` whose OneZoneBackup has the UID ``backup``, or None.

        ``backup`` is "" for a Job that belongs to no backup.
        """
        matches = (job for job in self.jobs if job.name == name and job.backup == backup)
        return next(matches, None)

    def volume(self, name: str) -> ObservedVolume | None:
        return next((volume for volume in self.volumes if volume.name == name), None)
