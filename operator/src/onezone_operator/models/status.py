"""The status of a OneZone. ``models.crd`` generates the CRD's status from these classes."""

from typing import Annotated, Literal

from pydantic import Field

from onezone_operator.models.base import ATOMIC, Model, Moment, Name, map_list
from onezone_operator.models.bootstrap import ImportStatus
from onezone_operator.models.companions import CompanionsStatus
from onezone_operator.models.console import ConsoleStatus
from onezone_operator.models.federation import FederationStatus
from onezone_operator.models.profile import KeyState, ProfileStatus
from onezone_operator.models.standby import StandbyStatus
from onezone_operator.models.tls import TlsStatus

PROBLEMS_MAX = 50


class Condition(Model):
    """A Kubernetes status condition."""

    type: Annotated[str, Field(max_length=316)]
    """Type of the condition."""
    status: Literal["True", "False", "Unknown"]
    """Whether it holds."""
    reason: Annotated[str, Field(min_length=1, max_length=1024)]
    """Why, in one word."""
    message: Annotated[str, Field(max_length=32768)] = ""
    """Why, in a sentence, and what it waits for."""
    last_transition_time: Annotated[str, Field(json_schema_extra={"format": "date-time"})]
    """When status last changed."""
    observed_generation: int = 0
    """Generation of the spec that this describes."""


class ServerStatus(Model):
    """One server as the leader sees it."""

    name: Annotated[str, Field(max_length=128)]
    """Name of the server, and of its pod."""
    id: int | None = None
    """The id that the zone gave it."""
    role: str = "unknown"
    """leader, follower, candidate, solo, fenced, unreachable, or starting (no database yet)."""
    voter: bool = False
    """Whether its vote counts; a server that was added becomes a voter once it has caught up."""
    ready: bool = False
    """Whether its pod is ready."""
    term: int | None = None
    """Its current Raft term."""
    lag: int | None = None
    """Entries that it is behind, rounded up to a power of two; 0 below 64."""
    node: str | None = None
    """Node that its pod runs on."""
    last_contact: str | None = None
    """When the leader last had contact with it; absent while it is in contact."""


class DiagnosisStatus(Model):
    """The zone's health, and the reason."""

    health: str = ""
    """Healthy, Partial (some member does not follow), Converting (old data), NoLeader,
    NoQuorum, SplitBrain, Uncertain (too little is known: nothing is changed), Unknown (no server
    answered), Hibernated or NotBootstrapped (no database yet)."""
    message: str = ""
    """Why, in a sentence."""
    verdict: str = ""
    """The same as health, unless that is Healthy and the zone has a problem above a notice: then
    Degraded or Critical."""


class ProblemStatus(Model):
    """A standing problem, as onezone check lists it."""

    name: str
    """The kind of problem."""
    severity: str
    """critical, degraded or notice."""
    server: str = ""
    """The server that has it; empty if it is the whole zone's."""
    text: str
    """What is wrong. Its figures are from the last change of the list."""
    remedy: str
    """What to do."""
    failover: bool = False
    """Whether it concerns a failover."""


class PlanStatus(Model):
    """What the operator does next."""

    step: str = ""
    """Kind of the step."""
    message: str = ""
    """What is done, or what it waits for, in a sentence."""
    waiting_for: str | None = None
    """What the operator waits for, in one word; absent when it does not wait."""


class AttentionStatus(Model):
    """Something that a person must do."""

    reason: str
    """What it is about, in one word."""
    message: str
    """What to do."""


class CertificateStatus(Model):
    """A certificate of the zone."""

    name: Annotated[str, Field(max_length=64)]
    """authority (the CA), peers (the server certificate that expires first), api, or public."""
    not_after: Annotated[str, Field(json_schema_extra={"format": "date-time"})]
    """When it expires."""


class LevelStatus(Model):
    """The zone's level, which rises once all servers support the next one."""

    current: int
    """The zone's level."""
    latest: int
    """The highest level that any of its servers supports."""
    held: bool = False
    """Whether it is kept from rising."""
    lagging: Annotated[list[str], Field(json_schema_extra=ATOMIC)] = Field(default_factory=list)
    """Servers that do not support the latest level, because they run an older version."""


class CredentialsStatus(Model):
    """How the zone stores credentials."""

    state: str
    """plain, converting or protected."""


class PastStep(Model):
    """A step that the operator took."""

    time: Annotated[str, Field(json_schema_extra={"format": "date-time"})]
    """When it started."""
    step: Annotated[str, Field(max_length=64)]
    """Kind of the step."""
    message: Annotated[str, Field(max_length=1024)]
    """What was done, in a sentence."""


class BackupStatus(Model):
    """The state of the zone's backups."""

    last_successful: Name | None = None
    """The newest OneZoneBackup that succeeded, scheduled or not."""
    last_successful_time: Moment | None = None
    """When it was started: it contains everything acknowledged before."""
    last_verified_time: Moment | None = None
    """When the newest verified backup was started."""
    last_scheduled_time: Moment | None = None
    """The last scheduled time that a backup was created for."""
    next_time: Moment | None = None
    """When the next backup is due."""
    failures: int = 0
    """Scheduled backups that failed since the last successful one."""


class OneZoneStatus(Model):
    """Observed state of the zone."""

    observed_generation: int = 0
    """Generation of the spec that this describes."""
    zone_uuid: Annotated[str | None, Field(alias="zoneUUID")] = None
    """Identity of the zone, in every database and certificate of it."""
    bootstrapped: bool = False
    """Whether the zone's database was created; it is never created again."""
    replicas: int = 0
    """Number of members."""
    ready_servers: str = ""
    """Ready servers / members."""
    selector: str = ""
    """Label selector of the pods, for the scale subresource."""
    servers: Annotated[list[ServerStatus], Field(json_schema_extra=map_list("name"))] = Field(
        default_factory=list
    )
    """The servers of the zone."""
    leader: str | None = None
    """Name of the leader."""
    term: int | None = None
    """Term of the leader."""
    endpoint: str | None = None
    """XML-RPC URL of the leader Service."""
    tls: TlsStatus | None = None
    """How the API is served and called now."""
    console: ConsoleStatus | None = None
    """Where the web console is; absent while it is disabled."""
    companions: CompanionsStatus | None = None
    """Present from before the first object of FireEdge or OneFlow until the last is deleted."""
    diagnosis: DiagnosisStatus = Field(default_factory=DiagnosisStatus)
    """The zone's health, and the reason."""
    problems: Annotated[list[ProblemStatus], Field(json_schema_extra=ATOMIC)] = Field(
        default_factory=list
    )
    """The zone's standing problems, the most severe first; fifty at most."""
    plan: PlanStatus = Field(default_factory=PlanStatus)
    """What the operator does next."""
    attention: AttentionStatus | None = None
    """The most urgent thing that a person must do; absent if there is none."""
    planned_change: bool | None = None
    """True while the zone lacks servers only because the operator creates, scales or restarts it.
    Events about its readiness are then not Warnings."""
    history: Annotated[list[PastStep], Field(json_schema_extra=ATOMIC)] = Field(
        default_factory=list
    )
    """The last twenty steps that changed something, the latest last."""
    level: LevelStatus | None = None
    """The zone's level, as a leader has last reported it."""
    profile: ProfileStatus | None = None
    """The profile in force, which stays when spec.profile is removed."""
    recovery_key: KeyState | None = None
    """InCluster until 'kubectl onezone take-key' has run, then Taken. Missing if the Secret with
    the sealing key was deleted. Absent if the operator has created no key."""
    restore_key_secret: Annotated[str | None, Field(max_length=253)] = None
    """The Secret in which the operator has found the recovery key of spec.bootstrap.restore."""
    credentials: CredentialsStatus | None = None
    """How the zone stores credentials."""
    federation: FederationStatus | None = None
    """The zone's role and lag; absent while it stands alone."""
    used_token: Annotated[str | None, Field(max_length=64)] = None
    """A hash of the token in spec.federation.tokenSecretRef while the zone was a member. The zone
    joins again only with another one."""
    backup: BackupStatus | None = None
    """The zone's backups; absent while there are none and none are configured."""
    standby: StandbyStatus | None = None
    """How far a standby has followed its primary; absent in any other zone, and without a
    leader."""
    import_: Annotated[ImportStatus | None, Field(alias="import")] = None
    """The progress of spec.bootstrap.import, and the result of its dry run."""
    certificates: Annotated[list[CertificateStatus], Field(json_schema_extra=map_list("name"))] = (
        Field(default_factory=list)
    )
    """When the zone's certificates expire."""
    conditions: Annotated[list[Condition], Field(json_schema_extra=map_list("type"))] = Field(
        default_factory=list
    )
    """Ready, Quorate, LeaderElected, RoutingInSync, AllServersReady, Progressing, Degraded,
    ConfigInSync, VolumesInSync, CertificatesReady, BackupReady, Paused, Hibernated, Reconciled,
    Reconciling and Stalled; once servers report fitness also AllServersFit, in an imported zone
    Activated, in a federated one FederationReady, and with the operator's key RecoveryKeyTaken."""

    @property
    def key_state(self) -> KeyState | None:
        """The recorded state of the operator's recovery key, also where 0.7 has written it."""
        return self.recovery_key or (self.profile.recovery_key if self.profile else None)

    def condition(self, kind: str) -> Condition | None:
        """The condition of one type, None before it was first written."""
        return next((each for each in self.conditions if each.type == kind), None)

    def holds(self, kind: str) -> bool:
        """Whether the condition of this type is True."""
        condition = self.condition(kind)
        return condition is not None and condition.status == "True"
